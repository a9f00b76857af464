//! The records of one generation: reads, streams and advancing to a later position.
//!
//! A stored key is a record's key after one byte for its length. The key that consists of a zero holds the data
//! directory's id and the position, and is part of every write.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lsm_tree::{InternalValue, Slice, Table};
use parking_lot::Mutex;

use super::merge::{self, Merges};
use super::tree::{self, Batch, RunWriter, Tree};
use super::verify::Verifier;
use super::version::Version;
use super::view::{Scan, View};
use super::{KeyValue, RECORD_KEY_MAX, RecordChange, Shared};
use crate::error::StorageError;
use crate::values::{VALUE_BYTES_MAX, stored_key};

const POSITION_KEY: &[u8] = &[0];
/// Name of an empty file that is removed when damage is found. Without it, opening verifies all tables.
const INTACT: &str = "intact";
/// Total size up to which all tables are verified on opening, because that takes no noticeable time.
const IMMEDIATE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Time for which a rewrite waits for the readers of the old files.
const READERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The records of one generation. Clones share them.
#[derive(Clone)]
pub struct RecordBase(Arc<BaseState>);

struct BaseState {
    shared: Arc<Shared>,
    generation: u64,
    tree: Tree,
    /// Locked only to clone or replace the pointer.
    view: Mutex<Arc<View>>,
    /// Held during a step of a merge. It is taken before `write_lock`.
    merges: Mutex<Merges>,
    /// Held while the next view is made.
    write_lock: Mutex<()>,
    verifier: Mutex<Verifier>,
    /// Whether another generation is active now.
    is_retired: AtomicBool,
    /// The first error. All later reads and writes return it.
    failed: OnceLock<StorageError>,
}

impl RecordBase {
    /// Opens a generation, or creates an empty one.
    pub(super) fn open(shared: &Arc<Shared>, generation: u64) -> Result<Self, StorageError> {
        let (tree, version) = Tree::open(&shared.path_of(generation))?;
        let (path, mut view) = (tree.path.clone(), View::new(version, 0));
        if !view.version.runs.is_empty() {
            let stored = tree::guarded(&path, "read", || view.get(POSITION_KEY))?;
            let position = stored.and_then(|it| it.strip_prefix(&shared.dir.0)?.try_into().ok());
            view.position = position.map(u64::from_be_bytes).ok_or_else(|| {
                let path = path.display();
                StorageError::Corrupt(format!(
                    "{path} is incomplete or belongs to another data directory"
                ))
            })?;
        }
        let (mut verifier, intact) = (Verifier::new(&view.version), path.join(INTACT));
        if !intact.exists() || view.version.bytes() <= IMMEDIATE_BYTES_MAX {
            while tree::guarded(&path, "verify", || verifier.step(&view.version))? {}
            fs::write(&intact, []).map_err(StorageError::io("create", &intact))?;
        }
        Ok(Self(Arc::new(BaseState {
            shared: Arc::clone(shared),
            generation,
            tree,
            view: Mutex::new(Arc::new(view)),
            merges: Mutex::default(),
            write_lock: Mutex::default(),
            verifier: Mutex::new(verifier),
            is_retired: AtomicBool::new(false),
            failed: OnceLock::new(),
        })))
    }

    /// Returns the generation number.
    pub fn generation(&self) -> u64 {
        self.0.generation
    }

    /// Returns the Raft log position of this state.
    pub fn position(&self) -> u64 {
        self.view().position
    }

    /// Returns the size of the records, without removed keys and replaced values.
    pub fn live_bytes(&self) -> u64 {
        self.view().version.live_bytes
    }

