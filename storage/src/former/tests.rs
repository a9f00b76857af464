//! Tests of the migration from format 1, as released versions wrote it, including crashes during the migration.

use std::path::Path;

use super::*;
use crate::keys::{piece, segment_name};
use crate::log_store::{LogStore, Purged, Record};
use crate::values;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Line(u64, Vec<u8>);

impl Record for Line {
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

/// Returns a test entry. Most are small, and some span many pieces.
fn line(index: u64) -> Line {
    Line(index, vec![index as u8; [20, 300, 24_000][(index % 3) as usize]])
}

const ENTRIES: std::ops::Range<u64> = 8_180..8_210;

fn purged() -> Purged {
    Purged { index: ENTRIES.start - 1, about: b"about".to_vec() }
}

/// Writes a data directory as version 5f1cf36 does.
fn write(path: &Path) {
    let mut folder = Folder::open(path, 1).unwrap();
    let mut witness = Witness::open(&folder).unwrap();
    let db = Database::open(&folder.log_path(), Of::Log).unwrap();
    let (mut link, base) = (9, 9);
    for index in ENTRIES {
        let table = db.table(segment_name(keys::segment_of(index))).unwrap();
        let bytes = line(index).encode().unwrap();
        for (number, part) in pieces::cut(link, &bytes).unwrap().into_iter().enumerate() {
            table.insert(piece(index, number as u16), part).unwrap();
        }
        link = pieces::link(link, &bytes);
    }
    let mut tail = Vec::new();
    for number in [70, 4, ENTRIES.start, ENTRIES.end] {
        tail.extend_from_slice(&u64::to_be_bytes(number));
    }
    tail.extend([base, link].into_iter().flat_map(u32::to_be_bytes));
    values::put(Some(b"vote"), Some(b"committed"), Some(&purged()), &mut tail);
    let meta = db.table(keys::META).unwrap();
    meta.insert(keys::TAIL, tail).unwrap();
    meta.insert(keys::FOLDER, &folder.id().0).unwrap();
    db.sync().unwrap();
    witness.note(70).unwrap();
    folder.set_ready().unwrap();
    drop(folder);
    let header = fs::read_to_string(path.join("header")).unwrap();
    let (text, _) = header.rsplit_once("crc=").unwrap();
    let text = text.replace("format=2", "format=1");
    let crc = crc32fast::hash(text.as_bytes());
    fs::write(path.join("header"), format!("{text}crc={crc:08x}\n")).unwrap();
}

fn is_whole(path: &Path, boots: u64) {
    let mut folder = Folder::open(path, 1).unwrap();
    let log = LogStore::<Line>::open(&mut folder).unwrap();
    assert_eq!(log.read(0..u64::MAX, usize::MAX).unwrap(), ENTRIES.map(line).collect::<Vec<_>>());
    assert_eq!(log.vote().unwrap(), b"vote");
    assert_eq!(log.committed().unwrap(), b"committed");
    assert_eq!((log.purged(), log.boots()), (Some(purged()), boots));
    assert!(!path.join("log").exists(), "the old log should be removed");
}

#[test]
fn a_folder_of_format_1_opens_whole_and_is_of_format_2_from_then_on() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    (5..8).for_each(|boots| is_whole(dir.path(), boots));
    assert!(fs::read_to_string(dir.path().join("header")).unwrap().contains("format=2"));
}

#[test]
fn a_change_that_ended_early_is_made_again_or_finished() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    // Crash while the new files were being written: their contents are ignored.
    let folder = Folder::open(dir.path(), 1).unwrap();
    copy(&folder).unwrap();
    let first = dir.path().join("wal/1.wal");
    fs::File::options().write(true).open(first).unwrap().set_len(5_000).unwrap();
    drop(folder);
    let log = tempfile::tempdir().unwrap();
    for item in ["db", "conf"] {
        fs::copy(dir.path().join("log").join(item), log.path().join(item)).unwrap();
    }
    is_whole(dir.path(), 5);
    // Crash while the old log was being removed.
    fs::create_dir(dir.path().join("log")).unwrap();
    fs::copy(log.path().join("db"), dir.path().join("log/db")).unwrap();
    is_whole(dir.path(), 6);
}

#[test]
fn damage_is_said_and_nothing_is_changed() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path());
    {
        let db = Database::open(&dir.path().join("log"), Of::Log).unwrap();
        let index = ENTRIES.start + 7;
        let table = db.table(segment_name(keys::segment_of(index))).unwrap();
        table.insert(piece(index, 0), &[7; 30]).unwrap();
        db.sync().unwrap();
    }
    for _ in 0..2 {
        let mut folder = Folder::open(dir.path(), 1).unwrap();
        let error = LogStore::<Line>::open(&mut folder).err().unwrap();
        assert!(error.to_string().contains("entry 8187 is corrupt"), "{error}");
    }
}
