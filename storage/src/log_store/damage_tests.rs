//! Tests that damage in the WAL is found and can be purged, and that no vote is lost with it.

use std::fs;
use std::path::Path;

use super::tests::{TestEntry, append, indexes, open, wait};
use super::*;

const LAST: u64 = 40;

/// Writes 16 entries to each of two segments, and the rest to a third. Each is followed by a vote.
fn filled(dir: &Path) -> LogStore<TestEntry> {
    let log = open(dir).unwrap();
    for index in 1..=LAST {
        log.append(vec![TestEntry(index, vec![index as u8; 17_000])], Box::new(drop)).unwrap();
        log.save_vote(vec![100 + index as u8; 40], Box::new(drop)).unwrap();
    }
    wait(|done| log.flush_purges(done));
    log
}

/// Changes a segment, given the offset of the first run of this byte.
fn change(dir: &Path, segment: u32, byte: u8, change: impl FnOnce(&mut Vec<u8>, usize)) {
    let path = dir.join(format!("wal/{segment}.wal"));
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.windows(40).position(|window| window == [byte; 40]).unwrap();
    change(&mut bytes, at);
    fs::write(path, bytes).unwrap();
}

/// Purges the damaged files, and checks that the rest survives a restart.
fn assert_is_repaired_by_purge(dir: &Path, log: LogStore<TestEntry>, segment: u32) {
    let (error, end) = log.damage().unwrap();
    assert!(error.to_string().contains(&format!("wal/{segment}.wal")), "{error}");
    log.purge(PurgedPosition { index: end - 1, meta: Vec::new() }).unwrap();
    wait(|done| log.flush_purges(done));
    assert!(log.damage().is_none() && !dir.join(format!("wal/{segment}.wal")).exists());
    append(&log, std::iter::once(TestEntry(LAST + 1, Vec::new())));
    drop(log);
    let log = open(dir).unwrap();
    assert_eq!(indexes(&log), (end..=LAST + 1).collect::<Vec<_>>());
    assert_eq!(log.vote(), Some(vec![100 + LAST as u8; 40]));
    assert!(log.damage().is_none());
}

#[test]
fn verification_finds_damage_in_any_frame_of_any_segment() {
    for (segment, byte) in [(1, 3), (2, 120), (3, 38), (3, 140)] {
        let dir = tempfile::tempdir().unwrap();
        let log = filled(dir.path());
        (0..3).for_each(|_| log.verify_next().unwrap());
        assert!(log.damage().is_none());
        change(dir.path(), segment, byte, |bytes, at| bytes[at + 20] ^= 1);
        (0..3).for_each(|_| log.verify_next().unwrap());
        assert_is_repaired_by_purge(dir.path(), log, segment);
    }
}

#[test]
fn log_opens_with_damaged_entries_and_reports_the_last() {
    type Damage = fn(&mut Vec<u8>, usize);
    let cases: [(u32, u8, Damage, u64); 6] = [
        (1, 3, |bytes, at| bytes[at] ^= 1, 3),
        (1, 3, |bytes, at| bytes[at..at + 40_000].fill(0), 16),
        (2, 20, |bytes, at| bytes.truncate(at), 32),
        (2, 20, |bytes, _| bytes[..100].fill(0), 32),
        (3, 38, |bytes, at| bytes[at..at + 4_096].fill(0), 38),
        // The frame's length.
        (3, 38, |bytes, at| bytes[at - 23] ^= 4, 38),
    ];
    for (segment, byte, damage, last_damaged) in cases {
        let dir = tempfile::tempdir().unwrap();
        drop(filled(dir.path()));
        change(dir.path(), segment, byte, damage);
        let _ = fs::remove_file(dir.path().join(format!("wal/{segment}.index")));
        // Opening removes nothing, because the caller may need those entries.
        drop(open(dir.path()).unwrap());
        assert!(dir.path().join("wal/1.wal").exists());
        let log = open(dir.path()).unwrap();
        assert_eq!(log.damaged_entry().unwrap().0, last_damaged);
        assert!(log.read(last_damaged..last_damaged + 1, 0).is_err());
        assert_is_repaired_by_purge(dir.path(), log, segment);
    }
}

#[test]
fn damaged_vote_in_the_newest_segment_is_never_skipped() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path()));
    change(dir.path(), 3, 138, |bytes, at| bytes[at] ^= 3);
    let error = open(dir.path()).err().unwrap();
    assert!(error.to_string().contains("3.wal is truncated or corrupt"), "{error}");
}

#[test]
fn one_wrong_bit_in_the_last_vote_or_the_newest_header_is_corrected() {
    let damages: [fn(&mut Vec<u8>, usize); 2] =
        [|bytes, at| bytes[at] ^= 1, |bytes, _| bytes[20] ^= 8];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        drop(filled(dir.path()));
        change(dir.path(), 3, 140, damage);
        let log = open(dir.path()).unwrap();
        assert_eq!((log.vote(), log.range().end), (Some(vec![140; 40]), LAST + 1));
        assert_is_repaired_by_purge(dir.path(), log, 3);
    }
}

#[test]
fn lost_newest_segment_is_named() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path()));
    change(dir.path(), 3, 140, |bytes, _| bytes[..100].fill(0));
    let error = || open(dir.path()).err().unwrap().to_string();
    assert!(error().contains("3.wal is truncated or corrupt at its start"), "{}", error());
    fs::remove_file(dir.path().join("wal/3.wal")).unwrap();
    assert!(error().contains("3.wal is missing"), "{}", error());
}

#[test]
fn damage_in_the_newest_segment_is_not_taken_for_its_end_without_the_mark() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path()));
    change(dir.path(), 3, 38, |bytes, at| bytes[at] ^= 1);
    fs::remove_file(dir.path().join("witness")).unwrap();
    let log = open(dir.path()).unwrap();
    assert_eq!((log.damaged_entry().unwrap().0, log.range().end), (38, LAST + 1));
}
