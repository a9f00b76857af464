//! Rewrites the records into a new database, because sled keeps removed keys and values in its file indefinitely.
//!
//! The copy is written to `records.new` and synced. Then `records` is renamed to `records.old`, the copy takes its
//! place, and the old one is removed. The base does not advance meanwhile, so both hold the same state, and a start
//! after a crash may use either. Reads continue throughout.
//!
//! Copying verifies all records and builds new ranges, because the old ones may start at removed keys.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::ranges::{RangeFiles, Ranges, RangesBuilder};
use super::{FillPermit, RecordBase, RecordStore, SYNC_BYTES, split_value, stream};
use crate::database::Database;
use crate::error::StorageError;
use crate::header::DataDir;
use crate::table::{DatabaseKind, Table};
use crate::{files, keys};

/// A synced copy of the records.
struct NewDatabase {
    db: Database,
    meta: Table,
    active: Table,
    ranges: Ranges,
}

impl RecordStore {
    /// Replaces the database with a copy that contains only the current records. This needs free space for the copy.
    /// Returns `false` and changes nothing if a generation is being filled, or once `is_cancelled` returns true. Blocks
    /// on disk I/O.
    pub fn rewrite(
        &self,
        dir: &DataDir,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<bool, StorageError> {
        let _guard = self.shared.write_lock.lock();
        let Some(_permit) = FillPermit::try_acquire(&self.shared) else { return Ok(false) };
        // Fails after an earlier rewrite that stopped halfway.
        self.shared.sync()?;
        clean_up(dir)?;
        let (base, [new, old]) = (self.active(), dir.rewrite_paths());
        base.verification.check()?;
        if base.streaming.lock().is_advancing {
            return Err(StorageError::Stopped("an earlier write of the records failed".into()));
        }
        let copy = match self.copy(dir, &base, &new, is_cancelled) {
            Ok(Some(copy)) => copy,
            unfinished => {
                remove(&new)?;
                return unfinished.map(|_| false);
            }
        };
        let path = dir.records_path();
        if let Err(error) = rename(dir, &path, &old).and_then(|()| rename(dir, &new, &path)) {
            // It is unknown which of the two the next start will find, so neither may advance.
            return Err(self.shared.failed.get_or_init(|| error).clone());
        }
        // Dropping a database waits for the disk, so readers must not be locked out meanwhile.
        let old_table = std::mem::replace(&mut *base.table.write(), copy.active);
        let handles = (copy.db.renamed_to(&path), copy.meta);
        let old_handles = std::mem::replace(&mut *self.shared.db.write(), handles);
        base.verification.reset(base.position(), copy.ranges, BTreeSet::new());
        drop((old_table, old_handles));
        remove(&old)?;
        files::sync_dir(dir.path())?;
        Ok(true)
    }

    /// Returns `None` if it was cancelled.
    fn copy(
        &self,
        dir: &DataDir,
        base: &RecordBase,
        to: &Path,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Option<NewDatabase>, StorageError> {
        let db = Database::open(to, DatabaseKind::Records)?;
        let meta = db.table(keys::META)?;
        meta.insert(keys::DIR, &dir.id().0)?;
        // A complete generation that is ahead of the active one is about to replace it.
        let next = RecordBase::open(&self.shared, base.generation + 1)?;
        let Some(ranges) = copy_generation(base, &db, is_cancelled)? else { return Ok(None) };
        if next.position() > base.position() && copy_generation(&next, &db, is_cancelled)?.is_none()
        {
            return Ok(None);
        }
        let active = db.table(keys::generation_name(base.generation))?;
        db.sync()?;
        db.sync_dir_entries(dir)?;
        Ok(Some(NewDatabase { db, meta, active, ranges }))
    }
}

/// Copies and verifies a generation. Returns its new ranges, or `None` if it was cancelled.
fn copy_generation(
    source: &RecordBase,
    db: &Database,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Option<Ranges>, StorageError> {
    let table = db.table(keys::generation_name(source.generation))?;
    let (mut ranges, mut unsynced) = (RangesBuilder::new(&[], 0), 0);
    let progress = *source.progress.lock();
    for record in stream::records(source.table().iter(), |_, error| Err(error)) {
        let (key, value) = record.map_err(|error| source.fail(error))?;
        ranges.add(&key, &value);
        for (at, piece) in split_value(&key, &value)?.into_iter().enumerate() {
            unsynced += key.len() + piece.len();
            table.insert(keys::record_piece(&key, at), piece)?;
        }
        if unsynced > SYNC_BYTES {
            if is_cancelled() {
                return Ok(None);
            }
            db.sync()?;
            unsynced = 0;
        }
    }
    let ranges = source.expect_sum(Ok(ranges.finish()), progress.position, progress.sum)?;
    RangeFiles::new(db.path(), source.generation).save(progress.position, &ranges)?;
    db.table(keys::META)?
        .insert(keys::generation_position(source.generation), progress.encode())?;
    Ok(Some(ranges))
}

/// Undoes or completes a rewrite that was interrupted.
pub(super) fn clean_up(dir: &DataDir) -> Result<(), StorageError> {
    let (path, [new, old]) = (dir.records_path(), dir.rewrite_paths());
    if old.exists() && !path.exists() {
        rename(dir, &old, &path)?;
    } else if old.exists() {
        // The copy's new name must be durable before the old database is removed.
        files::sync_dir(dir.path())?;
    }
    remove(&new)?;
    remove(&old)
}

fn rename(dir: &DataDir, from: &Path, to: &Path) -> Result<(), StorageError> {
    fs::rename(from, to).map_err(StorageError::io("rename", from))?;
    files::sync_dir(dir.path())
}

fn remove(path: &Path) -> Result<(), StorageError> {
    if path.exists() {
        fs::remove_dir_all(path).map_err(StorageError::io("remove", path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &[u8] = b"a value that is removed";

    fn set(base: &RecordBase, position: u64, key: &[u8], value: Option<&[u8]>) {
        base.redo(position, std::iter::once((key, value))).unwrap();
    }

    fn has_secret(dir: &DataDir) -> bool {
        let bytes = fs::read(dir.records_path().join("db")).unwrap();
        bytes.windows(SECRET.len()).any(|window| window == SECRET)
    }

    #[test]
    fn rewrite_drops_removed_values_and_keeps_later_writes() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temporary.path(), 1).unwrap();
        let store = RecordStore::open(&dir, 0).unwrap();
        let base = store.active();
        set(&base, 1, b"a", Some(SECRET));
        set(&base, 2, b"b", Some(b"kept"));
        set(&base, 3, b"a", None);
        assert!(has_secret(&dir));
        let mut stream = base.stream(3).unwrap();
        assert!(store.rewrite(&dir, &|| false).unwrap());
        set(&base, 4, b"c", Some(b"later"));
        assert!(!has_secret(&dir));
        assert_eq!(stream.next(1_000).unwrap(), [(b"b".to_vec(), b"kept".to_vec())]);
        drop((stream, base, store));
        let base = RecordStore::open(&dir, 0).unwrap().active();
        assert_eq!((base.position(), base.iter().count()), (4, 2));
    }

    #[test]
    fn rewrite_waits_for_a_received_generation_and_keeps_it() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temporary.path(), 1).unwrap();
        let store = RecordStore::open(&dir, 0).unwrap();
        let mut received = store.begin_generation().unwrap().unwrap();
        received.put(b"a", b"received").unwrap();
        assert!(!store.rewrite(&dir, &|| false).unwrap());
        received.finish(9).unwrap();
        assert!(store.rewrite(&dir, &|| false).unwrap());
        assert_eq!(store.switch_to(1).unwrap().get(b"a").unwrap(), Some(b"received".to_vec()));
    }

    #[test]
    fn crash_between_the_renames_loses_nothing() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temporary.path(), 1).unwrap();
        set(&RecordStore::open(&dir, 0).unwrap().active(), 1, b"a", Some(b"kept"));
        let [new, old] = dir.rewrite_paths();
        fs::create_dir(&new).unwrap();
        fs::rename(dir.records_path(), &old).unwrap();
        let base = RecordStore::open(&dir, 0).unwrap().active();
        assert_eq!(base.get(b"a").unwrap(), Some(b"kept".to_vec()));
        assert!(!new.exists() && !old.exists());
    }
}
