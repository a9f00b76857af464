//! The routes of a node that is still replaying its Raft log: a subset of the usual ones, at the same paths. A node
//! whose settings conflict with those of the others refuses players in the same way.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serverv2_config::Settings;
use serverv2_gateway::health::LocalReadiness;

use super::normalise::PathNormaliser;
use super::{error, health, metrics};

/// Builds a router that serves only the node's own status, and returns 503 for everything else.
pub fn starting_router(readiness: Arc<LocalReadiness>, settings: &Settings) -> Router {
    let health = health::starting(readiness.clone(), settings.cluster_enabled);
    let metrics = metrics::starting(readiness.clone(), settings);
    let routes = Router::new()
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        .route("/ready", get(health::ready).with_state(readiness))
        .fallback(async || error::ApiError::unavailable());
    super::normalise_paths(routes, PathNormaliser::new(["/health", "/metrics", "/ready"]))
}

/// Answers API requests and new Socket.IO sessions with 503 while the node is excluded. Clients then try another node,
/// whereas a rejected token would end their login.
pub(crate) fn with_exclusion(service: Router, readiness: Arc<LocalReadiness>) -> Router {
    service.layer(from_fn_with_state(readiness, refuse_if_excluded))
}

async fn refuse_if_excluded(
    State(readiness): State<Arc<LocalReadiness>>,
    request: Request,
    next: Next,
) -> Response {
    if readiness.is_excluded() {
        let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
        let has_session = query.split('&').any(|pair| pair.starts_with("sid="));
        if (path.starts_with("/api/") && path != "/api/v1/cluster/assign")
            || (path.starts_with("/socket.io") && !has_session)
        {
            return error::ApiError::unavailable().into_response();
        }
    }
    next.run(request).await
}
