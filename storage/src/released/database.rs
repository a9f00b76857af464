//! A sled database of an older format, which is opened only to migrate it.
//!
//! sled stores large values in separate files, which it never syncs. Writers therefore split values into pieces
//! (`chunks.rs`), and any such file is an error.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use sled::Db;

use super::table::{self, DatabaseKind, Table};
use crate::error::StorageError;
use crate::header::{LOCK_RETRY_DELAY, LOCK_TIMEOUT};
use crate::{files, leftovers};

/// Size of each database's page cache. sled counts a page's size on disk, and a page of small records takes about twice
/// that in memory. Evicted pages are usually still in the operating system's cache.
const CACHE_BYTES: u64 = 6 * 1024 * 1024;
/// Name of sled's data file.
const FILE: &str = "db";
/// Name of sled's configuration file, which sled does not sync.
const CONFIG_FILE: &str = "conf";
const BLOBS: &str = "blobs";

/// An open database.
pub(crate) struct Database {
    db: Db,
    kind: DatabaseKind,
    path: PathBuf,
}

impl Database {
    /// Returns whether the directory contains a database.
    pub(crate) fn exists_at(path: &Path) -> bool {
        path.join(FILE).is_file()
    }

    /// Opens the database in a directory, or creates it.
    pub(crate) fn open(path: &Path, kind: DatabaseKind) -> Result<Self, StorageError> {
        leftovers::clear(path)?;
        let db = open_sled(path)?;
        // sled has just written its own snapshot and synced the file, but not the directory entry. Without that
        // snapshot, a sled log whose older segments were reused cannot be recovered, and all data would be lost.
        let config_path = path.join(CONFIG_FILE);
        let synced = File::open(&config_path).and_then(|file| file.sync_all());
        synced.map_err(StorageError::io("sync", &config_path))?;
        files::sync_dir(path)?;
        Ok(Self { db, kind, path: path.into() })
    }

    /// Removes the files of the database in a directory, if there are any. Once the first is gone, the rest are leftovers.
    pub(crate) fn remove(path: &Path) -> Result<(), StorageError> {
        let remove = |name: &Path| fs::remove_file(name).map_err(StorageError::io("remove", name));
        if Self::exists_at(path) {
            remove(&path.join(FILE))?;
            files::sync_dir(path)?;
        }
        for item in fs::read_dir(path).map_err(StorageError::io("list", path))?.flatten() {
            if item.path().is_file() {
                remove(&item.path())?;
            }
        }
        files::remove_dir(&path.join(BLOBS))
    }

    /// Returns the database's directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens a table, or creates it.
    pub(crate) fn table(&self, name: impl AsRef<[u8]>) -> Result<Table, StorageError> {
        let tree = table::guarded_read("open a table", || self.db.open_tree(name))?;
        Ok(Table::new(tree, self.kind))
    }

    /// Returns the names of all tables.
    pub(crate) fn table_names(&self) -> Vec<sled::IVec> {
        self.db.tree_names()
    }

    #[cfg(test)]
    pub(crate) fn flush(&self) {
        self.db.flush().unwrap();
    }

    /// Fails if sled has stored any large value in a blob file, because it never syncs those.
    pub(crate) fn ensure_no_blobs(&self) -> Result<(), StorageError> {
        let path = self.path.join(BLOBS);
        match fs::read_dir(&path).map(|mut files| files.next().is_none()) {
            Ok(true) => Ok(()),
            Ok(false) => Err(StorageError::Unsynced { path }),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(StorageError::io("list", &path)(error)),
        }
    }
}

/// Opens sled. A panic is treated as corruption, as for reads in [`super::table`].
fn open_sled(path: &Path) -> Result<Db, StorageError> {
    let open =
        || sled::Config::new().path(path).flush_every_ms(None).cache_capacity(CACHE_BYTES).open();
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match std::panic::catch_unwind(open) {
            Ok(Ok(db)) => return Ok(db),
            // This process holds the data directory's lock, so the previous owner is about to release sled's.
            Ok(Err(source)) if is_locked(&source) && Instant::now() < deadline => {
                thread::sleep(LOCK_RETRY_DELAY);
            }
            Ok(Err(source)) => {
                let error = StorageError::database("open the database")(source);
                return Err(error.in_database(path));
            }
            Err(_) => {
                let text = format!("{} cannot be recovered", path.display());
                return Err(StorageError::Corrupt(text));
            }
        }
    }
}

/// sled reports a lock conflict only in the error text.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}
