//! Rolling upgrades: raising the feature level and activating a pack.
//!
//! Nodes are replaced one at a time while the feature level stays unchanged, so any node can be rolled back until the
//! level is raised. The operator raises it ([`RaftNode::upgrade`]), after which older builds are rejected. This
//! requires every *member* to be live and to support the level. The state machine can only check live nodes, and a
//! member that is down with an older build could never rejoin.
//!
//! A new cluster has nothing to roll back to, so the nodes that form it raise the level as soon as all members are
//! live, to the highest that they all support.
//!
//! Levels below [`SERVED_LEVEL_MIN`] are only replayed. A starting node raises such a cluster without waiting for the
//! members that are down ([`RaftNode::reach_served_level`]): their builds could not connect to it anyway.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use serverv2_machine::limits::NODES_MAX;
use serverv2_machine::{
    ActivatePack, ChangeGames, ForgetNode, GameChange, NodeId, PackRef, RaiseLevel, Rejection,
    SERVED_LEVEL_MIN,
};
use tokio::time::sleep;

use super::RaftNode;
use super::bootstrap::unless_stopped;
use crate::environment::{next_poll, now};
use crate::types::error::{ProposeError, StartError};
use crate::types::versions::max_supported_level;

/// Interval between the leader's checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Interval and number of the first checks in a new cluster, made by the nodes that form it. The interval is
/// short because players may connect immediately.
const INITIAL_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const INITIAL_CHECKS: u32 = 1_000;

/// Number of checks for which an upgrade must be available before a warning is logged. A new cluster upgrades itself in
/// that time.
const CHECKS_BEFORE_WARNING: u32 = 6;

/// Time for which an older process may prevent the raise to [`SERVED_LEVEL_MIN`], beyond the time after which it would
/// be marked dead.
pub(super) const RAISE_TIMEOUT: Duration = Duration::from_secs(30);

/// The active and supported feature levels of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureLevels {
    /// The active level.
    pub active: u32,
    /// The highest level that this build supports.
    pub supported: u32,
    /// The highest level that each member supports, or `None` if the member is not live.
    pub members: BTreeMap<NodeId, Option<u32>>,
}

impl FeatureLevels {
    /// Returns the highest level that all members support, or `None` if one of them is not live.
    fn common(&self) -> Option<u32> {
        self.members.values().copied().min().flatten()
    }

    /// Returns the level that a new cluster should have, or `None` if a member is not live.
    pub(super) fn initial(&self) -> Option<u32> {
        self.common().map(|common| common.min(self.supported))
    }

    /// Returns the highest level that all members support, if it is above the active level.
    pub fn available_upgrade(&self) -> Option<u32> {
        self.common().filter(|level| *level > self.active)
    }
}

