//! Rolling upgrades: raising the feature level and activating a pack.
//!
//! Nodes are replaced one at a time while the feature level stays unchanged, so any node can be rolled back until the
//! level is raised. The operator raises it ([`Node::upgrade`]), after which older builds are rejected. This requires
//! every *member* to be live and to support the level. The state machine can only check live nodes, and a member that
//! is down with an older build could never rejoin.
//!
//! A new cluster has nothing to roll back to, so the node that initialised it raises the level as soon as all members
//! support it.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use serverv2_machine::limits::NODES_MAX;
use serverv2_machine::{ActivatePack, ForgetNode, NodeId, PackRef, RaiseLevel};
use tokio::time::sleep;

use super::Node;
use crate::types::error::ProposeError;
use crate::types::versions::own_level;

/// Interval between the leader's checks.
const LOOK_PERIOD: Duration = Duration::from_millis(500);

/// Interval and number of the founder's initial checks in a new cluster. The interval is short because players may
/// connect immediately.
const FIRST_LOOK_PERIOD: Duration = Duration::from_millis(20);
const FIRST_LOOKS: u32 = 1_000;

/// Number of checks for which an upgrade must be available before a warning is logged. A new cluster upgrades itself in
/// that time.
const DUE_LOOKS: u32 = 6;

/// The active and supported feature levels of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The active level.
    pub in_force: u32,
    /// The highest level that this build supports.
    pub known_here: u32,
    /// The highest level that each member supports, or `None` if the member is not live.
    pub members: BTreeMap<NodeId, Option<u32>>,
}

impl Levels {
    /// Returns the highest level that all members support, if it is above the active level.
    pub fn due(&self) -> Option<u32> {
        let known = self.members.values().copied().min().flatten()?;
        (known > self.in_force).then_some(known)
    }
}

/// Error of an upgrade or pack activation. Nothing has changed, unless [`Self::Propose`] reports an unknown outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// A member is not live, and might run an older build.
    #[error("node {0} is a member but is not live: start it, or remove it from the cluster")]
    Away(NodeId),
    /// A member runs an older build.
    #[error("node {node} supports feature level {knows}, not {wanted}: upgrade it first")]
    Older {
        /// The member.
        node: NodeId,
        /// The highest level that it supports.
        knows: u32,
        /// The requested level.
        wanted: u32,
    },
    /// A member has not loaded the pack.
    #[error("node {0} has not loaded the pack: restart it with the pack in its PACKS_DIR first")]
    LacksPack(NodeId),
    /// The proposal failed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Node {
    /// Returns the feature levels according to this node's state.
    pub(crate) fn levels(&self) -> Levels {
        let state = self.replica.read();
        let live: BTreeMap<NodeId, u32> = state
            .machine
            .nodes()
            .filter(|node| node.live)
            .map(|node| (node.id, node.level))
            .collect();
        let members = state.members.membership().nodes().map(|(id, _)| NodeId(*id));
        Levels {
            in_force: state.machine.level(),
            known_here: own_level(),
            members: members.map(|id| (id, live.get(&id).copied())).collect(),
        }
    }

    /// Raises the feature level to the highest that this build supports. Returns the resulting active level.
    pub(crate) async fn upgrade(&self) -> Result<u32, UpgradeError> {
        let levels = self.levels();
        let wanted = levels.known_here;
        for (node, knows) in levels.members {
            match knows {
                None => return Err(UpgradeError::Away(node)),
                Some(knows) if knows < wanted => {
                    return Err(UpgradeError::Older { node, knows, wanted });
                }
                Some(_) => {}
            }
        }
        self.propose(RaiseLevel { level: wanted }, None).await?;
        let in_force = self.levels().in_force;
        tracing::info!(level = in_force, "raised the feature level");
        Ok(in_force)
    }

    /// Makes this pack the one used for new battles.
    pub(crate) async fn activate_pack(&self, pack: PackRef) -> Result<(), UpgradeError> {
        // A pack stored in the Raft log needs no check: nodes load it from there.
        let lacks = if pack.is_stored() {
            None
        } else {
            let state = self.replica.read();
            let members = state.members.membership();
            let mut members = members.nodes().map(|(id, _)| NodeId(*id));
            let nodes: BTreeMap<_, _> = state
                .machine
                .nodes()
                .filter(|node| node.live)
                .map(|node| (node.id, node))
                .collect();
            members.find_map(|id| match nodes.get(&id) {
                None => Some(UpgradeError::Away(id)),
                Some(node) if !node.packs.contains(&pack) => Some(UpgradeError::LacksPack(id)),
                Some(_) => None,
            })
        };
        if let Some(lacks) = lacks {
            return Err(lacks);
        }
        self.propose(ActivatePack { pack: pack.clone() }, None).await?;
        tracing::info!(%pack, "activated a pack");
        Ok(())
    }
}

