//! Tests of the Raft log store, including kills, truncation and corruption.

use std::fs;
use std::io::{BufRead, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use super::*;

/// A test entry, encoded with its index first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TestEntry(pub(crate) u64, pub(crate) Vec<u8>);

impl Record for TestEntry {
    fn index(&self) -> u64 {
        self.0
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        Ok([&self.0.to_be_bytes()[..], &self.1].concat())
    }

    fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (index, rest) = bytes.split_first_chunk().ok_or("too short")?;
        Ok(Self(u64::from_be_bytes(*index), rest.to_vec()))
    }
}

/// Returns an entry whose size cycles through 200 bytes, 24 KiB and 256 KiB.
fn test_entry(index: u64) -> TestEntry {
    let length = [200, 24 * 1024, 256 * 1024, 200][(index % 4) as usize];
    TestEntry(index, (0..length).map(|at| (at as u64 * 31 + index) as u8).collect())
}

fn small_entry(index: u64) -> TestEntry {
    TestEntry(index, vec![index as u8; 20])
}

pub(super) fn open(dir: &Path) -> Result<LogStore<TestEntry>, StorageError> {
    // Cache only entries that are not yet durable, so that reads go to disk.
    LogStore::open_with(&mut DataDir::open(dir, 1)?, 0, 0, 0)
}

pub(super) fn wait(submit: impl FnOnce(WriteCallback) -> Result<(), StorageError>) {
    let (sender, receiver) = mpsc::channel();
    submit(Box::new(move |result| sender.send(result).unwrap())).unwrap();
    receiver.recv_timeout(Duration::from_secs(30)).unwrap().unwrap();
}

pub(super) fn append(log: &LogStore<TestEntry>, entries: impl Iterator<Item = TestEntry>) {
    wait(|done| log.append(entries.collect(), done));
}

pub(super) fn indexes(log: &LogStore<TestEntry>) -> Vec<u64> {
    log.read(0..u64::MAX, usize::MAX).unwrap().into_iter().map(|test_entry| test_entry.0).collect()
}

#[test]
fn entry_size_is_recorded_once_durable() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=40).map(test_entry));
    let counted = log.sizes().read();
    let filled: Vec<_> = counted.buckets.iter().filter(|(_, count)| *count > 0).collect();
    assert_eq!(filled, [&(256, 20), &(32 * 1024, 10)]);
    assert_eq!(counted.above, 10, "the index prefix pushes these above the largest bucket");
    let written = 20 * 200 + 10 * 24 * 1024 + 10 * 256 * 1024 + 40 * 8;
    assert_eq!(counted.sum, written);
}

#[test]
fn entries_of_all_sizes_survive_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=40).map(test_entry));
    wait(|done| log.save_vote(b"vote".to_vec(), done));
    log.save_committed(b"committed".to_vec()).unwrap();
    drop(log);
    let log = open(dir.path()).unwrap();
    assert_eq!(log.read(1..41, usize::MAX).unwrap(), (1..=40).map(test_entry).collect::<Vec<_>>());
    assert_eq!(log.vote().unwrap(), b"vote");
    assert_eq!(log.committed().unwrap(), b"committed");
}

#[test]
fn entry_is_readable_as_soon_as_append_returns() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    for index in 1..50 {
        log.append(vec![small_entry(index)], Box::new(|_| {})).unwrap();
        assert_eq!(log.read(index..index + 1, usize::MAX).unwrap(), [small_entry(index)]);
    }
}

#[test]
fn boot_count_increases_on_each_open() {
    let dir = tempfile::tempdir().unwrap();
    for boots in 1..5 {
        assert_eq!(open(dir.path()).unwrap().boots(), boots);
    }
}

