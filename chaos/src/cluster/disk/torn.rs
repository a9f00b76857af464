//! Torn writes: a power cut leaves a prefix of a write on disk, and the rest of that range unchanged.
//!
//! The kernel writes pages in any order, so the earlier unsynced writes to the same file are either all kept or all
//! lost.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

/// Sector size. Disks write whole sectors, but the layers above them can tear at any byte.
const SECTOR: u64 = 512;
/// Size of a record in the write journal: inode, offset and length.
const RECORD_BYTES: usize = 24;

/// An unsynced write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UnsyncedWrite {
    /// Path relative to the data directory.
    file: PathBuf,
    offset: u64,
    bytes: Vec<u8>,
}

/// Returns the dead process's unsynced writes, in order.
pub(super) fn unsynced(image: &Path, dir: &Path) -> io::Result<Vec<UnsyncedWrite>> {
    let order = fs::read(image.join("writes").join("order"))?;
    let mut pending: Vec<[u64; 3]> = Vec::new();
    for record in order.as_chunks::<RECORD_BYTES>().0 {
        let mut numbers = record.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
        let mut number = || numbers.next().unwrap_or_default();
        let (inode, offset, length) = (number(), number(), number());
        if length == 0 {
            pending.retain(|[file_inode, ..]| *file_inode != inode);
        } else {
            pending.push([inode, offset, length]);
        }
    }
    let mut files = Vec::new();
    files_below(dir, &mut files)?;
    let mut writes = Vec::new();
    for [inode, offset, length] in pending {
        // Skip files that have been unlinked: none of their data is restored.
        let Some((_, path)) = files.iter().find(|(file_inode, _)| *file_inode == inode) else {
            continue;
        };
        let mut bytes = vec![0; usize::try_from(length).unwrap_or_default()];
        let read = File::open(path)?.read_at(&mut bytes, offset)?;
        bytes.truncate(read);
        let file = path.strip_prefix(dir).unwrap_or(path).to_owned();
        writes.push(UnsyncedWrite { file, offset, bytes });
    }
    Ok(writes)
}

fn files_below(dir: &Path, files: &mut Vec<(u64, PathBuf)>) -> io::Result<()> {
    for item in fs::read_dir(dir)? {
        let (path, metadata) = item.and_then(|item| Ok((item.path(), item.metadata()?)))?;
        if metadata.is_dir() {
            files_below(&path, files)?;
        } else if metadata.is_file() {
            files.push((metadata.ino(), path));
        }
    }
    Ok(())
}

/// Writes a prefix of the last tearable write into a directory that has been rolled back. Returns a description of it.
pub(super) fn tear(
    dir: &Path,
    writes: &[UnsyncedWrite],
    rng: &mut ChaCha8Rng,
) -> io::Result<Option<String>> {
    for (number, write) in writes.iter().enumerate().rev() {
        let Some(tear_offset) = choose_tear_offset(dir, write, rng)? else { continue };
        let same_file_writes = writes[..number].iter().filter(|before| before.file == write.file);
        let keeps_earlier_writes = rng.random_bool(0.5);
        let file = File::options().write(true).open(dir.join(&write.file))?;
        let mut earlier_writes = 0;
        for before in same_file_writes.filter(|_| keeps_earlier_writes) {
            file.write_all_at(&before.bytes, before.offset)?;
            earlier_writes += 1;
        }
        file.write_all_at(&write.bytes[..tear_offset], write.offset)?;
        let (name, offset, length) = (write.file.display(), write.offset, write.bytes.len());
        let description = format!(
            "{tear_offset} of {length} bytes at {offset} of {name}, after {earlier_writes} earlier writes"
        );
        return Ok(Some(description));
    }
    Ok(None)
}

/// Chooses how many bytes survive, so that some but not all of the changed bytes are kept.
fn choose_tear_offset(
    dir: &Path,
    write: &UnsyncedWrite,
    rng: &mut ChaCha8Rng,
) -> io::Result<Option<usize>> {
    let Ok(file) = File::open(dir.join(&write.file)) else { return Ok(None) };
    let mut before = vec![0; write.bytes.len()];
    let read = file.read_at(&mut before, write.offset)?;
    let differs = |offset: &usize| *offset >= read || before[*offset] != write.bytes[*offset];
    let (first, last) = ((0..before.len()).find(differs), (0..before.len()).rfind(differs));
    let (Some(first), Some(last)) = (first, last) else { return Ok(None) };
    let anywhere: Vec<usize> = (first + 1..=last).collect();
    let is_between_sectors =
        |tear_offset: &&usize| (write.offset + **tear_offset as u64).is_multiple_of(SECTOR);
    let between: Vec<usize> = anywhere.iter().filter(is_between_sectors).copied().collect();
    let offsets = if between.is_empty() || rng.random_bool(0.5) { anywhere } else { between };
    Ok((!offsets.is_empty()).then(|| offsets[rng.random_range(0..offsets.len())]))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const BEFORE: [u8; 10] = [1; 10];

    /// Creates a directory with one file, and returns both.
    fn dir() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().expect("create a directory");
        let file = dir.path().join("db");
        fs::write(&file, BEFORE).expect("write a file");
        (dir, file)
    }

    #[test]
    fn only_unsynced_writes_can_be_torn() {
        let ((image, _), (directory, file)) = (dir(), dir());
        let inode = fs::metadata(&file).expect("the file exists").ino();
        let order = [[inode, 0, 4], [inode, 0, 0], [inode, 4, 2], [inode + 1, 0, 9], [inode, 6, 9]];
        let order: Vec<u8> =
            order.into_iter().flatten().flat_map(|it: u64| it.to_ne_bytes()).collect();
        fs::create_dir(image.path().join("writes")).expect("create a directory");
        fs::write(image.path().join("writes").join("order"), order).expect("write a file");
        let writes = unsynced(image.path(), directory.path()).expect("read the unsynced writes");
        let ranges: Vec<_> = writes.iter().map(|it| (it.offset, it.bytes.len())).collect();
        assert_eq!(ranges, [(4, 2), (6, 4)]);
    }

    #[test]
    fn torn_write_keeps_some_but_not_all_new_bytes() {
        for seed in 0..50 {
            let (directory, path) = dir();
            let write = |offset, bytes: &[u8]| UnsyncedWrite {
                file: "db".into(),
                offset,
                bytes: bytes.to_vec(),
            };
            let writes = [write(0, &[2]), write(8, &[1, 3, 3, 3]), write(4, &[1; 4])];
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let description = tear(directory.path(), &writes, &mut rng).expect("tear a write");
            assert!(
                description.is_some_and(|description| description.contains("of 4 bytes at 8")),
                "the last write changes nothing"
            );
            let after = fs::read(path).expect("the file exists");
            assert_eq!(after[1..9], [1; 8], "an earlier write is either complete or absent");
            assert!(after.len() > 9 && after.len() < 12 && after[9..].iter().all(|it| *it == 3));
        }
    }
}
