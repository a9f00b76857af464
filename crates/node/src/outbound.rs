//! HTTP requests to services that the operator has configured, with one connection each.

pub(crate) mod tls;

use std::pin::pin;

use bytes::Bytes;
use futures::future::{Either, select};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::http::request::Builder;
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Maximum size of a response body, in bytes. A larger one is ignored.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

pub(crate) type SendError = Box<dyn std::error::Error + Send + Sync>;

/// Returns the URL's authority without its credentials.
pub(crate) fn host_and_port(url: &Uri) -> &str {
    let authority = url.authority().map(|it| it.as_str()).unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// Starts a POST request for this URL.
pub(crate) fn post(url: &Uri) -> Builder {
    let path = url.path_and_query().map_or("/", |it| it.as_str());
    Request::post(path).header(HOST, host_and_port(url))
}

/// Sends a request to the URL's host, over TLS if there is a connector.
pub(crate) async fn send(
    url: &Uri,
    connector: Option<TlsConnector>,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>, SendError> {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let default_port = if connector.is_some() { 443 } else { 80 };
    let stream = TcpStream::connect((host, url.port_u16().unwrap_or(default_port))).await?;
    stream.set_nodelay(true)?;
    match connector {
        Some(connector) => {
            let name = ServerName::try_from(host.to_owned())?;
            Box::pin(exchange(connector.connect(name, stream).await?, request)).await
        }
        None => Box::pin(exchange(stream, request)).await,
    }
}

async fn exchange<S>(stream: S, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, SendError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake::<_, Full<Bytes>>(TokioIo::new(stream)).await?;
    let response = pin!(async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        // The status alone decides whether to retry.
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map(|body| body.to_bytes()).unwrap_or_default();
        Ok::<_, SendError>(Response::from_parts(head, body))
    });
    // Connection errors surface through the response, once the connection has been dropped.
    let connection = pin!(async move { connection.await.is_ok() });
    match select(response, connection).await {
        Either::Left((response, _)) => response,
        Either::Right((_, response)) => response.await,
    }
}
