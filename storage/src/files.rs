//! File helpers that are safe against power loss: a small file is replaced atomically and durably.

use std::fs::{self, DirBuilder, File};
use std::io::{Read, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use crate::error::StorageError;
use crate::permissions::PRIVATE_DIR;

/// Returns the free and the total bytes of the disk that holds a path. Some file systems do not report them.
pub fn free_and_total_bytes(path: &Path) -> Option<(u64, u64)> {
    let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
    Some((disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize)))
}

/// Replaces a small file atomically: writes and syncs a temporary file, renames it, and syncs the directory.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    replace_via(&path.with_extension("tmp"), path, bytes)
}

/// Like [`replace`], with the given temporary file, which must be in the same directory.
pub(crate) fn replace_via(temporary: &Path, path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    let mut file = File::create(temporary).map_err(StorageError::io("create", temporary))?;
    file.write_all(bytes).map_err(StorageError::io("write", temporary))?;
    file.sync_all().map_err(StorageError::io("sync", temporary))?;
    fs::rename(temporary, path).map_err(StorageError::io("rename", temporary))?;
    sync_dir(path.parent().unwrap_or_else(|| Path::new(".")))
}

/// Makes creations, renames and removals inside a directory durable.
pub(crate) fn sync_dir(path: &Path) -> Result<(), StorageError> {
    let dir = File::open(path).map_err(StorageError::io("open", path))?;
    dir.sync_all().map_err(StorageError::io("sync", path))
}

/// Durably creates a directory and its missing parents, for the owner alone.
pub(crate) fn create_dir(path: &Path) -> Result<(), StorageError> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        Some(_) | None => Path::new("."),
    };
    create_dir(parent)?;
    match DirBuilder::new().mode(PRIVATE_DIR).create(path) {
        Ok(()) => sync_dir(parent),
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        Err(error) => Err(StorageError::io("create", path)(error)),
    }
}

/// Durably removes a directory and its contents, if it exists.
pub(crate) fn remove_dir(path: &Path) -> Result<(), StorageError> {
    if !path.exists() {
        return Ok(());
    }
    fs::remove_dir_all(path).map_err(StorageError::io("remove", path))?;
    sync_dir(path.parent().unwrap_or_else(|| Path::new(".")))
}

/// Reads a file that is expected to be small. Returns `None` if it does not exist. A larger file is truncated to
/// `bytes_max`, which its checksum then reveals.
pub(crate) fn read_small(path: &Path, bytes_max: u64) -> Result<Option<Vec<u8>>, StorageError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StorageError::io("open", path)(error)),
    };
    let mut bytes = Vec::new();
    file.take(bytes_max).read_to_end(&mut bytes).map_err(StorageError::io("read", path))?;
    Ok(Some(bytes))
}

/// Logs that a damaged or missing file is written again.
pub(crate) fn warn_of_rewrite(path: &Path) {
    tracing::warn!(path = %path.display(), "rewriting a damaged file from memory");
}