/// Error of an upgrade or pack activation. Nothing has changed, unless [`Self::Propose`] reports an unknown outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// A member is not live, and might run an older build.
    #[error("node {0} is a member but is not live: start it, or remove it from the cluster")]
    MemberDown(NodeId),
    /// A member runs an older build.
    #[error("node {node} supports feature level {knows}, not {wanted}: upgrade it first")]
    OlderBuild {
        /// The member.
        node: NodeId,
        /// The highest level that it supports.
        knows: u32,
        /// The requested level.
        wanted: u32,
    },
    /// A member has not loaded the pack.
    #[error("node {0} has not loaded the pack: restart it with the pack in its PACKS_DIR first")]
    PackMissing(NodeId),
    /// A member cannot run the pack's engine.
    #[error(
        "node {0} does not have the engine {1}: restore its Node.js, or restart it with the same version in its \
         NODEJS_PATHS. `serverv2 cluster engines` shows what each node has"
    )]
    EngineMissing(NodeId, std::sync::Arc<str>),
    /// The proposal failed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl RaftNode {
    /// Returns the feature levels according to this node's state.
    pub(crate) fn levels(&self) -> FeatureLevels {
        let roster = self.shared_state.roster();
        let live = roster.nodes.iter().filter(|node| node.live);
        let live: BTreeMap<NodeId, u32> = live.map(|node| (node.id, node.level)).collect();
        let members = roster.members.membership().nodes().map(|(id, _)| NodeId(*id));
        FeatureLevels {
            active: roster.nodes.level(),
            supported: max_supported_level(),
            members: members.map(|id| (id, live.get(&id).copied())).collect(),
        }
    }

    /// Raises the feature level to the highest that this build supports. Returns the resulting active level.
    pub(crate) async fn upgrade(&self) -> Result<u32, UpgradeError> {
        let levels = self.levels();
        let wanted = levels.supported;
        for (node, knows) in levels.members {
            match knows {
                None => return Err(UpgradeError::MemberDown(node)),
                Some(knows) if knows < wanted => {
                    return Err(UpgradeError::OlderBuild { node, knows, wanted });
                }
                Some(_) => {}
            }
        }
        Ok(self.raise_level(wanted).await?)
    }

    /// Raises the feature level to [`SERVED_LEVEL_MIN`], if it is lower.
    ///
    /// A stored state lists the processes that wrote it as live, and the raise is refused until each has been replaced
    /// or marked dead. That needs a majority, so only time in which the cluster answers counts towards the timeout.
    pub(crate) async fn reach_served_level(&self) -> Result<(), StartError> {
        let raising = async {
            let mut refused_since = None;
            while self.shared_state.level() < SERVED_LEVEL_MIN {
                match self.raise_level(SERVED_LEVEL_MIN).await {
                    Ok(_) => break,
                    Err(ProposeError::Rejected(Rejection::UnsupportedByNode)) => {
                        self.check_older_nodes(&mut refused_since)?;
                    }
                    Err(_) if self.is_removed() => return Err(StartError::Removed),
                    Err(_) => refused_since = None,
                }
                sleep(CHECK_INTERVAL).await;
            }
            Ok(())
        };
        unless_stopped(&self.stop, raising).await
    }

    /// Logs the first refusal of the raise, and fails once they have gone on for too long.
    fn check_older_nodes(&self, refused_since: &mut Option<Instant>) -> Result<(), StartError> {
        let roster = self.shared_state.roster();
        let older = roster.nodes.iter().find(|node| node.live && node.level < SERVED_LEVEL_MIN);
        let Some(older) = older else { return Ok(()) };
        let since = *refused_since.get_or_insert_with(|| {
            tracing::info!(
                node = older.id.0,
                "waiting until an older node is upgraded or marked dead"
            );
            now()
        });
        match now() - since < self.raise_timeout {
            true => Ok(()),
            false => Err(StartError::OlderNode { node: older.id, level: older.level }),
        }
    }

    async fn raise_level(&self, level: u32) -> Result<u32, ProposeError> {
        self.propose(RaiseLevel { level }, None).await?;
        let active_level = self.levels().active;
        tracing::info!(level = active_level, "raised the feature level");
        Ok(active_level)
    }

    /// Makes this the pack of the only game.
    pub(crate) async fn activate_pack(&self, pack: PackRef) -> Result<(), UpgradeError> {
        self.check_members_have(&pack)?;
        self.propose(ActivatePack { pack: pack.clone() }, None).await?;
        tracing::info!(%pack, "activated a pack");
        Ok(())
    }

    pub(crate) async fn change_games(&self, command: ChangeGames) -> Result<(), UpgradeError> {
        let mut changes = command.changes.clone();
        self.read(|machine, _| changes.retain(|it| !machine.has_game_change(it)));
        for change in &changes {
            if let GameChange::Activate { pack, .. } = change {
                self.check_members_have(pack)?;
            }
        }
        self.propose(command, None).await?;
        for change in changes {
            match change {
                GameChange::Activate { game, pack } => {
                    tracing::info!(%game, %pack, "activated a pack");
                }
                GameChange::Retire(game) => tracing::info!(%game, "retired a game"),
                GameChange::MakeDefault(game) => tracing::info!(%game, "chose the default game"),
                GameChange::MakeFirst(game) => tracing::info!(%game, "chose the first game"),
            }
        }
        Ok(())
    }

    /// Checks that every member can run a pack. The state machine knows only the live ones.
    fn check_members_have(&self, pack: &PackRef) -> Result<(), UpgradeError> {
        // Nodes load scripted rules from the Raft log, so only an installed engine can be missing.
        let error = if pack.is_scripted() && !pack.needs_nodejs() {
            None
        } else {
            let roster = self.shared_state.roster();
            let mut members = roster.members.membership().nodes().map(|(id, _)| NodeId(*id));
            let live = roster.nodes.iter().filter(|node| node.live);
            let nodes: BTreeMap<_, _> = live.map(|node| (node.id, node)).collect();
            members.find_map(|id| match nodes.get(&id) {
                None => Some(UpgradeError::MemberDown(id)),
                Some(node) if !pack.has_engine_in(node.packs) => {
                    Some(UpgradeError::EngineMissing(id, pack.engine.clone()))
                }
                Some(node) if !pack.is_scripted() && !node.packs.contains(pack) => {
                    Some(UpgradeError::PackMissing(id))
                }
                Some(_) => None,
            })
        };
        error.map_or(Ok(()), Err)
    }
}

