//! A node's durable storage: a data directory or, in simulation, an in-memory disk that can lose unsynced writes.
//! openraft's log storage and state machine are built on it.

#[cfg(test)]
pub(crate) mod conformance;
pub(crate) mod log;
#[cfg(feature = "simulation")]
pub(crate) mod simulated;
pub(crate) mod snapshot_format;
pub(crate) mod space;
pub(crate) mod state_machine;
pub(crate) mod stores;
pub(crate) mod transfer;
pub(crate) mod verifier;

use std::io;
use std::sync::{Arc, Weak};

use serverv2_storage::{SnapshotFile, StorageError};

use self::stores::Stores;
use crate::state::applier::{Applier, ApplierHandle};
use crate::state::metrics::Counters;
use crate::state::records::{OverlayRecords, ReadFailure};
use crate::types::error::StartError;

/// A node's storage. Clones share it.
#[derive(Clone)]
pub(crate) enum Disk {
    Dir(Arc<Stores>),
    #[cfg(feature = "simulation")]
    Simulated(simulated::Disk),
}

/// A snapshot in storage.
pub(crate) enum DiskSnapshot {
    File(SnapshotFile),
    #[cfg(feature = "simulation")]
    Simulated(simulated::Image),
}

impl Disk {
    /// Returns the number of times that the storage has been opened.
    pub(crate) fn boots(&self) -> u64 {
        match self {
            Self::Dir(stores) => stores.boots(),
            #[cfg(feature = "simulation")]
            Self::Simulated(disk) => disk.boots(),
        }
    }

    /// Returns the storage's unique id.
    pub(crate) fn id(&self) -> [u8; 16] {
        match self {
            Self::Dir(stores) => stores.dir_id().0,
            #[cfg(feature = "simulation")]
            Self::Simulated(disk) => disk.id(),
        }
    }

    /// Returns the records as currently stored.
    pub(crate) fn records(&self, read_failure: Arc<ReadFailure>) -> OverlayRecords {
        match self {
            Self::Dir(stores) => OverlayRecords::with_base(stores.records.active(), read_failure),
            // A simulated disk's records are loaded with its snapshot.
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => OverlayRecords::default(),
        }
    }

    /// Creates the process's metrics counters, including those of the storage.
    pub(crate) fn counters(&self) -> Counters {
        match self {
            Self::Dir(stores) => {
                let log = &stores.log;
                Counters::new(Arc::clone(log.syncs()), Arc::clone(log.sizes()))
            }
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Counters::default(),
        }
    }

    /// Returns a weak reference to the data directory's stores, which does not keep it open.
    pub(crate) fn stores(&self) -> Weak<Stores> {
        match self {
            Self::Dir(stores) => Arc::downgrade(stores),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Weak::new(),
        }
    }

    /// Returns the error for a failed start of consensus: the storage error that caused it, if there is one.
    pub(crate) fn start_error(&self, fatal: &dyn std::fmt::Display) -> StartError {
        let failed = self.stores().upgrade().and_then(|stores| stores.failed());
        failed.map_or_else(|| StartError::Consensus(fatal.to_string()), StartError::Replay)
    }

    /// Starts the applier on its own thread, or as a task in the single-threaded simulation.
    pub(crate) fn start_applier(&self, applier: Applier) -> io::Result<ApplierHandle> {
        match self {
            Self::Dir(_) => applier.start(),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Ok(applier.start_simulated()),
        }
    }
}

impl DiskSnapshot {
    /// Returns the snapshot's file, unless it is simulated.
    pub(crate) fn file(&self) -> Option<&SnapshotFile> {
        match self {
            Self::File(file) => Some(file),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => None,
        }
    }

    /// Returns the snapshot's file.
    pub(crate) fn into_file(self) -> Result<SnapshotFile, StorageError> {
        match self {
            Self::File(file) => Ok(file),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Err(StorageError::Corrupt(
                "the snapshot belongs to a different kind of disk".to_owned(),
            )),
        }
    }
}
