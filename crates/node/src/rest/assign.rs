//! `/api/v1/cluster/assign`: chooses the node to which a new client should connect. The Node server does not have this
//! route.
//!
//! It requires no token, because a new client has none, and it reveals nothing about node load. Each client may call it
//! `RATE_LIMIT_ASSIGN` times per minute.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;

use super::App;
use super::error::{ApiError, ErrorBody, Success};
use super::responses;

/// `Retry-After` in seconds when no instance is available. Nodes report their status once per second.
const RETRY_SECONDS: u32 = 1;

/// The node to connect to.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Assigned {
    instance_id: String,
    /// The host name configured for clients (`CLUSTER_INSTANCE_HOST`).
    host: String,
    port: u16,
}

/// Find the best node for a new client.
///
/// For clusters without a load balancer. The node is chosen by connection count and CPU load; any other node can serve
/// the client too.
#[utoipa::path(
    get, path = "/api/v1/cluster/assign", operation_id = "assign_instance", tag = "Operation",
    responses(
        (status = 200, description = "The node to connect to.", body = Success<Assigned>),
        (
            status = 503, body = ErrorBody<'static>,
            description = "`NO_INSTANCE_AVAILABLE`: no node is accepting clients. `CLUSTER_UNAVAILABLE`: the node that received \
             the request is starting.",
            headers(("Retry-After" = u32, description = "Seconds to wait before retrying."))
        ),
        responses::RateLimited,
    ),
    security(()),
)]
pub(super) async fn assign(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let instance = app.balance.assign().ok_or_else(none_available)?;
    let assigned = Assigned { instance_id: instance.id, host: instance.host, port: instance.port };
    Ok(Success::response(Some("分配实例成功"), assigned))
}

fn none_available() -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "暂无可用实例", "NO_INSTANCE_AVAILABLE")
        .with_retry_after(RETRY_SECONDS)
}
