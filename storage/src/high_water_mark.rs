//! The high-water mark: a small file, separate from the WAL, that records how far the WAL has been written.
//!
//! ```text
//! two slots, 4096 bytes apart: directory id 16 bytes, number u64, crc32 u32
//! ```
//!
//! A log that has lost its end looks like one that never had it. So after each commit, and before it is acknowledged,
//! the WAL's frame count ([`crate::wal`]) is also written here. That needs no extra `fdatasync`: the number survives
//! `kill -9` in the page cache, and is synced at most once a second. After a power loss it may lag, so it is a lower
//! bound. A log that is behind its high-water mark has lost acknowledged writes.
//!
//! The slot that was synced last is not overwritten until the other one has been synced.

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::error::StorageError;
use crate::files;
use crate::header::DataDir;

const SLOT_BYTES: usize = 28;
const SLOT_OFFSETS: [u64; 2] = [0, 4096];
/// Minimum interval between syncs.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The open high-water mark file.
pub(crate) struct HighWaterMark {
    file: File,
    path: PathBuf,
    dir: [u8; 16],
    frame_count: u64,
    /// The slot to write next.
    slot: usize,
    synced: Instant,
}

impl HighWaterMark {
    /// Opens the high-water mark file. It is created for a new data directory, and if it is lost, because it holds no data.
    pub(crate) fn open(dir: &DataDir) -> Result<Self, StorageError> {
        let path = dir.high_water_mark_path();
        let id = dir.id().0;
        let mut found = if dir.is_new() { [None; 2] } else { read(&path, id)? };
        if found == [None; 2] {
            if !dir.is_new() {
                tracing::warn!(path = %path.display(), "replacing a missing or damaged high-water mark; a loss of the last writes would go unnoticed");
            }
            found = [Some(0); 2];
            let bytes = slot(id, 0);
            let mut contents = bytes.to_vec();
            contents.resize(SLOT_OFFSETS[1] as usize, 0);
            contents.extend_from_slice(&bytes);
            files::replace(&path, &contents)?;
        }
        let open = File::options().read(true).write(true).open(&path);
        let file = open.map_err(StorageError::io("open", &path))?;
        let newest = found[0].max(found[1]);
        let frame_count = newest.unwrap_or_default();
        // Keep writing to the newer slot, which may still be only in the page cache.
        let slot = if found[0] == newest { 0 } else { 1 };
        Ok(Self { file, path, dir: id, frame_count, slot, synced: Instant::now() })
    }

    /// Returns the lower bound of the WAL's frame count.
    pub(crate) fn frame_count(&self) -> u64 {
        self.frame_count
    }

    /// Records a frame count that is durable in the WAL.
    pub(crate) fn record(&mut self, frame_count: u64) -> Result<(), StorageError> {
        self.frame_count = frame_count;
        let written = self.file.write_all_at(&slot(self.dir, frame_count), SLOT_OFFSETS[self.slot]);
        written.map_err(StorageError::io("write", &self.path))?;
        if self.synced.elapsed() >= SYNC_INTERVAL { self.sync() } else { Ok(()) }
    }

    /// Makes the recorded count durable.
    pub(crate) fn sync(&mut self) -> Result<(), StorageError> {
        self.file.sync_data().map_err(StorageError::io("sync", &self.path))?;
        self.slot = 1 - self.slot;
        self.synced = Instant::now();
        Ok(())
    }
}

/// Returns the frame count in each valid slot.
fn read(path: &Path, dir: [u8; 16]) -> Result<[Option<u64>; 2], StorageError> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(2 * SLOT_OFFSETS[1]).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(StorageError::io("read", path)(error))
        }
        _ => Ok(SLOT_OFFSETS.map(|at| parse(dir, bytes.get(at as usize..)?.first_chunk()?))),
    }
}

fn slot(dir: [u8; 16], frame_count: u64) -> [u8; SLOT_BYTES] {
    let mut bytes = [0; SLOT_BYTES];
    bytes[..16].copy_from_slice(&dir);
    bytes[16..24].copy_from_slice(&frame_count.to_be_bytes());
    let crc = crc32fast::hash(&bytes[..24]);
    bytes[24..].copy_from_slice(&crc.to_be_bytes());
    bytes
}

fn parse(dir: [u8; 16], bytes: &[u8; SLOT_BYTES]) -> Option<u64> {
    let frame_count = u64::from_be_bytes(bytes[16..24].try_into().expect("eight bytes"));
    (slot(dir, frame_count) == *bytes).then_some(frame_count)
}
