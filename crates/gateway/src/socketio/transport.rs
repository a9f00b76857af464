//! Closes polling sessions by injecting the request that their client would send, and refuses new sessions while the
//! node is stopping.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::RETRY_AFTER;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use tower::ServiceExt;
use tracing::debug;

use super::Gateway;
use crate::sockets::disconnector::PollingCloseQueue;

/// An Engine.IO *close* packet.
const CLOSE: &str = "1";

/// Closes polling sessions through the service that serves them.
pub(crate) async fn close_polling(mut sessions: PollingCloseQueue, service: Router) {
    while let Some(session) = sessions.recv().await {
        let uri = format!("/socket.io/?EIO=4&transport=polling&sid={session}");
        let request = Request::post(uri).body(Body::from(CLOSE));
        let request =
            request.expect("the library's session IDs contain only letters, digits, _ and -");
        let Ok(response) = service.clone().oneshot(request).await;
        debug!(socket.id = session, status = %response.status(), "closed a polling session");
    }
}

/// Middleware that refuses new sessions while the node is stopping or isolated, so that clients retry and reach another node.
pub(super) async fn refuse_new_sessions(
    State(gateway): State<Arc<Gateway>>,
    request: Request,
    next: Next,
) -> Response {
    let query = request.uri().query().unwrap_or_default();
    let is_refused = gateway.service.refuses_connections()
        && request.uri().path().starts_with("/socket.io")
        && !query.split('&').any(|pair| pair.starts_with("sid="));
    if is_refused {
        return retry_later();
    }
    let is_session = request.uri().path().starts_with("/socket.io");
    let response = next.run(request).await;
    // The session may be on the node to which a proxy sent the refused handshake. A 503 sends this request there too.
    if is_session && gateway.service.is_stopping() && response.status() == StatusCode::BAD_REQUEST {
        return retry_later();
    }
    response
}

/// Returns a 503 that asks the client to retry.
pub(super) fn retry_later() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "1")]).into_response()
}
