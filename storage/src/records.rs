//! On-disk key-value records, as of one position in the Raft log.
//!
//! The records on disk (the *base*) always hold the state at one position, and the caller keeps later changes in
//! memory. The base advances by atomically writing all changes up to a later position ([`RecordBase::redo`]). Reads and
//! streams use an immutable view of one position, so they never wait for a write.
//!
//! A base received from elsewhere is written to a new *generation* ([`GenerationWriter`]) alongside the active one.
//! Each generation is an LSM tree in its own directory. The caller names the active generation when it opens the store,
//! and all others are removed as leftovers.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::SystemTime;

use parking_lot::Mutex;

mod base;
mod generation;
mod merge;
mod tree;
mod verify;
mod version;
mod view;

pub use base::{RecordBase, RecordStream};
pub use generation::GenerationWriter;

use self::generation::FillPermit;
use crate::error::StorageError;
use crate::files;
use crate::header::{DataDir, DataDirId};
use crate::released::records::{self as released, LegacyRecords};

/// Maximum length of a record's key, in bytes. The minimum is 1.
pub const RECORD_KEY_MAX: usize = 64;

/// Name of an empty file that each complete rewrite replaces.
const REWRITTEN: &str = "rewritten";

/// A key and its value.
pub type KeyValue = (Vec<u8>, Vec<u8>);

/// A key and its new value, or `None` to remove it.
pub type RecordChange<'a> = (&'a [u8], Option<&'a [u8]>);

/// The records of a data directory.
pub struct RecordStore {
    shared: Arc<Shared>,
    active: Mutex<RecordBase>,
    /// The next generation, once it is complete.
    received: Arc<Mutex<Option<RecordBase>>>,
}

/// The state that all generations share.
struct Shared {
    path: PathBuf,
    dir: DataDirId,
    /// Whether a generation is being filled. Only one can be at a time.
    filling: AtomicBool,
}

impl Shared {
    fn path_of(&self, generation: u64) -> PathBuf {
        self.path.join(generation.to_string())
    }
}

impl RecordStore {
    /// Opens a data directory's records with `generation` as the active one, and removes all others. A generation that
    /// was never filled is empty and at position 0.
    pub fn open(dir: &DataDir, generation: u64) -> Result<Self, StorageError> {
        Self::open_with(dir, generation, |_| Ok(()))
    }

    /// Like [`Self::open`]. `catch_up` checks the base's position, and repeats a [`RecordBase::redo`] that a crash
    /// interrupted. Records in an older format are migrated, and are removed only after `catch_up` has succeeded.
    pub fn open_with(
        dir: &DataDir,
        generation: u64,
        catch_up: impl FnOnce(&RecordBase) -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let old = LegacyRecords::open(dir, generation)?;
        let (path, filling) = (dir.records_path(), false.into());
        files::create_dir(&path)?;
        let shared = Arc::new(Shared { path, dir: dir.id(), filling });
        let opened = (|| {
            let base = match &old {
                Some(old) => generation::copy(&shared, generation, old)?,
                None => RecordBase::open(&shared, generation)?,
            };
            catch_up(&base)?;
            old.as_ref().map_or(Ok(()), |old| old.check_advance(base.position(), base.iter()))?;
            Ok(base)
        })();
        if old.is_some() && opened.is_err() {
            // The copy may have filled the disk. The next attempt removes whatever remains.
            let _ = files::remove_dir(&shared.path_of(generation));
        }
        let active = Mutex::new(opened?);
        drop(old);
        released::finish_migration(dir)?;
        let store = Self { shared, active, received: Arc::default() };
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
        let generation = {
            let active = self.active.lock();
            self.received.lock().take();
            active.generation() + 1
        };
        GenerationWriter::new(permit, generation, Arc::clone(&self.received)).map(Some)
    }

