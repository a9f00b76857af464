//! Keeps a backup from filling a node's disk. A node that cannot write to its disk has to stop.

use std::fs::{self, File};
use std::io::{self, Write};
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

/// Returns the free space of the data directory's disk. Some file systems do not report it.
fn free(data_dir: &Path) -> u64 {
    let disk = rustix::fs::statvfs(data_dir).ok().filter(|disk| disk.f_blocks > 0);
    disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn check_free(free: u64, needed: u64) -> io::Result<()> {
    if free >= needed {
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
    let checked =
        check_free(free(data_dir), needed(data_dir)).and_then(|()| probe.write_all(&[0; 4096]));
    let _ = fs::remove_file(&path);
    checked
}

/// A writer that fails with `StorageFull` before the node's disk fills up.
///
/// It watches the data directory, not its own target. A pipe, a bind mount or a subvolume does not reveal which disk the
/// bytes end up on.
pub struct SparingWriter<'a, W> {
    output: W,
    data_dir: &'a Path,
    /// Set at the first write, when the node has taken its snapshot.
    needed: Option<u64>,
}

impl<'a, W> SparingWriter<'a, W> {
    /// Wraps an output that may be on the same disk as the data directory.
    pub fn new(output: W, data_dir: &'a Path) -> Self {
        Self { output, data_dir, needed: None }
    }
}

impl<W: Write> Write for SparingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let free = free(self.data_dir);
        // If space is already short, a backup to another disk must still succeed.
        let at_start = || needed(self.data_dir).min(free.saturating_sub(RESERVED_BYTES / 2));
        let needed = *self.needed.get_or_insert_with(at_start);
        check_free(free.saturating_sub(bytes.len() as u64), needed).map_err(|error| {
            let dir = self.data_dir.display();
            let text = format!("{dir}: {error}; free up space, or back up to another disk");
            io::Error::new(error.kind(), text)
        })?;
        self.output.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}