#[test]
fn truncated_entries_are_replaced_by_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=12).map(test_entry));
    log.truncate_from(6).unwrap();
    assert_eq!(indexes(&log), [1, 2, 3, 4, 5]);
    append(&log, (6..=7).map(small_entry));
    drop(log);
    let log = open(dir.path()).unwrap();
    assert_eq!(indexes(&log), [1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(log.read(6..7, usize::MAX).unwrap(), [small_entry(6)]);
    log.truncate_from(1).unwrap();
    drop(log);
    assert!(indexes(&open(dir.path()).unwrap()).is_empty());
}

#[test]
fn purging_removes_the_start_across_files() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    let (last, middle) = (40, 23);
    append(&log, (0..=last).map(test_entry));
    let files = || fs::read_dir(dir.path().join("wal")).unwrap().count();
    let before = files();
    let purge = |index| PurgedPosition { index, meta: b"meta".to_vec() };
    log.purge(purge(middle)).unwrap();
    log.purge(purge(4)).unwrap();
    wait(|done| log.save_vote(b"vote".to_vec(), done));
    assert!(files() + 3 < before, "{} files remain of {before}", files());
    let left: Vec<u64> = (middle + 1..=last).collect();
    assert_eq!(indexes(&log), left);
    drop(log);
    let log = open(dir.path()).unwrap();
    assert_eq!(indexes(&log), left);
    assert_eq!(log.purged(), Some(purge(middle)));
    log.purge(purge(last + 100)).unwrap();
    assert!(indexes(&log).is_empty());
    append(&log, std::iter::once(small_entry(last + 101)));
    drop(log);
    assert_eq!(indexes(&open(dir.path()).unwrap()), [last + 101]);
}

#[test]
fn append_with_gap_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=3).map(small_entry));
    assert!(log.append(vec![small_entry(5)], Box::new(|_| {})).is_err());
}

#[test]
fn read_respects_byte_limit_but_returns_at_least_one_entry() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=9).map(test_entry));
    assert_eq!(log.read(1..10, 1).unwrap().len(), 1);
    assert_eq!(log.read(4..10, 1000).unwrap().len(), 1, "200 B, then 24 KiB do not fit");
}

#[test]
fn newest_entries_are_cached_and_older_ones_read_from_disk() {
    let dir = tempfile::tempdir().unwrap();
    let open =
        || LogStore::<TestEntry>::open_with(&mut DataDir::open(dir.path(), 1)?, 0, 5, 1 << 20);
    let log = open().unwrap();
    append(&log, (1..=20).map(small_entry));
    assert_eq!(log.state.lock().cache.range(), 16..21);
    assert_eq!(indexes(&log), (1..=20).collect::<Vec<_>>());
    drop(log);
    let log = open().unwrap();
    assert_eq!(log.state.lock().cache.range(), 16..21);
    assert_eq!(indexes(&log), (1..=20).collect::<Vec<_>>());
}

/// Returns the newest WAL file.
fn newest(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("wal")).unwrap().map(|item| item.unwrap().path());
    let number = |path: &PathBuf| path.file_stem()?.to_str()?.parse::<u32>().ok();
    files.filter(|path| number(path).is_some()).max_by_key(number).unwrap()
}

#[test]
fn torn_write_is_dropped_and_changed_byte_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    append(&open(dir.path()).unwrap(), (1..=6).map(small_entry));
    let path = newest(dir.path());
    let whole = fs::read(&path).unwrap();
    let used = whole.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    // Write part of another frame after the last one.
    let mut longer = whole.clone();
    longer[used + 40..used + 90].fill(7);
    longer[used..used + 9].copy_from_slice(&[0, 0, 0, 80, 1, 2, 3, 4, 2]);
    fs::write(&path, &longer).unwrap();
    let log = open(dir.path()).unwrap();
    assert_eq!(indexes(&log), [1, 2, 3, 4, 5, 6]);
    append(&log, std::iter::once(test_entry(7)));
    drop(log);
    assert_eq!(indexes(&open(dir.path()).unwrap()), [1, 2, 3, 4, 5, 6, 7]);

    for at in [0, 9, used / 2, used - 1] {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        fs::write(&path, &changed).unwrap();
        let error = open(dir.path()).map_or_else(|error| error, |log| log.damage().unwrap().0);
        assert!(matches!(error, StorageError::Corrupt(_)), "changed at {at}: {error}");
    }
}

#[test]
fn entry_corrupted_at_runtime_is_not_returned() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path()).unwrap();
    append(&log, (1..=4).map(small_entry));
    let path = newest(dir.path());
    let mut bytes = fs::read(&path).unwrap();
    let third = bytes.windows(20).position(|window| window == [3; 20]).unwrap();
    bytes[third] ^= 1;
    fs::write(&path, bytes).unwrap();
    let error = log.read(0..9, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("entry 3 is corrupt"), "{error}");
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for item in fs::read_dir(from).unwrap().map(|item| item.unwrap().path()) {
        fs::copy(&item, to.join(item.file_name().unwrap())).unwrap();
    }
}

