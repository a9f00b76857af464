//! Where a node keeps what must survive it: a data folder, or in a simulation something that forgets on
//! command. openraft's log and state machine stand on it.

pub(crate) mod checkpoint;
#[cfg(test)]
pub(crate) mod conformance;
pub(crate) mod log;
pub(crate) mod pieces;
#[cfg(feature = "simulation")]
pub(crate) mod simulated;
pub(crate) mod state_machine;
pub(crate) mod stores;

use std::io;
use std::sync::{Arc, Weak};

use serverv2_storage::{SnapshotFile, StorageError};
use tokio::sync::mpsc;

use self::stores::Stores;
use crate::state::applier::{Applier, Work};
use crate::state::figures::Counters;
use crate::state::records::{Broken, OverlayRecords};

/// A node's disk; clones share it.
#[derive(Clone)]
pub(crate) enum Disk {
    Folder(Arc<Stores>),
    #[cfg(feature = "simulation")]
    Simulated(simulated::Disk),
}

/// A snapshot on a disk.
pub(crate) enum Shot {
    File(SnapshotFile),
    #[cfg(feature = "simulation")]
    Simulated(simulated::Image),
}

impl Disk {
    /// How often it was opened.
    pub(crate) fn boots(&self) -> u64 {
        match self {
            Self::Folder(stores) => stores.boots(),
            #[cfg(feature = "simulation")]
            Self::Simulated(disk) => disk.boots(),
        }
    }

    /// What tells it from all others.
    pub(crate) fn id(&self) -> [u8; 16] {
        match self {
            Self::Folder(stores) => stores.folder_id().0,
            #[cfg(feature = "simulation")]
            Self::Simulated(disk) => disk.id(),
        }
    }

    /// The records as they are there.
    pub(crate) fn records(&self, broken: Arc<Broken>) -> OverlayRecords {
        match self {
            Self::Folder(stores) => OverlayRecords::on(stores.records.valid(), broken),
            // They come with the snapshot.
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => OverlayRecords::default(),
        }
    }

    /// What a process counts, with what the disk counts itself.
    pub(crate) fn counters(&self) -> Counters {
        match self {
            Self::Folder(stores) => {
                let log = &stores.log;
                Counters::with(Arc::clone(log.syncs()), Arc::clone(log.sizes()))
            }
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Counters::default(),
        }
    }

    /// The folder's stores, for whoever must not keep it open.
    pub(crate) fn stores(&self) -> Weak<Stores> {
        match self {
            Self::Folder(stores) => Arc::downgrade(stores),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Weak::new(),
        }
    }

    /// Starts what applies entries: a thread, or in a simulation, which has but one, a task.
    pub(crate) fn start_applier(&self, applier: Applier) -> io::Result<mpsc::Sender<Work>> {
        match self {
            Self::Folder(_) => applier.start(),
            #[cfg(feature = "simulation")]
            Self::Simulated(disk) => Ok(disk.start_applier(applier)),
        }
    }
}

impl Shot {
    /// The file that it is.
    pub(crate) fn into_file(self) -> Result<SnapshotFile, StorageError> {
        match self {
            Self::File(file) => Ok(file),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => {
                Err(StorageError::Corrupt("a snapshot of another disk".to_owned()))
            }
        }
    }
}