/// Raises the feature level of a new cluster as soon as its nodes are live. If that takes long, [`keep_up`] does it
/// instead.
pub(crate) async fn found_soon(node: Weak<Node>) {
    for _ in 0..FIRST_LOOKS {
        let Some(node) = node.upgrade() else { return };
        if !node.is_founder.load(Ordering::Acquire) {
            return;
        }
        if found(&node, &node.levels()).await {
            return node.is_founder.store(false, Ordering::Release);
        }
        drop(node);
        sleep(FIRST_LOOK_PERIOD).await;
    }
}

/// Background task that raises the feature level of a new cluster, warns once when an upgrade is available, and forgets
/// removed nodes.
pub(crate) async fn keep_up(node: Weak<Node>) {
    // The available level, and the number of checks for which it has been available.
    let mut seen = (0, 0);
    loop {
        sleep(LOOK_PERIOD).await;
        let Some(node) = node.upgrade() else { return };
        let is_leader = node.raft.metrics().borrow_watched().state == ServerState::Leader;
        let levels = node.levels();
        if node.is_founder.load(Ordering::Acquire) && found(&node, &levels).await {
            node.is_founder.store(false, Ordering::Release);
        }
        let due = levels.due().filter(|_| is_leader).unwrap_or(0);
        seen = if seen.0 == due { (due, seen.1 + 1) } else { (due, 0) };
        if due > 0 && seen.1 == DUE_LOOKS {
            tracing::warn!(
                in_force = levels.in_force,
                due,
                "all nodes support a higher feature level: run `serverv2 cluster upgrade` to enable it"
            );
        }
        if !is_leader {
            continue;
        }
        if levels.in_force >= FORGETS {
            forget_one(&node, &levels).await;
        }
    }
}

/// The feature level that introduced [`ForgetNode`].
const FORGETS: u32 = 2;

/// Number of slots in the node table that are kept free for new nodes.
const PLACES_FREE: usize = 8;

fn is_crowded(nodes: usize) -> bool {
    #[cfg(feature = "failpoints")]
    if crate::failpoints::nodes_are_crowded() {
        return true;
    }
    nodes + PLACES_FREE > NODES_MAX
}

/// Tries to raise a new cluster to the newest feature level. Returns true once it is raised, or if a member does not
/// support it.
async fn found(node: &Node, levels: &Levels) -> bool {
    if levels.members.values().any(|knows| knows.is_some_and(|knows| knows < own_level())) {
        return true;
    }
    let all_there = levels.members.values().all(Option::is_some);
    all_there && (levels.in_force >= own_level() || node.upgrade().await.is_ok())
}

/// Forgets the removed node with the lowest id, if the node table is nearly full. A node that is neither a member nor
/// live has left permanently. Its entry is kept until the slot is needed, so that it can be informed of its removal.
async fn forget_one(node: &Node, levels: &Levels) {
    let left = node.read(|machine, _| {
        if !is_crowded(machine.nodes().count()) {
            return None;
        }
        let mut nodes = machine.nodes().filter(|node| !node.live);
        nodes.find(|node| !levels.members.contains_key(&node.id)).map(|node| node.id)
    });
    if let Some(left) = left.value
        && node.propose(ForgetNode { node: left }, None).await.is_ok()
    {
        tracing::info!(node = %left, "forgot a removed node");
    }
}