#[test]
fn log_behind_its_high_water_mark_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    append(&open(dir.path()).unwrap(), (1..=3).map(small_entry));
    let (log, old) = (dir.path().join("wal"), dir.path().join("old"));
    copy(&log, &old);
    append(&open(dir.path()).unwrap(), std::iter::once(small_entry(4)));
    fs::remove_dir_all(&log).unwrap();
    fs::rename(&old, &log).unwrap();
    for _ in 0..2 {
        let error = open(dir.path()).err().unwrap();
        assert!(error.to_string().contains("has lost its most recent writes"), "{error}");
    }
    fs::remove_file(dir.path().join("witness")).unwrap();
    assert_eq!(indexes(&open(dir.path()).unwrap()), [1, 2, 3], "the mark alone holds no data");
}

#[test]
fn deleted_swapped_or_truncated_log_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    append(&open(dir.path()).unwrap(), (1..=9).map(test_entry));
    append(&open(other.path()).unwrap(), (1..=9).map(test_entry));
    let log = dir.path().join("wal");

    fs::rename(&log, dir.path().join("aside")).unwrap();
    let error = open(dir.path()).err().unwrap();
    assert!(error.to_string().contains("missing"), "{error}");

    fs::rename(other.path().join("wal"), &log).unwrap();
    let error = open(dir.path()).err().unwrap();
    assert!(error.to_string().contains("another data directory"), "{error}");

    fs::remove_dir_all(&log).unwrap();
    copy(&dir.path().join("aside"), &log);
    fs::remove_file(newest(dir.path())).unwrap();
    let error = open(dir.path()).err().unwrap();
    assert!(error.to_string().contains("has lost its most recent writes"), "{error}");

    fs::remove_dir_all(&log).unwrap();
    copy(&dir.path().join("aside"), &log);
    fs::File::options().write(true).open(log.join("1.wal")).unwrap().set_len(100).unwrap();
    let (_, error) = open(dir.path()).unwrap().damaged_entry().unwrap();
    assert!(error.to_string().contains("1.wal"), "{error}");
}

#[test]
fn wal_file_half_created_at_power_loss_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    append(&open(dir.path()).unwrap(), (1..=9).map(test_entry));
    let number = |path: &Path| path.file_stem().unwrap().to_str().unwrap().parse::<u32>().unwrap();
    for bytes in [Vec::new(), vec![0; 100], fs::read(dir.path().join("wal/1.wal")).unwrap()] {
        let next = number(&newest(dir.path())) + 1;
        fs::write(dir.path().join(format!("wal/{next}.wal")), bytes).unwrap();
        let log = open(dir.path()).unwrap();
        let last = log.range().end;
        append(&log, (last..last + 5).map(test_entry));
        drop(log);
        let log = open(dir.path()).unwrap();
        assert_eq!(
            log.read(0..last + 5, usize::MAX).unwrap(),
            (1..last + 5).map(test_entry).collect::<Vec<_>>()
        );
    }
}

const CHILD: &str = "SERVERV2_STORAGE_TEST_CHILD";

/// Not a test: the child process that the next test kills.
#[test]
fn child_that_appends_until_it_is_killed() {
    let Some(dir) = std::env::var_os(CHILD) else { return };
    let log = open(Path::new(&dir)).unwrap();
    let mut next = log.range().end.max(1);
    loop {
        append(&log, std::iter::once(test_entry(next)));
        println!("\nacknowledged {next}");
        std::io::stdout().flush().unwrap();
        next += 1;
    }
}

#[test]
fn acknowledged_entries_survive_kill_9() {
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = 0;
    for round in 0..5 {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "log_store::tests::child_that_appends_until_it_is_killed"])
            .args(["--nocapture", "--test-threads=1"])
            .env(CHILD, dir.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let target = acknowledged + 15 + round;
        for text in BufReader::new(child.stdout.take().unwrap()).lines() {
            if let Some(index) = text.unwrap().strip_prefix("acknowledged ") {
                acknowledged = index.parse().unwrap();
            }
            if acknowledged >= target {
                break;
            }
        }
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(acknowledged >= target, "the child exited before it was killed");

        let log = open(dir.path()).unwrap();
        let stored = log.read(0..u64::MAX, usize::MAX).unwrap();
        assert!(stored.len() as u64 >= acknowledged);
        assert!(
            stored.iter().eq((1..=stored.len() as u64).map(test_entry).collect::<Vec<_>>().iter())
        );
        acknowledged = stored.len() as u64;
    }
}
