//! Cleans up the files that sled leaves if it is killed, or the disk is full, while it opens a database.
//!
//! On opening, sled updates its page table: it writes `snap.<position>.generating`, syncs it, renames it to drop the
//! suffix, and removes the previous one. If that is interrupted, the next start mistakes the unfinished file for the
//! newest page table, finds it truncated, and reports the database as corrupt. No data is lost: the previous page table
//! still exists, as does the sled log from which the new one was built. A page table with its final name was synced
//! before the rename, so corruption of one of those is real.
//!
//! sled's other files need no cleanup. A truncated `conf` belongs to a database that was never used, and is recreated
//! with it. Values in `blobs` are rejected anyway (`released/database.rs`). sled recovers the end of `db` itself.

use std::fs;
use std::path::Path;

use crate::error::StorageError;
use crate::files;

const PAGE_TABLE_PREFIX: &str = "snap.";
const UNFINISHED_SUFFIX: &str = ".generating";
/// Name of the temporary file for a copy. sled must not mistake it for a page table.
const TEMP_FILE: &str = "table.tmp";
/// Size of a page table's trailer: its length (u64) and its checksum (u32).
const TRAILER_BYTES: usize = 12;

/// Gives complete page tables their final name, and removes incomplete ones. The database must not be open.
pub(crate) fn clear(dir: &Path) -> Result<(), StorageError> {
    let items = match fs::read_dir(dir) {
        Ok(items) => items,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(StorageError::io("list", dir)(error)),
    };
    for item in items {
        let path = item.map_err(StorageError::io("list", dir))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let Some(name) =
            name.strip_suffix(UNFINISHED_SUFFIX).filter(|name| name.starts_with(PAGE_TABLE_PREFIX))
        else {
            continue;
        };
        let bytes = fs::read(&path).map_err(StorageError::io("read", &path))?;
        let final_path = dir.join(name);
        let is_finished = is_complete(&bytes) && !final_path.exists();
        if is_finished {
            // Keep this page table: an earlier version of this server may have opened the database with it, and the
            // previous one would then be too old to recover from. Write a new copy instead of renaming the file,
            // because sled's sync of it may have failed, and syncing it again would falsely succeed.
            files::replace_via(&dir.join(TEMP_FILE), &final_path, &bytes)?;
        }
        fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
        files::sync_dir(dir)?;
        tracing::warn!(file = %path.display(), is_finished, "cleaned up an unfinished sled page table");
    }
    Ok(())
}

fn is_complete(bytes: &[u8]) -> bool {
    let Some(length) = bytes.len().checked_sub(TRAILER_BYTES).filter(|length| *length > 0) else {
        return false;
    };
    bytes.ends_with(&crc32fast::hash(&bytes[..length]).to_le_bytes())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::released::database::Database;
    use crate::released::table::DatabaseKind;

    /// Opens the database, adds a key, and returns the number of keys that it had before.
    fn open_and_insert(dir: &Path) -> Result<usize, StorageError> {
        let db = Database::open(dir, DatabaseKind::Log)?;
        let table = db.table("t")?;
        let count = table.iter().count();
        table.insert(count.to_be_bytes(), &b"value"[..]);
        db.flush();
        Ok(count)
    }

    /// Returns the path of the newest page table.
    fn newest(dir: &Path) -> PathBuf {
        let items = fs::read_dir(dir).unwrap().map(|item| item.unwrap().path());
        items
            .filter(|path| {
                path.file_name().unwrap().to_str().unwrap().starts_with(PAGE_TABLE_PREFIX)
            })
            .max()
            .unwrap()
    }

    fn unfinished(table: &Path, offset: u64) -> PathBuf {
        let position = table.extension().unwrap().to_str().unwrap();
        let position = u64::from_str_radix(position, 16).unwrap() + offset;
        table.with_file_name(format!("{PAGE_TABLE_PREFIX}{position:016X}{UNFINISHED_SUFFIX}"))
    }

    #[test]
    fn partially_written_page_table_loses_no_data() {
        let dir = tempfile::tempdir().unwrap();
        // sled writes a page table only when it opens a non-empty database.
        assert_eq!(
            (open_and_insert(dir.path()).unwrap(), open_and_insert(dir.path()).unwrap()),
            (0, 1)
        );
        let mut count = 2;
        let whole = fs::read(newest(dir.path())).unwrap();
        let longer = [&whole[..], b"trailing old data"].concat();
        let lengths = [0, 1, TRAILER_BYTES, TRAILER_BYTES + 1, whole.len() / 2, whole.len() - 1];
        for left in lengths.map(|length| &whole[..length]).into_iter().chain([&longer[..]]) {
            for offset in [0, 1, 1 << 40] {
                fs::write(unfinished(&newest(dir.path()), offset), left).unwrap();
                assert_eq!(open_and_insert(dir.path()).unwrap(), count, "{} bytes", left.len());
                count += 1;
            }
        }
    }

    #[test]
    fn complete_page_table_is_renamed_and_corrupt_one_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(
            (open_and_insert(dir.path()).unwrap(), open_and_insert(dir.path()).unwrap()),
            (0, 1)
        );
        let table = newest(dir.path());
        fs::rename(&table, unfinished(&table, 0)).unwrap();
        clear(dir.path()).unwrap();
        assert_eq!(newest(dir.path()), table);
        assert_eq!(open_and_insert(dir.path()).unwrap(), 2);

        let table = newest(dir.path());
        let whole = fs::read(&table).unwrap();
        fs::write(&table, &whole[..whole.len() - 1]).unwrap();
        assert!(matches!(open_and_insert(dir.path()), Err(StorageError::Corrupt(_))));
    }
}
