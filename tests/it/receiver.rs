//! An HTTP server that stands in for a webhook receiver or a trace collector.

use std::sync::Arc;

use axum::extract::Request;
use hyper::StatusCode;
use parking_lot::Mutex;
use tokio::net::TcpListener;

/// Answers every request with one status, and quotes the request's URL and headers in the response.
pub(crate) struct Receiver {
    pub(crate) url: String,
    bodies: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    pub(crate) async fn start(status: StatusCode) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
        let url = format!("http://{}", listener.local_addr().expect("the port is bound"));
        let bodies = Arc::<Mutex<Vec<String>>>::default();
        let received = bodies.clone();
        let service = axum::Router::new().fallback(async move |request: Request| {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
            received.lock().push(String::from_utf8_lossy(&body).into_owned());
            let authorization = head.headers.get("authorization");
            (status, format!("refused {authorization:?} for {} with {:?}", head.uri, head.headers))
        });
        tokio::spawn(axum::serve(listener, service).into_future());
        Self { url, bodies }
    }

    /// Returns the bodies of the requests so far.
    pub(crate) fn bodies(&self) -> Vec<String> {
        self.bodies.lock().clone()
    }
}
