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
use crate::sockets::cutter::ToClose;

/// An Engine.IO *close* packet.
const CLOSE: &str = "1";

/// Closes polling sessions through the service that serves them.
pub(crate) async fn close_polling(mut waiting: ToClose, service: Router) {
    while let Some(session) = waiting.recv().await {
        let uri = format!("/socket.io/?EIO=4&transport=polling&sid={session}");
        let request = Request::post(uri).body(Body::from(CLOSE));
        let request = request.expect("the library's session IDs contain only letters, digits, _ and -");
        let Ok(answer) = service.clone().oneshot(request).await;
        debug!(socket.id = session, status = %answer.status(), "closed a polling session");
    }
}

/// Middleware that refuses new sessions while the node is stopping, so that clients retry and reach another node.
pub(super) async fn refuse_newcomers(
    State(gateway): State<Arc<Gateway>>,
    request: Request,
    next: Next,
) -> Response {
    let query = request.uri().query().unwrap_or_default();
    let wants_in = gateway.is_stopping()
        && request.uri().path().starts_with("/socket.io")
        && !query.split('&').any(|pair| pair.starts_with("sid="));
    if wants_in {
        return not_now();
    }
    next.run(request).await
}

/// Returns a 503 that asks the client to retry.
pub(super) fn not_now() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "1")]).into_response()
}
