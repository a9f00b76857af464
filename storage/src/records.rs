//! On-disk key-value records, as of one position in the Raft log.
//!
//! sled has no point-in-time snapshots, so the table on disk (the *base*) always holds the state at one position, and
//! the caller keeps later changes in memory. The base advances by writing all changes up to a later position
//! ([`Base::redo`]). The caller keeps those changes in its own file until that is done, and repeats it after a crash,
//! which is safe because changes are idempotent.
//!
//! A base can be streamed consistently while it advances ([`RecordStream`]): old values that have not been read yet are
//! saved before they are overwritten. There is one stream at a time, and it is cancelled if it would have to save too
//! much.
//!
//! A base received from elsewhere is written to a new *generation* ([`Filling`]) alongside the active one. The caller
//! names the active generation when it opens the store, and all others are dropped as leftovers.
//!
//! sled recovers what it can and does not report what it lost. A checksum of all records is therefore stored with the
//! position, and verified on opening by reading all records. A missing or stale record is reported as corruption.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

mod adding_up;
mod progress;
mod stream;

pub use stream::RecordStream;

use self::progress::{Progress, Sum};
use self::stream::Streaming;
use crate::database::Database;
use crate::error::StorageError;
use crate::header::Folder;
use crate::keys;
use crate::pieces::{self, Joined};
use crate::table::{self, Of, Table};

/// Maximum length of a record's key, in bytes. The minimum is 1.
pub const RECORD_KEY_MAX: usize = 64;
/// Bytes to write between syncs. This keeps each sync short, because the Raft log's syncs wait behind it.
const SYNC_BYTES: usize = 1024 * 1024;
/// Bytes of changes to write while holding the lock that blocks consistent reads.
const STRETCH_BYTES: usize = 32 * 1024;

/// A key and its value.
pub type KeyValue = (Vec<u8>, Vec<u8>);

/// A key and its new value, or `None` to remove it.
pub type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// The records of a data directory.
pub struct RecordStore {
    shared: Arc<Shared>,
    valid: Mutex<Base>,
}

struct Shared {
    db: Database,
    meta: Table,
    /// Whether a generation is being filled. Only one can be at a time.
    filling: AtomicBool,
}

/// The records of one generation. Clones share them.
#[derive(Clone)]
pub struct Base {
    shared: Arc<Shared>,
    table: Table,
    generation: u64,
    progress: Arc<Mutex<Progress>>,
    streaming: Arc<Mutex<Streaming>>,
}

impl RecordStore {
    /// Opens a data directory's records with `generation` as the active one, and drops all others. A generation that
    /// was never filled is empty and at position 0.
    pub fn open(folder: &Folder, generation: u64) -> Result<Self, StorageError> {
        let path = folder.records_path();
        let is_new = !Database::is_at(&path);
        let db = Database::open(&path, Of::Records)?;
        db.refuse_blobs()?;
        let meta = db.table(keys::META)?;
        if is_new {
            meta.insert(keys::FOLDER, &folder.id().0)?;
            db.sync()?;
            db.sync_names(folder)?;
        } else if meta.get(keys::FOLDER)?.as_deref() != Some(&folder.id().0[..]) {
            let path = path.display();
            return Err(StorageError::Corrupt(format!(
                "{path} is truncated or belongs to another data directory"
            )));
        }
        let shared = Arc::new(Shared { db, meta, filling: AtomicBool::new(false) });
        let valid = Base::open(&shared, generation)?;
        valid.verify().map_err(|error| error.in_database(&path))?;
        let valid = Mutex::new(valid);
        let store = Self { shared, valid };
        store.drop_others()?;
        Ok(store)
    }

    /// Returns the active generation.
    pub fn valid(&self) -> Base {
        self.valid.lock().clone()
    }

    /// Starts a new generation, for a state received from elsewhere. Returns `None` if one is already being filled.
    pub fn begin(&self) -> Result<Option<Filling>, StorageError> {
        let Some(room) = Room::take(&self.shared) else { return Ok(None) };
        let generation = self.valid.lock().generation + 1;
        self.shared.db.drop_table(keys::generation_name(generation))?;
        self.shared.meta.remove(keys::generation_position(generation))?;
        let base = Base::open(&self.shared, generation)?;
        Ok(Some(Filling { base, unsynced: 0, sum: Sum::default(), _room: room }))
    }

