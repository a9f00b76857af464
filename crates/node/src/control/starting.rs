//! Control socket routes of a node that is still starting: its state, what it is waiting for, and stopping it.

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

/// Returns the routes of a starting node. `drain` is cancelled when the node is asked to stop.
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

/// Stops the node immediately: it has no clients to drain.
async fn end(State(of): State<Starting>) -> Json<NodeState> {
    tracing::info!("stop requested during startup");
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
    let mut text = format!("node {} is {state} and cannot run this command", of.node);
    for reason in of.readiness.waits_for() {
        text += &format!("\n  waiting: {reason}");
    }
    text += "\nRun the command against a node that is serving (--data-dir), or retry when this one is";
    Refusal::for_now("STARTING", text)
}
