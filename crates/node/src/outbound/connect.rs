//! Opens connections to services. An error names the stage that has failed, and the remedy if there is one.

use std::error::Error as _;
use std::io;
use std::sync::Arc;

use hyper::Uri;
use hyper_rustls::MaybeHttpsStream;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{AlertDescription, CertificateError, ClientConfig, Error};
use tower::ServiceExt as _;

pub(super) type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

/// Connects to the first of the host's IP addresses that accepts.
pub(crate) async fn tcp(url: Uri, deadline: Instant) -> Result<TcpStream, String> {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    // The addresses share half of the time, so only a slow resolver can use up all of it.
    connector.set_connect_timeout(Some((deadline - Instant::now()) / 2));
    let connected = timeout_at(deadline, connector.oneshot(url)).await;
    let connected = connected.map_err(|_| "dns error: timed out")?;
    connected.map(TokioIo::into_inner).map_err(|error| match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    })
}

pub(super) async fn open(
    url: &Uri,
    tls: Option<ClientConfig>,
    deadline: Instant,
) -> Result<Stream, String> {
    let tcp = TokioIo::new(tcp(url.clone(), deadline).await?);
    let Some(tls) = tls else { return Ok(MaybeHttpsStream::Http(tcp)) };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|it| it.to_string())?;
    let handshake = TlsConnector::from(Arc::new(tls)).connect(name, TokioIo::new(tcp));
    match timeout_at(deadline, Box::pin(handshake)).await.unwrap_or_else(|it| Err(it.into())) {
        Ok(stream) => Ok(MaybeHttpsStream::Https(TokioIo::new(stream))),
        Err(error) => Err(format!("the TLS handshake failed: {error}{}", tls_advice(&error))),
    }
}

fn tls_advice(error: &io::Error) -> &'static str {
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "; the service must send its whole chain, and its CA must be trusted: see SSL_CERT_FILE, which is read only once"
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })) => {
            "; the certificate needs the host in its subjectAltName, because its common name is ignored"
        }
        Some(Error::InvalidMessage(_)) => "; this port may expect http://",
        Some(
            Error::PeerIncompatible(_)
            | Error::AlertReceived(
                AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion,
            ),
        ) => {
            "; the service may want a client certificate, or offers neither TLS 1.3 nor TLS 1.2 with ECDHE and \
             AES-GCM or ChaCha20"
        }
        _ => "",
    }
}

/// Returns a note if other programs in this environment may reach the URL through a proxy.
pub(super) fn proxy_note(url: &Uri) -> Option<String> {
    let names = [url.scheme_str()?, "all"].map(|it| format!("{it}_proxy"));
    let mut names = names.into_iter().flat_map(|name| [name.to_uppercase(), name]);
    let name = names.find(|name| std::env::var_os(name).is_some_and(|it| !it.is_empty()))?;
    Some(format!("; {name} is set, but this node uses no proxy and needs a direct route"))
}
