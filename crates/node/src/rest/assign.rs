//! `/api/v1/cluster/assign`: where a new client should connect. An addition of ours.
//!
//! It needs no token, since a new client has none, and says nothing of how full anybody is. Each client may ask
//! `RATE_LIMIT_ASSIGN` times a minute.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;

use super::App;
use super::answers;
use super::error::{ApiError, ErrorBody, Success};

/// When a client that no instance takes asks again, seconds: nodes say once a second how they are.
const RETRY_SECONDS: u32 = 1;

/// The node to connect to.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Assigned {
    instance_id: String,
    /// The host name that its operator has set for clients (`CLUSTER_INSTANCE_HOST`).
    host: String,
    port: u16,
}

/// Find the best node for a new client.
///
/// For clusters without a balancer. Chosen by connections and processor load; every other node serves the client as well.
#[utoipa::path(
    get, path = "/api/v1/cluster/assign", operation_id = "assign_instance", tag = "Operation",
    responses(
        (status = 200, description = "Where to connect.", body = Success<Assigned>),
        (
            status = 503, body = ErrorBody<'static>,
            description = "`NO_INSTANCE_AVAILABLE`: no node takes clients now. \
                `CLUSTER_UNAVAILABLE`: the node that was asked is starting.",
            headers(("Retry-After" = u32, description = "Seconds until a retry makes sense."))
        ),
        answers::Limited,
    ),
    security(()),
)]
pub(super) async fn assign(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let named = app.balance.assign().ok_or_else(none_available)?;
    let assigned = Assigned { instance_id: named.id, host: named.host, port: named.port };
    Ok(Success::answer(Some("分配实例成功"), assigned))
}

fn none_available() -> ApiError {
    ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "暂无可用实例", "NO_INSTANCE_AVAILABLE")
        .repeatable_after(RETRY_SECONDS)
}
