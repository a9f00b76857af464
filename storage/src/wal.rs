//! The write-ahead log (WAL) that stores the Raft log on disk, in append-only segment files.
//!
//! Every change becomes a [`Frame`]. Frames are buffered until [`Wal::sync`], which takes one write and one `fdatasync`
//! for all of them. A file is preallocated with zeros, or still holds data from its previous use, so it rarely grows. A
//! sync that does not change the file's length writes only the data.
//!
//! A crash leaves a prefix of the log, and every prefix is a valid earlier state. Recovery therefore undoes nothing: it
//! reads up to the first frame whose checksum does not chain. The high-water mark ([`crate::witness`]) also counts
//! frames, and detects a log that has lost its end.
//!
//! A full segment is synced before the next one starts. Each segment starts with a summary of the preceding state, so
//! segments whose entries are all purged are no longer needed. One of them is kept for reuse.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Instant;

use crate::error::StorageError;
use crate::files;
use crate::header::{Folder, FolderId};
use crate::histogram::Durations;
use crate::log_store::Purged;
use crate::witness::Witness;

mod frame;
mod reader;
mod segments;
mod state;

use self::frame::{ENTRY_BYTES_MAX, Frame};
pub(crate) use self::reader::{Reader, missing};
use self::segments::Segments;
use self::state::Place;
pub(crate) use self::state::{Places, State};

/// Size at which a segment is full. It is smaller in tests, so that they have more segments.
const SEGMENT_BYTES: u64 = if cfg!(test) { 256 * 1024 } else { 8 * 1024 * 1024 };
/// A segment grows in steps of this many bytes.
const STEP_BYTES: u64 = SEGMENT_BYTES / 16;
/// Capacity that the frame buffer retains between writes.
const BUFFER_BYTES: usize = 1024 * 1024;

/// The WAL's writer. There is only one.
pub(crate) struct Wal {
    folder: FolderId,
    reader: Arc<Reader>,
    state: State,
    witness: Witness,
    syncs: Arc<Durations>,
    file: File,
    segment: u32,
    /// Offset of the next write.
    at: u64,
    /// Allocated length of the file.
    length: u64,
    /// The chained checksum of the last frame.
    link: u32,
    /// Frames that have not been written yet.
    waiting: Vec<u8>,
}

/// Returns the initial checksum for a segment, so that frames from another segment or data directory are not valid in
/// it.
fn seed(folder: FolderId, segment: u32) -> u32 {
    let mut hash = crc32fast::Hasher::new();
    hash.update(&folder.0);
    hash.update(&segment.to_be_bytes());
    hash.finalize()
}

impl Wal {
    /// Creates a data directory's WAL, replacing any existing one. It continues from this state, and has no entries.
    pub(crate) fn create(
        folder: &Folder,
        state: State,
        places: Places,
    ) -> Result<Self, StorageError> {
        let path = folder.wal_path();
        if path.exists() {
            fs::remove_dir_all(&path).map_err(StorageError::io("remove", &path))?;
        }
        files::create_folder(&path)?;
        let segments = Segments::in_folder(path);
        let (file, length) = segments.begin(1)?;
        let mut wal = Self {
            folder: folder.id(),
            reader: Arc::new(Reader::new(segments, places)),
            state,
            witness: Witness::open(folder)?,
            syncs: Arc::default(),
            file,
            segment: 1,
            at: 0,
            length,
            link: 0,
            waiting: Vec::new(),
        };
        wal.head()?;
        Ok(wal)
    }

    /// Opens a data directory's WAL and reads all of it.
    pub(crate) fn open(folder: &Folder) -> Result<Self, StorageError> {
        let path = folder.wal_path();
        if !path.is_dir() {
            return Err(StorageError::Corrupt(format!("{} is missing", path.display())));
        }
        let witness = Witness::open(folder)?;
        let segments = Segments::in_folder(path);
        let found = Found::read(&segments, folder.id())?;
        if found.state.number < witness.number() {
            return Err(StorageError::Corrupt(format!(
                "the Raft log has lost its most recent writes (it has {} frames, but {} were written)",
                found.state.number,
                witness.number()
            )));
        }
        if let Some(index) = found.places.lost() {
            return Err(missing(index));
        }
        for number in segments.numbers()? {
            if number > found.segment || number < found.first {
                tracing::debug!(number, "removing an obsolete WAL segment");
                segments.drop(number)?;
            }
        }
        let path = segments.path(found.segment);
        let open = File::options().read(true).write(true).open(&path);
        let file = open.map_err(StorageError::io("open", &path))?;
        Ok(Self {
            folder: folder.id(),
            reader: Arc::new(Reader::new(segments, found.places)),
            state: found.state,
            witness,
            syncs: Arc::default(),
            file,
            segment: found.segment,
            at: found.end,
            length: found.length,
            link: found.link,
            waiting: Vec::new(),
        })
    }

