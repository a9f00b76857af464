//! Reads entries from the WAL, on any thread, concurrently with writing, and remembers the damage that it finds.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use parking_lot::Mutex;

use super::frame::Frame;
use super::segments::Segments;
use super::state::{EntryLocation, EntryLocations};
use crate::error::StorageError;
use crate::header::DataDirId;

/// The operating system's error for a block that the disk cannot read.
const EIO: i32 = 5;

/// Damage in the segment files. It lasts until those files are removed.
#[derive(Clone)]
pub(crate) struct Damage {
    /// The last damaged segment.
    pub(super) segment: u32,
    /// The last entry that is known to be unreadable.
    pub(crate) entry: Option<u64>,
    pub(crate) error: StorageError,
}

/// Reads entries from the segment files by index.
pub(crate) struct WalReader {
    pub(super) dir: DataDirId,
    pub(super) segments: Segments,
    pub(super) locations: Mutex<EntryLocations>,
    /// The newest segment, and the offset up to which it is durable.
    pub(super) synced: Mutex<(u32, u64)>,
    /// The segment that was verified last.
    pub(super) verified: Mutex<u32>,
    damage: Mutex<Option<Damage>>,
    /// The segment that was read last. It is kept open because a lagging follower reads segments sequentially.
    open: Mutex<Option<(u32, Arc<File>)>>,
}

impl WalReader {
    pub(super) fn new(
        dir: DataDirId,
        segments: Segments,
        locations: EntryLocations,
        synced: (u32, u64),
    ) -> Self {
        let (locations, synced) = (Mutex::new(locations), Mutex::new(synced));
        let (verified, damage, open) = Default::default();
        Self { dir, segments, locations, synced, verified, damage, open }
    }

    /// Returns the readable indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.locations.lock().range()
    }

    /// Returns the last entry before the current segment and as many full ones as fit in `bytes`.
    pub(crate) fn last_beyond(&self, bytes: u64) -> Option<u64> {
        let kept = u32::try_from(bytes / super::SEGMENT_BYTES + 1).ok()?;
        let segment = self.synced.lock().0.checked_sub(kept)?;
        let locations = self.locations.lock();
        (locations.range().start..locations.end_of(segment)).next_back()
    }

    /// Returns an entry's bytes. This may fail for an entry that is being replaced or purged, so the caller must check
    /// whether it still exists.
    pub(crate) fn entry(&self, index: u64) -> Result<Vec<u8>, StorageError> {
        let location = self.locations.lock().get(index).ok_or_else(|| self.missing(index))?;
        let mut bytes = vec![0; location.length as usize];
        let read = |file: Arc<File>| file.read_exact_at(&mut bytes, location.offset.into());
        let why = match self.file(location).and_then(read) {
            // A frame's checksum is seeded with that of the frame before it, `previous_crc`.
            Ok(()) => match Frame::decode(location.previous_crc, &bytes) {
                Some((Frame::Entry(found, entry), ..)) if found == index => {
                    return Ok(entry.to_vec());
                }
                _ => "is corrupt".to_owned(),
            },
            Err(error) if is_damage(&error) => format!("is unreadable: {error}"),
            Err(error) => {
                return Err(StorageError::io("read", &self.segments.path(location.segment))(error));
            }
        };
        let is_written = (location.segment, location.offset.into()) < *self.synced.lock();
        if !is_written || self.locations.lock().get(index) != Some(location) {
            return Err(self.missing(index));
        }
        // The next start then reads the segment, and decides whether any data is lost.
        self.segments.remove_index(location.segment);
        Err(self.report(location.segment, Some(index), &why))
    }

    /// Returns the damage, if any, and the index after the last entry in the damaged segments.
    pub(crate) fn damage(&self) -> Option<(Damage, u64)> {
        let damage = self.damage.lock().clone()?;
        let end = self.locations.lock().end_of(damage.segment);
        Some((damage, end))
    }

    /// Records damage in a segment, or in one of its entries, and returns its error.
    pub(super) fn report(&self, segment: u32, entry: Option<u64>, why: &str) -> StorageError {
        let path = self.segments.path(segment);
        let error = StorageError::Corrupt(match entry {
            Some(index) => format!("{}: entry {index} {why}", path.display()),
            None => format!("{} {why}", path.display()),
        });
        let mut known = self.damage.lock();
        let known = known.get_or_insert_with(|| Damage { segment, entry, error: error.clone() });
        known.segment = known.segment.max(segment);
        if entry > known.entry {
            (known.entry, known.error) = (entry, error.clone());
        }
        error
    }

    /// Forgets the segments before this one, which have been removed.
    pub(super) fn forget_before(&self, segment: u32) {
        self.damage.lock().take_if(|damage| damage.segment < segment);
        // An open file would keep its space.
        self.open.lock().take_if(|(number, _)| *number < segment);
    }

    fn missing(&self, index: u64) -> StorageError {
        let dir = self.segments.dir().display();
        StorageError::Corrupt(format!("{dir}: entry {index} is missing"))
    }

    fn file(&self, location: EntryLocation) -> io::Result<Arc<File>> {
        let mut open = self.open.lock();
        if let Some((number, file)) = &*open
            && *number == location.segment
        {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(File::open(self.segments.path(location.segment))?);
        *open = Some((location.segment, Arc::clone(&file)));
        Ok(file)
    }
}

/// Returns whether a read failed because the data is gone, so that trying again would not help.
pub(super) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
        || error.raw_os_error() == Some(EIO)
}
