//! Tests of records that the database has lost or reverted, in a base that is too large to verify on opening.

use std::collections::BTreeMap;

use super::*;
use crate::header::DataDir;
use crate::records::progress::Progress;
use crate::records::split_value;

const COUNT: u32 = 1_200;
const DAMAGED: u32 = 600;

fn key(number: u32) -> Vec<u8> {
    format!("key-{number:06}").into_bytes()
}

fn value(version: u8) -> Vec<u8> {
    vec![version; 3_500]
}

fn write(
    base: &RecordBase,
    position: u64,
    numbers: std::ops::Range<u32>,
) -> Result<(), StorageError> {
    let (all, value): (Vec<_>, _) = (numbers.map(key).collect(), value(position as u8));
    base.redo(position, all.iter().map(|key| (&key[..], Some(&value[..]))))
}

/// Returns a closed data directory with records at position 1, after calling `change` on them.
fn dir_with_records(change: impl FnOnce(&RecordBase)) -> (tempfile::TempDir, DataDir) {
    let temporary = tempfile::tempdir().unwrap();
    let dir = DataDir::open(temporary.path(), 1).unwrap();
    let base = RecordStore::open(&dir, 0).unwrap().active();
    write(&base, 1, 0..COUNT).unwrap();
    change(&base);
    base.shared.sync().unwrap();
    (temporary, dir)
}

fn lose_record(base: &RecordBase) {
    base.table().remove(keys::record_piece(&key(DAMAGED), 0)).unwrap();
}

/// Stores a record that is valid in itself, but not part of the state.
fn insert_stray_record(base: &RecordBase, key: &[u8]) {
    let piece = split_value(key, &value(0)).unwrap().remove(0);
    base.table().insert(keys::record_piece(key, 0), piece).unwrap();
}

fn unverified(base: &RecordBase) -> usize {
    base.verification.state.lock().unverified.len()
}

fn verify_all(store: &RecordStore) -> Result<(), StorageError> {
    while store.verify_next()? {}
    Ok(())
}

/// Consumes records until the first error, and checks that none is wrong or skipped before it.
fn read_in_order(
    records: impl Iterator<Item = Result<KeyValue, StorageError>>,
    numbers: impl Iterator<Item = u32>,
) -> Result<(), StorageError> {
    for (record, number) in records.zip(numbers) {
        assert!(record? == (key(number), value(1)), "record {number}");
    }
    Ok(())
}

#[test]
fn opening_reads_no_records_and_a_read_verifies_one_range() {
    let (_temporary, dir) = dir_with_records(|_| {});
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    let count = base.verification.ranges().starts().count();
    assert!(count > 10);
    assert_eq!(unverified(&base), count);
    assert!(base.get(&key(DAMAGED)).unwrap() == Some(value(1)));
    assert_eq!(unverified(&base), count - 1);
    write(&base, 2, COUNT - 1..COUNT + 300).unwrap();
    assert_eq!(unverified(&base), count - 2);
    verify_all(&store).unwrap();
    assert_eq!(unverified(&base), 0);
}

