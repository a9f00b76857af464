//! A node's snapshot store. At most one snapshot is valid, and the file `current` names it.
//!
//! Saving writes a temporary file, syncs it, renames it, syncs the directory, and only then updates `current`. The
//! previous snapshot is removed last. So after a power loss at any point, `current` names a complete file. All other
//! files are leftovers, and are removed at startup.
//!
//! The position never decreases. If two snapshots are saved concurrently (one built locally, one received), the one
//! with the higher position is kept, whichever finishes last.

use std::fs::{self, File};
use std::io::{BufWriter, ErrorKind, Read};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::error::StorageError;
use crate::files;
use crate::header::{DataDir, DataDirId};
use crate::snapshot_file::{self, SnapshotFile};

const CURRENT: &str = "current";
const CURRENT_BYTES_MAX: u64 = 4096;

struct CurrentSnapshot {
    file: Option<SnapshotFile>,
    position: u64,
    /// Sequence number for the next file name, so that no name is reused.
    number: u64,
}

/// The snapshots directory.
pub struct SnapshotStore {
    path: PathBuf,
    dir: DataDirId,
    /// Held while a snapshot is published, but not while its contents are written.
    publish_lock: Mutex<()>,
    /// Never held during disk I/O, because Raft reads the current snapshot.
    current: Mutex<CurrentSnapshot>,
}

impl SnapshotStore {
    /// Opens a data directory's snapshots and removes leftover files.
    pub fn open(dir: &DataDir) -> Result<Self, StorageError> {
        let path = dir.snapshots_path();
        files::create_dir(&path)?;
        let current = match find_current(&path)? {
            None => CurrentSnapshot { file: None, position: 0, number: 1 },
            Some((name, position, number)) => {
                let file = open_file(dir.id(), &path, &name)?;
                CurrentSnapshot { file: Some(file), position, number: number + 1 }
            }
        };
        let (publish_lock, current) = (Mutex::default(), Mutex::new(current));
        let store = Self { path, dir: dir.id(), publish_lock, current };
        store.remove_leftovers()?;
        Ok(store)
    }

    /// Returns the newest snapshot.
    pub fn current(&self) -> Option<SnapshotFile> {
        self.current.lock().file.clone()
    }

    /// Saves a snapshot durably and makes it current, unless a later one already is. Returns the current snapshot.
    /// Blocks on disk I/O.
    pub fn save(
        &self,
        position: u64,
        meta: &[u8],
        body: impl Read,
    ) -> Result<SnapshotFile, StorageError> {
        self.publish(&self.prepare(meta, body)?, position)
    }

    /// Saves a snapshot durably without making it current, which [`Self::publish`] does. If it is never published, it
    /// is removed at the next start. Blocks on disk I/O.
    pub fn prepare(&self, meta: &[u8], body: impl Read) -> Result<SnapshotFile, StorageError> {
        let number = {
            let mut current = self.current.lock();
            current.number += 1;
            current.number - 1
        };
        let name = format!("{number}.tmp");
        let temporary = self.path.join(&name);
        if !self.path.exists() {
            files::create_dir(&self.path)?;
        }
        let written = File::create(&temporary)
            .map_err(StorageError::io("create", &temporary))
            .and_then(|file| {
                let mut writer = BufWriter::new(file);
                snapshot_file::write(&mut writer, self.dir, meta, body)
                    .map_err(StorageError::io("write", &temporary))?;
                let file = writer
                    .into_inner()
                    .map_err(|error| StorageError::io("write", &temporary)(error.into_error()))?;
                file.sync_all().map_err(StorageError::io("sync", &temporary))?;
                open_file(self.dir, &self.path, &name)
            });
        if written.is_err() {
            // Best effort: the next start removes the file otherwise.
            let _ = fs::remove_file(&temporary);
        }
        written
    }

