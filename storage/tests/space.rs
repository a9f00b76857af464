//! Tests that disk usage stays bounded however long a node runs. The Raft log, records and snapshots together use at
//! most three times the size of the retained log and state, plus 64 MiB.
//!
//! The run ends once more than that bound has been written to each of the three parts. Nothing is compressed, so a part
//! that never frees space is certain to exceed the bound by itself. `SPACE_MIB` makes the run longer. Usage is printed
//! as it goes.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod common;

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serverv2_storage::{DataDir, LogStore, PurgedPosition, RecordStore, SnapshotStore};

use self::common::{TestEntry, filled, from_env, waiter};

const MIB: u64 = 1024 * 1024;
/// Number of entries between snapshots.
const SNAPSHOT_ENTRIES: u64 = 1_024;
/// Number of entries per append. Each append waits for the disk.
const BATCH: u64 = 128;
/// Number of log entries retained before a snapshot.
const RETAINED_ENTRIES: u64 = 1_500;
/// Number of records. Each snapshot changes most of them.
const RECORDS: u64 = 6_000;
/// Size of a snapshot, in bytes, excluding the records that it changes.
const STATE_MACHINE_BYTES: usize = 512 * 1024;
/// Number of snapshots between restarts.
const SNAPSHOTS_PER_RESTART: u64 = 12;

/// Returns an entry's size. Most entries are small, and a few are large.
fn size(index: u64) -> usize {
    match index {
        index if index % 512 == 0 => 256 * 1024,
        index if index % 32 == 0 => 24 * 1024,
        index => [200, 300, 250, 400, 200, 1_500, 700, 6_000][(index % 8) as usize],
    }
}

/// The open stores of a data directory, as on a node.
struct Stores {
    // The stores must be dropped before the directory's lock is released.
    log: LogStore<TestEntry>,
    snapshots: SnapshotStore,
    records: RecordStore,
    _dir: DataDir,
}

impl Stores {
    fn open(path: &Path) -> Self {
        let mut dir = DataDir::open(path, 1).unwrap();
        Self {
            log: LogStore::open(&mut dir).unwrap(),
            snapshots: SnapshotStore::open(&dir).unwrap(),
            records: RecordStore::open(&dir, 0).unwrap(),
            _dir: dir,
        }
    }

    fn append(&self, index: u64, count: u64) -> u64 {
        let entries =
            (index..index + count).map(|index| TestEntry::filled(index, size(index), index as u8));
        let (done, until_done) = waiter();
        self.log.append(entries.collect(), done).unwrap();
        until_done();
        (index..index + count).map(|index| size(index) as u64).sum()
    }

    /// Saves a snapshot with its changes, and advances the records to its position.
    fn snapshot(&self, number: u64, position: u64, written: &mut Written) {
        let changes = changes(number);
        let mut body = filled(STATE_MACHINE_BYTES, number as u8);
        changes.iter().for_each(|(key, value)| body.extend([&key[..], value].concat()));
        self.snapshots.save(position, b"meta", &body[..]).unwrap();
        let changes = changes.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        self.records.active().redo(position, changes).unwrap();
        self.records.active().compact().unwrap();
        written.snapshots += body.len() as u64;
        written.records += (body.len() - STATE_MACHINE_BYTES) as u64;
    }

    /// Returns the size of the readable entries, in bytes.
    fn kept_log(&self) -> u64 {
        self.log.range().map(|index| size(index) as u64).sum()
    }

    /// Returns the size of the snapshot and its records, in bytes.
    fn kept_state(&self) -> u64 {
        let records = self.records.active();
        let records =
            records.iter().map(|record| record.map(|(key, value)| key.len() + value.len()));
        let snapshot = self.snapshots.current().map_or(0, |file| file.read().unwrap().len());
        (snapshot + records.sum::<Result<usize, _>>().unwrap()) as u64
    }
}

/// Returns a snapshot's changes, spread across the key space.
fn changes(snapshot: u64) -> Vec<([u8; 8], Vec<u8>)> {
    let keys = (0..RECORDS).filter(|key| key % 10 != snapshot % 10);
    let value = |key: u64| filled(300 + (key % 100) as usize, (key ^ snapshot) as u8);
    keys.map(|key| (key.to_be_bytes(), value(key))).collect()
}

/// Returns the disk usage of a directory, in bytes.
fn disk_usage(path: &Path) -> u64 {
    let items = std::fs::read_dir(path).unwrap().map(|item| item.unwrap());
    items
        .map(|item| match item.file_type().unwrap().is_dir() {
            true => disk_usage(&item.path()),
            false => item.metadata().map_or(0, |metadata| metadata.blocks() * 512),
        })
        .sum()
}

/// Bytes written to each part.
#[derive(Default, Debug)]
struct Written {
    log: u64,
    records: u64,
    snapshots: u64,
}

impl Written {
    fn least(&self) -> u64 {
        self.log.min(self.records).min(self.snapshots)
    }
}

#[test]
fn disk_usage_stays_bounded_over_long_run() {
    let dir = tempfile::tempdir().unwrap();
    let mut stores = Stores::open(dir.path());
    let (mut written, mut index, mut peak) = (Written::default(), 1, 0);
    let longer = from_env("SPACE_MIB").unwrap_or_default() * MIB;
    for snapshot in 1.. {
        for _ in 0..SNAPSHOT_ENTRIES / BATCH {
            written.log += stores.append(index, BATCH);
            index += BATCH;
        }
        let position = index - 1;
        stores.snapshot(snapshot, position, &mut written);
        // Usage peaks here, just before the purge.
        let (kept_log, kept_state) = (stores.kept_log(), stores.kept_state());
        let bound = 3 * (kept_log + kept_state) + 64 * MIB;
        let [all, log, records, snapshots] =
            ["", "wal", "records", "snapshots"].map(|part| disk_usage(&dir.path().join(part)));
        peak = peak.max(all);
        println!(
            "{} MiB written, {} + {} retained, {} used: {} + {} + {}; {} allowed",
            written.least() / MIB,
            kept_log / MIB,
            kept_state / MIB,
            all / MIB,
            log / MIB,
            records / MIB,
            snapshots / MIB,
            bound / MIB,
        );
        assert!(all <= bound, "{} MiB used, {} allowed", all / MIB, bound / MIB);
        if written.least() > bound.max(longer) {
            break;
        }
        let purged = position.saturating_sub(RETAINED_ENTRIES);
        stores.log.purge(PurgedPosition { index: purged, meta: Vec::new() }).unwrap();
        if snapshot % SNAPSHOTS_PER_RESTART == 0 {
            drop(stores);
            stores = Stores::open(dir.path());
        }
    }
    println!("{} MiB at most; {written:?}", peak / MIB);
}
