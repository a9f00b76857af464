//! Plain data types shared by the whole crate, and their encodings.
//!
//! This module holds the openraft type configuration: the entry payload and the member type.

pub(crate) mod codec;
pub(crate) mod error;
pub(crate) mod members;
pub(crate) mod outcome;
pub(crate) mod status;
pub(crate) mod versions;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serverv2_machine::Entry;

openraft::declare_raft_types!(
    /// Type configuration for openraft. It uses openraft's default leader id (term and node), which avoids a second
    /// election round when two candidates compete in one term.
    pub(crate) TypeConfig:
        D = Batch,
        // Results do not pass through openraft: the applier delivers them by request id.
        R = (),
        NodeId = u64,
        Node = Member,
);

pub(crate) type LogEntry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, Member>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;

/// A state machine entry, shared by the log cache, replication and the applier.
#[derive(Clone, Debug)]
pub(crate) struct Batch(pub(crate) Arc<Entry>);

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} proposals", self.0.proposals.len())
    }
}

/// A node's record in the membership. A node id is permanently bound to its data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// Address at which peers reach the node. Empty for a node without peers.
    pub(crate) address: String,
    /// Id of the node's data directory.
    pub(crate) dir: [u8; 16],
    /// The cluster id, generated randomly when the cluster is formed.
    pub(crate) cluster: [u8; 16],
}

/// Number of incarnation bits reserved for one process. It allows for more than the number of times that a process
/// could ever be marked dead.
pub(crate) const INCARNATION_BITS: u32 = 20;
