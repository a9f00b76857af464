//! Reads entries from the WAL, on any thread, concurrently with writing.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use parking_lot::Mutex;

use super::frame::Frame;
use super::segments::Segments;
use super::state::{EntryLocation, EntryLocations};
use crate::error::StorageError;

/// Reads entries from the segment files by index.
pub(crate) struct WalReader {
    pub(super) segments: Segments,
    pub(super) locations: Mutex<EntryLocations>,
    /// The segment that was read last. It is kept open because a lagging follower reads segments sequentially.
    open: Mutex<Option<(u32, Arc<File>)>>,
}

impl WalReader {
    pub(super) fn new(segments: Segments, locations: EntryLocations) -> Self {
        Self { segments, locations: Mutex::new(locations), open: Mutex::default() }
    }

    /// Returns the readable indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.locations.lock().range()
    }

    /// Returns an entry's bytes. An entry that is being replaced or purged may be reported as corrupt, so the caller
    /// must check whether it still exists.
    pub(crate) fn entry(&self, index: u64) -> Result<Vec<u8>, StorageError> {
        let location = self.locations.lock().get(index);
        let location = location.ok_or_else(|| missing(index))?;
        let path = self.segments.path(location.segment);
        let mut bytes = vec![0; location.length as usize];
        let file = self.file(location)?;
        file.read_exact_at(&mut bytes, location.offset.into())
            .map_err(StorageError::io("read", &path))?;
        // A frame's checksum is seeded with that of the frame before it, `previous_link`.
        match Frame::decode(location.previous_link, &bytes) {
            Some((Frame::Entry(found, entry), ..)) if found == index => Ok(entry.to_vec()),
            _ => {
                self.segments.remove_index(location.segment);
                Err(StorageError::Corrupt(format!("entry {index} is corrupt")))
            }
        }
    }

    fn file(&self, location: EntryLocation) -> Result<Arc<File>, StorageError> {
        let mut open = self.open.lock();
        if let Some((number, file)) = &*open
            && *number == location.segment
        {
            return Ok(Arc::clone(file));
        }
        let path = self.segments.path(location.segment);
        let file = Arc::new(File::open(&path).map_err(StorageError::io("open", &path))?);
        *open = Some((location.segment, Arc::clone(&file)));
        Ok(file)
    }
}

pub(crate) fn missing(index: u64) -> StorageError {
    StorageError::Corrupt(format!("entry {index} is missing"))
}
