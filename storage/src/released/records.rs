//! Reads the records of formats 1 and 2, a sled database, so that they can be migrated.
//!
//! The database is authoritative for as long as its file exists, so an interrupted migration starts over. The header
//! changes only once the copy is complete: until then, the previous version can still open the directory.
//!
//! Each generation is a table, and each value is split into pieces (`chunks.rs`). sled recovers what it can and does not
//! report what it lost, so the copy is compared with a stored checksum of all records.

use std::fs;
use std::time::Instant;

use super::PROGRESS_INTERVAL;
use super::chunks::{self, JoinResult};
use super::database::Database;
use super::keys;
use super::progress::{Progress, RecordsChecksum};
use super::table::{DatabaseKind, Table};
use crate::error::StorageError;
use crate::files;
use crate::header::{DataDir, FORMAT};

/// One generation in a sled database.
pub(crate) struct LegacyRecords {
    db: Database,
    table: Table,
    progress: Progress,
}

impl LegacyRecords {
    /// Returns `None` if the data directory has no records in sled.
    pub(crate) fn open(dir: &DataDir, generation: u64) -> Result<Option<Self>, StorageError> {
        let (path, [_, old]) = (dir.records_path(), dir.rewrite_paths());
        // A rewrite was interrupted between its two renames.
        if old.exists() && !path.exists() {
            fs::rename(&old, &path).map_err(StorageError::io("rename", &old))?;
            files::sync_dir(dir.path())?;
        }
        if !Database::exists_at(&path) {
            return Ok(None);
        }
        let db = Database::open(&path, DatabaseKind::Records)?;
        db.ensure_no_blobs()?;
        let meta = db.table(keys::META)?;
        if meta.get(keys::DIR)?.as_deref() != Some(&dir.id().0[..]) {
            let why = "it is truncated or belongs to another data directory";
            return Err(StorageError::Corrupt(why.into()).in_database(&path));
        }
        let progress = meta.get(keys::generation_position(generation))?;
        let progress = progress.map(|bytes| Progress::decode(&bytes)).transpose()?;
        let table = db.table(keys::generation_name(generation))?;
        Ok(Some(Self { db, table, progress: progress.unwrap_or_default() }))
    }

    /// Passes all records to `put`, and returns their position.
    pub(crate) fn copy(
        &self,
        mut put: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
    ) -> Result<u64, StorageError> {
        tracing::info!(
            "migrating the data directory to format {FORMAT}; earlier versions will not be able to open it"
        );
        let (mut sum, mut last_progress) = (RecordsChecksum::default(), Instant::now());
        let mut pairs = self.table.iter().peekable();
        while let Some((first, piece)) = pairs.next().transpose()? {
            let (key, mut pieces) = (keys::parse_record(&first), vec![piece]);
            while let Some(Ok((_, piece))) = pairs.next_if(|next| {
                next.as_ref().is_ok_and(|(stored, _)| keys::parse_record(stored) == key)
            }) {
                pieces.push(piece);
            }
            // A broken record was being written when the node died. If not, a checksum will differ.
            let value = chunks::join(chunks::NO_CRC, pieces.iter().map(AsRef::as_ref));
            if let (Some(key), JoinResult::Complete(value, _)) = (key, value) {
                sum.add(key, &value);
                put(key, &value)?;
            }
            if last_progress.elapsed() >= PROGRESS_INTERVAL {
                let percent = 100 * sum.records / self.progress.sum.records.max(1);
                tracing::info!(percent, "migrating the records to format {FORMAT}");
                last_progress = Instant::now();
            }
        }
        if self.progress.target.is_none() && sum != self.progress.sum {
            return Err(self.missing(self.progress.position));
        }
        Ok(self.progress.position)
    }

    /// If the records were between two positions, checks the copy after it has advanced to the second.
    pub(crate) fn check_advance(
        &self,
        position: u64,
        records: impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), StorageError>>,
    ) -> Result<(), StorageError> {
        let Some(target) = self.progress.target else { return Ok(()) };
        let mut sum = RecordsChecksum::default();
        for record in records {
            let (key, value) = record?;
            sum.add(&key, &value);
        }
        if (position, sum) == target { Ok(()) } else { Err(self.missing(target.0)) }
    }

    fn missing(&self, position: u64) -> StorageError {
        let error = StorageError::Corrupt(format!("records of position {position} are missing"));
        error.in_database(self.db.path())
    }
}

/// Records the current format in the header, and removes all files of the old records.
pub(crate) fn finish_migration(dir: &DataDir) -> Result<(), StorageError> {
    let path = dir.records_path();
    if dir.format() < FORMAT {
        dir.set_format(FORMAT)?;
        tracing::info!("migrated the data directory to format {FORMAT}");
    }
    Database::remove(&path)?;
    dir.rewrite_paths().iter().try_for_each(|path| files::remove_dir(path))
}
