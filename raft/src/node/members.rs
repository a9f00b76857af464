//! Membership queries and changes. Any node accepts them and forwards them to the leader.

use std::time::Duration;

use serverv2_machine::{NodeGone, NodeId};
use tokio::time::{Instant, sleep};

use super::RaftNode;
use crate::consensus::forward::leader;
use crate::consensus::status;
use crate::membership::{MembershipChanger, request_change};
use crate::state::liveness::STALE_AFTER;
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::types::members::{ChangeApplied, ChangeError, MembersView, MembershipChange, code};

/// Timeout for fetching the member list from the leader.
const VIEW_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for proposing `NodeGone` for a removed node.
const MARK_DEAD_TIMEOUT: Duration = Duration::from_secs(2);

impl RaftNode {
    /// Changes the membership through the current leader, within the given timeout.
    pub(crate) async fn change(
        &self,
        change: MembershipChange,
        timeout: Duration,
    ) -> Result<ChangeApplied, ChangeError> {
        let Some(changer) = self.changer.clone() else {
            let text = "this node is standalone and does not listen for peers. Start it with `serverv2 run`, without \
             CLUSTER_ENABLED=false, and set PEER_BIND if its logs show that the peer port is in use";
            return Err(ChangeError::new(code::ALONE, text));
        };
        tracing::info!(%change, "membership change requested");
        let requested = change.clone();
        // Run on the consensus runtime, whose timers openraft uses.
        let request =
            async move { request_change(changer, requested, Instant::now() + timeout).await };
        let outcome = self.handle.spawn(request).await;
        let outcome = outcome.unwrap_or_else(|error| {
            Err(ChangeError::retryable(
                code::UNKNOWN,
                format!("the membership change was interrupted: {error}"),
            ))
        });
        match &outcome {
            Ok(done) => {
                tracing::info!(%change, result = done.message, "membership change complete");
            }
            Err(not) => {
                tracing::warn!(%change, code = not.code, why = not.message, "membership change failed");
            }
        }
        if let (MembershipChange::Remove(node), Ok(_)) = (&change, &outcome) {
            self.mark_removed_node_dead(NodeId(*node)).await;
        }
        outcome
    }

    /// Returns the leader's view of the membership, falling back to this node's view.
    pub(crate) async fn members(&self) -> MembersView {
        let local = status::members(&self.raft, &self.shared_state, self.id().0);
        let Some(MembershipChanger { raft, peers, .. }) = self.changer.clone() else {
            return local;
        };
        let request = async move {
            let leader = leader(&raft).filter(|leader| *leader != peers.own.node)?;
            match peers.client(leader)?.call(&PeerRequest::Members, VIEW_TIMEOUT).await {
                Ok(PeerResponse::Members(view)) => Some(view),
                _ => None,
            }
        };
        self.handle.spawn(request).await.ok().flatten().unwrap_or(local)
    }

    /// Whether this node was removed from its cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.changer.as_ref().is_some_and(|changer| changer.peers.own.is_self_removed())
    }

    /// Marks a removed node dead, which closes its sessions sooner than the liveness timeout would. Waits first: a
    /// process that is still running briefly keeps serving from its local state.
    async fn mark_removed_node_dead(&self, node: NodeId) {
        let live = self.read(|machine, _| {
            machine.nodes().find(|it| it.id == node && it.live).map(|it| it.incarnation)
        });
        if node != self.id()
            && let Some(incarnation) = live.value
        {
            sleep(STALE_AFTER).await;
            let gone = NodeGone { node, incarnation, grace_ms: self.grace_ms };
            // If this fails, the leader's liveness timeout marks the node dead.
            let _ = tokio::time::timeout(MARK_DEAD_TIMEOUT, self.propose(gone, None)).await;
        }
    }
}
