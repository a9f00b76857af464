//! The write-ahead log (WAL) that stores the Raft log on disk, in append-only segment files.
//!
//! Every change becomes a [`Frame`]. Frames are buffered until [`Wal::sync`], which takes one write and one `fdatasync`
//! for all of them. A file is preallocated with zeros, or still holds data from its previous use, so it rarely grows. A
//! sync that does not change the file's length writes only the data.
//!
//! A crash leaves a prefix of the log, and every prefix is a valid earlier state. Recovery therefore undoes nothing: it
//! reads up to the first frame whose checksum does not chain. The high-water mark ([`crate::high_water_mark`]) also
//! counts frames, and detects a log that has lost its end.
//!
//! A full segment is synced before the next one starts. Each segment starts with a summary of the preceding state, so
//! segments whose entries are all purged are no longer needed. One of them is kept for reuse, unless it was sealed.
//!
//! Damage does not stop the log. The reader remembers it, the writer leaves a damaged segment, and a purge removes it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Instant;

use crate::error::StorageError;
use crate::files;
use crate::header::{DataDir, DataDirId};
use crate::high_water_mark::HighWaterMark;
use crate::histogram::DurationHistogram;
use crate::values::PurgedPosition;

mod frame;
mod index;
mod reader;
mod recovery;
mod segments;
mod state;
mod verify;

use self::frame::{ENTRY_BYTES_MAX, Frame};
use self::index::SegmentIndex;
pub(crate) use self::reader::WalReader;
use self::recovery::RecoveredWal;
use self::segments::{Segments, seed};
use self::state::EntryLocation;
pub(crate) use self::state::{EntryLocations, WalState};

/// Size at which a segment is full. It is smaller in tests, so that they have more segments.
const SEGMENT_BYTES: u64 = if cfg!(test) { 256 * 1024 } else { 8 * 1024 * 1024 };
/// A segment grows in steps of this many bytes.
const GROWTH_BYTES: u64 = SEGMENT_BYTES / 16;
/// Capacity that the frame buffer retains between writes.
const BUFFER_BYTES: usize = 1024 * 1024;

/// The WAL's writer. There is only one.
pub(crate) struct Wal {
    dir: DataDirId,
    reader: Arc<WalReader>,
    state: WalState,
    high_water_mark: HighWaterMark,
    syncs: Arc<DurationHistogram>,
    file: File,
    segment: u32,
    /// The segments before this one are never reused.
    first_unsealed: u32,
    /// Offset of the next write.
    at: u64,
    /// Allocated length of the file.
    length: u64,
    /// The chained checksum of the last frame.
    crc: u32,
    /// Frames that have not been written yet.
    buffer: Vec<u8>,
}

impl Wal {
    /// Creates a data directory's WAL, replacing any existing one. It continues from this state, and has no entries.
    pub(crate) fn create(
        dir: &DataDir,
        state: WalState,
        locations: EntryLocations,
    ) -> Result<Self, StorageError> {
        let path = dir.wal_path();
        if path.exists() {
            fs::remove_dir_all(&path).map_err(StorageError::io("remove", &path))?;
        }
        files::create_dir(&path)?;
        let segments = Segments::in_dir(path);
        let (file, length) = segments.create(1)?;
        let mut wal = Self {
            dir: dir.id(),
            reader: Arc::new(WalReader::new(dir.id(), segments, locations, (1, 0))),
            state,
            high_water_mark: HighWaterMark::open(dir)?,
            syncs: Arc::default(),
            file,
            segment: 1,
            first_unsealed: 0,
            at: 0,
            length,
            crc: 0,
            buffer: Vec::new(),
        };
        wal.write_header()?;
        Ok(wal)
    }

