//! Tests that a slow disk delays only durability: in-memory reads and writes never wait for a flush.
//!
//! A child process, on whose disk each sync takes an extra second, repeatedly snapshots its records and appends to
//! its Raft log while it reads. So at most times, one store is being written while the other is being flushed.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

#[expect(dead_code, reason = "shared with the other tests")]
mod common;
#[expect(dead_code, reason = "shared with the server's tests")]
#[path = "../../tests/faults/disk.rs"]
mod disk;
#[path = "../../tests/faults/library.rs"]
mod library;

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serverv2_storage::{DataDir, LogStore, RecordBase, RecordStore};

use self::common::{TestEntry, filled, waiter};
use self::disk::{DiskCondition, FaultyDisk};

/// Extra delay of each sync.
const SYNC_DELAY: Duration = Duration::from_secs(1);
const ROUNDS: u64 = 1;
const RECORDS: u64 = 500;
/// Set in the child process, to its directory on the slow disk.
const CHILD: &str = "SLOW_CHILD_DIR";

#[test]
fn only_durability_waits_for_slow_disk() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), FaultyDisk::new());
    let mut directory = DataDir::open(dir.path(), 1).unwrap();
    drop(LogStore::<TestEntry>::open(&mut directory).unwrap());
    redo(&RecordStore::open(&directory, 0).unwrap().active(), 1);
    drop(directory);
    disk.set_condition(DiskCondition::Slow(SYNC_DELAY.as_millis() as u32));
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "child_on_a_slow_disk", "--nocapture"]);
    child.env(CHILD, dir.path()).envs(disk.env(dir.path()));
    assert!(child.status().unwrap().success());
}

/// A snapshot that changes all records.
fn redo(base: &RecordBase, position: u64) {
    let changes: Vec<_> =
        (0..RECORDS).map(|number| (key(number), filled(300, position as u8))).collect();
    base.redo(position, changes.iter().map(|(key, value)| (&key[..], Some(&value[..])))).unwrap();
}

fn key(number: u64) -> Vec<u8> {
    format!("key-{number:04}").into_bytes()
}

#[test]
fn child_on_a_slow_disk() {
    let Some(path) = std::env::var_os(CHILD) else { return };
    let mut dir = DataDir::open(Path::new(&path), 1).unwrap();
    let log = LogStore::<TestEntry>::open(&mut dir).unwrap();
    let records = RecordStore::open(&dir, 0).unwrap();
    let base = records.active();
    let (done, appended) = (AtomicBool::new(false), AtomicU64::new(0));
    thread::scope(|threads| {
        threads.spawn(|| {
            let started = Instant::now();
            (2..2 + ROUNDS).for_each(|position| redo(&base, position));
            assert!(started.elapsed() > SYNC_DELAY * ROUNDS as u32, "the disk is slow");
            done.store(true, Ordering::Release);
        });
        threads.spawn(|| {
            while !done.load(Ordering::Acquire) {
                let index = appended.fetch_add(1, Ordering::AcqRel);
                let (on_durable, until_durable) = waiter();
                log.append(vec![TestEntry::filled(index, 300, 0)], on_durable).unwrap();
                until_durable();
            }
        });
        let (mut reads, mut longest) = (0, Duration::ZERO);
        while !done.load(Ordering::Acquire) {
            let started = Instant::now();
            assert!(base.get(&key(reads % RECORDS)).unwrap().is_some());
            assert_eq!(base.range(&key(10), &key(14), reads % 2 == 0).count(), 5);
            longest = longest.max(started.elapsed());
            reads += 1;
            thread::sleep(Duration::from_millis(1));
        }
        println!("{reads} reads, the longest took {longest:?}");
        assert!(longest < SYNC_DELAY / 2, "a read took {longest:?}: it waited for the disk");
    });
    // Each entry waits for its own sync, and for those queued before it.
    assert!(appended.into_inner() > 1, "the Raft log should be written concurrently");
}
