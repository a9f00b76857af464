//! Offline operations on a data directory: creating a single-node cluster from a surviving node or from a backup.
//!
//! Both operations assign a new cluster id, so that this node and the nodes of the old cluster reject each other
//! regardless of their settings. Until everything is on disk, the directory is marked as unfinished
//! ([`serverv2_storage::OfflineOperation`]) and no node starts on it.

mod recovery;
mod restoration;

use std::path::Path;

use serverv2_machine::NodeId;
use serverv2_storage::{DataDir, StorageError};

pub use self::recovery::{inspect, recover};
pub use self::restoration::{check_backup, read_records, restore};

/// Raft state of a data directory. An index is 0 if there is no such entry yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirStatus {
    /// The node that owns the directory.
    pub node: NodeId,
    /// The cluster id.
    pub cluster: [u8; 16],
    /// All members, including learners.
    pub members: Vec<NodeId>,
    /// Term of the last entry.
    pub term: u64,
    /// Index of the last entry.
    pub last: u64,
    /// Last index known to be committed. Later entries may or may not be committed.
    pub committed: u64,
    /// Index of the newest snapshot. Startup applies the entries after it.
    pub snapshot: u64,
}

/// Fails if a node would refuse this directory at once. Changes nothing, and works while the node is running.
pub fn check_data_dir(dir: &Path, node: NodeId) -> Result<(), crate::StartError> {
    Ok(DataDir::check(dir, node.0)?)
}

/// Returns whether other users have access to a data directory. They lose it when a node starts on it.
pub fn is_data_dir_shared(dir: &Path) -> bool {
    DataDir::is_shared(dir)
}

/// Returns the files and directories in a data directory to which a node writes in place. They may not exist yet.
pub fn written_paths(dir: &Path) -> Vec<std::path::PathBuf> {
    DataDir::written_paths(dir).into()
}

/// Error of an offline operation, which may be partly complete.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// A storage operation on the directory failed.
    #[error("{error}; {}", error.advice())]
    Storage {
        /// The cause.
        #[from]
        error: StorageError,
    },
    /// The path is not a data directory.
    #[error(
        "{0} is not a data directory of this server: pass the stopped node's directory with --data-dir"
    )]
    NotADataDir(std::path::PathBuf),
    /// The directory's node was never in a cluster.
    #[error("this node was never in a cluster, so there is nothing to recover: start it normally")]
    NoCluster,
    /// The backup is unreadable or damaged.
    #[error("{0}")]
    Backup(String),
    /// The backup's contents could not be stored.
    #[error("write {0}: {1}; check the disk and its free space, and restore again")]
    Write(std::path::PathBuf, String),
}