    /// Opens a data directory's WAL, and reads the segments that have no index file.
    pub(crate) fn open(dir: &DataDir) -> Result<Self, StorageError> {
        let path = dir.wal_path();
        if !path.is_dir() {
            return Err(StorageError::Corrupt(format!("{} is missing", path.display())));
        }
        let high_water_mark = HighWaterMark::open(dir)?;
        let segments = Segments::in_dir(path);
        // Without a mark, any frame may have been acknowledged.
        let durable = Some(high_water_mark.frame_count()).filter(|count| *count > 0);
        let recovered = RecoveredWal::read(&segments, dir.id(), durable.unwrap_or(u64::MAX))?;
        if recovered.state.number < high_water_mark.frame_count() {
            let [last, next] = [0, 1].map(|by| segments.path(recovered.segment.saturating_add(by)));
            let cause = match (recovered.end >= SEGMENT_BYTES, next.exists()) {
                (true, true) => format!("{} is truncated or corrupt at its start", next.display()),
                (true, false) => format!("{} is missing", next.display()),
                _ => {
                    format!("{} is truncated or corrupt at byte {}", last.display(), recovered.end)
                }
            };
            return Err(StorageError::Corrupt(format!(
                "the Raft log has lost its most recent writes: {cause} (the log has {} frames, but {} were written). \
                 A single node starts without them, from its snapshot and the rest of its log, if you remove {}",
                recovered.state.number,
                high_water_mark.frame_count(),
                dir.high_water_mark_path().display()
            )));
        }
        let missing = recovered.locations.last_missing();
        for number in segments.numbers()? {
            if number > recovered.segment || (number < recovered.first && missing.is_none()) {
                tracing::debug!(number, "removing an obsolete WAL segment");
                segments.discard(number)?;
            }
        }
        let path = segments.path(recovered.segment);
        let open = File::options().read(true).write(true).open(&path);
        let file = open.map_err(StorageError::io("open", &path))?;
        let synced = (recovered.segment, recovered.end);
        let reader = WalReader::new(dir.id(), segments, recovered.locations, synced);
        if missing.is_some() {
            let why = "is missing, because this or an earlier file is missing or corrupt";
            reader.report(recovered.first.saturating_sub(1), missing, why);
        }
        for (location, entry) in recovered.skipped {
            // The entry may have been purged or replaced later.
            let entry = entry.filter(|index| reader.locations.lock().get(*index) == Some(location));
            reader.report(location.segment, entry, "is corrupt");
        }
        Ok(Self {
            dir: dir.id(),
            reader: Arc::new(reader),
            state: recovered.state,
            high_water_mark,
            syncs: Arc::default(),
            file,
            segment: recovered.segment,
            first_unsealed: 0,
            at: recovered.end,
            length: recovered.length,
            crc: recovered.crc,
            buffer: Vec::new(),
        })
    }

    /// Returns the reader, which can read entries concurrently with writing.
    pub(crate) fn reader(&self) -> &Arc<WalReader> {
        &self.reader
    }

    /// Returns the metadata, including the effect of buffered frames.
    pub(crate) fn state(&self) -> &WalState {
        &self.state
    }

    /// Returns the histogram of [`Self::sync`] durations.
    pub(crate) fn syncs(&self) -> &Arc<DurationHistogram> {
        &self.syncs
    }

    /// Appends an entry, which must follow the last one.
    pub(crate) fn append(&mut self, index: u64, entry: &[u8]) -> Result<(), StorageError> {
        if entry.len() > ENTRY_BYTES_MAX {
            let reason = format!("entry {index} is too large: {} bytes", entry.len());
            return Err(StorageError::Stopped(reason));
        }
        self.push_frame(&Frame::Entry(index, entry))
    }

    /// Removes the entries from this index onwards.
    pub(crate) fn truncate_from(&mut self, index: u64) -> Result<(), StorageError> {
        self.push_frame(&Frame::TruncateFrom(index))
    }

    /// Removes the entries up to and including an index.
    pub(crate) fn purge(&mut self, purged: &PurgedPosition) -> Result<(), StorageError> {
        self.push_frame(&Frame::Purge(purged.index, &purged.meta))
    }

    pub(crate) fn vote(&mut self, vote: &[u8]) -> Result<(), StorageError> {
        self.push_frame(&Frame::Vote(vote))
    }

    pub(crate) fn committed(&mut self, committed: &[u8]) -> Result<(), StorageError> {
        self.push_frame(&Frame::Committed(committed))
    }

    /// Records a new boot count.
    pub(crate) fn record_boot(&mut self, boots: u64) -> Result<(), StorageError> {
        self.push_frame(&Frame::Opened(boots))
    }

    /// Makes all frames durable without updating the high-water mark. For a migration's copy, which is not yet
    /// authoritative.
    pub(crate) fn sync_copy(&mut self) -> Result<(), StorageError> {
        self.write()?;
        self.sync_file()
    }

    /// Makes all frames durable, and updates the high-water mark.
    pub(crate) fn sync(&mut self) -> Result<(), StorageError> {
        let started = Instant::now();
        self.write()?;
        self.sync_file()?;
        self.syncs.add(started.elapsed());
        *self.reader.synced.lock() = (self.segment, self.at);
        self.high_water_mark.record(self.state.number)
    }

