//! The records of one generation: reads, streams and advancing to a later position.
//!
//! A stored key is a record's key after one byte for its length. The key that consists of a zero holds the data
//! directory's id and the position, and is part of every write.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lsm_tree::{AbstractTree as _, Slice};
use parking_lot::Mutex;

use super::tree::{self, Batch, Cancellation, Tree};
use super::verify::Verifier;
use super::view::{Scan, View};
use super::{KeyValue, RECORD_KEY_MAX, RecordChange, Shared};
use crate::chunks::VALUE_BYTES_MAX;
use crate::error::StorageError;
use crate::keys;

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
    verifier: Mutex<Verifier>,
    /// Whether another generation is active now.
    is_retired: AtomicBool,
    /// The first error. All later reads and writes return it.
    failed: OnceLock<StorageError>,
}

impl RecordBase {
    /// Opens a generation, or creates an empty one.
    pub(super) fn open(shared: &Arc<Shared>, generation: u64) -> Result<Self, StorageError> {
        let tree = Tree::open(&shared.path_of(generation))?;
        let (path, mut view) = (tree.path.clone(), View::new(&tree, 0));
        if !view.tables.is_empty() {
            let stored = tree::guarded(&path, "read", || view.get(POSITION_KEY))?;
            let position = stored.and_then(|it| it.strip_prefix(&shared.dir.0)?.try_into().ok());
            view.position = position.map(u64::from_be_bytes).ok_or_else(|| {
                let path = path.display();
                StorageError::Corrupt(format!(
                    "{path} is incomplete or belongs to another data directory"
                ))
            })?;
        }
        let (mut verifier, intact) = (Verifier::new(&view.tables), path.join(INTACT));
        if !intact.exists() || tree.lsm.disk_space() <= IMMEDIATE_BYTES_MAX {
            while tree::guarded(&path, "verify", || verifier.step(&view.tables))? {}
            fs::write(&intact, []).map_err(StorageError::io("create", &intact))?;
        }
        Ok(Self(Arc::new(BaseState {
            shared: Arc::clone(shared),
            generation,
            tree,
            view: Mutex::new(Arc::new(view)),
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

    /// Returns a record's value.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let found = self.read(|| self.view().get(&keys::record_prefix(key)))?;
        Ok(found.map(|value| value.to_vec()))
    }

    /// Iterates over all records, ordered by key length and then by key.
    pub fn iter(&self) -> RecordStream {
        self.all_of(self.view())
    }

    /// Iterates over an inclusive range of keys of equal length, forwards or backwards.
    pub fn range(&self, from: &[u8], to: &[u8], backward: bool) -> RecordStream {
        let [from, to] = [from, to].map(|key| keys::record_prefix(key).into());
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
        let _guard = self.0.shared.write_lock.lock();
        self.write(Some(position), batch)
    }

    /// Merges the files that [`Self::redo`] has written, if that is due. Call it after each. Blocks on disk I/O.
    pub fn compact(&self) -> Result<(), StorageError> {
        let _guard = self.0.shared.write_lock.lock();
        self.compact_unlocked()
    }

    pub(super) fn compact_unlocked(&self) -> Result<(), StorageError> {
        self.change(self.position(), &Batch::new(), Tree::compact)
    }

    /// Writes a batch, with the position if it is known.
    pub(super) fn write(
        &self,
        position: Option<u64>,
        mut batch: Batch,
    ) -> Result<(), StorageError> {
        if let Some(position) = position {
            let value = [&self.0.shared.dir.0[..], &position.to_be_bytes()].concat();
            batch.insert(POSITION_KEY.into(), Some(value.into()));
        }
        self.change(position.unwrap_or_default(), &batch, |tree| tree.write(&batch))
    }

    /// Changes the tree and publishes the new view. Does nothing in a retired generation, which will not be read.
    fn change(
        &self,
        position: u64,
        written: &Batch,
        change: impl FnOnce(&Tree) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        if self.is_retired() {
            return Ok(());
        }
        self.check()?;
        change(&self.0.tree).map_err(|error| self.fail(error))?;
        // The old view is dropped outside the lock, because that can remove files.
        let old = self.view();
        *self.0.view.lock() = Arc::new(old.next(&self.0.tree, position, written));
        Ok(())
    }

    /// See [`super::RecordStore::rewrite`].
    pub(super) fn rewrite(&self, is_cancelled: &Cancellation) -> Result<bool, StorageError> {
        let (tree, guard) = (&self.0.tree, self.0.shared.write_lock.lock());
        let (first_new, mut outcome) = (tree.lsm.next_table_id(), Ok(()));
        self.change(self.position(), &Batch::new(), |tree| {
            outcome = tree.rewrite(Arc::clone(is_cancelled));
            match &outcome {
                Ok(()) | Err(StorageError::Corrupt(_)) => outcome.clone(),
                // A full disk or a cancellation leaves the old tables in use.
                Err(_) => tree.remove_unfinished(first_new),
            }
        })?;
        drop(guard);
        if is_cancelled() || self.is_retired() {
            return Ok(false);
        }
        outcome?;
        let deadline = Instant::now() + READERS_TIMEOUT;
        while tree.table_files()?.iter().any(|(id, _)| *id < first_new) {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        tree.sync_removals().map(|()| true)
    }

    pub(super) fn verify_next(&self) -> Result<bool, StorageError> {
        match self.read(|| self.0.verifier.lock().step(&self.view().tables)) {
            Err(_) if self.is_retired() => Ok(false),
            verified => verified,
        }
    }

    pub(super) fn retire(&self) {
        self.0.is_retired.store(true, Ordering::Release);
    }

    /// Returns the error of an earlier read or write, if any.
    pub(super) fn check(&self) -> Result<(), StorageError> {
        self.0.failed.get().cloned().map_or(Ok(()), Err)
    }

    fn is_retired(&self) -> bool {
        self.0.is_retired.load(Ordering::Acquire)
    }

    fn view(&self) -> Arc<View> {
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
    Ok((keys::record_prefix(key).into(), value.map(Slice::from)))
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
