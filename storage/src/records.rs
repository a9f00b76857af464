//! On-disk key-value records, as of one position in the Raft log.
//!
//! sled has no point-in-time snapshots, so the table on disk (the *base*) always holds the state at one position, and
//! the caller keeps later changes in memory. The base advances by writing all changes up to a later position
//! ([`RecordBase::redo`]). The caller keeps those changes in its own file until that is done, and repeats it after a
//! crash, which is safe because changes are idempotent.
//!
//! A base can be streamed consistently while it advances ([`RecordStream`]): old values that have not been read yet are
//! saved before they are overwritten. There is one stream at a time, and it is cancelled if it would have to save too
//! much.
//!
//! A base received from elsewhere is written to a new *generation* ([`GenerationWriter`]) alongside the active one. The
//! caller names the active generation when it opens the store, and all others are dropped as leftovers.
//!
//! sled recovers what it can and does not report what it lost. A checksum of all records is therefore stored with the
//! position. It is divided into key ranges (`ranges.rs`), each of which is verified before its first use (`verify.rs`).
//! A missing or stale record is reported as corruption.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};

mod checksum;
mod generation;
mod progress;
mod ranges;
mod rewrite;
mod stream;
mod verify;

pub use generation::GenerationWriter;
pub use stream::RecordStream;

use self::generation::FillPermit;
use self::progress::Progress;
use self::ranges::{RangeFiles, Ranges};
use self::stream::StreamState;
use self::verify::{AFTER_ALL_KEYS, Verification};
use crate::chunks::{self, JoinResult};
use crate::database::Database;
use crate::error::StorageError;
use crate::header::DataDir;
use crate::keys;
use crate::table::{self, DatabaseKind, Table};

/// Maximum length of a record's key, in bytes. The minimum is 1.
pub const RECORD_KEY_MAX: usize = 64;
/// Bytes to write between syncs. This keeps each sync short, because the Raft log's syncs wait behind it.
const SYNC_BYTES: usize = 1024 * 1024;
/// Bytes of changes to write while holding the lock that blocks consistent reads.
const WRITE_BATCH_BYTES: usize = 32 * 1024;

/// A key and its value.
pub type KeyValue = (Vec<u8>, Vec<u8>);

/// A key and its new value, or `None` to remove it.
pub type RecordChange<'a> = (&'a [u8], Option<&'a [u8]>);

/// The records of a data directory.
pub struct RecordStore {
    shared: Arc<RecordsState>,
    active: Mutex<RecordBase>,
}

struct RecordsState {
    /// The database and its metadata table. A rewrite replaces them.
    db: RwLock<(Database, Table)>,
    /// Held while the base advances, is replaced or is rewritten.
    write_lock: Mutex<()>,
    /// The error of a rewrite that stopped halfway. Nothing is durable after it.
    failed: OnceLock<StorageError>,
    /// Whether a generation is being filled. Only one can be at a time.
    filling: AtomicBool,
}

impl RecordsState {
    fn db(&self) -> Database {
        self.db.read().0.clone()
    }

    fn meta(&self) -> Table {
        self.db.read().1.clone()
    }

    fn sync(&self) -> Result<(), StorageError> {
        self.failed.get().map_or_else(|| self.db().sync(), |error| Err(error.clone()))
    }
}

/// The records of one generation. Clones share them.
#[derive(Clone)]
pub struct RecordBase {
    shared: Arc<RecordsState>,
    table: Arc<RwLock<Table>>,
    generation: u64,
    progress: Arc<Mutex<Progress>>,
    streaming: Arc<Mutex<StreamState>>,
    verification: Arc<Verification>,
}

impl RecordStore {
    /// Opens a data directory's records with `generation` as the active one, and drops all others. A generation that
    /// was never filled is empty and at position 0.
    pub fn open(dir: &DataDir, generation: u64) -> Result<Self, StorageError> {
        rewrite::clean_up(dir)?;
        let path = dir.records_path();
        let is_new = !Database::exists_at(&path);
        let db = Database::open(&path, DatabaseKind::Records)?;
        db.ensure_no_blobs()?;
        let meta = db.table(keys::META)?;
        if is_new {
            meta.insert(keys::DIR, &dir.id().0)?;
            db.sync()?;
            db.sync_dir_entries(dir)?;
        } else if meta.get(keys::DIR)?.as_deref() != Some(&dir.id().0[..]) {
            let path = path.display();
            return Err(StorageError::Corrupt(format!(
                "{path} is truncated or belongs to another data directory"
            )));
        }
        let shared = Arc::new(RecordsState {
            db: RwLock::new((db, meta)),
            write_lock: Mutex::default(),
            failed: OnceLock::new(),
            filling: AtomicBool::new(false),
        });
        let active = RecordBase::open(&shared, generation)?;
        active.prepare_reads()?;
        let active = Mutex::new(active);
        let store = Self { shared, active };
        store.drop_inactive()?;
        Ok(store)
    }

    /// Returns the active generation.
    pub fn active(&self) -> RecordBase {
        self.active.lock().clone()
    }

