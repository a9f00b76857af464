//! Tests that everything acknowledged as durable survives a power loss, and that no recovered data is wrong.
//!
//! A child process writes and replaces entries of 200 B, 24 KB and 256 KB, votes, purges, snapshots and records as fast
//! as it can, and prints each acknowledgement. It is killed at a random time, and all unsynced writes are rolled back.
//! `POWERCUT_CYCLES` sets the number of cycles, and `SEED` reproduces a run.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod common;
#[path = "../../tests/faults/library.rs"]
mod library;
#[path = "../../tests/faults/powercut.rs"]
mod powercut;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serverv2_storage::{
    DataDir, LogStore, PurgedPosition, RecordStore, SnapshotStore, StorageError,
};

use self::common::{TestEntry, from_env, waiter};
use self::powercut::PowerCut;

const CYCLES: u64 = 6;
const SIZES: [usize; 3] = [200, 24 * 1024, 256 * 1024];
/// Set in the child process, to the directory that it writes to.
const CHILD: &str = "POWERCUT_CHILD_DIR";

/// Returns the entry that finally has this index.
fn final_entry(index: u64) -> TestEntry {
    TestEntry::filled(index, SIZES[(index % 3) as usize], index as u8)
}

/// Returns an entry that is later replaced.
fn replaced_entry(index: u64) -> TestEntry {
    TestEntry::filled(index, SIZES[(index % 3) as usize], !index as u8)
}

/// The writes that the child saw acknowledged as durable.
#[derive(Debug, Default)]
struct Acknowledged {
    entry: Option<u64>,
    vote: u64,
    snapshot: u64,
    records: u64,
}

#[test]
fn acknowledged_writes_survive_power_loss() {
    let cycles = from_env("POWERCUT_CYCLES").unwrap_or(CYCLES);
    let outcome = cut_power(cycles, false);
    println!("{cycles} power cuts: {outcome:?}");
    assert_eq!(outcome.lost, None);
    assert!(outcome.rolled_back > 0, "no unsynced write was rolled back");
}

#[test]
fn fake_sync_is_detected() {
    let outcome = cut_power(3, true);
    assert!(outcome.lost.is_some(), "the loss of all writes was not detected: {outcome:?}");
}

#[derive(Debug, Default)]
struct Outcome {
    /// Number of entries acknowledged as durable.
    entries: u64,
    /// Number of directory entries and files that were rolled back.
    rolled_back: usize,
    /// Description of an acknowledged write that is missing.
    lost: Option<String>,
}

fn cut_power(cycles: u64, fake_sync: bool) -> Outcome {
    let seed = from_env("SEED").unwrap_or_else(|| rand::rng().random());
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let power = PowerCut::new();
    let (mut acknowledged, mut outcome) = (Acknowledged::default(), Outcome::default());
    for _ in 0..cycles {
        let delay = Duration::from_micros(rng.random_range(5_000..400_000));
        // Also kill it while it opens the directory. With fake syncs, wait for at least one acknowledgement.
        let prefix = if fake_sync { "entry" } else { "" };
        write_for(prefix, delay, dir.path(), &power, fake_sync, &mut acknowledged);
        outcome.rolled_back += power.roll_back(dir.path());
        outcome.entries = acknowledged.entry.map_or(0, |last| last + 1);
        outcome.lost = check(dir.path(), &acknowledged).err();
        if outcome.lost.is_some() {
            break;
        }
    }
    outcome
}

/// Lets the child write for `delay` after its first line that starts with `prefix`, then kills it.
fn write_for(
    prefix: &str,
    delay: Duration,
    dir: &Path,
    power: &PowerCut,
    fake_sync: bool,
    acknowledged: &mut Acknowledged,
) {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "child_that_writes_until_it_is_killed", "--nocapture"]);
    child.env(CHILD, dir).envs(power.env(dir)).stdout(Stdio::piped());
    if fake_sync {
        child.env("POWERCUT_LIES", "1");
    }
    let mut child = child.spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let (sender, receiver) = mpsc::channel();
    let reader = std::thread::spawn(move || {
        lines.map_while(Result::ok).for_each(|line| sender.send(line).unwrap());
    });
    let mut all = Vec::new();
    while let Ok(line) = receiver.recv_timeout(Duration::from_secs(20)) {
        let matches_prefix = line.starts_with(prefix);
        all.push(line);
        if matches_prefix {
            break;
        }
    }
    std::thread::sleep(delay);
    child.kill().unwrap();
    child.wait().unwrap();
    reader.join().unwrap();
    all.extend(receiver.iter());
    for line in all {
        let Some((what, number)) = line.rsplit_once(' ') else { continue };
        let Ok(number) = number.parse() else { continue };
        match what {
            "entry" => acknowledged.entry = acknowledged.entry.max(Some(number)),
            "vote" => acknowledged.vote = acknowledged.vote.max(number),
            "snapshot" => acknowledged.snapshot = acknowledged.snapshot.max(number),
            "records" => acknowledged.records = acknowledged.records.max(number),
            _ => {}
        }
    }
}

