//! The history that the console shows, in a sled database of its own.
//!
//! Nothing depends on this data, so it has none of the crate's guarantees. After any error, the caller discards the
//! database and starts a new one. Every call blocks, and none may be made on the path of a request.
//!
//! The database holds a few series of opaque values. A key is the number of the series and a counter.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use sled::Db;

use crate::{files, leftovers};

/// The database's directory in the data directory. A new format gets a new name.
const DIR: &str = "history";
/// Exists while the database is being read. If damage kills the process, the next one does not read it again.
const OPENING: &str = "opening";
/// Name of sled's data file.
const FILE: &str = "db";
/// Size at which the files are too large. sled gives no bound of its own. A newly written full history must stay well
/// below it, which `examples/engines.rs` shows.
const HISTORY_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Size of the page cache. After opening, only the first and the last page of each series are used.
const CACHE_BYTES: u64 = 256 * 1024;
/// Size of a segment of the data file, and of the write buffer.
const SEGMENT_BYTES: usize = 128 * 1024;

/// An open history. The process must hold the data directory's lock.
pub struct HistoryStore {
    db: Db,
    path: PathBuf,
}

impl HistoryStore {
    /// Opens the history of a data directory, or creates it. Passes each value and its series to `load`, oldest first.
    pub fn open(
        data_dir: &Path,
        mut load: impl FnMut(u8, &[u8]) -> io::Result<()>,
    ) -> io::Result<Self> {
        let path = data_dir.join(DIR);
        // sled would also create a missing data directory.
        match fs::create_dir(&path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        File::create_new(path.join(OPENING)).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => io::Error::other("a process ended while it was reading it"),
            _ => error,
        })?;
        leftovers::clear(&path).map_err(io::Error::other)?;
        let db = guarded(|| {
            let config = sled::Config::new().path(&path).flush_every_ms(None);
            let db = config.cache_capacity(CACHE_BYTES).segment_size(SEGMENT_BYTES).open()?;
            let mut previous = sled::IVec::default();
            for item in db.iter() {
                let (key, value) = item?;
                let (series, _) = split(&key)?;
                // Damaged pages can form a cycle.
                if key <= previous {
                    return Err(ErrorKind::InvalidData.into());
                }
                load(series, &value)?;
                previous = key;
            }
            Ok(db)
        });
        fs::remove_file(path.join(OPENING))?;
        let db = db?;
        // sled syncs neither its configuration file nor its directory.
        File::open(path.join("conf"))?.sync_all()?;
        files::sync_dir(&path)
            .and_then(|()| files::sync_dir(data_dir))
            .map_err(io::Error::other)?;
        Ok(Self { db, path })
    }

    /// Durably deletes the history of a data directory. This is the only way to get a value out of the files.
    pub fn discard(data_dir: &Path) -> io::Result<()> {
        let path = data_dir.join(DIR);
        if !path.is_dir() && path.symlink_metadata().is_ok() {
            return fs::remove_file(path);
        }
        files::remove_dir(&path).map_err(io::Error::other)
    }

    /// Appends values to a series, and removes all but its newest `keep`.
    pub fn append(&self, series: u8, values: &[Vec<u8>], keep: u64) -> io::Result<()> {
        if values.is_empty() {
            return Ok(());
        }
        guarded(|| {
            let last = self.db.scan_prefix([series]).keys().next_back().transpose()?;
            let mut next = last.map(|key| split(&key)).transpose()?.map_or(0, |(_, at)| at + 1);
            for value in values {
                self.db.insert(key(series, next), value.as_slice())?;
                next += 1;
            }
            let oldest = key(series, next.saturating_sub(keep));
            self.db.range(key(series, 0)..oldest).keys().try_for_each(|key| {
                self.db.remove(key?)?;
                Ok(())
            })
        })
    }

    /// Writes the appended values to disk.
    pub fn sync(&self) -> io::Result<()> {
        guarded(|| Ok(self.db.flush()?))?;
        // sled's flush does not survive a power loss.
        File::open(self.path.join(FILE))?.sync_data()
    }

    /// Returns whether the files exceed their limit. The caller then discards them, and appends its values again.
    pub fn is_too_large(&self) -> io::Result<bool> {
        guarded(|| Ok(self.db.size_on_disk()? > HISTORY_BYTES_MAX))
    }
}