    /// Returns the reader, which can read entries concurrently with writing.
    pub(crate) fn reader(&self) -> &Arc<Reader> {
        &self.reader
    }

    /// Returns the metadata, including the effect of buffered frames.
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Returns the histogram of [`Self::sync`] durations.
    pub(crate) fn syncs(&self) -> &Arc<Durations> {
        &self.syncs
    }

    /// Appends an entry, which must follow the last one.
    pub(crate) fn append(&mut self, index: u64, entry: &[u8]) -> Result<(), StorageError> {
        if entry.len() > ENTRY_BYTES_MAX {
            let why = format!("entry {index} is too large: {} bytes", entry.len());
            return Err(StorageError::Stopped(why));
        }
        self.put(&Frame::Entry(index, entry))
    }

    /// Removes the entries from this index onwards.
    pub(crate) fn truncate_from(&mut self, index: u64) -> Result<(), StorageError> {
        self.put(&Frame::TruncateFrom(index))
    }

    /// Removes the entries up to and including an index.
    pub(crate) fn purge(&mut self, purged: &Purged) -> Result<(), StorageError> {
        self.put(&Frame::Purge(purged.index, &purged.about))
    }

    pub(crate) fn vote(&mut self, vote: &[u8]) -> Result<(), StorageError> {
        self.put(&Frame::Vote(vote))
    }

    pub(crate) fn committed(&mut self, committed: &[u8]) -> Result<(), StorageError> {
        self.put(&Frame::Committed(committed))
    }

    /// Records a new boot count.
    pub(crate) fn opened(&mut self, boots: u64) -> Result<(), StorageError> {
        self.put(&Frame::Opened(boots))
    }

    /// Makes all frames durable without updating the high-water mark. For a migration's copy, which is not yet
    /// authoritative.
    pub(crate) fn sync_copy(&mut self) -> Result<(), StorageError> {
        self.write()?;
        self.sync_file()
    }

    /// Makes all frames durable, and updates the high-water mark.
    pub(crate) fn sync(&mut self) -> Result<(), StorageError> {
        let began = Instant::now();
        self.write()?;
        self.sync_file()?;
        self.syncs.add(began.elapsed());
        self.witness.note(self.state.number)
    }

    /// Makes the high-water mark durable.
    pub(crate) fn sync_witness(&mut self) -> Result<(), StorageError> {
        self.witness.sync()
    }

    /// Drops the segments whose entries have all been durably purged.
    pub(crate) fn drop_purged(&self) -> Result<(), StorageError> {
        let needed = self.reader.places.lock().first_segment().unwrap_or(self.segment);
        for number in self.reader.segments.numbers()? {
            if number < needed {
                self.reader.segments.drop(number)?;
            }
        }
        Ok(())
    }

    fn put(&mut self, frame: &Frame<'_>) -> Result<(), StorageError> {
        if self.at + self.waiting.len() as u64 >= SEGMENT_BYTES {
            self.next_segment()?;
        }
        let (start, before) = (self.waiting.len(), self.link);
        self.link = frame.put(before, &mut self.waiting);
        let place = Place {
            segment: self.segment,
            at: u32::try_from(self.at + start as u64).expect("files are bounded"),
            length: u32::try_from(self.waiting.len() - start).expect("entries are bounded"),
            before,
        };
        if self.state.add(&mut self.reader.places.lock(), frame, place) {
            Ok(())
        } else {
            Err(StorageError::Stopped("an entry would leave a gap in the Raft log".into()))
        }
    }

