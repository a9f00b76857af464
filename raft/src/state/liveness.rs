//! Which nodes may consider their state fresh, and must therefore apply a logout before it is acknowledged.
//!
//! A node confirms its freshness only while it is live. A node that is marked dead may not know it yet, and its last
//! confirmation stays valid for a moment longer.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::{Command, Machine, NodeId, Proposal};

/// Time after a node is marked dead by which its last confirmation has expired.
pub(crate) const STALE_AFTER: Duration = Duration::from_millis(1_250);

/// The state machine's nodes: `None` for a live one, or else the time by which its state is stale.
#[derive(Default)]
pub(crate) struct Liveness(Mutex<BTreeMap<NodeId, Option<Instant>>>);

impl Liveness {
    /// Copies the nodes from the state machine, which has just applied these proposals or loaded a snapshot.
    pub(super) fn update(&self, machine: &Machine, proposals: &[Proposal], now: Instant) {
        // A node that leaves by itself is stale already.
        let has_left = |node: NodeId| {
            let mut own = proposals.iter().filter(|it| it.request.node == node);
            own.any(|it| matches!(&it.command, Command::NodeGone(gone) if gone.node == node))
        };
        let mut nodes = self.0.lock();
        let stale_at = |node: NodeId| match nodes.get(&node) {
            Some(Some(known)) => *known,
            _ if has_left(node) => now,
            _ => now + STALE_AFTER,
        };
        let updated = machine.nodes().map(|it| (it.id, (!it.live).then(|| stale_at(it.id))));
        *nodes = updated.collect();
    }

    pub(crate) fn is_live(&self, node: NodeId) -> bool {
        self.0.lock().get(&node).is_some_and(Option::is_none)
    }

    /// Returns the nodes that may consider their state fresh, each with the time for which it may if it is marked dead.
    pub(crate) fn possibly_fresh(&self, now: Instant) -> Vec<(NodeId, Option<Duration>)> {
        let nodes = self.0.lock();
        let fresh = nodes.iter().filter(|(_, stale_at)| stale_at.is_none_or(|at| at > now));
        fresh.map(|(node, stale_at)| (*node, stale_at.map(|at| at - now))).collect()
    }
}
