//! Types for membership views, change requests and their results.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Adds a node as a learner, which replicates the Raft log and serves players but does not vote.
    Add {
        /// The node id.
        node: u64,
        /// Address at which peers reach the node.
        address: String,
    },
    /// Promotes a learner to a voter.
    Promote(u64),
    /// Demotes a voter to a learner.
    Demote(u64),
    /// Removes a node permanently.
    Remove(u64),
    /// Transfers leadership to the given voter, or to any other voter if `None`.
    TransferLead(Option<u64>),
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { node, address } => write!(f, "add node {node} at {address}"),
            Self::Promote(node) => write!(f, "promote node {node}"),
            Self::Demote(node) => write!(f, "demote node {node}"),
            Self::Remove(node) => write!(f, "remove node {node}"),
            Self::TransferLead(Some(node)) => write!(f, "transfer leadership to node {node}"),
            Self::TransferLead(None) => f.write_str("transfer leadership to another node"),
        }
    }
}

/// Result of a successful membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeApplied {
    /// Whether the cluster was already in the requested state.
    pub already: bool,
    /// Human-readable description.
    pub message: String,
}

/// Error of a membership change that failed or has an unknown outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeError {
    /// Machine-readable error code ([`code`]).
    pub code: String,
    /// Human-readable description.
    pub message: String,
    /// Whether the same change may succeed later.
    pub retryable: bool,
}

impl ChangeError {
    pub(crate) fn new(code: &str, message: impl Into<String>) -> Self {
        Self { code: code.to_owned(), message: message.into(), retryable: false }
    }

    pub(crate) fn retryable(code: &str, message: impl Into<String>) -> Self {
        Self { retryable: true, ..Self::new(code, message) }
    }
}

/// Stable error codes for membership changes.
pub(crate) mod code {
    /// No member has this id.
    pub(crate) const NODE_UNKNOWN: &str = "NODE_UNKNOWN";
    /// The id belonged to a node that was removed.
    pub(crate) const NODE_REMOVED: &str = "NODE_REMOVED";
    /// Too few live voters would remain for a majority.
    pub(crate) const QUORUM_LOST: &str = "QUORUM_LOST";
    /// The node is the only voter.
    pub(crate) const LAST_VOTER: &str = "LAST_VOTER";
    /// The node is currently unreachable.
    pub(crate) const NODE_UNREACHABLE: &str = "NODE_UNREACHABLE";
    /// The node at that address is not the intended one: it has a different cluster, node id, data directory or secret.
    pub(crate) const NODE_FOREIGN: &str = "NODE_FOREIGN";
    /// The node is still too far behind the Raft log.
    pub(crate) const NODE_BEHIND: &str = "NODE_BEHIND";
    /// Only a voter can become the leader.
    pub(crate) const NOT_A_VOTER: &str = "NOT_A_VOTER";
    /// The leader's own address is unknown, so other nodes could not reach it.
    pub(crate) const NO_ADDRESS: &str = "NO_ADDRESS";
    /// This node runs standalone, and does not listen for peers.
    pub(crate) const ALONE: &str = "ALONE";
    /// Timed out waiting for a leader or for the change to finish. The change may be fully or partly applied.
    pub(crate) const UNKNOWN: &str = "UNKNOWN";
}

/// Response of the presumed leader to a membership change request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ChangeResponse {
    Done(ChangeApplied),
    Failed(ChangeError),
    /// The node is not the leader. Retry with the current leader.
    NotLeader,
}

/// One node's view of the cluster membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MembersView {
    /// The node that produced this view. A follower has less information than the leader.
    pub seen_by: u64,
    /// The current leader, if known.
    pub leader: Option<u64>,
    /// The current term.
    pub term: u64,
    /// Last index known to be committed.
    pub committed: u64,
    /// The active feature level.
    pub level: u32,
    /// Whether the cluster is in joint consensus: a voter change is in progress or was interrupted. The next change
    /// completes it.
    pub is_joint: bool,
    /// The members, ordered by id.
    pub members: Vec<MemberView>,
    /// Ids of removed nodes, which must never be reused.
    pub removed: Vec<u64>,
}

/// Status of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberView {
    /// The node id.
    pub node: u64,
    /// Peer address according to the membership. Empty if unknown.
    pub address: String,
    /// Id of the node's data directory.
    #[serde(rename = "folder")]
    pub dir_id: String,
    /// Whether the node is a voter rather than a learner.
    pub is_voter: bool,
    /// Whether the node is live according to the Raft log: it has announced itself and is not marked dead.
    pub is_live: bool,
    /// Incarnation of the node's latest process. 0 if it has never been live.
    pub incarnation: u64,
    /// Highest feature level that the node supports. 0 if it has never been live.
    pub level: u32,
    /// Milliseconds since the node last acknowledged the leader.
    #[serde(rename = "heardMs")]
    pub last_ack_ms: Option<u64>,
    /// The node's match index: the last Raft log index known to be replicated to it.
    pub has: Option<u64>,
}
