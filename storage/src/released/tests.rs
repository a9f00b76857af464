//! Tests of the migration from formats 1 and 2, as released versions wrote it, including crashes during the migration.

use std::fs;
use std::path::Path;

use super::database::Database;
use super::keys::{piece, segment_name};
use super::log::copy;
use super::progress::{Progress, RecordsChecksum};
use super::table::DatabaseKind;
use super::{chunks, keys};
use crate::header::DataDir;
use crate::high_water_mark::HighWaterMark;
use crate::log_store::tests::TestEntry;
use crate::log_store::{LogStore, Record as _};
use crate::records::{RecordBase, RecordStore};
use crate::values;
use crate::values::PurgedPosition;

/// Returns a test entry. Most are small. Every third spans several of the 4 KiB pieces in which format 1 stores an
/// entry (`chunks.rs`).
fn test_entry(index: u64) -> TestEntry {
    TestEntry(index, vec![index as u8; [20, 300, 24_000][(index % 3) as usize]])
}

const ENTRIES: std::ops::Range<u64> = 8_180..8_210;

fn purged() -> PurgedPosition {
    PurgedPosition { index: ENTRIES.start - 1, meta: b"meta".to_vec() }
}

/// Writes a data directory in format 1, as the release at commit 5f1cf36 does.
fn write(path: &Path) {
    let mut dir = DataDir::open(path, 1).unwrap();
    let mut high_water_mark = HighWaterMark::open(&dir).unwrap();
    let db = Database::open(&dir.log_path(), DatabaseKind::Log).unwrap();
    // Each entry's checksum is chained to the previous one's. `crc` is the latest checksum, and `base` is that of the
    // purged entry before the first; its value is arbitrary.
    let (mut crc, base) = (9, 9);
    for index in ENTRIES {
        let table = db.table(segment_name(keys::segment_of(index))).unwrap();
        let bytes = test_entry(index).encode().unwrap();
        for (number, part) in chunks::split(crc, &bytes).unwrap().into_iter().enumerate() {
            table.insert(piece(index, number as u16), part);
        }
        crc = chunks::chained_crc(crc, &bytes);
    }
    // The log's metadata, in the field order of `Tail`: its sequence number (70, as in the high-water mark below), the
    // number of times that the directory was opened (4), the index range, the two checksums and the Raft metadata.
    let mut tail = Vec::new();
    for number in [70, 4, ENTRIES.start, ENTRIES.end] {
        tail.extend_from_slice(&u64::to_be_bytes(number));
    }
    tail.extend([base, crc].into_iter().flat_map(u32::to_be_bytes));
    values::encode_metadata(Some(b"vote"), Some(b"committed"), Some(&purged()), &mut tail);
    let meta = db.table(keys::META).unwrap();
    meta.insert(keys::TAIL, tail);
    meta.insert(keys::DIR, &dir.id().0);
    db.flush();
    high_water_mark.record(70).unwrap();
    dir.set_ready().unwrap();
    dir.set_format(1).unwrap();
}

fn assert_intact(path: &Path, boots: u64) {
    let mut dir = DataDir::open(path, 1).unwrap();
    let log = LogStore::<TestEntry>::open(&mut dir).unwrap();
    assert_eq!(
        log.read(0..u64::MAX, usize::MAX).unwrap(),
        ENTRIES.map(test_entry).collect::<Vec<_>>()
    );
    assert_eq!(log.vote().unwrap(), b"vote");
    assert_eq!(log.committed().unwrap(), b"committed");
    assert_eq!((log.purged(), log.boots()), (Some(purged()), boots));
    assert!(!path.join("log").exists(), "the old log should be removed");
}

#[test]
fn format_1_dir_is_migrated_to_format_2_intact() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    (5..8).for_each(|boots| assert_intact(dir.path(), boots));
    assert!(fs::read_to_string(dir.path().join("header")).unwrap().contains("format=2"));
}

#[test]
fn interrupted_migration_is_restarted_or_finished() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    // Crash while the new files were being written: their contents are ignored.
    let directory = DataDir::open(dir.path(), 1).unwrap();
    copy(&directory).unwrap();
    let first = dir.path().join("wal/1.wal");
    fs::File::options().write(true).open(first).unwrap().set_len(5_000).unwrap();
    drop(directory);
    let log = tempfile::tempdir().unwrap();
    for item in ["db", "conf"] {
        fs::copy(dir.path().join("log").join(item), log.path().join(item)).unwrap();
    }
    assert_intact(dir.path(), 5);
    // Crash while the old log was being removed.
    fs::create_dir(dir.path().join("log")).unwrap();
    fs::copy(log.path().join("db"), dir.path().join("log/db")).unwrap();
    assert_intact(dir.path(), 6);
}