    /// Activates the next generation, once it has been filled. The previous generation's records stay until
    /// [`Self::drop_others`], because they may still have readers.
    pub fn switch_to(&self, generation: u64) -> Result<Base, StorageError> {
        let base = Base::open(&self.shared, generation)?;
        if base.position() == 0 {
            return Err(StorageError::Corrupt(format!("generation {generation} of the records is incomplete")));
        }
        let before = std::mem::replace(&mut *self.valid.lock(), base.clone());
        before.streaming.lock().retired = true;
        Ok(base)
    }

    /// Drops all generations except the active one.
    pub fn drop_others(&self) -> Result<(), StorageError> {
        let valid = self.valid.lock().generation;
        // A generation that is being filled is not a leftover.
        let Some(_room) = Room::take(&self.shared) else { return Ok(()) };
        for name in self.shared.db.table_names() {
            if keys::parse_generation(&name).is_some_and(|generation| generation != valid) {
                self.shared.db.drop_table(name)?;
            }
        }
        Ok(())
    }
}

impl Base {
    fn open(shared: &Arc<Shared>, generation: u64) -> Result<Self, StorageError> {
        let table = shared.db.table(keys::generation_name(generation))?;
        let stored = shared.meta.get(keys::generation_position(generation))?;
        let progress = match stored {
            None => Progress::default(),
            Some(bytes) => Progress::decode(&bytes)?,
        };
        Ok(Self {
            shared: Arc::clone(shared),
            table,
            generation,
            progress: Arc::new(Mutex::new(progress)),
            streaming: Arc::default(),
        })
    }

    /// Verifies the checksum, because the database may have lost records without reporting it.
    fn verify(&self) -> Result<(), StorageError> {
        let progress = *self.progress.lock();
        // Between two positions the checksum is unknown. The next `redo` verifies it.
        if progress.target.is_some() || self.sum()? == progress.sum {
            return Ok(());
        }
        Err(StorageError::Corrupt(format!("records of position {} are missing", progress.position)))
    }

    /// Returns the generation number.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the Raft log position of this state.
    pub fn position(&self) -> u64 {
        self.progress.lock().position
    }

    /// Returns a record's value.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.read(key).or_else(|_| self.read_between_writes(key))
    }

    /// Reads a record while holding the write lock. An unlocked read can fail on a partially written record.
    fn read_between_writes(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let _between = self.streaming.lock();
        self.read(key)
    }

    fn read(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let found = table::values(self.table.prefix(keys::record_prefix(key)))?;
        if found.is_empty() { Ok(None) } else { whole(key, &found).map(Some) }
    }

    /// Iterates over all records, ordered by key length and then by key. While the base advances, the result is not
    /// consistent with any single position.
    pub fn iter(&self) -> impl Iterator<Item = Result<KeyValue, StorageError>> + use<> {
        stream::records(self.table.iter(), self.again())
    }

    /// Returns a function that rereads a record whose pieces were inconsistent.
    fn again(
        &self,
    ) -> impl Fn(&[u8], StorageError) -> Result<Option<Vec<u8>>, StorageError> + use<> {
        let base = self.clone();
        move |key, _| base.read_between_writes(key)
    }

    /// Iterates over an inclusive range of keys of equal length, forwards or backwards. While the base advances, the
    /// result is not consistent with any single position.
    pub fn range(
        &self,
        from: &[u8],
        to: &[u8],
        backward: bool,
    ) -> Box<dyn Iterator<Item = Result<KeyValue, StorageError>>> {
        let pieces = self.table.range(keys::record_prefix(from)..=keys::last_piece(to));
        if backward {
            Box::new(stream::records_backward(pieces.rev(), self.again()))
        } else {
            Box::new(stream::records(pieces, self.again()))
        }
    }

    /// Writes changes and advances the base to a later position. The changes are durable when this returns. Until then,
    /// only some of them may be.
    pub fn redo<'a>(
        &self,
        position: u64,
        changes: impl Iterator<Item = Change<'a>>,
    ) -> Result<(), StorageError> {
        self.streaming.lock().moving = true;
        // The last change to each key wins.
        let changes: BTreeMap<_, _> = changes.collect();
        let before = *self.progress.lock();
        let begun = before.target.filter(|(target, _)| *target == position);
        let sum = match begun {
            Some((_, sum)) => sum,
            None => self.sum_after(before.sum, &changes)?,
        };
        // Record the target before the changes. The database preserves the order of writes.
        self.put_progress(Progress { target: Some((position, sum)), ..before })?;
        let (mut gathered, mut bytes, mut unsynced) = (Vec::new(), 0, 0);
        for (key, value) in changes {
            gathered.push((key, value));
            bytes += key.len() + value.map_or(0, <[u8]>::len);
            if bytes > STRETCH_BYTES {
                self.write(&gathered)?;
                gathered.clear();
                unsynced += std::mem::take(&mut bytes);
            }
            if unsynced > SYNC_BYTES {
                self.shared.db.sync()?;
                unsynced = 0;
            }
        }
        self.write(&gathered)?;
        if begun.is_some() && self.sum()? != sum {
            return Err(StorageError::Corrupt(format!(
                "records of position {position} are missing"
            )));
        }
        self.put_progress(Progress { position, sum, target: None })?;
        self.shared.db.sync()?;
        *self.progress.lock() = Progress { position, sum, target: None };
        self.streaming.lock().moving = false;
        Ok(())
    }

    fn sum_after(
        &self,
        mut sum: Sum,
        changes: &BTreeMap<&[u8], Option<&[u8]>>,
    ) -> Result<Sum, StorageError> {
        for (key, value) in changes {
            if let Some(before) = self.get(key)? {
                sum.remove(key, &before);
            }
            if let Some(value) = value {
                sum.add(key, value);
            }
        }
        Ok(sum)
    }

    fn put_progress(&self, progress: Progress) -> Result<(), StorageError> {
        let key = keys::generation_position(self.generation);
        self.shared.meta.insert(key, progress.encode())?;
        Ok(())
    }

    fn write(&self, changes: &[Change<'_>]) -> Result<(), StorageError> {
        let mut streaming = self.streaming.lock();
        if streaming.retired {
            // Another generation is active now, so this one will not be read.
            return Ok(());
        }
        for (key, value) in changes {
            let before = table::keys(self.table.prefix(keys::record_prefix(key)))?;
            if streaming.wants(key) {
                streaming.remember(key, self.read(key)?);
            }
            let pieces = value.map_or_else(|| Ok(Vec::new()), |value| cut(key, value))?;
            let count = pieces.len();
            for (at, piece) in pieces.into_iter().enumerate() {
                self.table.insert(keys::record_piece(key, at), piece)?;
            }
            // Remove old pieces after writing the new ones, so that a single-piece record is never missing.
            let end = keys::record_piece(key, count);
            for old in before.into_iter().filter(|old| **old >= end[..]) {
                self.table.remove(old)?;
            }
        }
        Ok(())
    }
}