    /// Makes a prepared snapshot current, unless a later one already is. Returns the current snapshot. Blocks on disk
    /// I/O.
    pub fn publish(
        &self,
        prepared: &SnapshotFile,
        position: u64,
    ) -> Result<SnapshotFile, StorageError> {
        let temporary = self.path.join(&*prepared.name);
        let number = prepared.name.strip_suffix(".tmp").and_then(|number| number.parse().ok());
        let number: u64 = number.ok_or_else(|| {
            StorageError::Stopped(format!("{} is already published", prepared.name))
        })?;
        let _guard = self.publish_lock.lock();
        if let Some(file) = self.current().filter(|_| self.position() > position) {
            fs::remove_file(&temporary).map_err(StorageError::io("remove", &temporary))?;
            return Ok(file);
        }
        let name = file_name(position, number);
        let path = self.path.join(&name);
        fs::rename(&temporary, &path).map_err(StorageError::io("rename", &temporary))?;
        files::sync_dir(&self.path)?;
        files::replace(&self.path.join(CURRENT), encode_current(&name).as_bytes())?;
        let file = SnapshotFile { name: name.into(), ..prepared.clone() };
        let previous = {
            let mut current = self.current.lock();
            current.position = position;
            current.file.replace(file.clone())
        };
        if let Some(path) = previous.map(|it| it.path()).filter(|path| path.exists()) {
            fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
        }
        Ok(file)
    }

    /// Returns whether a file was prepared by this store and is not yet published.
    pub fn is_prepared(&self, file: &SnapshotFile) -> bool {
        *file.dir == *self.path && file.name.ends_with(".tmp")
    }

    /// Removes a prepared snapshot. Returns `false` if it has been published.
    pub fn discard(&self, prepared: &SnapshotFile) -> bool {
        // After any other error, the next start removes the file.
        self.is_prepared(prepared)
            && !fs::remove_file(prepared.path()).is_err_and(|it| it.kind() == ErrorKind::NotFound)
    }

    /// Removes the prepared snapshots that the predicate selects. It must select none that may still be published.
    pub fn remove_prepared(
        &self,
        is_abandoned: impl Fn(&SnapshotFile) -> bool,
    ) -> Result<(), StorageError> {
        // This also waits until a snapshot that is being published has replaced the previous one.
        let _guard = self.publish_lock.lock();
        for item in fs::read_dir(&self.path).map_err(StorageError::io("list", &self.path))? {
            let item = item.map_err(StorageError::io("list", &self.path))?;
            let name = item.file_name().into_string().unwrap_or_default();
            // A file that cannot be opened is still being written.
            if name.ends_with(".tmp")
                && open_file(self.dir, &self.path, &name).is_ok_and(|file| is_abandoned(&file))
            {
                let path = item.path();
                fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
            }
        }
        files::sync_dir(&self.path)
    }

    /// Returns the position of the newest snapshot, or 0 if there is none.
    pub fn position(&self) -> u64 {
        self.current.lock().position
    }

    fn remove_leftovers(&self) -> Result<(), StorageError> {
        let current = self.current.lock();
        let kept = current.file.as_ref().map(|file| &*file.name);
        for item in fs::read_dir(&self.path).map_err(StorageError::io("list", &self.path))? {
            let item = item.map_err(StorageError::io("list", &self.path))?;
            let name = item.file_name();
            let is_dir = item.file_type().is_ok_and(|it| it.is_dir());
            if !is_dir && name.to_str().is_none_or(|name| name != CURRENT && Some(name) != kept) {
                let path = item.path();
                fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
            }
        }
        Ok(())
    }
}

/// Returns the name, position and number of the current snapshot. A missing or corrupt pointer is replaced if there is
/// only one snapshot, because a file gets its name only once it is complete.
fn find_current(dir: &Path) -> Result<Option<(String, u64, u64)>, StorageError> {
    let path = dir.join(CURRENT);
    let pointer = files::read_small(&path, CURRENT_BYTES_MAX)?;
    if let Some(current) = pointer.as_deref().and_then(parse_current) {
        return Ok(Some(current));
    }
    let items = fs::read_dir(dir).map_err(StorageError::io("list", dir))?.flatten();
    let pointers = items.filter_map(|item| item.file_name().to_str().map(encode_current));
    let mut found: Vec<_> = pointers.filter_map(|it| parse_current(it.as_bytes())).collect();
    match found.pop() {
        None if pointer.is_none() => Ok(None),
        Some(only) if found.is_empty() => {
            tracing::warn!(path = %path.display(), "replacing the pointer to the current snapshot");
            files::replace(&path, encode_current(&only.0).as_bytes()).map(|()| Some(only))
        }
        _ => Err(StorageError::Corrupt(format!("{} is missing or corrupt", path.display()))),
    }
}

fn open_file(id: DataDirId, dir: &Path, name: &str) -> Result<SnapshotFile, StorageError> {
    let path = dir.join(name);
    let file = File::open(&path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => snapshot_file::damaged(&path, &error),
        _ => StorageError::io("open", &path)(error),
    })?;
    SnapshotFile::open(file, id, dir, name.into())
}

