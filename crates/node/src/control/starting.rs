//! What can be asked of a node that has not started yet: how it is, what it waits for, and to end.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use serverv2_gateway::health::LocalReadiness;
use serverv2_raft::MembersView;
use tokio_util::sync::CancellationToken;

use super::routes::{ClusterState, NodeState};
use crate::operator::Refusal;

#[derive(Clone)]
struct Starting {
    node: u64,
    readiness: Arc<LocalReadiness>,
    drain: CancellationToken,
}

/// The routes of a node that starts; `drain` is cancelled when it is asked to stop.
pub fn starting_router(
    node: u64,
    readiness: Arc<LocalReadiness>,
    drain: CancellationToken,
) -> Router {
    Router::new()
        .route("/v1/node", get(look))
        .route("/v1/drain", post(end))
        .route("/v1/cluster", get(members))
        .fallback(not_yet)
        .method_not_allowed_fallback(not_yet)
        .with_state(Starting { node, readiness, drain })
}

impl Starting {
    fn state(&self) -> NodeState {
        NodeState {
            node: self.node,
            pid: std::process::id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state: self.readiness.now().0.name().to_owned(),
            leader: None,
            sockets: 0,
            waits_for: self.readiness.waits_for(),
        }
    }
}

async fn look(State(of): State<Starting>) -> Json<NodeState> {
    Json(of.state())
}

/// Nobody is here who would have to be sent away.
async fn end(State(of): State<Starting>) -> Json<NodeState> {
    tracing::info!("asked to stop before it has started");
    of.readiness.drain();
    of.drain.cancel();
    Json(of.state())
}

async fn members(State(of): State<Starting>) -> Json<ClusterState> {
    let nothing = || MembersView {
        seen_by: of.node,
        leader: None,
        term: 0,
        committed: 0,
        level: 0,
        is_joint: false,
        members: Vec::new(),
        removed: Vec::new(),
    };
    let view = of.readiness.waiting.members().unwrap_or_else(nothing);
    Json(ClusterState { view, waits_for: of.readiness.waits_for() })
}

async fn not_yet(State(of): State<Starting>) -> Refusal {
    let state = of.readiness.now().0.name();
    let mut text = format!("node {} is {state} and can't do this", of.node);
    for reason in of.readiness.waits_for() {
        text += &format!("\n  it waits: {reason}");
    }
    text += "\nGive the command to a node that serves (--data-dir), or again when this one does";
    Refusal::for_now("STARTING", text)
}