fn key(series: u8, number: u64) -> [u8; 9] {
    let mut key = [series; 9];
    key[1..].copy_from_slice(&number.to_be_bytes());
    key
}

fn split(key: &[u8]) -> io::Result<(u8, u64)> {
    let [series, number @ ..] = <[u8; 9]>::try_from(key).map_err(io::Error::other)?;
    Ok((series, u64::from_be_bytes(number)))
}

/// Turns a panic into an error, because sled asserts on the data that it reads.
fn guarded<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(io::Error::other("it is damaged")))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Values = Vec<(u8, Vec<u8>)>;

    fn open(dir: &Path) -> io::Result<(HistoryStore, Values)> {
        let mut values = Vec::new();
        let store = HistoryStore::open(dir, |series, value| {
            values.push((series, value.to_vec()));
            Ok(())
        })?;
        Ok((store, values))
    }

    /// Copies the files as a crash would leave them.
    fn copy(dir: &Path) -> tempfile::TempDir {
        let copy = tempfile::tempdir().unwrap();
        fs::create_dir(copy.path().join(DIR)).unwrap();
        for file in fs::read_dir(dir.join(DIR)).unwrap().flatten().filter(|it| it.path().is_file())
        {
            fs::copy(file.path(), copy.path().join(DIR).join(file.file_name())).unwrap();
        }
        copy
    }

    #[test]
    fn each_series_keeps_its_newest_values_across_crashes() {
        let mut dir = tempfile::tempdir().unwrap();
        for round in 0..3 {
            let (store, _) = open(dir.path()).unwrap();
            store.append(1, &[vec![round, 0], vec![round, 1]], 3).unwrap();
            store.append(0, &[vec![round]], 1).unwrap();
            store.sync().unwrap();
            dir = copy(dir.path());
        }
        let expected = [(0, vec![2]), (1, vec![1, 1]), (1, vec![2, 0]), (1, vec![2, 1])];
        assert_eq!(open(dir.path()).unwrap().1, expected);
    }

    #[test]
    fn damage_is_an_error_or_a_loss_but_never_another_value() {
        let dir = tempfile::tempdir().unwrap();
        let written: Vec<Vec<u8>> = (0..40).map(|at| vec![at; 50]).collect();
        let (store, _) = open(dir.path()).unwrap();
        store.append(0, &written, 100).unwrap();
        store.sync().unwrap();
        let bytes = fs::read(dir.path().join(DIR).join(FILE)).unwrap();
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        for at in (0..used).step_by(used / 20) {
            let (copy, mut bytes) = (copy(dir.path()), bytes.clone());
            bytes[at] ^= 0x80;
            fs::write(copy.path().join(DIR).join(FILE), bytes).unwrap();
            let values = open(copy.path()).map(|(_, values)| values).unwrap_or_default();
            assert!(values.iter().all(|(_, value)| written.contains(value)), "byte {at}");
            HistoryStore::discard(copy.path()).unwrap();
            assert_eq!(open(copy.path()).unwrap().1, []);
        }
    }

    #[test]
    fn history_that_ended_a_process_is_not_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path()).unwrap();
        store.append(0, &[vec![1]], 1).unwrap();
        store.sync().unwrap();
        let (first, mut crashed) = (copy(dir.path()), None);
        HistoryStore::open(first.path(), |_, _| {
            crashed = Some(copy(first.path()));
            Ok(())
        })
        .unwrap();
        assert!(open(crashed.unwrap().path()).is_err());
    }
}
