//! Raft consensus: each command is applied exactly once on every node.
//!
//! A command takes this path, entirely within this crate:
//!
//! 1. [`Cluster::submit`] adds it to a bounded queue (`consensus/batcher.rs`). If the queue is full, the result is
//!    *busy*.
//! 2. While one entry is in flight, the next batch accumulates. All waiting commands then become one Raft log entry,
//!    stamped with log time, wall time and a seed. They share one append, one `fsync` and one round of replication.
//! 3. openraft appends, replicates and commits the entry (`disk/log.rs`, built on the `storage` crate).
//! 4. The applier thread applies it to the state machine (`state/applier.rs`), publishes the effects in log order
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
//! heartbeat. The log writer (in `storage`) and the applier each have their own thread.
//!
//! The modules are layered. Each only uses those above it in this list.
//!
//! * [`lasting`]: rate-limited logging of ongoing conditions.
//! * [`types`]: shared types and their encodings.
//! * [`ground`]: connections and clocks. The simulation supplies its own (`raft/sim`).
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
//! * [`cluster`]: the facade that the rest of the server uses.

mod backup;
mod cluster;
mod consensus;
mod disk;
#[cfg(feature = "failpoints")]
mod failpoints;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;
#[cfg_attr(
    not(feature = "simulation"),
    expect(unreachable_pub, reason = "only public for the simulation, which supplies its own")
)]
mod ground;
mod lasting;
mod membership;
mod node;
mod offline;
#[cfg(feature = "simulation")]
pub mod simulation;
mod state;
mod transport;
mod types;

pub use backup::{Backup, BackupAbout, BackupError};
pub use cluster::Cluster;
pub use consensus::reads::{MAJORITY_SILENT_MAX, SURE_FOR};
pub use ground::{Duplex, Stream};
pub use lasting::Lasting;
pub use node::upgrade::{Levels, UpgradeError};
pub use node::waiting::Waiting;
pub use node::{ClusterSecret, NodeConfig};
pub use offline::{OfflineError, Standing, check_backup, look_at, recover, restore};
pub use serverv2_storage::{Durations, HistogramCounts};
pub use state::feed::{EffectFeed, FeedItem};
pub use state::figures::{Figures, Proposals};
pub use state::requests::Hold;
pub use transport::armour::Armour;
pub use transport::notices::{Listener, NOTICE_BYTES_MAX};
pub use types::answer::{Answer, Committed, Stamped};
pub use types::error::{Missing, ProposeError, StartError, StopReason};
pub use types::members::{Change, Changed, MemberView, MembersView, Unchanged};
pub use types::status::{SavedVote, Status};

/// Versions of the data directory, backup and peer protocol formats that this build supports.
pub mod formats {
    pub use serverv2_storage::DATA_DIR_FORMAT as DATA_DIR;

    pub use crate::backup::FORMAT as BACKUP;
    pub use crate::types::versions::{PROTOCOL_MAX, PROTOCOL_MIN};
}

/// Limits on peers and unauthenticated connections, exported for the documentation.
pub mod limits {
    pub use crate::node::server::{CONNECTIONS_MAX, HANDSHAKE_PATIENCE, STRANGERS_MAX};
    pub use crate::transport::frame::{FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX};
}
