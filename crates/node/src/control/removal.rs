//! Removes a member. A live one first hands over its leadership, battles and players.
//!
//! The hand-over is requested through the Raft log: a node that finds itself marked as draining, without having been
//! asked to stop, disconnects its clients (`crates/node/src/server/start.rs`).

use std::time::Duration;

use serverv2_machine::{DrainNode, NodeId};
use serverv2_raft::{ChangeApplied, ChangeError, MembershipChange};
use tokio::time::{Instant, sleep, timeout};

use crate::app::App;

/// Time for the last players to reconnect elsewhere.
const RECONNECT_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Removes a member within the time limit. The hand-over takes at most half of it.
pub(super) async fn remove(
    app: &App,
    node: u64,
    limit: Duration,
) -> Result<ChangeApplied, ChangeError> {
    let started = Instant::now();
    let time_left = || limit.saturating_sub(started.elapsed());
    let view = app.cluster.members().await;
    if !view.members.iter().any(|member| member.node == node && member.is_live) {
        return app.cluster.change(MembershipChange::Remove(node), time_left()).await;
    }
    // This transfers leadership, and fails if the cluster cannot do without the node.
    if let Err(mut error) = app.cluster.change(MembershipChange::Demote(node), time_left()).await {
        error.message = error.message.replace("demote node", "remove node");
        return Err(error);
    }
    let handover_time = app.settings.drain_notice + app.settings.drain_period + RECONNECT_TIME;
    // Players who have not moved by then are disconnected when the node detects its removal.
    let _ = timeout(handover_time.min(time_left() / 2), hand_over(app, node)).await;
    app.cluster.change(MembershipChange::Remove(node), time_left()).await.map_err(|mut error| {
        error.message +=
            ". The node no longer votes or serves players; to keep it, restart and promote it";
        error
    })
}

/// Moves the node's battles to other coordinators, and waits until its sessions have moved or it is marked dead. A
/// session that its client does not resume stays until the removal, so the caller must limit the wait.
async fn hand_over(app: &App, node: u64) {
    let id = NodeId(node);
    let incarnation = app
        .cluster
        .read(|machine, _| machine.nodes().find(|it| it.id == id).map(|it| it.incarnation));
    let Some(incarnation) = incarnation.value else { return };
    if app.cluster.propose(DrainNode { node: id, incarnation }, None).await.is_err() {
        return;
    }
    let has_players = || {
        let found = app.cluster.read(|machine, _| {
            machine.nodes().any(|it| it.id == id && it.live)
                && machine.sessions_at(id).next().is_some()
        });
        found.value
    };
    while has_players() {
        sleep(POLL_INTERVAL).await;
    }
}
