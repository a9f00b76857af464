//! HTTP requests to services that the operator has configured, over connections that are kept for a short time.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use serverv2_base::certificates::client::{self, Authorities};
use serverv2_base::certificates::verifier::VerifyMode;
use serverv2_base::certificates::{CertificateFile, identity};
use serverv2_config::TraceSettings;
use tokio::net::TcpStream;
use tokio_rustls::rustls::ClientConfig;
use tower::{Service, ServiceExt as _};

/// Maximum size of a response body, in bytes. A larger one is ignored.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Time for which an unused connection is kept. Gunicorn closes its end after 2 s, and Node after 5 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) type SendError = Box<dyn Error + Send + Sync>;

/// Returns the URL's authority without its credentials.
pub(crate) fn host_and_port(url: &Uri) -> &str {
    let authority = url.authority().map(|it| it.as_str()).unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// A pool of connections.
#[derive(Debug)]
pub(crate) struct HttpClient(Client<Connector, Full<Bytes>>);

impl HttpClient {
    /// Creates a client that uses the certificates of these settings.
    pub(crate) fn new(options: TraceSettings) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        Self(builder.build(Connector(Arc::new(options))))
    }

    pub(crate) async fn send(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>, SendError> {
        Ok(read_body(self.request(request).await?).await)
    }

    /// Sends a request, and returns the response before its body has arrived.
    pub(crate) async fn request(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, SendError> {
        self.0.request(request).await.map_err(|error| {
            // The outer errors only name the stage.
            let causes = std::iter::successors(Some(&error as &dyn Error), |it| (*it).source());
            causes.last().map(ToString::to_string).unwrap_or_default().into()
        })
    }
}

/// Reads a response's body, which frees its connection. An unreadable one counts as empty, because the status alone
/// decides whether to retry.
pub(crate) async fn read_body(response: Response<Incoming>) -> Response<Bytes> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Response::from_parts(head, body.map(|body| body.to_bytes()).unwrap_or_default())
}

/// Reads the configured certificates for each connection, so that renewed ones need no restart.
#[derive(Clone, Debug)]
struct Connector(Arc<TraceSettings>);

impl Service<Uri> for Connector {
    type Response = MaybeHttpsStream<TokioIo<TcpStream>>;
    type Error = SendError;
    type Future = BoxFuture<'static, Result<Self::Response, SendError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        match tls_config(&url, &self.0) {
            Ok(Some(config)) => Box::pin(HttpsConnector::from((tcp, config)).oneshot(url)),
            Ok(None) => Box::pin(async { Ok(MaybeHttpsStream::Http(tcp.oneshot(url).await?)) }),
            Err(error) => Box::pin(future::err(error.into())),
        }
    }
}

/// Returns the TLS configuration for a URL, if it needs one.
pub(crate) fn tls_config(
    url: &Uri,
    options: &TraceSettings,
) -> Result<Option<ClientConfig>, String> {
    if url.scheme_str() != Some("https") {
        return Ok(None);
    }
    let read = |path: &Path| CertificateFile::read(path).map_err(|it| format!("cannot read {it}"));
    let (authorities, trusted) = match &options.certificate {
        Some(path) => (Authorities::None, read(path)?.certificates().map_err(|it| it.to_string())?),
        None => (Authorities::All, Vec::new()),
    };
    let own = match (&options.client_certificate, &options.client_key) {
        (Some(chain), Some(key)) => {
            Some(identity(&read(chain)?, &read(key)?).map_err(|it| it.to_string())?)
        }
        _ => None,
    };
    let config = client::config(authorities, trusted, VerifyMode::AlternativeName, own);
    config.map(Some).map_err(|error| error.to_string())
}
