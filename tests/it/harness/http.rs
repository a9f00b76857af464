//! A minimal HTTP client that uses one connection per request and reads the whole response. It has no redirects,
//! cookies or retries, so tests see exactly what the server sent.

use std::net::SocketAddr;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{CONTENT_TYPE, HOST, HeaderName};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

use super::{DEADLINE, Server};

/// An HTTP request builder.
pub(crate) struct Http {
    address: SocketAddr,
    method: Method,
    path: String,
    headers: Vec<(HeaderName, String)>,
    body: Bytes,
}

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: hyper::HeaderMap,
    pub(crate) body: Bytes,
}

impl Http {
    pub(crate) fn new(server: &Server, method: Method, path: &str) -> Self {
        Self::to(server.address(), method, path)
    }

    pub(crate) fn to(address: SocketAddr, method: Method, path: &str) -> Self {
        Self { address, method, path: path.to_owned(), headers: Vec::new(), body: Bytes::new() }
    }

    pub(crate) fn get(server: &Server, path: &str) -> Self {
        Self::new(server, Method::GET, path)
    }

    pub(crate) fn post(server: &Server, path: &str) -> Self {
        Self::new(server, Method::POST, path)
    }

    pub(crate) fn put(server: &Server, path: &str) -> Self {
        Self::new(server, Method::PUT, path)
    }

    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((HeaderName::from_static(name), value.to_owned()));
        self
    }

    /// Adds a token for this player. The server must have been started with [`jwt::SECRET`](super::jwt::SECRET).
    pub(crate) fn with_token_of(self, id: &str) -> Self {
        self.header("authorization", &format!("Bearer {}", super::jwt::access(id, id)))
    }

    pub(crate) fn json(self, body: &Value) -> Self {
        self.text(body.to_string())
    }

    /// Sets a raw body with the JSON content type, whether or not it is valid JSON.
    pub(crate) fn text(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self.header(CONTENT_TYPE.as_str(), "application/json")
    }

    /// Sets a raw body without a content type.
    pub(crate) fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Sends the request and reads the whole response.
    pub(crate) async fn send(self) -> HttpResponse {
        let what = format!("{} {}", self.method, self.path);
        tokio::time::timeout(DEADLINE, self.exchange())
            .await
            .unwrap_or_else(|_| panic!("{what}: no response within {DEADLINE:?}"))
            .unwrap_or_else(|error| panic!("{what}: {error}"))
    }

    /// Like [`Http::send`], but returns an error if the server closes the connection.
    pub(crate) async fn exchange(
        self,
    ) -> Result<HttpResponse, Box<dyn std::error::Error + Send + Sync>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let connection = tokio::spawn(connection);
        let mut request = Request::builder()
            .method(self.method)
            .uri(self.path)
            .header(HOST, self.address.to_string());
        for (name, value) in self.headers {
            request = request.header(name, value);
        }
        let response = sender.send_request(request.body(Full::new(self.body))?).await?;
        let (parts, body) = response.into_parts();
        let body = body.collect().await?.to_bytes();
        connection.abort();
        Ok(HttpResponse { status: parts.status, headers: parts.headers, body })
    }
}

impl HttpResponse {
    /// Parses the body as JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| {
            panic!("{error} in the response {} {:?}", self.status, self.body)
        })
    }

    /// Returns a header's value, or an empty string if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("headers are ASCII"))
    }

    /// Asserts that this is an `/auth` error with the given status, code and, optionally, message.
    pub(crate) fn assert_error(&self, status: u16, code: &str, message: Option<&str>) {
        let body = self.json();
        assert_eq!(
            (self.status.as_u16(), &body["success"], &body["code"]),
            (status, &false.into(), &code.into()),
            "{body}"
        );
        if let Some(message) = message {
            assert_eq!(body["message"], message);
        }
        assert!(body["message"].is_string(), "an error has a message: {body}");
    }
}