    /// Activates the next generation, once it has been filled. The previous generation's records stay until
    /// [`Self::drop_inactive`], because they may still have readers.
    pub fn switch_to(&self, generation: u64) -> Result<RecordBase, StorageError> {
        let base = self.received.lock().clone().filter(|base| base.generation() == generation);
        let base = base.ok_or_else(|| {
            StorageError::Stopped(format!("generation {generation} of the records is incomplete"))
        })?;
        // This can wait for the disk, so no lock is held.
        self.active().retire();
        let mut active = self.active.lock();
        *active = base.clone();
        self.received.lock().take();
        Ok(base)
    }

    /// Removes the generation that has been filled, if it was not activated.
    pub fn discard_received(&self) -> Result<(), StorageError> {
        let Some(_permit) = FillPermit::try_acquire(&self.shared) else { return Ok(()) };
        let received = self.received.lock().take();
        received.map_or(Ok(()), |base| files::remove_dir(&self.shared.path_of(base.generation())))
    }

    /// Removes the generations that will never be active again.
    pub fn drop_inactive(&self) -> Result<(), StorageError> {
        // A generation that is being filled is not a leftover.
        let Some(_permit) = FillPermit::try_acquire(&self.shared) else { return Ok(()) };
        let kept = {
            let (active, mut received) = (self.active.lock(), self.received.lock());
            received.take_if(|base| base.position() <= active.position());
            [Some(active.generation()), received.as_ref().map(RecordBase::generation)]
        };
        for (generation, path) in numbered_files(&self.shared.path)? {
            if !kept.contains(&Some(generation)) {
                files::remove_dir(&path)?;
            }
        }
        Ok(())
    }

    /// Takes one step of the merges that are due, which writes about one table. Returns whether there was one. An error
    /// that [`Self::failed`] does not return, such as a full disk, has changed nothing. Blocks on disk I/O.
    pub fn merge_next(&self) -> Result<bool, StorageError> {
        self.active().merge_next()
    }

    /// Rewrites the files that contain a removed key or a replaced value. Returns `false` if a generation is being
    /// filled, if a stream still uses the old files, or once `is_cancelled` returns true. Blocks on disk I/O.
    pub fn rewrite(&self, is_cancelled: impl Fn() -> bool) -> Result<bool, StorageError> {
        self.drop_inactive()?;
        if FillPermit::try_acquire(&self.shared).is_none() {
            return Ok(false);
        }
        let is_rewritten = self.active().rewrite(is_cancelled)?;
        if is_rewritten {
            files::replace(&self.shared.path.join(REWRITTEN), &[])?;
        }
        Ok(is_rewritten)
    }

    /// Returns when [`Self::rewrite`] last succeeded in this data directory, if ever. Blocks on disk I/O.
    pub fn rewritten_at(&self) -> Option<SystemTime> {
        fs::metadata(self.shared.path.join(REWRITTEN)).and_then(|it| it.modified()).ok()
    }

    /// Verifies a little more of the active generation's files. Returns whether there was anything left to verify. Also
    /// fails if a reader has found corruption. Blocks on disk I/O.
    pub fn verify_next(&self) -> Result<bool, StorageError> {
        self.active().verify_next()
    }

    /// Makes [`Self::verify_next`] start again, with the files that exist now.
    pub fn verify_again(&self) {
        self.active().verify_again();
    }

    /// Returns the error with which the active generation has failed, if any.
    pub fn failed(&self) -> Option<StorageError> {
        self.active().check().err()
    }
}

/// Lists the entries of a directory whose names are numbers.
fn numbered_files(dir: &Path) -> Result<Vec<(u64, PathBuf)>, StorageError> {
    let mut found = Vec::new();
    for item in fs::read_dir(dir).map_err(StorageError::io("list", dir))? {
        let item = item.map_err(StorageError::io("list", dir))?;
        let number = item.file_name().to_str().and_then(|name| name.parse().ok());
        found.extend(number.map(|number| (number, item.path())));
    }
    Ok(found)
}

#[cfg(test)]
mod churn_tests;
#[cfg(test)]
mod tests;