#[test]
fn lost_record_fails_every_kind_of_access_and_the_next_open() {
    type Access = fn(&RecordStore, &DataDir) -> Result<(), StorageError>;
    let accesses: [Access; 9] = [
        |store, _| store.active().get(&key(DAMAGED)).map(drop),
        |store, _| read_in_order(store.active().iter(), 0..COUNT),
        |store, _| read_in_order(store.active().range(&key(0), &key(COUNT), false), 0..COUNT),
        |store, _| {
            read_in_order(store.active().range(&key(0), &key(COUNT), true), (0..COUNT).rev())
        },
        |store, _| read_in_order(store.active().range(&key(DAMAGED), &key(DAMAGED), false), 0..1),
        |store, _| {
            let mut stream = store.active().stream(1).unwrap();
            while !stream.next(10_000)?.is_empty() {}
            Ok(())
        },
        |store, _| write(&store.active(), 2, DAMAGED..DAMAGED + 1),
        |store, dir| store.rewrite(dir, &|| false).map(drop),
        |store, _| verify_all(store),
    ];
    let (_temporary, dir) = dir_with_records(lose_record);
    let saved_path = dir.records_path().join("ranges-0");
    let saved = std::fs::read(&saved_path).unwrap();
    for (at, access) in accesses.into_iter().enumerate() {
        std::fs::write(&saved_path, &saved).unwrap();
        let store = RecordStore::open(&dir, 0).unwrap();
        assert!(store.active().get(&key(0)).unwrap() == Some(value(1)));
        assert!(matches!(access(&store, &dir), Err(StorageError::Corrupt(_))), "{at}");
        assert!(store.failed().is_some() && store.active().get(&key(0)).is_err(), "{at}");
        assert!(!saved_path.exists(), "{at}");
    }
    assert!(matches!(RecordStore::open(&dir, 0), Err(StorageError::Corrupt(_))));
}

#[test]
fn stale_and_resurrected_records_are_never_returned() {
    for stray_key in [key(DAMAGED), key(COUNT)] {
        let (_temporary, dir) = dir_with_records(|base| insert_stray_record(base, &stray_key));
        let base = RecordStore::open(&dir, 0).unwrap().active();
        assert!(matches!(base.get(&stray_key), Err(StorageError::Corrupt(_))));
    }
}

#[test]
fn missing_or_outdated_ranges_are_rebuilt() {
    let (_temporary, dir) = dir_with_records(|_| {});
    let path = dir.records_path().join("ranges-0");
    let outdated = std::fs::read(&path).unwrap();
    let base = RecordStore::open(&dir, 0).unwrap().active();
    write(&base, 2, 0..5).unwrap();
    base.range_files().remove();
    drop(base);
    assert_eq!(unverified(&RecordStore::open(&dir, 0).unwrap().active()), 0);
    std::fs::write(&path, outdated).unwrap();
    assert_eq!(unverified(&RecordStore::open(&dir, 0).unwrap().active()), 0);
    let store = RecordStore::open(&dir, 0).unwrap();
    assert!(unverified(&store.active()) > 10);
    verify_all(&store).unwrap();
}

#[test]
fn interrupted_advance_is_completed_without_reading_all_records() {
    let (_temporary, dir) = dir_with_records(|base| {
        let (all, value): (Vec<_>, _) = ((0..5).map(key).collect(), value(2));
        let changes: BTreeMap<_, _> = all.iter().map(|key| (&key[..], Some(&value[..]))).collect();
        let ranges = base.ranges_after(&changes).unwrap();
        base.range_files().save_target(2, &ranges).unwrap();
        let before = *base.progress.lock();
        base.put_progress(Progress { target: Some((2, ranges.sum())), ..before }).unwrap();
        base.write(&changes.into_iter().take(2).collect::<Vec<_>>(), false).unwrap();
        lose_record(base);
    });
    let base = RecordStore::open(&dir, 0).unwrap().active();
    write(&base, 2, 0..5).unwrap();
    assert!(base.get(&key(4)).unwrap() == Some(value(2)));
    assert!(matches!(base.get(&key(DAMAGED)), Err(StorageError::Corrupt(_))));
}

#[test]
fn rewrite_leaves_no_removed_key_in_the_saved_ranges() {
    let (_temporary, dir) = dir_with_records(|_| {});
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    let start = base.verification.ranges().starts().nth(3).unwrap().clone();
    base.redo(2, std::iter::once((&start[1..], None))).unwrap();
    assert!(store.rewrite(&dir, &|| false).unwrap());
    write(&base, 3, 0..1).unwrap();
    for name in ["ranges-0", "ranges-0-target"] {
        let bytes = std::fs::read(dir.records_path().join(name)).unwrap();
        assert!(!bytes.windows(start.len()).any(|window| window == &start[..]), "{name}");
    }
    drop((base, store));
    verify_all(&RecordStore::open(&dir, 0).unwrap()).unwrap();
}