/// Opens the directory as a node does, and returns an error for anything missing or wrong.
fn check(path: &Path, acknowledged: &Acknowledged) -> Result<(), String> {
    let text = |error: StorageError| error.to_string();
    let ensure = |is_valid: bool, what: String| if is_valid { Ok(()) } else { Err(what) };
    let mut dir = DataDir::open(path, 1).map_err(text)?;
    let log = LogStore::<TestEntry>::open(&mut dir).map_err(text)?;
    let vote = log.vote().map_or(0, |vote| u64::from_be_bytes(vote.try_into().unwrap()));
    ensure(vote >= acknowledged.vote, format!("vote {vote}, {acknowledged:?}"))?;
    let range = log.range();
    ensure(
        acknowledged.entry.is_none_or(|last| range.end > last),
        format!("{range:?}, {acknowledged:?}"),
    )?;
    for read in log.read(range, usize::MAX).map_err(text)? {
        let is_last = acknowledged.entry.is_none_or(|last| read.index > last);
        let is_valid =
            read == final_entry(read.index) || is_last && read == replaced_entry(read.index);
        ensure(is_valid, format!("entry {} was changed", read.index))?;
    }
    let snapshots = SnapshotStore::open(&dir).map_err(text)?;
    ensure(
        snapshots.position() >= acknowledged.snapshot,
        format!("the snapshot is missing, {acknowledged:?}"),
    )?;
    if let Some(file) = snapshots.current() {
        let body = file.read().map_err(text)?;
        ensure(body == final_entry(snapshots.position()).bytes, "the snapshot was changed".into())?;
    }
    let base = RecordStore::open(&dir, 0).map_err(text)?.active();
    let newest = base.position();
    ensure(newest >= acknowledged.records, format!("records {newest}, {acknowledged:?}"))?;
    for record in base.iter() {
        let (key, value) = record.map_err(text)?;
        let written = u64::from_be_bytes(value[..8].try_into().unwrap());
        let is_valid = key == record_key(written) && value == record_value(written);
        ensure(is_valid, format!("record {written} was changed"))?;
    }
    let found = base.get(&record_key(newest)).map_err(text)?;
    ensure(
        newest == 0 || found.is_some(),
        format!("the records are at {newest}, but that record is missing"),
    )
}

fn record_key(position: u64) -> Vec<u8> {
    format!("key-{:03}", position % 50).into_bytes()
}

fn record_value(position: u64) -> Vec<u8> {
    let size = [10, 4_000, 30_000][(position % 3) as usize];
    let mut value = position.to_be_bytes().to_vec();
    value.resize(size.max(8), position as u8);
    value
}

#[test]
fn child_that_writes_until_it_is_killed() {
    let Some(path) = std::env::var_os(CHILD) else { return };
    let mut dir = DataDir::open(Path::new(&path), 1).unwrap();
    let log = LogStore::<TestEntry>::open(&mut dir).unwrap();
    let snapshots = SnapshotStore::open(&dir).unwrap();
    let records = RecordStore::open(&dir, 0).unwrap();
    println!();
    let found = log.read(log.range(), usize::MAX).unwrap();
    if let Some(wrong) = found.iter().find(|found| **found != final_entry(found.index)) {
        log.truncate_from(wrong.index).unwrap();
    }
    let first = log.range().end.max(log.purged().map_or(0, |purged| purged.index + 1));
    let mut position = records.active().position();
    for index in first..u64::MAX {
        let (entry_done, until_entry) = waiter();
        let (vote_done, until_vote) = waiter();
        if index % 4 == 1 {
            // Simulate a follower whose entries are overwritten by the next leader.
            log.append(vec![replaced_entry(index), replaced_entry(index + 1)], Box::new(|_| {}))
                .unwrap();
            if index % 8 == 1 {
                std::thread::sleep(Duration::from_millis(2));
            }
            log.truncate_from(index).unwrap();
        }
        log.append(vec![final_entry(index)], entry_done).unwrap();
        log.save_vote((index + 1).to_be_bytes().to_vec(), vote_done).unwrap();
        log.save_committed(index.to_be_bytes().to_vec()).unwrap();
        until_entry();
        println!("entry {index}");
        until_vote();
        println!("vote {index}");
        if index % 7 == 6 {
            log.purge(PurgedPosition { index: index - 5, meta: Vec::new() }).unwrap();
        }
        if index % 5 == 0 && index > 0 {
            snapshots.save(index, b"meta", &final_entry(index).bytes[..]).unwrap();
            println!("snapshot {index}");
        }
        position += 1;
        let (key, value) = (record_key(position), record_value(position));
        records.active().redo(position, [(&key[..], Some(&value[..]))].into_iter()).unwrap();
        println!("records {position}");
        records.merge_next().unwrap();
    }
}