    /// Returns a record's value.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let found = self.read(|| self.view().get(&stored_key(key)))?;
        Ok(found.map(|value| value.to_vec()))
    }

    /// Iterates over all records, ordered by key length and then by key.
    pub fn iter(&self) -> RecordStream {
        self.all_of(self.view())
    }

    /// Iterates over an inclusive range of keys of equal length, forwards or backwards.
    pub fn range(&self, from: &[u8], to: &[u8], backward: bool) -> RecordStream {
        let [from, to] = [from, to].map(|key| stored_key(key).into());
        RecordStream { base: self.clone(), scan: Some(self.view().scan(from, to, backward)) }
    }

    /// Like [`Self::iter`], but returns `None` if the base is not at this position.
    pub fn stream(&self, position: u64) -> Option<RecordStream> {
        let view = self.view();
        (view.position == position).then(|| self.all_of(view))
    }

    /// Writes changes and advances the base to a later position, atomically. The last change to each key wins. The
    /// changes are durable when this returns.
    pub fn redo<'a>(
        &self,
        position: u64,
        changes: impl Iterator<Item = RecordChange<'a>>,
    ) -> Result<(), StorageError> {
        let batch = changes.map(stored).collect::<Result<_, _>>()?;
        self.write(Some(position), batch)
    }

    /// Merges tables for as long as [`super::RecordStore::merge_next`] is too far behind, which bounds their number and
    /// size. Call it after each [`Self::redo`]. Blocks on disk I/O.
    pub fn compact(&self) -> Result<(), StorageError> {
        while merge::is_overdue(&self.view().version) && self.merge_next()? {}
        // A step that finds no room has changed nothing. The background task repeats it, and reports its error.
        while self.is_crowded() && matches!(self.merge_next(), Ok(true)) {}
        self.check()
    }

    fn is_crowded(&self) -> bool {
        merge::is_crowded(&self.view().version, || {
            crate::files::free_and_total_bytes(&self.0.tree.path).map_or(u64::MAX, |(free, _)| free)
        })
    }

    /// Returns the file of a current table that something else has removed, if any. Blocks on disk I/O.
    pub fn removed_table(&self) -> Option<std::path::PathBuf> {
        let view = self.view();
        let table = view.version.tables().find(|it| matches!(it.path.try_exists(), Ok(false)))?;
        (!self.is_retired()).then(|| table.path.to_path_buf())
    }

    /// Writes the list of tables again if its file is missing or corrupt. Blocks on disk I/O.
    pub fn repair_list(&self) -> Result<(), StorageError> {
        let _guard = self.0.write_lock.lock();
        if self.is_retired() || self.check().is_err() {
            return Ok(());
        }
        self.view().version.repair(&self.0.tree.path)
    }

    /// Writes a batch, with the position if it is known. Does nothing in a retired generation, which will not be read.
    pub(super) fn write(
        &self,
        position: Option<u64>,
        mut batch: Batch,
    ) -> Result<(), StorageError> {
        if let Some(position) = position {
            let value = [&self.0.shared.dir.0[..], &position.to_be_bytes()].concat();
            batch.insert(POSITION_KEY.into(), Some(value.into()));
        }
        let _guard = self.0.write_lock.lock();
        if self.is_retired() {
            return Ok(());
        }
        self.check()?;
        let version = self.write_run(&batch).map_err(|error| self.fail(error))?;
        self.commit(version, position.unwrap_or_default(), &batch)
    }

    /// Writes a batch as new tables, and returns the version that includes them.
    fn write_run(&self, batch: &Batch) -> Result<Version, StorageError> {
        let (view, mut writer) = (self.view(), RunWriter::new(&self.0.tree));
        let mut version = view.version.clone();
        let seqno = version.tables().map(Table::get_highest_seqno).max().unwrap_or_default() + 1;
        for (key, value) in batch {
            let old = self.read(|| view.get(key))?;
            let [added, freed] =
                [value, &old].map(|it| it.as_ref().map_or(0, |it| tree::entry_bytes(key, it)));
            version.live_bytes = (version.live_bytes + added).saturating_sub(freed);
            let (key, kind) = (key.clone(), lsm_tree::ValueType::Value);
            match value.clone() {
                Some(value) => {
                    writer.write(InternalValue::from_components(key, value, seqno, kind))?;
                }
                None if old.is_some() => writer.write(InternalValue::new_tombstone(key, seqno))?,
                None => {}
            }
        }
        version.runs.push(writer.finish()?.into());
        Ok(version)
    }

    /// See [`super::RecordStore::merge_next`].
    pub(super) fn merge_next(&self) -> Result<bool, StorageError> {
        let mut merges = self.0.merges.lock();
        if self.is_retired() {
            return Ok(false);
        }
        self.check()?;
        if !merges.is_full_pending() && self.is_crowded() {
            merges.request_full();
        }
        if merges.first_input(&self.view().version).is_some() {
            let (_guard, view) = (self.0.write_lock.lock(), self.view());
            let mut version = view.version.clone();
            merges.start(&mut version);
            // The new run is empty, so the version's file is still valid.
            self.publish(view.next(version, view.position, &Batch::new()));
        }
        let step = match merges.step(&self.0.tree, &self.view().version) {
            Ok(Some(step)) => step,
            Ok(None) => return Ok(false),
            Err(error @ StorageError::Corrupt(_)) => return Err(self.fail(error)),
            Err(error) => return Err(error),
        };
        let (_guard, view) = (self.0.write_lock.lock(), self.view());
        let mut version = view.version.clone();
        merges.apply(step, &mut version);
        self.commit(version, view.position, &Batch::new()).map(|()| true)
    }

    /// Makes a version durable, and publishes its view. The caller holds the write lock.
    fn commit(
        &self,
        mut version: Version,
        position: u64,
        written: &Batch,
    ) -> Result<(), StorageError> {
        version.number += 1;
        version.write(&self.0.tree.path).map_err(|error| self.fail(error))?;
        let (old, kept) = (self.view(), version.tables().map(Table::id).collect::<BTreeSet<_>>());
        for table in old.version.tables().filter(|table| !kept.contains(&table.id())) {
            // The library removes the file once the table has no reader.
            table.is_deleted.store(true, Ordering::Release);
        }
        self.publish(old.next(version, position, written));
        Ok(())
    }

    fn publish(&self, view: View) {
        // The old view is dropped outside the lock, because that can remove files.
        let _old = std::mem::replace(&mut *self.0.view.lock(), Arc::new(view));
    }

    /// See [`super::RecordStore::rewrite`].
    pub(super) fn rewrite(&self, is_cancelled: impl Fn() -> bool) -> Result<bool, StorageError> {
        self.0.merges.lock().request_full();
        while self.0.merges.lock().is_full_pending() {
            if is_cancelled() || self.is_retired() {
                return Ok(false);
            }
            self.merge_next()?;
        }
        let (tree, deadline) = (&self.0.tree, Instant::now() + READERS_TIMEOUT);
        let mut replaced = {
            // No table is being written while both locks are held.
            let _guards = (self.0.merges.lock(), self.0.write_lock.lock());
            if self.is_retired() {
                return Ok(false);
            }
            tree.unlisted_files(&self.view().version)?
        };
        while !replaced.is_empty() {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(10));
            replaced.retain(|path| path.exists());
        }
        tree.sync_removals().map(|()| true)
    }

    pub(super) fn verify_again(&self) {
        *self.0.verifier.lock() = Verifier::new(&self.view().version);
    }

    pub(super) fn verify_next(&self) -> Result<bool, StorageError> {
        match self.read(|| self.0.verifier.lock().step(&self.view().version)) {
            Err(_) if self.is_retired() => Ok(false),
            verified => verified,
        }
    }

    /// Waits for the current write or step, and prevents further ones.
    pub(super) fn retire(&self) {
        let _guards = (self.0.merges.lock(), self.0.write_lock.lock());
        self.0.is_retired.store(true, Ordering::Release);
    }

    /// Returns the error of an earlier read or write, if any.
    pub(super) fn check(&self) -> Result<(), StorageError> {
        self.0.failed.get().cloned().map_or(Ok(()), Err)
    }

    fn is_retired(&self) -> bool {
        self.0.is_retired.load(Ordering::Acquire)
    }

    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.0.view.lock())
    }

    fn all_of(&self, view: Arc<View>) -> RecordStream {
        let scan = view.scan(Slice::from([1]), Slice::from([u8::MAX]), false);
        RecordStream { base: self.clone(), scan: Some(scan) }
    }

    fn read<T>(&self, read: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, StorageError> {
        self.check()?;
        tree::guarded(&self.0.tree.path, "read", read).map_err(|error| match error {
            _ if self.is_retired() => {
                StorageError::Stopped("a snapshot replaced the records".into())
            }
            StorageError::Corrupt(_) => self.fail(error),
            other => other,
        })
    }

    /// Makes all further reads and writes fail, and returns the first error.
    fn fail(&self, error: StorageError) -> StorageError {
        if matches!(error, StorageError::Corrupt(_)) {
            // If this fails, the next start finds the damage only after it is ready.
            let _ = fs::remove_file(self.0.tree.path.join(INTACT));
        }
        self.0.failed.get_or_init(|| error).clone()
    }
}

/// Converts a change to its stored form.
pub(super) fn stored(
    (key, value): RecordChange<'_>,
) -> Result<(Slice, Option<Slice>), StorageError> {
    let (key_bytes, value_bytes) = (key.len(), value.map_or(0, <[u8]>::len));
    if !(1..=RECORD_KEY_MAX).contains(&key_bytes) || value_bytes > VALUE_BYTES_MAX {
        return Err(StorageError::Stopped(format!(
            "cannot store a record with a key of {key_bytes} bytes and a value of {value_bytes} bytes"
        )));
    }
    Ok((stored_key(key).into(), value.map(Slice::from)))
}

/// Records as of the position at which the stream started. It keeps their files on disk, and ends after an error.
pub struct RecordStream {
    base: RecordBase,
    scan: Option<Scan>,
}

impl Iterator for RecordStream {
    type Item = Result<KeyValue, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut scan = self.scan.take()?;
        let entry = self.base.read(|| scan.step()).transpose()?;
        self.scan = entry.is_ok().then_some(scan);
        Some(entry.map(|(key, value)| (key.get(1..).unwrap_or_default().to_vec(), value.to_vec())))
    }
}
