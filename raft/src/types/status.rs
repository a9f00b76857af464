//! This node's view of the cluster, for operators and health checks.

use serverv2_machine::{Incarnation, NodeId};

use super::Vote;

/// A persisted Raft vote: the node that this node follows or voted for, and the term. Votes are ordered by term, then
/// by node id. A node never reverts to a vote below the one that it has saved, because that could allow two leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SavedVote {
    /// The term, or 0 before the first vote.
    pub term: u64,
    /// The node voted for.
    pub node: NodeId,
}

impl SavedVote {
    pub(crate) fn from_vote(vote: &Vote) -> Self {
        Self { term: vote.leader_id.term, node: NodeId(vote.leader_id.node_id) }
    }
}

/// Consensus status of this node. An index is 0 if there is no such entry yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// This node.
    pub node: NodeId,
    /// Incarnation of this process.
    pub incarnation: Incarnation,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// Whether this node is the leader.
    pub is_leader: bool,
    /// The current term.
    pub term: u64,
    /// The last vote that this node has persisted.
    pub vote: SavedVote,
    /// Index of the last entry in the local Raft log.
    pub last_log: u64,
    /// Last index that this node knows to be committed.
    pub committed: u64,
    /// Last index applied on this node.
    pub applied: u64,
    /// Index of the newest local snapshot.
    pub snapshot: u64,
    /// Last index purged from the local Raft log.
    pub purged: u64,
    /// All members, including learners.
    pub members: Vec<NodeId>,
    /// Whether this node has started, knows a leader, and is not far behind the commit index.
    pub ready: bool,
}
