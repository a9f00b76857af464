//! Keeps a backup from filling a node's disk. A node that cannot write to its disk has to stop.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Space that is left for the Raft log to grow, in bytes.
const RESERVED_BYTES: u64 = 8 << 20;

/// Estimates the space that the node's next snapshot needs: as much as the last one, and the changes in the Raft log.
fn needed(data_dir: &Path) -> u64 {
    let dirs =
        ["snapshots", "wal"].into_iter().filter_map(|it| fs::read_dir(data_dir.join(it)).ok());
    let sizes = dirs.flatten().filter_map(|entry| Some(entry.ok()?.metadata().ok()?.len()));
    sizes.fold(RESERVED_BYTES, u64::saturating_add)
}

fn check_free(file: &File, needed: u64) -> io::Result<()> {
    let disk = rustix::fs::fstatvfs(file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    // Some file systems report no size at all.
    if free >= needed || disk.f_blocks == 0 {
        return Ok(());
    }
    let (free, needed) = (free >> 20, needed.div_ceil(1 << 20));
    let text =
        format!("the disk is full: {free} MiB of space is left, and the node needs {needed} MiB");
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Checks that the node can write the snapshot with which a backup starts. Blocks on disk I/O.
pub(super) fn check_snapshot(data_dir: &Path) -> io::Result<()> {
    // Only a write detects an exhausted quota or a lack of inodes. The next start deletes a leftover file.
    let path = data_dir.join("snapshots").join("probe");
    let mut probe = File::create(&path)?;
    let checked = check_free(&probe, needed(data_dir)).and_then(|()| probe.write_all(&[0; 4096]));
    let _ = fs::remove_file(&path);
    checked
}

/// A writer that fails with `StorageFull` instead of using the free space that a node on the same disk needs.
pub struct SparingWriter<'a> {
    file: &'a File,
    /// `None` if the node uses another disk.
    needed: Option<u64>,
}

impl<'a> SparingWriter<'a> {
    /// Wraps a file that may be on the same disk as the data directory.
    pub fn new(file: &'a File, data_dir: &Path) -> io::Result<Self> {
        let is_same_disk = file.metadata()?.dev() == fs::metadata(data_dir)?.dev();
        Ok(Self { file, needed: is_same_disk.then(|| needed(data_dir)) })
    }
}

impl Write for SparingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(needed) = self.needed {
            check_free(self.file, needed.saturating_add(bytes.len() as u64))?;
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
