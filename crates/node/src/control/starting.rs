//! Control socket routes of a node that is still starting: its state, what it is waiting for, and stopping it.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use serverv2_gateway::health::LocalReadiness;
use serverv2_raft::MembersView;
use tokio_util::sync::CancellationToken;

use super::routes::{ClusterState, NodeState};
use crate::operator::OperatorError;

#[derive(Clone)]
struct StartingNode {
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
        .route("/v1/node", get(node_state))
        .route("/v1/drain", post(stop))
        .route("/v1/cluster", get(members))
        .fallback(reject_while_starting)
        .method_not_allowed_fallback(reject_while_starting)
        .with_state(StartingNode { node, readiness, drain })
}

impl StartingNode {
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

async fn node_state(State(starting): State<StartingNode>) -> Json<NodeState> {
    Json(starting.state())
}

/// Stops the node immediately: it has no clients to drain.
async fn stop(State(starting): State<StartingNode>) -> Json<NodeState> {
    tracing::info!("stop requested during startup");
    starting.readiness.drain();
    starting.drain.cancel();
    Json(starting.state())
}

async fn members(State(starting): State<StartingNode>) -> Json<ClusterState> {
    let empty_view = || MembersView {
        seen_by: starting.node,
        leader: None,
        term: 0,
        committed: 0,
        level: 0,
        is_joint: false,
        members: Vec::new(),
        removed: Vec::new(),
    };
    let view = starting.readiness.waiting.members().unwrap_or_else(empty_view);
    Json(ClusterState { view, waits_for: starting.readiness.waits_for(), warnings: Vec::new() })
}

async fn reject_while_starting(State(starting): State<StartingNode>) -> OperatorError {
    let state = starting.readiness.now().0.name();
    let mut text = format!("node {} is {state} and cannot run this command", starting.node);
    for reason in starting.readiness.waits_for() {
        text += &format!("\n  waiting: {reason}");
    }
    text +=
        "\nRun the command against a node that is serving (--data-dir), or retry when this one is";
    OperatorError::retryable("STARTING", text)
}