/// Raises the feature level of a new cluster as soon as its nodes are live. If that takes long, [`run_maintenance`]
/// does it instead.
pub(crate) async fn upgrade_new_cluster(node: Weak<RaftNode>) {
    for _ in 0..INITIAL_CHECKS {
        let Some(node) = node.upgrade() else { return };
        if !node.is_founder.load(Ordering::Acquire) {
            return;
        }
        if try_initial_upgrade(&node, &node.levels()).await {
            return node.is_founder.store(false, Ordering::Release);
        }
        drop(node);
        sleep(INITIAL_CHECK_INTERVAL).await;
    }
}

/// Background task that raises the feature level of a new cluster, warns once when an upgrade is available, and forgets
/// removed nodes.
pub(crate) async fn run_maintenance(node: Weak<RaftNode>) {
    // The available level, and the number of checks for which it has been available.
    let mut seen = (0, 0);
    loop {
        next_poll(CHECK_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        let is_leader = node.raft.metrics().borrow_watched().state == ServerState::Leader;
        let levels = node.levels();
        if node.is_founder.load(Ordering::Acquire) && try_initial_upgrade(&node, &levels).await {
            node.is_founder.store(false, Ordering::Release);
        }
        let due = levels.available_upgrade().filter(|_| is_leader).unwrap_or(0);
        seen = if seen.0 == due { (due, seen.1 + 1) } else { (due, 0) };
        if due > 0 && seen.1 == CHECKS_BEFORE_WARNING {
            tracing::warn!(
                in_force = levels.active,
                due,
                "all nodes support a higher feature level: run `serverv2 cluster upgrade` to enable it"
            );
        }
        if is_leader {
            forget_removed_node(&node, &levels).await;
        }
    }
}

/// Number of slots in the node table that are kept free for new nodes.
const FREE_NODE_SLOTS: usize = 8;

fn is_node_table_nearly_full(nodes: usize) -> bool {
    #[cfg(feature = "failpoints")]
    if crate::failpoints::node_table_is_nearly_full() {
        return true;
    }
    nodes + FREE_NODE_SLOTS > NODES_MAX
}

/// Tries to raise a new cluster to the highest feature level that all members support. Returns true once it has that
/// level.
async fn try_initial_upgrade(node: &RaftNode, levels: &FeatureLevels) -> bool {
    let Some(level) = levels.initial() else { return false };
    levels.active >= level || node.raise_level(level).await.is_ok()
}

/// Forgets the removed node with the lowest id, if the node table is nearly full. A node that is neither a member nor
/// live has left permanently. Its entry is kept until the slot is needed, so that it can be informed of its removal.
async fn forget_removed_node(node: &RaftNode, levels: &FeatureLevels) {
    let roster = node.shared_state.roster();
    let mut dead = roster.nodes.iter().filter(|node| !node.live).map(|node| node.id);
    let left = dead.find(|id| !levels.members.contains_key(id));
    if is_node_table_nearly_full(roster.nodes.iter().count())
        && let Some(left) = left
        && node.propose(ForgetNode { node: left }, None).await.is_ok()
    {
        tracing::info!(node = %left, "forgot a removed node");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use serverv2_machine::NodeUp;

    use super::*;
    use crate::NodeConfig;

    /// Starts a node whose state lists it as a process of an older build. Without a pack, it raises no level by itself.
    async fn listed_as_older(dir: &Path, raise_timeout: Duration) -> Arc<RaftNode> {
        let config = NodeConfig { packs: Vec::new(), ..NodeConfig::new(NodeId(1), dir.to_owned()) };
        let (mut node, gate) = RaftNode::start(&config).await.unwrap();
        node.raise_timeout = raise_timeout;
        let older = NodeUp { level: SERVED_LEVEL_MIN - 1, ..config.node_up() };
        node.submit_with_retry(older.into()).await.unwrap();
        drop(gate);
        Arc::new(node)
    }

    #[tokio::test]
    async fn raise_fails_after_its_timeout_and_names_the_older_node() {
        let dir = tempfile::tempdir().unwrap();
        let node = listed_as_older(dir.path(), CHECK_INTERVAL).await;
        let error = node.reach_served_level().await.unwrap_err();
        assert!(matches!(error, StartError::OlderNode { node: NodeId(1), .. }), "{error}");
        node.shutdown().await;
    }

    #[tokio::test]
    async fn raise_ends_when_the_node_stops() {
        let dir = tempfile::tempdir().unwrap();
        let node = listed_as_older(dir.path(), Duration::MAX).await;
        let (raised, ()) = tokio::join!(node.reach_served_level(), node.shutdown());
        assert!(matches!(raised, Err(StartError::Consensus(_))), "{raised:?}");
    }
}
