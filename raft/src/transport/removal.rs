//! Detects that a node was removed from the cluster.
//!
//! Removal follows from the replicated state alone. A node that announced itself in the Raft log was a member at that
//! time, and node ids are never reused, so a node that the state machine knows but the membership lacks was removed.
//! Any node with that state informs the removed node, which might otherwise never find out: Raft stops replicating to a
//! node as soon as it is removed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::handshake::NodeIdentity;
use super::peers::Peers;
use crate::environment::next_poll;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Number of checks between probes of a member.
const CHECKS_PER_PROBE: u32 = 5;

/// Flag that records this node's own removal.
#[derive(Default)]
pub(crate) struct RemovalFlag(AtomicBool);

impl RemovalFlag {
    /// Records that this node was removed, and logs it once.
    pub(crate) fn mark_removed(&self) {
        if !self.0.swap(true, Ordering::AcqRel) {
            tracing::error!(
                "this node was removed from the cluster: it no longer serves requests and cannot rejoin. Stop it; \
                 to reuse the host, start with an empty data directory under a new node id"
            );
        }
    }

    /// Whether this node is known to have been removed.
    pub(crate) fn is_known(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl NodeIdentity {
    /// Whether the local state shows that the given node was removed.
    pub(crate) fn has_removed(&self, node: u64) -> bool {
        let roster = self.shared_state.roster();
        let members = roster.members.membership();
        members.nodes().next().is_some()
            && members.get_node(&node).is_none()
            && roster.nodes.iter().any(|known| known.id.0 == node)
    }

    /// Whether this node was removed, according to its own state or to a member.
    pub(crate) fn is_self_removed(&self) -> bool {
        if !self.removal.is_known() && self.has_removed(self.node) {
            self.removal.mark_removed();
        }
        self.removal.is_known()
    }
}

/// Waits until this node is known to have been removed. Probes the other members in turn, because they do not contact a
/// removed node.
pub(crate) async fn wait_until_removed(peers: &Peers) {
    let own = &peers.own;
    let mut probes = 0;
    for check in 1_u32.. {
        if own.is_self_removed() {
            return;
        }
        next_poll(CHECK_INTERVAL).await;
        if check % CHECKS_PER_PROBE == 0 {
            let others: Vec<u64> = {
                let roster = own.shared_state.roster();
                let nodes = roster.members.membership().nodes();
                nodes.map(|(id, _)| *id).filter(|id| *id != own.node).collect()
            };
            let next = others.get(probes % others.len().max(1));
            probes += 1;
            if let Some(mut client) = next.and_then(|next| peers.client(*next)) {
                // The handshake itself records a `Removed` response.
                let _ = client.handshake().await;
            }
        }
    }
}