    /// Starts a new generation, for a state received from elsewhere. Returns `None` if one is already being filled.
    pub fn begin_generation(&self) -> Result<Option<GenerationWriter>, StorageError> {
        let Some(permit) = FillPermit::try_acquire(&self.shared) else { return Ok(None) };
        let generation = self.active.lock().generation + 1;
        self.shared.db().drop_table(keys::generation_name(generation))?;
        self.shared.meta().remove(keys::generation_position(generation))?;
        let base = RecordBase::open(&self.shared, generation)?;
        Ok(Some(GenerationWriter::new(base, permit)))
    }

    /// Activates the next generation, once it has been filled. The previous generation's records stay until
    /// [`Self::drop_inactive`], because they may still have readers.
    pub fn switch_to(&self, generation: u64) -> Result<RecordBase, StorageError> {
        let _guard = self.shared.write_lock.lock();
        let base = RecordBase::open(&self.shared, generation)?;
        if base.position() == 0 {
            return Err(StorageError::Corrupt(format!(
                "generation {generation} of the records is incomplete"
            )));
        }
        base.prepare_reads()?;
        let before = std::mem::replace(&mut *self.active.lock(), base.clone());
        before.streaming.lock().retired = true;
        Ok(base)
    }

    /// Drops all generations except the active one.
    pub fn drop_inactive(&self) -> Result<(), StorageError> {
        let active = self.active.lock().generation;
        // A generation that is being filled is not a leftover.
        let Some(_permit) = FillPermit::try_acquire(&self.shared) else { return Ok(()) };
        for name in self.shared.db().table_names() {
            if let Some(generation) = keys::parse_generation(&name).filter(|found| *found != active)
            {
                RangeFiles::new(self.shared.db().path(), generation).remove();
                self.shared.db().drop_table(name)?;
            }
        }
        Ok(())
    }
}

impl RecordBase {
    fn open(shared: &Arc<RecordsState>, generation: u64) -> Result<Self, StorageError> {
        let table = shared.db().table(keys::generation_name(generation))?;
        let stored = shared.meta().get(keys::generation_position(generation))?;
        let progress = match stored {
            None => Progress::default(),
            Some(bytes) => Progress::decode(&bytes)?,
        };
        Ok(Self {
            shared: Arc::clone(shared),
            table: Arc::new(RwLock::new(table)),
            generation,
            progress: Arc::new(Mutex::new(progress)),
            streaming: Arc::default(),
            verification: Arc::new(Verification::new(progress.position, progress.sum)),
        })
    }

    fn table(&self) -> Table {
        self.table.read().clone()
    }

    /// Sets up verification, because the database may have lost records without reporting it.
    fn prepare_reads(&self) -> Result<(), StorageError> {
        let Progress { position, sum, target } = *self.progress.lock();
        // Between two positions the checksums are unknown. The next `redo` loads them.
        if target.is_some() { Ok(()) } else { self.load_ranges(position, sum) }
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
        let stored = keys::record_prefix(key);
        self.verify(&stored, &stored)?;
        self.read(key).or_else(|_| self.read_locked(key))
    }

    /// Reads a record while holding the write lock. An unlocked read can fail on a partially written record.
    fn read_locked(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let read = {
            let _guard = self.streaming.lock();
            self.read(key)
        };
        // Failing the base makes the next opening verify all records, and repair them if it can.
        read.map_err(|error| match error {
            StorageError::Corrupt(_) => self.fail(error),
            other => other,
        })
    }

    fn read(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let table = self.table();
        // Most records are a single piece, and a lookup costs much less than a scan.
        let pieces = match table.get(keys::record_piece(key, 0))? {
            None => return Ok(None),
            Some(first) if chunks::is_last(&first) => vec![first],
            Some(_) => table::values(table.prefix(keys::record_prefix(key)))?,
        };
        join_value(key, &pieces).map(Some)
    }

    /// Iterates over all records, ordered by key length and then by key. While the base advances, the result is not
    /// consistent with any single position.
    pub fn iter(&self) -> impl Iterator<Item = Result<KeyValue, StorageError>> + use<> {
        let records = stream::records(self.table().iter(), self.rereader());
        self.clone().verified(records, Vec::new(), AFTER_ALL_KEYS.to_vec())
    }

    /// Returns a function that rereads a record whose pieces were inconsistent.
    fn rereader(
        &self,
    ) -> impl Fn(&[u8], StorageError) -> Result<Option<Vec<u8>>, StorageError> + use<> {
        let base = self.clone();
        move |key, _| base.read_locked(key)
    }

    /// Iterates over an inclusive range of keys of equal length, forwards or backwards. While the base advances, the
    /// result is not consistent with any single position.
    pub fn range(
        &self,
        from: &[u8],
        to: &[u8],
        backward: bool,
    ) -> Box<dyn Iterator<Item = Result<KeyValue, StorageError>>> {
        let (first, last) = (keys::record_prefix(from), keys::last_piece(to));
        let pieces = self.table().range(&first[..]..=&last[..]);
        if backward {
            let records = stream::records_backward(pieces.rev(), self.rereader());
            Box::new(self.clone().verified(records, last, first))
        } else {
            let records = stream::records(pieces, self.rereader());
            Box::new(self.clone().verified(records, first, last))
        }
    }