/// A generation that is being filled. If it is never activated, it is a leftover.
pub struct Filling {
    base: Base,
    unsynced: usize,
    sum: Sum,
    _room: Room,
}

impl Filling {
    /// Returns the generation number.
    pub fn generation(&self) -> u64 {
        self.base.generation
    }

    /// Adds a record.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.sum.add(key, value);
        for (at, piece) in cut(key, value)?.into_iter().enumerate() {
            self.unsynced += piece.len();
            self.base.table.insert(keys::record_piece(key, at), piece)?;
        }
        if self.unsynced > SYNC_BYTES {
            self.unsynced = 0;
            self.base.shared.db.sync()?;
        }
        Ok(())
    }

    /// Marks the generation as complete. It is durable when this returns.
    pub fn finish(self, position: u64) -> Result<(), StorageError> {
        self.base.put_progress(Progress { position, sum: self.sum, target: None })?;
        self.base.shared.db.sync()
    }
}

/// The exclusive permit to fill a generation.
struct Room(Arc<Shared>);

impl Room {
    fn take(shared: &Arc<Shared>) -> Option<Self> {
        let was_taken = shared.filling.swap(true, Ordering::AcqRel);
        (!was_taken).then(|| Self(Arc::clone(shared)))
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.0.filling.store(false, Ordering::Release);
    }
}

fn cut(key: &[u8], value: &[u8]) -> Result<Vec<Vec<u8>>, StorageError> {
    if !(1..=RECORD_KEY_MAX).contains(&key.len()) {
        return Err(StorageError::Stopped(format!("invalid record key length: {} bytes", key.len())));
    }
    let too_large = || StorageError::Stopped(format!("record too large: {} bytes", value.len()));
    pieces::cut(pieces::NO_LINK, value).ok_or_else(too_large)
}

fn whole(key: &[u8], found: &[sled::IVec]) -> Result<Vec<u8>, StorageError> {
    match pieces::join(pieces::NO_LINK, found.iter().map(AsRef::as_ref)) {
        Joined::Whole(value, _) => Ok(value),
        Joined::Incomplete | Joined::Damaged => {
            let key = String::from_utf8_lossy(key).into_owned();
            Err(StorageError::Corrupt(format!("the record {key:?} is corrupt")))
        }
    }
}

#[cfg(test)]
mod tests;
