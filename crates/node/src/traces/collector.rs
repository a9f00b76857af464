//! HTTP client for an OTLP collector. Uses TLS for `https` URLs.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST, HeaderName, HeaderValue};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// Timeout for an export request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response body, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// An OTLP collector endpoint.
#[derive(Clone, Debug)]
pub(super) struct Collector {
    /// The full URL, including the path.
    pub(super) address: Uri,
    pub(super) headers: Vec<(HeaderName, HeaderValue)>,
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

impl Collector {
    /// Returns the URL without its credentials and query, which may be secret.
    pub(super) fn redacted_url(&self) -> String {
        let authority = self.address.authority().map(|it| it.as_str()).unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        format!("{}://{host}{}", self.address.scheme_str().unwrap_or_default(), self.address.path())
    }

    /// Sends an export request. The error is a human-readable message.
    pub(super) async fn send(&self, message: String) -> Result<(), String> {
        let sent = tokio::time::timeout(TIMEOUT, self.exchange(message)).await;
        let sent = sent.map_err(|_| format!("no response within {} s", TIMEOUT.as_secs()))?;
        sent.map_err(|error| error.to_string())
    }

    async fn exchange(&self, message: String) -> Result<(), BoxError> {
        let host = self.address.host().unwrap_or_default();
        let is_tls = self.address.scheme_str() == Some("https");
        let port = self.address.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let stream = TcpStream::connect((host.trim_matches(['[', ']']), port)).await?;
        if is_tls {
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
            self.post(connector()?.connect(name, stream).await?, message).await
        } else {
            self.post(stream, message).await
        }
    }

    async fn post<S>(&self, stream: S, message: String) -> Result<(), BoxError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // Connection errors surface through the response.
        let connection = tokio::spawn(async move { drop(connection.await) });
        let path = self.address.path_and_query().map_or("/", |it| it.as_str());
        let authority = self.address.authority().map(|it| it.as_str()).unwrap_or_default();
        let mut request = Request::post(path)
            .header(HOST, authority.rsplit('@').next().unwrap_or_default())
            .header(CONTENT_TYPE, "application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let response = sender.send_request(request.body(Full::new(Bytes::from(message)))?).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
        connection.abort();
        if status.is_success() {
            return Ok(());
        }
        let body = String::from_utf8_lossy(&body.to_bytes()).chars().take(200).collect::<String>();
        Err(format!("the collector responded with {status}: {body}").into())
    }
}

/// Builds a TLS connector that trusts the system's root certificates and the bundled public ones.
fn connector() -> Result<TlsConnector, BoxError> {
    let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let config =
        ClientConfig::builder_with_provider(serverv2_base::certificates::crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
    Ok(Arc::new(config).into())
}
