//! `/metrics` (docs/protocol §1.3): serves [`crate::metrics`], whether or not cluster mode is enabled.

use std::fmt;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serverv2_config::Settings;
use serverv2_gateway::health::LocalReadiness;

use super::App;
use crate::metrics::starting_page;

/// The content type that the Node server sends. Prometheus treats it as text format 0.0.4, which is correct.
const TEXT: &str = "text/plain; charset=utf-8";

/// Get this node's metrics.
///
/// The response is in the Prometheus text format 0.0.4.
#[utoipa::path(
    get, path = "/metrics", tag = "Operation",
    responses(
        (status = 200, description = "All metrics of this node.", body = String),
        (status = 500, description = "The metrics could not be rendered.", body = String),
    ),
    security(()),
)]
pub(super) async fn metrics(State(app): State<Arc<App>>) -> Response {
    response(app.metrics.page(&app.metric_sources()))
}

/// `GET /metrics` for a node that is still replaying its Raft log.
pub(super) fn starting(
    readiness: Arc<LocalReadiness>,
    settings: &Settings,
) -> impl Fn() -> std::future::Ready<Response> + Clone + Send + Sync + 'static {
    let settings = Arc::new(settings.clone());
    move || std::future::ready(response(starting_page(&readiness, &settings)))
}

fn response(page: Result<Bytes, fmt::Error>) -> Response {
    let (status, body) = match page {
        Ok(page) => (StatusCode::OK, page),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "Error retrieving metrics".into()),
    };
    (status, [(CONTENT_TYPE, TEXT)], body).into_response()
}
