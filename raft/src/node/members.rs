//! Membership queries and changes. Any node accepts them and forwards them to the leader.

use std::time::Duration;

use serverv2_machine::{NodeGone, NodeId};
use tokio::time::{Instant, sleep};

use super::Node;
use crate::consensus::forward::leader;
use crate::consensus::look;
use crate::consensus::reads::SURE_FOR;
use crate::membership::{Leading, ask};
use crate::transport::message::{Request, Response};
use crate::types::members::{Change, Changed, MembersView, Unchanged, code};

/// Timeout for fetching the member list from the leader.
const VIEW_PATIENCE: Duration = Duration::from_secs(2);
/// Time after a node's removal by which its reads can no longer be considered fresh.
const UNSURE_AFTER: Duration = SURE_FOR.saturating_add(Duration::from_millis(250));
/// Timeout for proposing `NodeGone` for a removed node.
const GONE_PATIENCE: Duration = Duration::from_secs(2);

impl Node {
    /// Changes the membership through the current leader, within the given timeout.
    pub(crate) async fn change(
        &self,
        change: Change,
        patience: Duration,
    ) -> Result<Changed, Unchanged> {
        let Some(leading) = self.leading.clone() else {
            let text = "this node is standalone and does not listen for peers. Start it with `serverv2 run`, without \
             CLUSTER_ENABLED=false, and set PEER_BIND if its logs show that the peer port is in use";
            return Err(Unchanged::new(code::ALONE, text));
        };
        tracing::info!(%change, "membership change requested");
        let asked = change.clone();
        // Run on the consensus runtime, whose timers openraft uses.
        let asking = async move { ask(leading, asked, Instant::now() + patience).await };
        let verdict = self.handle.spawn(asking).await;
        let verdict = verdict.unwrap_or_else(|error| {
            Err(Unchanged::for_now(code::UNKNOWN, format!("the membership change was interrupted: {error}")))
        });
        match &verdict {
            Ok(done) => {
                tracing::info!(%change, result = done.message, "membership change complete");
            }
            Err(not) => tracing::warn!(%change, code = not.code, why = not.message, "membership change failed"),
        }
        if let (Change::Remove(node), Ok(_)) = (&change, &verdict) {
            self.say_gone(NodeId(*node)).await;
        }
        verdict
    }

    /// Returns the leader's view of the membership, falling back to this node's view.
    pub(crate) async fn members(&self) -> MembersView {
        let local = look::members(&self.raft, &self.replica, self.id().0);
        let Some(Leading { raft, peers, .. }) = self.leading.clone() else { return local };
        let asking = async move {
            let leader = leader(&raft).filter(|leader| *leader != peers.own.node)?;
            match peers.link(leader)?.call(&Request::Members, VIEW_PATIENCE).await {
                Ok(Response::Members(view)) => Some(view),
                _ => None,
            }
        };
        self.handle.spawn(asking).await.ok().flatten().unwrap_or(local)
    }

    /// Whether this node was removed from its cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| leading.peers.own.has_removed_me())
    }

    /// Marks a removed node dead, which closes its sessions sooner than the liveness timeout would. Waits first: a
    /// process that is still running briefly keeps serving from its local state, and requests do not wait for a node
    /// that is marked dead.
    async fn say_gone(&self, node: NodeId) {
        let live = self.read(|machine, _| {
            machine.nodes().find(|it| it.id == node && it.live).map(|it| it.incarnation)
        });
        if node != self.id()
            && let Some(incarnation) = live.value
        {
            sleep(UNSURE_AFTER).await;
            let gone = NodeGone { node, incarnation, grace_ms: self.grace_ms };
            // If this fails, the leader's liveness timeout marks the node dead.
            let _ = tokio::time::timeout(GONE_PATIENCE, self.propose(gone, None)).await;
        }
    }
}
