//! Migrates the Raft log of a format 1 data directory, a sled database, to the current WAL files.
//!
//! Until the header records the new format, the old log is authoritative and the new files are rebuilt from it. After
//! that, the old log is only a leftover. The migration can therefore be interrupted at any point, and the next start
//! resumes it.
//!
//! In format 1, entries are split into pieces (`chunks.rs`), with one table per 8192 indexes. Each entry's checksum is
//! chained to the previous one. All other metadata is in one value, the [`Tail`].

use std::collections::BTreeMap;
use std::time::Instant;

use super::PROGRESS_INTERVAL;
use super::chunks::{self, JoinResult};
use super::database::Database;
use super::keys;
use super::table::{self, DatabaseKind, Table};
use super::tail::Tail;
use crate::error::StorageError;
use crate::files;
use crate::header::DataDir;
use crate::high_water_mark::HighWaterMark;
use crate::wal::{EntryLocations, Wal, WalState};

/// The first format in which the Raft log is not a sled database.
const WAL_FORMAT: u32 = 2;
/// Bytes of entries to copy between syncs.
const SYNC_BYTES: usize = 4 * 1024 * 1024;

/// Migrates a data directory's Raft log, if necessary.
pub(crate) fn migrate(dir: &DataDir) -> Result<(), StorageError> {
    if dir.format() < WAL_FORMAT {
        let started = Instant::now();
        tracing::info!(
            "migrating the data directory to format 2; earlier versions will not be able to open it"
        );
        let entries = copy(dir)?;
        dir.set_format(WAL_FORMAT)?;
        let ms = started.elapsed().as_millis();
        tracing::info!(entries, ms, "migrated the data directory to format 2");
    }
    files::remove_dir(&dir.log_path())
}

/// Copies the old log into a new WAL and returns the number of entries.
pub(super) fn copy(dir: &DataDir) -> Result<u64, StorageError> {
    let legacy = LegacyLog::open(dir)?;
    let Tail { number, boots, start, end, base, crc, vote, committed, purged } = legacy.tail;
    let state = WalState { number, boots, vote, committed, purged };
    let mut wal = Wal::create(dir, state, EntryLocations::starting_at(start))?;
    let (mut previous_crc, mut unsynced) = (base, 0);
    let mut last_progress = Instant::now();
    for index in start..end {
        let (entry, next) = entry(&legacy.segments, previous_crc, index)?;
        wal.append(index, &entry)?;
        previous_crc = next;
        unsynced += entry.len();
        if unsynced >= SYNC_BYTES {
            wal.sync_copy()?;
            unsynced = 0;
            if last_progress.elapsed() >= PROGRESS_INTERVAL {
                let percent = 100 * (index - start) / (end - start);
                tracing::info!(percent, "migrating the Raft log to format 2");
                last_progress = Instant::now();
            }
        }
    }
    if previous_crc != crc {
        return Err(missing(end));
    }
    wal.sync_copy()?;
    Ok(end - start)
}

struct LegacyLog {
    tail: Tail,
    segments: BTreeMap<u64, Table>,
}

impl LegacyLog {
    fn open(dir: &DataDir) -> Result<Self, StorageError> {
        let path = dir.log_path();
        let damaged = |reason: &str| StorageError::Corrupt(format!("{} {reason}", path.display()));
        if !Database::exists_at(&path) {
            return Err(damaged("is missing"));
        }
        let high_water_mark = HighWaterMark::open(dir)?;
        let db = Database::open(&path, DatabaseKind::Log)?;
        db.ensure_no_blobs()?;
        let meta = db.table(keys::META)?;
        if meta.get(keys::DIR)?.as_deref() != Some(&dir.id().0[..]) {
            return Err(damaged("is truncated or belongs to another data directory"));
        }
        let tail = meta.get(keys::TAIL)?.ok_or_else(|| damaged("has no tail record"))?;
        let tail = Tail::decode(&tail)?;
        if tail.number < high_water_mark.frame_count() {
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
    previous_crc: u32,
    index: u64,
) -> Result<(Vec<u8>, u32), StorageError> {
    let table = segments.get(&keys::segment_of(index)).ok_or_else(|| missing(index))?;
    let pieces = table::values(table.prefix(index.to_be_bytes()))?;
    match chunks::join(previous_crc, pieces.iter().map(AsRef::as_ref)) {
        JoinResult::Complete(bytes, crc) => Ok((bytes, crc)),
        JoinResult::Incomplete => Err(missing(index)),
        JoinResult::Corrupt => Err(StorageError::Corrupt(format!("entry {index} is corrupt"))),
    }
}

fn missing(index: u64) -> StorageError {
    StorageError::Corrupt(format!("entry {index} is missing"))
}
