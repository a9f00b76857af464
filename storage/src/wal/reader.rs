//! Reads entries from the WAL, on any thread, concurrently with writing.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use parking_lot::Mutex;

use super::frame::Frame;
use super::segments::Segments;
use super::state::{Place, Places};
use crate::error::StorageError;

/// Reads entries from the segment files by index.
pub(crate) struct Reader {
    pub(super) segments: Segments,
    pub(super) places: Mutex<Places>,
    /// The segment that was read last. It is kept open because a lagging follower reads segments sequentially.
    open: Mutex<Option<(u32, Arc<File>)>>,
}

impl Reader {
    pub(super) fn new(segments: Segments, places: Places) -> Self {
        Self { segments, places: Mutex::new(places), open: Mutex::default() }
    }

    /// Returns the readable indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.places.lock().range()
    }

    /// Returns an entry's bytes. An entry that is being replaced or purged may be reported as corrupt, so the caller
    /// must check whether it still exists.
    pub(crate) fn entry(&self, index: u64) -> Result<Vec<u8>, StorageError> {
        let place = self.places.lock().of(index);
        let place = place.ok_or_else(|| missing(index))?;
        let path = self.segments.path(place.segment);
        let mut bytes = vec![0; place.length as usize];
        let file = self.file(place)?;
        file.read_exact_at(&mut bytes, place.at.into()).map_err(StorageError::io("read", &path))?;
        match Frame::take(place.before, &bytes) {
            Some((Frame::Entry(found, entry), ..)) if found == index => Ok(entry.to_vec()),
            _ => Err(StorageError::Corrupt(format!("entry {index} is corrupt"))),
        }
    }

    fn file(&self, place: Place) -> Result<Arc<File>, StorageError> {
        let mut open = self.open.lock();
        if let Some((number, file)) = &*open
            && *number == place.segment
        {
            return Ok(Arc::clone(file));
        }
        let path = self.segments.path(place.segment);
        let file = Arc::new(File::open(&path).map_err(StorageError::io("open", &path))?);
        *open = Some((place.segment, Arc::clone(&file)));
        Ok(file)
    }
}

pub(crate) fn missing(index: u64) -> StorageError {
    StorageError::Corrupt(format!("entry {index} is missing"))
}
