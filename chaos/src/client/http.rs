//! Minimal HTTP client that opens one connection per request and reads the whole response. It never retries: the caller
//! decides on retries and records each attempt.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::{TcpSocket, TcpStream};

use super::address::client_address;

/// Maximum size of a response body.
const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Error of a request that got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestError {
    /// The request was not sent, so it had no effect.
    NotSent(String),
    /// The request was or may have been sent.
    NoResponse(String),
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) body: Value,
}

/// HTTP request builder.
pub(crate) struct HttpRequest {
    address: SocketAddr,
    from: Ipv4Addr,
    method: Method,
    path: String,
    headers: Vec<(HeaderName, String)>,
    body: Bytes,
}

impl HttpRequest {
    pub(crate) fn get(address: SocketAddr, path: impl Into<String>) -> Self {
        Self::new(address, Method::GET, path)
    }

    pub(crate) fn post(address: SocketAddr, path: impl Into<String>) -> Self {
        Self::new(address, Method::POST, path)
    }

    pub(crate) fn put(address: SocketAddr, path: impl Into<String>) -> Self {
        Self::new(address, Method::PUT, path)
    }

    fn new(address: SocketAddr, method: Method, path: impl Into<String>) -> Self {
        let (path, headers) = (path.into(), Vec::new());
        Self { address, from: Ipv4Addr::LOCALHOST, method, path, headers, body: Bytes::new() }
    }

    /// Sets the source IP address, so that per-address limits and state apply to this actor only.
    pub(crate) fn from(mut self, from: Ipv4Addr) -> Self {
        self.from = from;
        self
    }

    /// Sets the idempotency key.
    pub(crate) fn request(mut self, id: Option<&str>) -> Self {
        self.headers.extend(id.map(|id| (IDEMPOTENCY_KEY, id.to_owned())));
        self
    }

    pub(crate) fn token(mut self, token: &str) -> Self {
        self.headers.push((AUTHORIZATION, format!("Bearer {token}")));
        self
    }

    pub(crate) fn json(mut self, body: &Value) -> Self {
        self.body = body.to_string().into();
        self.headers.push((CONTENT_TYPE, "application/json".to_owned()));
        self
    }

    /// Sends the request and reads the whole response.
    pub(crate) async fn send(self, timeout: Duration) -> Result<HttpResponse, RequestError> {
        let deadline = tokio::time::Instant::now() + timeout;
        let opening = tokio::time::timeout_at(deadline, connect(self.address, self.from));
        let stream = match opening.await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return Err(RequestError::NotSent(error.to_string())),
            Err(_) => return Err(RequestError::NotSent("connection timed out".to_owned())),
        };
        match tokio::time::timeout_at(deadline, self.exchange(stream)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(RequestError::NoResponse(error.to_string())),
            Err(_) => Err(RequestError::NoResponse("no answer in time".to_owned())),
        }
    }

    async fn exchange(
        self,
        stream: TcpStream,
    ) -> Result<HttpResponse, Box<dyn std::error::Error + Send + Sync>> {
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The task ends when the sender is dropped or the server closes the connection.
        tokio::spawn(connection);
        let host = self.address.to_string();
        let mut request = Request::builder().method(self.method).uri(self.path).header(HOST, host);
        for (name, value) in self.headers {
            request = request.header(name, value);
        }
        let response = sender.send_request(request.body(Full::new(self.body))?).await?;
        let status = response.status().as_u16();
        let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await?.to_bytes();
        let text = String::from_utf8_lossy(&body);
        let body = serde_json::from_str(&text).unwrap_or_else(|_| Value::from(text.as_ref()));
        Ok(HttpResponse { status, body })
    }
}

/// Opens a TCP connection from the given local IP address.
pub(crate) async fn connect(to: SocketAddr, from: Ipv4Addr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    // Many short-lived connections are opened, so allow their ports to be reused.
    socket.set_reuseaddr(true)?;
    socket.bind(SocketAddr::from((client_address(from, to), 0)))?;
    socket.set_nodelay(true)?;
    socket.connect(to).await
}