#[test]
fn corruption_is_reported_and_nothing_is_changed() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    {
        let db = Database::open(&dir.path().join("log"), DatabaseKind::Log).unwrap();
        let index = ENTRIES.start + 7;
        let table = db.table(segment_name(keys::segment_of(index))).unwrap();
        table.insert(piece(index, 0), &[7; 30]);
        db.flush();
    }
    for _ in 0..2 {
        let mut dir = DataDir::open(dir.path(), 1).unwrap();
        let error = LogStore::<TestEntry>::open(&mut dir).err().unwrap();
        assert!(error.to_string().contains("entry 8187 is corrupt"), "{error}");
    }
}

fn checksum(records: &[(&[u8], &[u8])]) -> RecordsChecksum {
    let mut sum = RecordsChecksum::default();
    records.iter().for_each(|(key, value)| sum.add(key, value));
    sum
}

const RECORDS: [(&[u8], &[u8]); 3] = [(b"a", b""), (b"b", &[7; 9_000]), (b"cc", b"value")];

/// Returns a data directory in format 2 whose generation 1 has the pieces of [`RECORDS`] that `is_kept` accepts.
fn with_records(path: &Path, progress: Progress, is_kept: fn(usize) -> bool) -> DataDir {
    let mut dir = DataDir::open(path, 1).unwrap();
    dir.set_ready().unwrap();
    dir.set_format(2).unwrap();
    let db = Database::open(&dir.records_path(), DatabaseKind::Records).unwrap();
    let (meta, table) =
        (db.table(keys::META).unwrap(), db.table(keys::generation_name(1)).unwrap());
    meta.insert(keys::DIR, &dir.id().0);
    meta.insert(keys::generation_position(1), progress.encode());
    for (key, value) in RECORDS {
        let pieces = chunks::split(chunks::NO_CRC, value).unwrap().into_iter().enumerate();
        for (at, piece) in pieces.filter(|(at, _)| is_kept(*at)) {
            table.insert(keys::record_piece(key, at), piece);
        }
    }
    db.flush();
    dir
}

fn assert_migrated(dir: &DataDir, position: u64) {
    let base = RecordStore::open(dir, 1).unwrap().active();
    let expected = RECORDS.map(|(key, value)| (key.to_vec(), value.to_vec()));
    assert!(base.iter().map(Result::unwrap).eq(expected));
    assert_eq!((base.position(), dir.format()), (position, 3));
    assert_eq!(fs::read_dir(dir.records_path()).unwrap().count(), 1, "sled's files are removed");
}

#[test]
fn records_are_migrated_even_after_an_interrupted_rewrite_and_migration() {
    let temporary = tempfile::tempdir().unwrap();
    let progress = Progress { position: 5, sum: checksum(&RECORDS), target: None };
    let dir = with_records(temporary.path(), progress, |_| true);
    fs::create_dir_all(dir.records_path().join("1/tables")).unwrap();
    fs::write(dir.records_path().join("1/tables/0"), b"unfinished").unwrap();
    let [new, old] = dir.rewrite_paths();
    fs::create_dir(&new).unwrap();
    fs::rename(dir.records_path(), &old).unwrap();
    (0..2).for_each(|_| assert_migrated(&dir, 5));
    assert!(!new.exists() && !old.exists());
}

#[test]
fn records_between_two_positions_are_checked_after_the_advance() {
    let temporary = tempfile::tempdir().unwrap();
    let target = Some((6, checksum(&RECORDS)));
    let progress = Progress { position: 5, sum: RecordsChecksum::default(), target };
    let dir = with_records(temporary.path(), progress, |piece| piece == 0);
    let redo = |at: usize| {
        let (key, value) = RECORDS[at];
        move |base: &RecordBase| base.redo(6, [(key, Some(value))].into_iter())
    };
    let error = RecordStore::open_with(&dir, 1, redo(0)).err().unwrap();
    assert!(error.to_string().contains("records of position 6 are missing"), "{error}");
    RecordStore::open_with(&dir, 1, redo(1)).unwrap();
    assert_migrated(&dir, 6);
}

#[test]
fn lost_record_stops_the_migration_and_keeps_the_format() {
    let temporary = tempfile::tempdir().unwrap();
    let progress = Progress { position: 5, sum: checksum(&RECORDS), target: None };
    let dir = with_records(temporary.path(), progress, |piece| piece != 1);
    let error = RecordStore::open(&dir, 1).err().unwrap();
    assert!(error.to_string().contains("records of position 5 are missing"), "{error}");
    assert!(dir.format() == 2 && Database::exists_at(&dir.records_path()));
    assert!(!dir.records_path().join("1").exists());
}