    /// Writes changes and advances the base to a later position. The changes are durable when this returns. Until then,
    /// only some of them may be.
    pub fn redo<'a>(
        &self,
        position: u64,
        changes: impl Iterator<Item = RecordChange<'a>>,
    ) -> Result<(), StorageError> {
        let _guard = self.shared.write_lock.lock();
        if self.streaming.lock().retired {
            // Another generation is active now, so this one will not be read.
            return Ok(());
        }
        self.verification.check()?;
        self.streaming.lock().is_advancing = true;
        // The last change to each key wins.
        let changes: BTreeMap<_, _> = changes.collect();
        let before = *self.progress.lock();
        let resumed = before.target.filter(|(target, _)| *target == position);
        let sum = match resumed {
            Some((_, sum)) => sum,
            None => {
                let ranges = self.ranges_after(&changes)?;
                self.range_files().save_target(position, &ranges)?;
                let sum = ranges.sum();
                self.verification.update(position, ranges);
                sum
            }
        };
        // Record the target before the changes. The database preserves the order of writes.
        self.put_progress(Progress { target: Some((position, sum)), ..before })?;
        let was_interrupted = before.target.is_some();
        let (mut batch, mut bytes, mut unsynced) = (Vec::new(), 0, 0);
        for (key, value) in changes {
            batch.push((key, value));
            bytes += key.len() + value.map_or(0, <[u8]>::len);
            if bytes > WRITE_BATCH_BYTES {
                self.write(&batch, was_interrupted)?;
                batch.clear();
                unsynced += std::mem::take(&mut bytes);
            }
            if unsynced > SYNC_BYTES {
                self.shared.sync()?;
                unsynced = 0;
            }
        }
        self.write(&batch, was_interrupted)?;
        if was_interrupted {
            self.load_ranges(position, sum)?;
        }
        self.put_progress(Progress { position, sum, target: None })?;
        self.shared.sync()?;
        *self.progress.lock() = Progress { position, sum, target: None };
        self.streaming.lock().is_advancing = false;
        self.rebalance(position)
    }

    /// Returns the ranges as they are after these changes. This verifies every range that they affect.
    fn ranges_after(
        &self,
        changes: &BTreeMap<&[u8], Option<&[u8]>>,
    ) -> Result<Ranges, StorageError> {
        let mut ranges = self.verification.ranges();
        for (key, value) in changes {
            if let Some(before) = self.get(key)? {
                ranges.remove(key, &before);
            }
            if let Some(value) = value {
                ranges.add(key, value);
            }
        }
        Ok(ranges)
    }

    fn put_progress(&self, progress: Progress) -> Result<(), StorageError> {
        let key = keys::generation_position(self.generation);
        self.shared.meta().insert(key, progress.encode())?;
        Ok(())
    }

    /// Writes changes. After an interrupted write, a record may have more pieces than its first piece implies.
    fn write(
        &self,
        changes: &[RecordChange<'_>],
        was_interrupted: bool,
    ) -> Result<(), StorageError> {
        let (mut streaming, table) = (self.streaming.lock(), self.table());
        for (key, value) in changes {
            if streaming.needs_old_value(key) {
                streaming.save_old_value(key, self.read(key)?);
            }
            let pieces = value.map_or_else(|| Ok(Vec::new()), |value| split_value(key, value))?;
            let count = pieces.len();
            let mut may_have_more = was_interrupted || count == 0;
            for (at, piece) in pieces.into_iter().enumerate() {
                let old = table.replace(keys::record_piece(key, at), piece)?;
                may_have_more |= old.is_some_and(|old| !chunks::is_last(&old));
            }
            // Remove old pieces after writing the new ones, so that a single-piece record is never missing.
            if may_have_more {
                let rest = keys::record_piece(key, count)..=keys::last_piece(key);
                table::keys(table.range(rest))?
                    .into_iter()
                    .try_for_each(|old| table.remove(old))?;
            }
        }
        Ok(())
    }
}

fn split_value(key: &[u8], value: &[u8]) -> Result<Vec<Vec<u8>>, StorageError> {
    if !(1..=RECORD_KEY_MAX).contains(&key.len()) {
        return Err(StorageError::Stopped(format!(
            "invalid record key length: {} bytes",
            key.len()
        )));
    }
    let too_large = || StorageError::Stopped(format!("record too large: {} bytes", value.len()));
    chunks::split(chunks::NO_LINK, value).ok_or_else(too_large)
}

fn join_value(key: &[u8], found: &[sled::IVec]) -> Result<Vec<u8>, StorageError> {
    match chunks::join(chunks::NO_LINK, found.iter().map(AsRef::as_ref)) {
        JoinResult::Complete(value, _) => Ok(value),
        JoinResult::Incomplete | JoinResult::Corrupt => {
            let key = String::from_utf8_lossy(key).into_owned();
            Err(StorageError::Corrupt(format!("the record {key:?} is corrupt")))
        }
    }
}

#[cfg(test)]
mod tests;
