//! Raft consensus: each command is applied exactly once on every node.
//!
//! A command takes this path, entirely within this crate:
//!
//! 1. [`Cluster::submit`] adds it to a bounded queue (`consensus/batcher.rs`). If the queue is full, the result is
//!    *busy*.
//! 2. The waiting commands go to the leader as one batch. Its sequencer (`consensus/sequencer.rs`) merges the batches
//!    of all nodes into one Raft log entry, stamped with log time, wall time and a seed. They share one append, one
//!    `fsync` and one round of replication.
//! 3. openraft appends, replicates and commits the entry (`disk/log.rs`, built on the `storage` crate).
//! 4. The applier applies it to the state machine (`state/applier.rs`), publishes the effects in log order
//!    (`state/feed.rs`), and then replies to the waiting requests (`state/requests.rs`).
//!
//! A request therefore only gets its reply once it is committed and applied on *this* node. A local read stamped with
//! index `i` ([`Cluster::read`]) sees exactly the effects of the entries up to `i`, because an entry is applied and
//! published under one lock.
//!
//! This is the only crate that depends on openraft. Its users see commands, replies, effects and a status. It knows
//! nothing about client sockets, HTTP or Redis.
//!
//! Threads: openraft and all asynchronous code here run on a dedicated runtime, so that a busy gateway cannot delay a
//! heartbeat. That runtime never waits for the disk or the state's lock (`state/consensus_thread.rs`). The log writer
//! (in `storage`) and the applier each have their own thread. An entry with only a few battle inputs is applied inline,
//! on openraft's task, if the lock is free and the entry needs no records.
//!
//! The modules are layered. Each only uses those above it in this list.
//!
//! * [`log_limit`]: rate-limited logging of ongoing conditions.
//! * [`types`]: shared types and their encodings.
//! * [`environment`]: connections and clocks. The simulation supplies its own (`raft/sim`).
//! * [`state`]: the replicated state in memory, and notification of its changes.
//! * [`disk`]: Raft log, snapshots and records, adapted for openraft. The simulation also supplies its own disk.
//! * [`transport`]: connections between nodes and their messages, including those outside the Raft log.
//! * [`consensus`]: openraft on top of these. Followers forward batches to the leader, each node tracks how stale its
//!   state may be, timeouts adapt to each peer's round-trip time, and a leader whose process has died is replaced
//!   immediately.
//! * [`membership`]: adding, promoting and removing nodes while the cluster runs.
//! * [`node`]: the lifecycle of one cluster process. The listed nodes form a cluster once, the leader marks silent
//!   nodes as dead, and different builds can run in one cluster.
//! * [`backup`]: the whole state of a live node in one file.
//! * [`offline`]: restoring a data directory from a backup, or turning a surviving node into a single-node cluster.
//! * [`scrub`]: removing deleted data from a running node's files.
//! * [`cluster`]: the facade that the rest of the server uses.

mod backup;
mod cluster;
mod consensus;
mod disk;
#[cfg_attr(
    not(feature = "simulation"),
    expect(unreachable_pub, reason = "only public for the simulation, which supplies its own")
)]
mod environment;
#[cfg(feature = "failpoints")]
mod failpoints;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;
mod log_limit;
mod membership;
mod node;
mod offline;
mod scrub;
#[cfg(feature = "simulation")]
pub mod simulation;
mod state;
mod transport;
mod types;

pub use backup::{Backup, BackupError, BackupMetadata, CheckedBackup};
pub use cluster::Cluster;
pub use consensus::reads::{QUORUM_SILENCE_MAX, STALENESS_MAX};
pub use disk::space::{DiskSpace, SpaceConfig};
pub use environment::{Duplex, Stream, next_poll};
pub use log_limit::OngoingCondition;
pub use node::upgrade::{FeatureLevels, UpgradeError};
pub use node::waiting::WaitStatus;
pub use node::{ClusterSecret, NodeConfig};
pub use offline::{
    DataDirStatus, OfflineError, check_backup, check_data_dir, inspect, is_data_dir_shared,
    read_records, recover, restore, written_paths,
};
pub use scrub::ScrubError;
pub use serverv2_storage::{DurationHistogram, HistogramCounts, HistoryStore};
pub use state::feed::{EffectFeed, FeedItem};
pub use state::metrics::{ConsensusMetrics, ProposalCounts};
pub use state::requests::RequestGuard;
pub use transport::notices::{NOTICE_BYTES_MAX, NoticeHandler};
pub use transport::other_cluster::ClusterContact;
pub use transport::relay::{RELAY_BYTES_MAX, RelayHandler};
pub use transport::sent::peer_messages_sent;
pub use transport::tls::{ChannelBinding, Encrypted, PeerEncryption, PeerTlsMode};
pub use types::error::{ProposeError, StartError, StopReason, UnmetRequirement};
pub use types::members::{ChangeApplied, ChangeError, MemberView, MembersView, MembershipChange};
pub use types::outcome::{CommandOutcome, Committed, Stamped};
pub use types::status::{NodeStatus, SavedVote};

/// Versions of the data directory, backup and peer protocol formats that this build supports.
pub mod formats {
    pub use serverv2_storage::DATA_DIR_FORMAT as DATA_DIR;

    pub use crate::backup::FORMAT as BACKUP;
    pub use crate::types::versions::{PROTOCOL_MAX, PROTOCOL_MIN};
}

/// Limits on peers and unauthenticated connections, exported for the documentation.
pub mod limits {
    pub use crate::consensus::sequencer::WAITING_BYTES_MAX;
    pub use crate::node::server::{CONNECTIONS_MAX, HANDSHAKE_TIMEOUT, UNAUTHENTICATED_MAX};
    pub use crate::transport::frame::{FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX};
}