fn file_name(position: u64, number: u64) -> String {
    format!("{position}-{number}.snap")
}

fn encode_current(name: &str) -> String {
    format!("{name} {:08x}\n", crc32fast::hash(name.as_bytes()))
}

fn parse_current(bytes: &[u8]) -> Option<(String, u64, u64)> {
    let text = std::str::from_utf8(bytes).ok()?;
    let (name, _) = text.split_once(' ')?;
    let (position, number) = name.strip_suffix(".snap")?.split_once('-')?;
    let (position, number) = (position.parse().ok()?, number.parse().ok()?);
    let encoded = encode_current(&file_name(position, number));
    (encoded == text).then(|| (name.into(), position, number))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 253) as u8).collect()
    }

    fn names(store: &SnapshotStore) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(&store.path)
            .unwrap()
            .map(|item| item.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn snapshot_of_any_size_survives_reopening() {
        for length in [0, 1, 256 * 1024, 256 * 1024 + 1, 1_000_000] {
            let dir = tempfile::tempdir().unwrap();
            let dir = DataDir::open(dir.path(), 1).unwrap();
            let store = SnapshotStore::open(&dir).unwrap();
            assert!(store.current().is_none());
            store.save(7, b"meta", &body(length)[..]).unwrap();
            let store = SnapshotStore::open(&dir).unwrap();
            let current = store.current().unwrap();
            assert_eq!(current.meta(), b"meta");
            assert_eq!(current.read().unwrap(), body(length));
        }
    }

    #[test]
    fn previous_snapshot_is_removed_but_readable_while_held() {
        let dir = tempfile::tempdir().unwrap();
        let dir = DataDir::open(dir.path(), 1).unwrap();
        let store = SnapshotStore::open(&dir).unwrap();
        let old = store.save(7, b"old", &body(300_000)[..]).unwrap();
        store.save(9, b"new", &body(10)[..]).unwrap();
        assert_eq!(names(&store), ["9-2.snap", "current"]);
        assert_eq!(old.read().unwrap(), body(300_000));
    }

    #[test]
    fn earlier_snapshot_never_replaces_later_one() {
        let dir = tempfile::tempdir().unwrap();
        let dir = DataDir::open(dir.path(), 1).unwrap();
        let store = SnapshotStore::open(&dir).unwrap();
        store.save(9, b"late", &body(10)[..]).unwrap();
        let current = store.save(7, b"early", &body(20)[..]).unwrap();
        assert_eq!(current.meta(), b"late");
        assert_eq!(names(&store), ["9-1.snap", "current"]);
    }

    #[test]
    fn leftovers_of_an_interrupted_save_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let dir = DataDir::open(dir.path(), 1).unwrap();
        let store = SnapshotStore::open(&dir).unwrap();
        store.save(7, b"", &body(10)[..]).unwrap();
        fs::write(store.path.join("2.tmp"), "half").unwrap();
        fs::write(store.path.join("9-2.snap"), "not pointed to").unwrap();
        let store = SnapshotStore::open(&dir).unwrap();
        assert_eq!(names(&store), ["7-1.snap", "current"]);
    }

    #[test]
    fn modified_or_truncated_snapshot_is_never_returned() {
        let dir = tempfile::tempdir().unwrap();
        let dir = DataDir::open(dir.path(), 1).unwrap();
        let store = SnapshotStore::open(&dir).unwrap();
        store.save(7, b"meta", &body(600)[..]).unwrap();
        let path = store.path.join("7-1.snap");
        let whole = fs::read(&path).unwrap();
        let read_current =
            || SnapshotStore::open(&dir).and_then(|store| store.current().unwrap().read());
        for at in 0..whole.len() {
            let mut changed = whole.clone();
            changed[at] ^= 0x40;
            fs::write(&path, &changed).unwrap();
            assert!(matches!(read_current(), Err(StorageError::Corrupt(_))), "changed at {at}");
            fs::write(&path, &whole[..at]).unwrap();
            assert!(matches!(read_current(), Err(StorageError::Corrupt(_))), "truncated at {at}");
        }
        fs::write(&path, [&whole[..], b"x"].concat()).unwrap();
        assert!(matches!(read_current(), Err(StorageError::Corrupt(_))), "extended");
        fs::write(&path, &whole).unwrap();
        assert_eq!(read_current().unwrap(), body(600));
    }
}
