//! The routes of a node that is still replaying its Raft log: a subset of the usual ones, at the same paths.

use std::sync::Arc;

use axum::Router;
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
