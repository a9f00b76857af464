//! Migrates the Raft log of a format 1 data directory, a sled database, to the current WAL files.
//!
//! Until the header records the new format, the old log is authoritative and the new files are rebuilt from it. After
//! that, the old log is only a leftover. The migration can therefore be interrupted at any point, and the next start
//! resumes it.
//!
//! In format 1, entries are split into pieces (`pieces.rs`), with one table per 8192 indexes. Each entry's checksum is
//! chained to the previous one. All other metadata is in one value, the [`Tail`].

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use crate::database::Database;
use crate::error::StorageError;
use crate::files;
use crate::header::Folder;
use crate::keys;
use crate::pieces::{self, Joined};
use crate::table::{self, Of, Table};
use crate::wal::{Places, State, Wal, missing};
use crate::witness::Witness;

mod tail;

use self::tail::Tail;

/// Bytes of entries to copy between syncs.
const SYNC_BYTES: usize = 4 * 1024 * 1024;
/// Interval between progress log lines.
const TELL_EVERY: Duration = Duration::from_secs(2);

/// Migrates a data directory to the current format, if necessary.
pub(crate) fn migrate(folder: &mut Folder) -> Result<(), StorageError> {
    let path = folder.log_path();
    if folder.is_former() {
        let began = Instant::now();
        tracing::info!(
            "migrating the data directory to format 2; earlier versions will not be able to open it"
        );
        let entries = copy(folder)?;
        folder.set_current()?;
        let ms = began.elapsed().as_millis();
        tracing::info!(entries, ms, "migrated the data directory to format 2");
    }
    if path.exists() {
        fs::remove_dir_all(&path).map_err(StorageError::io("remove", &path))?;
        files::sync_folder(folder.path())?;
    }
    Ok(())
}

/// Copies the old log into a new WAL and returns the number of entries.
fn copy(folder: &Folder) -> Result<u64, StorageError> {
    let former = Former::open(folder)?;
    let Tail { number, boots, start, end, base, link, vote, committed, purged } = former.tail;
    let state = State { number, boots, vote, committed, purged };
    let mut wal = Wal::create(folder, state, Places::at(start))?;
    let (mut before, mut unsynced) = (base, 0);
    let mut told = Instant::now();
    for index in start..end {
        let (entry, next) = entry(&former.segments, before, index)?;
        wal.append(index, &entry)?;
        before = next;
        unsynced += entry.len();
        if unsynced >= SYNC_BYTES {
            wal.sync_copy()?;
            unsynced = 0;
            if told.elapsed() >= TELL_EVERY {
                let percent = 100 * (index - start) / (end - start);
                tracing::info!(percent, "migrating the Raft log to format 2");
                told = Instant::now();
            }
        }
    }
    if before != link {
        return Err(missing(end));
    }
    wal.sync_copy()?;
    Ok(end - start)
}

struct Former {
    tail: Tail,
    segments: BTreeMap<u64, Table>,
}

impl Former {
    fn open(folder: &Folder) -> Result<Self, StorageError> {
        let path = folder.log_path();
        let damaged = |why: &str| StorageError::Corrupt(format!("{} {why}", path.display()));
        if !Database::is_at(&path) {
            return Err(damaged("is missing"));
        }
        let witness = Witness::open(folder)?;
        let db = Database::open(&path, Of::Log)?;
        db.refuse_blobs()?;
        let meta = db.table(keys::META)?;
        if meta.get(keys::FOLDER)?.as_deref() != Some(&folder.id().0[..]) {
            return Err(damaged("is truncated or belongs to another data directory"));
        }
        let tail = meta.get(keys::TAIL)?.ok_or_else(|| damaged("has no tail record"))?;
        let tail = Tail::decode(&tail)?;
        if tail.number < witness.number() {
            return Err(damaged("has lost its most recent writes"));
        }
        let mut segments = BTreeMap::new();
        for name in db.table_names() {
            if let Some(segment) = keys::parse_segment(&name) {
                segments.insert(segment, db.table(&name)?);
            }
        }
        Ok(Self { tail, segments })
    }
}

/// Reads the entry at `index`, given the previous entry's chained checksum. Returns the entry and its own checksum.
fn entry(
    segments: &BTreeMap<u64, Table>,
    before: u32,
    index: u64,
) -> Result<(Vec<u8>, u32), StorageError> {
    let table = segments.get(&keys::segment_of(index)).ok_or_else(|| missing(index))?;
    let pieces = table::values(table.prefix(index.to_be_bytes()))?;
    match pieces::join(before, pieces.iter().map(AsRef::as_ref)) {
        Joined::Whole(bytes, link) => Ok((bytes, link)),
        Joined::Incomplete => Err(missing(index)),
        Joined::Damaged => {
            Err(StorageError::Corrupt(format!("entry {index} is corrupt")))
        }
    }
}

#[cfg(test)]
mod tests;
