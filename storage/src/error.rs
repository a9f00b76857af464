//! Storage errors, classified by what an operator must do about them.
//!
//! The process that sees one must not retry, except after [`StorageError::InUse`], which clears when the other process
//! exits. Rejections by the state machine are never storage errors.

use std::io;
use std::io::ErrorKind::{PermissionDenied, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::offline_operation::OfflineOperation;

/// The operating system's error for a process that has too many open files.
const EMFILE: i32 = 24;

/// Error returned when data cannot be read or made durable. It is `Clone` because one failed flush has many waiters.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// Another process has the directory open. Stop it, or use another directory.
    #[error("the data directory {path} is in use by another process")]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory was not created by this server, or its header is corrupt.
    #[error("{path} is not a data directory of this server: {why}")]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// The reason why it was not recognised.
        why: String,
    },
    /// The directory was written by a newer version of this server.
    #[error(
        "the data directory {path} has format {found}, but this version supports formats up to {known}"
    )]
    NewerFormat {
        /// The data directory.
        path: PathBuf,
        /// The directory's format.
        found: u32,
        /// The newest supported format.
        known: u32,
    },
    /// An offline operation on the directory was interrupted.
    #[error("a {what} of the data directory {path} was started but not finished")]
    Unfinished {
        /// The data directory.
        path: PathBuf,
        /// The interrupted operation.
        what: OfflineOperation,
    },
    /// The operation requires an empty directory.
    #[error("the data directory {path} is not empty")]
    NotEmpty {
        /// The data directory.
        path: PathBuf,
    },
    /// The directory belongs to another node id. A data directory is permanently bound to one node id.
    #[error("the data directory {path} belongs to node {owner}, not to node {opened_by}")]
    OtherNode {
        /// The data directory.
        path: PathBuf,
        /// The id of the node that owns it.
        owner: u64,
        /// The id of the node that tried to open it.
        opened_by: u64,
    },
    /// The stored data is corrupt.
    #[error("the data directory is damaged: {0}")]
    Corrupt(String),
    /// The stored data matches its checksum, but this version cannot decode it.
    #[error("this version cannot decode {0}")]
    Undecodable(String),
    /// sled stored a value in a file that it never syncs, so acknowledged data might be lost.
    #[error("{path} is not empty: sled never syncs the values that it stores there")]
    Unsynced {
        /// sled's blob directory.
        path: PathBuf,
    },
    /// A read, write or sync failed in the operating system.
    #[error("cannot {doing} {path}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The file concerned.
        path: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// A database read or write failed.
    #[error("cannot {doing}: {source}")]
    Database {
        /// The operation that failed.
        doing: &'static str,
        /// The database's error.
        source: sled::Error,
    },
    /// The writer has stopped, after an earlier error or because the store was closed. Nothing was written.
    #[error("the store has stopped: {0}")]
    Stopped(String),
}

impl StorageError {
    /// Returns advice for the operator on how to resolve the error.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::InUse { .. } => "stop the other process, or use another directory",
            Self::Foreign { .. } => {
                "use this node's data directory, or an empty directory for a new node; nothing in it was changed"
            }
            Self::NewerFormat { .. } => "start the version that wrote it, or a newer one",
            Self::OtherNode { .. } => {
                "use this node's data directory, or start the node with the id that the directory belongs to"
            }
            Self::Unfinished { what: OfflineOperation::Recovery, .. } => {
                "run `serverv2 cluster recover` on it again"
            }
            Self::Unfinished { what: OfflineOperation::Restore, .. } => {
                "delete the directory, and restore the backup again"
            }
            Self::NotEmpty { .. } => {
                "use a directory that is empty or does not exist; nothing was changed"
            }
            Self::Corrupt(_) => {
                "the node cannot repair this: keep a copy of the directory, and check the disk. In a cluster, the \
                 other nodes have all acknowledged data: replace this node, and never start it with an older copy \
                 of its directory. For a single node, restore the newest backup into a new directory"
            }
            Self::Undecodable(_) => {
                "the data is intact: start the version that wrote it, or a newer one"
            }
            Self::Io { source, .. } if matches!(source.kind(), StorageFull | QuotaExceeded) => {
                "the disk is full: make room, then restart the node; all acknowledged data is on the disk"
            }
            Self::Io { source, .. }
                if matches!(source.kind(), PermissionDenied | ReadOnlyFilesystem) =>
            {
                "let the server's user read and write the data directory, then restart the node; no data is lost"
            }
            Self::Io { source, .. } if source.raw_os_error() == Some(EMFILE) => {
                "raise the limit of open files (`ulimit -n`), then restart the node; no data is lost"
            }
            Self::Unsynced { .. } | Self::Io { .. } | Self::Database { .. } | Self::Stopped(_) => {
                "check the disk and its free space, then restart the node; all acknowledged data is on the disk"
            }
        }
    }

    /// Like [`Self::advice`], for an error that occurred after the directory was opened. Opening repairs what it can, so
    /// only then is it known whether data is lost.
    pub fn advice_after_opening(&self) -> &'static str {
        match self {
            Self::Corrupt(_) => {
                "restart the node: it checks the whole directory, and repairs what it can from its Raft log. If this \
                 error repeats, see docs/troubleshooting.md"
            }
            other => other.advice(),
        }
    }

    /// Returns a closure for `map_err` that wraps an I/O error.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io { doing, path, source: Arc::new(source) }
    }

    /// Adds the database's path to a corruption error.
    pub(crate) fn in_database(self, path: &Path) -> Self {
        match self {
            Self::Corrupt(why) => Self::Corrupt(format!("{}: {why}", path.display())),
            error => error,
        }
    }

    /// Returns a closure for `map_err` that wraps a sled error.
    pub(crate) fn database(doing: &'static str) -> impl FnOnce(sled::Error) -> Self {
        move |source| match source {
            sled::Error::Corruption { .. } => {
                Self::Corrupt(format!("cannot {doing}: the stored data is corrupt"))
            }
            source => Self::Database { doing, source },
        }
    }
}

impl From<StorageError> for io::Error {
    fn from(error: StorageError) -> Self {
        Self::other(error)
    }
}
