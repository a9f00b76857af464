//! The on-disk format of a snapshot, and its reader.
//!
//! ```text
//! "SV2SNAP1"
//! dir:     id of the data directory, 16 bytes
//! meta:    length u32, crc32 u32, bytes
//! chunks:  length u32 (1 to 256 KiB), crc32 u32, bytes   (repeated)
//! end:     0 u32, crc32 of all chunks' bytes u32, their length u64
//! ```
//!
//! All numbers are big-endian. A reader returns a chunk only after verifying its checksum, and reports the end only
//! after verifying the overall checksum. A truncated file, or one with trailing data, is corrupt.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::StorageError;
use crate::header::DataDirId;

const MAGIC: &[u8; 8] = b"SV2SNAP1";
const DIR_BYTES: usize = 16;
/// Maximum size of a chunk, in bytes.
const CHUNK_BYTES_MAX: usize = 256 * 1024;
/// Maximum size of a snapshot's metadata, in bytes.
const META_BYTES_MAX: usize = 1024 * 1024;

/// A complete snapshot. It stays readable while this is held, even after a newer one has replaced it.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    pub(crate) file: Arc<File>,
    pub(crate) dir: Arc<Path>,
    pub(crate) name: Arc<str>,
    pub(crate) meta: Arc<[u8]>,
}

impl SnapshotFile {
    /// Returns the metadata that was saved with the snapshot.
    pub fn meta(&self) -> &[u8] {
        &self.meta
    }

    /// Returns the file name in the snapshots directory.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the file's path.
    pub fn path(&self) -> PathBuf {
        self.dir.join(&*self.name)
    }

    /// Returns whether both handles refer to the same open file.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.file, &other.file)
    }

    /// Returns a reader for the body, from its start. Any number of readers can be used concurrently.
    pub fn reader(&self) -> SnapshotReader {
        SnapshotReader {
            file: FileCursor { file: Arc::clone(&self.file), at: self.body_offset() },
            chunk: Vec::new(),
            consumed: 0,
            hash: crc32fast::Hasher::new(),
            length: 0,
            ended: false,
        }
    }

    /// Reads the whole body.
    pub fn read(&self) -> Result<Vec<u8>, StorageError> {
        let mut body = Vec::new();
        self.reader().read_to_end(&mut body).map_err(|error| self.damaged(&error))?;
        Ok(body)
    }

    /// Converts an error of [`Self::reader`].
    pub fn damaged(&self, error: &io::Error) -> StorageError {
        damaged(&self.path(), error)
    }

    fn body_offset(&self) -> u64 {
        (MAGIC.len() + DIR_BYTES + 8 + self.meta.len()) as u64
    }

    /// Reads and verifies a file's header.
    pub(crate) fn open(
        file: File,
        id: DataDirId,
        dir: &Path,
        name: Arc<str>,
    ) -> Result<Self, StorageError> {
        let file = Arc::new(file);
        let mut at = FileCursor { file: Arc::clone(&file), at: 0 };
        let meta = read_meta(&mut at, id).map_err(|error| damaged(&dir.join(&*name), &error))?;
        Ok(Self { file, dir: dir.into(), name, meta: meta.into() })
    }
}

pub(crate) fn damaged(path: &Path, error: &io::Error) -> StorageError {
    StorageError::Corrupt(format!("cannot read the snapshot {}: {error}", path.display()))
}

/// Writes a snapshot's bytes. The caller must sync and rename the file.
pub(crate) fn write(
    mut file: impl Write,
    id: DataDirId,
    meta: &[u8],
    mut body: impl Read,
) -> Result<(), io::Error> {
    if meta.len() > META_BYTES_MAX {
        return Err(io::Error::other("the snapshot's metadata is too large"));
    }
    file.write_all(MAGIC)?;
    file.write_all(&id.0)?;
    write_frame(&mut file, meta)?;
    let mut hash = crc32fast::Hasher::new();
    let mut length = 0;
    let mut chunk = Vec::with_capacity(CHUNK_BYTES_MAX);
    loop {
        chunk.clear();
        (&mut body).take(CHUNK_BYTES_MAX as u64).read_to_end(&mut chunk)?;
        if chunk.is_empty() {
            break;
        }
        hash.update(&chunk);
        length += chunk.len() as u64;
        write_frame(&mut file, &chunk)?;
    }
    file.write_all(&0u32.to_be_bytes())?;
    file.write_all(&hash.finalize().to_be_bytes())?;
    file.write_all(&length.to_be_bytes())
}

fn write_frame(file: &mut impl Write, bytes: &[u8]) -> Result<(), io::Error> {
    let length = u32::try_from(bytes.len()).expect("frames are bounded");
    file.write_all(&length.to_be_bytes())?;
    file.write_all(&crc32fast::hash(bytes).to_be_bytes())?;
    file.write_all(bytes)
}

fn read_meta(file: &mut FileCursor, id: DataDirId) -> Result<Vec<u8>, io::Error> {
    let mut magic = [0; MAGIC.len()];
    file.read_exact(&mut magic)?;
    if &magic != MAGIC {
        return Err(io::Error::other("unknown snapshot format"));
    }
    let mut dir = [0; DIR_BYTES];
    file.read_exact(&mut dir)?;
    if dir != id.0 {
        return Err(io::Error::other("it belongs to another data directory"));
    }
    let length = read_u32(file)?;
    read_checked(file, length, META_BYTES_MAX)
}

fn read_checked(file: &mut FileCursor, length: u32, max: usize) -> Result<Vec<u8>, io::Error> {
    let crc = read_u32(file)?;
    if length as usize > max {
        return Err(io::Error::other("a length field is corrupt"));
    }
    let mut bytes = vec![0; length as usize];
    file.read_exact(&mut bytes)?;
    if crc32fast::hash(&bytes) == crc {
        Ok(bytes)
    } else {
        Err(io::Error::other("checksum mismatch"))
    }
}

fn read_u32(file: &mut FileCursor) -> Result<u32, io::Error> {
    let mut bytes = [0; 4];
    file.read_exact(&mut bytes)?;
    Ok(u32::from_be_bytes(bytes))
}

/// A read cursor in a file that is shared with other readers.
struct FileCursor {
    file: Arc<File>,
    at: u64,
}

impl Read for FileCursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// Reads a snapshot's body and verifies it incrementally.
pub struct SnapshotReader {
    file: FileCursor,
    chunk: Vec<u8>,
    consumed: usize,
    hash: crc32fast::Hasher,
    length: u64,
    ended: bool,
}

impl SnapshotReader {
    /// Reads the next chunk. Leaves the buffer empty at the end.
    fn next_chunk(&mut self) -> Result<(), io::Error> {
        self.chunk.clear();
        self.consumed = 0;
        let length = read_u32(&mut self.file)?;
        if length > 0 {
            self.chunk = read_checked(&mut self.file, length, CHUNK_BYTES_MAX)?;
            self.hash.update(&self.chunk);
            self.length += u64::from(length);
            return Ok(());
        }
        let crc = read_u32(&mut self.file)?;
        let mut total = [0; 8];
        self.file.read_exact(&mut total)?;
        let is_intact =
            crc == self.hash.clone().finalize() && u64::from_be_bytes(total) == self.length;
        if !is_intact || self.file.read(&mut [0])? != 0 {
            return Err(io::Error::other("the overall checksum or length does not match"));
        }
        self.ended = true;
        Ok(())
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.consumed == self.chunk.len() && !self.ended {
            self.next_chunk()?;
        }
        let rest = &self.chunk[self.consumed..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.consumed += count;
        Ok(count)
    }
}