    /// Makes the high-water mark durable.
    pub(crate) fn sync_high_water_mark(&mut self) -> Result<(), StorageError> {
        self.high_water_mark.sync()
    }

    /// Drops the segments whose entries have all been durably purged.
    pub(crate) fn drop_purged(&self) -> Result<(), StorageError> {
        let needed = self.reader.locations.lock().first_segment().unwrap_or(self.segment);
        for number in self.reader.segments.numbers()? {
            if number < needed.min(self.first_unsealed) {
                self.reader.segments.remove(number)?;
            } else if number < needed {
                self.reader.segments.discard(number)?;
            }
        }
        self.reader.forget_before(needed);
        Ok(())
    }

    /// Makes sure that no damaged segment is written or reused. The new segment's header replaces any vote in it.
    pub(crate) fn leave_damage(&mut self) -> Result<(), StorageError> {
        let Some((damage, _)) = self.reader.damage() else { return Ok(()) };
        self.first_unsealed = self.first_unsealed.max(damage.segment + 1);
        if damage.segment >= self.segment { self.next_segment() } else { Ok(()) }
    }

    /// Continues in a new, empty file. Once the entries so far are purged, no file contains their bytes.
    pub(crate) fn seal(&mut self) -> Result<(), StorageError> {
        self.reader.segments.remove_spare()?;
        self.next_segment()?;
        self.first_unsealed = self.segment;
        Ok(())
    }

    fn push_frame(&mut self, frame: &Frame<'_>) -> Result<(), StorageError> {
        if self.at + self.buffer.len() as u64 >= SEGMENT_BYTES {
            self.next_segment()?;
        }
        let (start, previous_crc) = (self.buffer.len(), self.crc);
        self.crc = frame.encode(previous_crc, &mut self.buffer);
        let location = EntryLocation {
            segment: self.segment,
            offset: u32::try_from(self.at + start as u64).expect("files are bounded"),
            length: u32::try_from(self.buffer.len() - start).expect("entries are bounded"),
            previous_crc,
        };
        if self.state.apply(&mut self.reader.locations.lock(), frame, location) {
            Ok(())
        } else {
            Err(StorageError::Stopped("an entry would leave a gap in the Raft log".into()))
        }
    }

    /// Writes the first frame of a segment.
    fn write_header(&mut self) -> Result<(), StorageError> {
        let state = self.state.encode(&self.reader.locations.lock(), self.crc);
        self.crc = seed(self.dir, self.segment);
        self.push_frame(&Frame::SegmentHeader(&state))
    }

    fn next_segment(&mut self) -> Result<(), StorageError> {
        // Sync first, so that only the last segment can have an incomplete end.
        self.write()?;
        self.sync_file()?;
        let index = SegmentIndex::of(&self.reader.locations.lock(), self.segment);
        self.reader.segments.write_index(self.segment, &index.encode(self.crc));
        self.segment += 1;
        (self.file, self.length) = self.reader.segments.create(self.segment)?;
        self.at = 0;
        self.write_header()
    }

    fn write(&mut self) -> Result<(), StorageError> {
        let end = self.at + self.buffer.len() as u64;
        let mut written = self.file.write_all_at(&self.buffer, self.at);
        if end > self.length {
            self.length = end.next_multiple_of(GROWTH_BYTES);
            written = written.and_then(|()| write_zeros(&self.file, end..self.length));
        }
        written.map_err(StorageError::io("write", &self.reader.segments.path(self.segment)))?;
        self.at = end;
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_BYTES);
        Ok(())
    }

    fn sync_file(&self) -> Result<(), StorageError> {
        let path = || self.reader.segments.path(self.segment);
        self.file.sync_data().map_err(|error| StorageError::io("sync", &path())(error))
    }
}

#[cfg(test)]
mod tests;

/// Writes in small pieces. Linux caches a large write as one unit, and then visits all its blocks at every later append.
fn write_zeros(file: &File, mut range: std::ops::Range<u64>) -> std::io::Result<()> {
    static ZEROS: [u8; 32 * 1024] = [0; _];
    while !range.is_empty() {
        let end = (range.start + 1).next_multiple_of(ZEROS.len() as u64).min(range.end);
        file.write_all_at(&ZEROS[..(end - range.start) as usize], range.start)?;
        range.start = end;
    }
    Ok(())
}