    /// Writes the first frame of a segment.
    fn head(&mut self) -> Result<(), StorageError> {
        let state = self.state.encode(&self.reader.places.lock(), self.link);
        self.link = seed(self.folder, self.segment);
        self.put(&Frame::Before(&state))
    }

    fn next_segment(&mut self) -> Result<(), StorageError> {
        // Sync first, so that only the last segment can have an incomplete end.
        self.write()?;
        self.sync_file()?;
        self.segment += 1;
        (self.file, self.length) = self.reader.segments.begin(self.segment)?;
        self.at = 0;
        self.head()
    }

    fn write(&mut self) -> Result<(), StorageError> {
        let end = self.at + self.waiting.len() as u64;
        if end > self.length {
            self.length = end.next_multiple_of(STEP_BYTES);
            let with_room = usize::try_from(self.length - self.at).expect("files are bounded");
            self.waiting.resize(with_room, 0);
        }
        let written = self.file.write_all_at(&self.waiting, self.at);
        written.map_err(StorageError::io("write", &self.reader.segments.path(self.segment)))?;
        self.at = end;
        self.waiting.clear();
        self.waiting.shrink_to(BUFFER_BYTES);
        Ok(())
    }

    fn sync_file(&self) -> Result<(), StorageError> {
        let path = || self.reader.segments.path(self.segment);
        self.file.sync_data().map_err(|error| StorageError::io("sync", &path())(error))
    }
}

/// The state recovered from the segment files.
struct Found {
    state: State,
    places: Places,
    /// The first segment that was read. `segment` is the last.
    first: u32,
    segment: u32,
    /// Offset after the last frame of the last segment. `length` is that file's length.
    end: u64,
    length: u64,
    link: u32,
}

impl Found {
    fn read(segments: &Segments, folder: FolderId) -> Result<Self, StorageError> {
        let numbers = segments.numbers()?;
        // Segments are removed in order, so those before a gap were already being removed.
        let gap = numbers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
        let mut found: Option<Self> = None;
        for number in numbers.iter().skip(gap.map_or(0, |at| at + 1)) {
            let path = segments.path(*number);
            let bytes = fs::read(&path).map_err(StorageError::io("read", &path))?;
            let begins = Frame::take(seed(folder, *number), &bytes);
            let cut = || StorageError::Corrupt(format!("{} is unreadable", path.display()));
            let Some((Frame::Before(state), ..)) = begins else {
                if found.is_none() || Some(number) == numbers.last() {
                    // The segment was only just created, so nothing in it was acknowledged. Otherwise the high-water
                    // mark detects the loss.
                    break;
                }
                return Err(cut());
            };
            let (state, places, link) = State::decode(state).ok_or_else(cut)?;
            let found = match &mut found {
                None => found.insert(Self {
                    state,
                    places,
                    first: *number,
                    segment: 0,
                    end: 0,
                    length: 0,
                    link: 0,
                }),
                Some(found)
                    if (&found.state, found.link, found.places.range())
                        == (&state, link, places.range()) =>
                {
                    found
                }
                Some(found) => {
                    let path = segments.path(found.segment);
                    let why = format!("{} is truncated", path.display());
                    return Err(StorageError::Corrupt(why));
                }
            };
            (found.segment, found.length) = (*number, bytes.len() as u64);
            found.take(seed(folder, *number), &bytes)?;
        }
        found.ok_or_else(|| {
            let path = segments.folder().display();
            StorageError::Corrupt(format!("{path} is truncated or belongs to another data directory"))
        })
    }

    /// Replays all frames of a segment.
    fn take(&mut self, seed: u32, bytes: &[u8]) -> Result<(), StorageError> {
        let (mut at, mut link) = (0, seed);
        while let Some((frame, length, next)) = Frame::take(link, &bytes[at..]) {
            let small = |number| u32::try_from(number).ok();
            let place = small(at).zip(small(length)).map(|(at, length)| Place {
                segment: self.segment,
                at,
                length,
                before: link,
            });
            let follows =
                place.is_some_and(|place| self.state.add(&mut self.places, &frame, place));
            if !follows {
                return Err(StorageError::Corrupt("the Raft log has a gap".into()));
            }
            (at, link) = (at + length, next);
        }
        (self.end, self.link) = (at as u64, link);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
