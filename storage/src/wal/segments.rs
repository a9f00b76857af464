//! The WAL's segment files: consecutively numbered `<number>.wal` files, the `<number>.index` files of the full ones,
//! and `spare`, a file kept for reuse.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::error::StorageError;
use crate::files;
use crate::header::DataDirId;

const EXTENSION: &str = ".wal";
const SPARE: &str = "spare";

/// Returns the initial checksum for a segment, so that frames from another segment or data directory are not valid in
/// it.
pub(super) fn seed(dir: DataDirId, segment: u32) -> u32 {
    let mut hash = crc32fast::Hasher::new();
    hash.update(&dir.0);
    hash.update(&segment.to_be_bytes());
    hash.finalize()
}

/// The segment files of a WAL.
#[derive(Clone, Debug)]
pub(crate) struct Segments {
    dir: PathBuf,
}

impl Segments {
    pub(crate) fn in_dir(dir: PathBuf) -> Self {
        Self { dir }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn path(&self, number: u32) -> PathBuf {
        self.dir.join(format!("{number}{EXTENSION}"))
    }

    fn index_path(&self, number: u32) -> PathBuf {
        self.dir.join(format!("{number}.index"))
    }

    pub(super) fn read_index(&self, number: u32) -> Option<Vec<u8>> {
        fs::read(self.index_path(number)).ok()
    }

    /// A failure only makes the next start slower.
    pub(super) fn write_index(&self, number: u32, bytes: &[u8]) {
        _ = fs::write(self.index_path(number), bytes);
    }

    /// Removes a segment's index file, if it has one. The next start then reads the segment, if that still exists.
    pub(super) fn remove_index(&self, number: u32) {
        _ = fs::remove_file(self.index_path(number));
    }

    /// Returns the segment numbers, in order.
    pub(crate) fn numbers(&self) -> Result<Vec<u32>, StorageError> {
        let listed = fs::read_dir(&self.dir).map_err(StorageError::io("list", &self.dir))?;
        let mut numbers = Vec::new();
        for item in listed {
            let name = item.map_err(StorageError::io("list", &self.dir))?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(EXTENSION));
            numbers.extend(number.and_then(|number| number.parse::<u32>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Durably creates a segment file, reusing the spare if there is one. Its existing contents are ignored.
    pub(crate) fn create(&self, number: u32) -> Result<(File, u64), StorageError> {
        let (path, spare) = (self.path(number), self.dir.join(SPARE));
        match fs::rename(&spare, &path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(StorageError::io("rename", &spare)(error)),
        }
        let open = File::options().create(true).truncate(false).read(true).write(true).open(&path);
        let file = open.map_err(StorageError::io("create", &path))?;
        let length = file.metadata().map_err(StorageError::io("stat", &path))?.len();
        // Sync before writing: a file that could reappear under its old name must still have its old contents.
        files::sync_dir(&self.dir)?;
        Ok((file, length))
    }

    /// Durably removes a segment.
    pub(crate) fn remove(&self, number: u32) -> Result<(), StorageError> {
        self.remove_index(number);
        let path = self.path(number);
        fs::remove_file(&path).map_err(StorageError::io("remove", &path))?;
        files::sync_dir(&self.dir)
    }

    /// Removes the spare, if there is one. This is durable once the next segment is created.
    pub(crate) fn remove_spare(&self) -> Result<(), StorageError> {
        let spare = self.dir.join(SPARE);
        match fs::remove_file(&spare) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(StorageError::io("remove", &spare)),
        }
    }

    /// Removes a segment that is no longer needed, or keeps it as the spare.
    pub(crate) fn discard(&self, number: u32) -> Result<(), StorageError> {
        self.remove_index(number);
        let (path, spare) = (self.path(number), self.dir.join(SPARE));
        if spare.exists() {
            fs::remove_file(&path).map_err(StorageError::io("remove", &path))
        } else {
            fs::rename(&path, &spare).map_err(StorageError::io("rename", &path))
        }
    }
}
