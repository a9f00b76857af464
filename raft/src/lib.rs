//! Consensus: an intent becomes a fact on every node, once.
//!
//! The path of a command, all of it in this crate:
//!
//! 1. [`Cluster::submit`] gives it a place in a bounded queue (`consensus/batcher.rs`); a full queue says *busy*.
//! 2. While one entry is under way the next one gathers: whatever is waiting when the way is free
//!    becomes one log entry, stamped with log time, wall time and a seed. One append, one `fsync`,
//!    one round of replication serve all of it.
//! 3. openraft appends, replicates and commits the entry (`disk/log.rs`, on the crate `storage`).
//! 4. The applier thread feeds it to the machine (`state/applier.rs`), publishes the effects in log order
//!    (`state/feed.rs`), and then answers whoever waits for one of its requests (`state/requests.rs`).
//!
//! So nothing is answered before it is committed and applied *here*, and a local read stamped with
//! index `i` ([`Cluster::read`]) sees exactly the effects of the entries up to `i` — no more, no less,
//! because an entry is applied and published under one lock.
//!
//! This is the only crate that names openraft; whoever uses it sees commands, answers, effects and a
//! status. It knows neither sockets nor HTTP nor Redis.
//!
//! Threads: openraft and everything asynchronous here run on a runtime of their own, so that a busy
//! gateway can't delay a heartbeat; the log writer (in `storage`) and the applier have a thread each.
//!
//! The modules are a staircase: each one names only those above it in this list.
//!
//! * [`lasting`]: log lines of a trouble that lasts.
//! * [`types`]: what all parts speak, and its bytes.
//! * [`ground`]: connections and clocks; a simulation brings its own (`raft/sim`).
//! * [`state`]: the replicated state in memory, and who is told when it changes.
//! * [`disk`]: log, snapshots and records, as openraft wants them; a simulation brings its own disk, too.
//! * [`transport`]: connections from node to node, and what is said on them, also beside the log.
//! * [`consensus`]: openraft on all of that. A follower's batches go to the leader, each node knows how old its
//!   knowledge may be, how long anybody is waited for follows the way to him, and a leader whose process died is
//!   succeeded at once.
//! * [`membership`]: nodes join, get a vote and go while the cluster runs.
//! * [`node`]: one process of the cluster, from its start to its end. The listed ones form a cluster once, the leader
//!   counts out whoever it has not heard for too long, and builds of different age stand in one cluster.
//! * [`backup`]: the whole state of a live node in one file.
//! * [`offline`]: a new data folder out of a backup, or a cluster of one out of a survivor.
//! * [`cluster`]: the front over all of it, which is what the rest of the server knows.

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
    expect(unreachable_pub, reason = "a simulation brings its own, and nobody else")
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

/// What is taken of peers, and of who says to be one: for the page that tells it.
pub mod limits {
    pub use crate::node::server::{CONNECTIONS_MAX, HANDSHAKE_PATIENCE, STRANGERS_MAX};
    pub use crate::transport::frame::{FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX};
}
