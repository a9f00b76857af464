//! The offline-operation marker, which prevents a node from starting on a data directory until the operation finishes.
//!
//! The marker is a small file, created durably before the first change and removed after the last. An operation that
//! crashes in between leaves a directory that is rejected, and never mistaken for a complete one.

use std::fs;
use std::path::Path;

use crate::error::StorageError;
use crate::files;
use crate::offline_operation::OfflineOperation;

/// Name of the marker file.
const MARKER_FILE: &str = "unfinished";
const BYTES_MAX: u64 = 64;

impl OfflineOperation {
    const ALL: [Self; 2] = [Self::Recovery, Self::Restore];

    /// Returns the unfinished operation in this directory, if any.
    pub(crate) fn unfinished_in(dir: &Path) -> Result<Option<Self>, StorageError> {
        let Some(bytes) = files::read_small(&dir.join(MARKER_FILE), BYTES_MAX)? else {
            return Ok(None);
        };
        let found = Self::ALL.into_iter().find(|it| it.name().as_bytes() == bytes.trim_ascii());
        // A marker with unknown contents still means that an operation is unfinished.
        Ok(Some(found.unwrap_or(Self::Restore)))
    }

    /// Durably creates the marker.
    pub(crate) fn start(self, dir: &Path) -> Result<(), StorageError> {
        files::replace(&dir.join(MARKER_FILE), format!("{}\n", self.name()).as_bytes())
    }

    /// Durably removes the marker.
    pub(crate) fn finish(dir: &Path) -> Result<(), StorageError> {
        let path = dir.join(MARKER_FILE);
        fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
        files::sync_dir(dir)
    }
}
