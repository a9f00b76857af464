//! HTTP requests to services that the operator has configured, over connections that are kept for a short time.

pub(crate) mod connect;

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serverv2_base::certificates::client::{self, Authorities};
use serverv2_base::certificates::verifier::VerifyMode;
use serverv2_base::certificates::{CertificateFile, identity};
use serverv2_config::TraceSettings;
use tokio::time::Instant;
use tokio_rustls::rustls::ClientConfig;
use tower::Service;

/// Maximum size of a response body, in bytes. A larger one is ignored.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Time for which an unused connection is kept. Gunicorn closes its end after 2 s, and Node after 5 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum time for opening a connection.
const CONNECT_TIMEOUT_MIN: Duration = Duration::from_secs(1);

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
    /// Creates a client that uses the certificates of these settings. It stops connecting shortly before the caller's
    /// `timeout`, so that the error can name the cause.
    pub(crate) fn new(options: TraceSettings, timeout: Duration) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        // Like curl, accept a response with malformed headers.
        builder
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true);
        let timeout = (timeout - timeout / 15).max(CONNECT_TIMEOUT_MIN);
        Self(builder.build(Connector { options: Arc::new(options), timeout }))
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
struct Connector {
    options: Arc<TraceSettings>,
    timeout: Duration,
}

impl Service<Uri> for Connector {
    type Response = connect::Stream;
    type Error = SendError;
    type Future = BoxFuture<'static, Result<Self::Response, SendError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let deadline = Instant::now() + self.timeout;
        let tls = tls_config(&url, &self.options);
        Box::pin(async move {
            let opened = connect::open(&url, tls?, deadline).await;
            opened.map_err(|error| (error + &connect::proxy_note(&url).unwrap_or_default()).into())
        })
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
