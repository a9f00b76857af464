//! This node's view of the cluster, from openraft's metrics and the locally applied state.

use std::collections::BTreeMap;

use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use serverv2_machine::{Incarnation, NodeId};
use serverv2_storage::DataDirId;

use super::Raft;
use crate::state::SharedState;
use crate::types::LogId;
use crate::types::members::{MemberView, MembersView};
use crate::types::status::{NodeStatus, SavedVote};

/// Maximum number of unapplied entries with which a node counts as ready. Some are always in flight.
const READY_LAG_MAX: u64 = 1_000;

/// Builds the status from openraft's metrics, without waiting. The metrics lag slightly, so the applied index comes
/// from the applier.
pub(crate) fn status(
    raft: &Raft,
    applied: u64,
    node: NodeId,
    incarnation: Incarnation,
    started: bool,
) -> NodeStatus {
    let metrics = raft.metrics();
    // Keep this borrow short, because it blocks openraft from publishing.
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader.map(NodeId);
    let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
    let committed = index(metrics.local_committed).max(applied);
    let running = metrics.running_state.is_ok();
    NodeStatus {
        node,
        incarnation,
        leader,
        is_leader: metrics.state == ServerState::Leader,
        term: metrics.current_term,
        vote: SavedVote::from_vote(&metrics.vote),
        last_log: metrics.last_log_index.unwrap_or(0).max(applied),
        committed,
        applied,
        snapshot: index(metrics.snapshot),
        purged: index(metrics.purged),
        members: metrics.membership_config.nodes().map(|(id, _)| NodeId(*id)).collect(),
        ready: started && running && leader.is_some() && committed - applied <= READY_LAG_MAX,
    }
}

/// The leader, as far as this node knows. Tasks wait for changes of this, because all of openraft's metrics change with
/// every message from the leader.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: Option<u64>,
    pub(crate) is_own: bool,
}

/// Returns the cluster's members, without waiting. Only the leader has the replication details.
pub(crate) fn members(raft: &Raft, shared_state: &SharedState, own: u64) -> MembersView {
    // Take the locks one at a time, so that none is held while waiting for another.
    let metrics = raft.metrics().borrow_watched().clone();
    let roster = shared_state.roster();
    let (applied, level) = (shared_state.applied().map_or(0, |at| at.index), roster.nodes.level());
    let nodes = roster.nodes.iter();
    let announced: BTreeMap<u64, _> =
        nodes.map(|node| (node.id.0, (node.live, node.incarnation.0, node.level))).collect();
    let config = metrics.membership_config.membership();
    let voters: Vec<u64> = config.voter_ids().collect();
    let members = config.nodes().map(|(id, member)| {
        let (is_live, incarnation, level) = announced.get(id).copied().unwrap_or_default();
        let last_heartbeat = metrics.heartbeat.as_ref().and_then(|all| all.get(id)?.as_ref());
        let last_ack_ms =
            last_heartbeat.map(|at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX));
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(id)?);
        let is_own = *id == own;
        MemberView {
            node: *id,
            address: member.address.clone(),
            dir_id: DataDirId(member.dir).to_string(),
            is_voter: voters.contains(id),
            is_live,
            incarnation,
            level,
            last_ack_ms: if is_own { Some(0) } else { last_ack_ms },
            has: if is_own { metrics.last_log_index } else { matched.map(|matched| matched.index) },
        }
    });
    let members: Vec<MemberView> = members.collect();
    let is_member = |id: &u64| members.iter().any(|member| member.node == *id);
    let removed = announced.keys().copied().filter(|id| !members.is_empty() && !is_member(id));
    MembersView {
        seen_by: own,
        leader: metrics.current_leader,
        term: metrics.current_term,
        committed: metrics.local_committed.map_or(0, |at| at.index).max(applied),
        level,
        is_joint: config.get_joint_config().len() > 1,
        removed: removed.collect(),
        members,
    }
}
