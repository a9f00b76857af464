//! Tests of truncating segment files at any offset, and of reusing them.

use super::*;

fn data_dir(dir: &tempfile::TempDir) -> DataDir {
    DataDir::open(dir.path(), 1).unwrap()
}

#[test]
fn every_prefix_recovers_to_an_earlier_state() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(&dir);
    let mut wal = Wal::create(&dir, WalState::default(), EntryLocations::default()).unwrap();
    let mut states = Vec::new();
    let mut record_state = |wal: &Wal| {
        let end = wal.at + wal.buffer.len() as u64;
        states.push((end as usize, wal.state.clone(), wal.reader.range()));
    };
    record_state(&wal);
    for step in 0..16 {
        match step {
            0 => wal.record_boot(1),
            5 => wal.truncate_from(2),
            6 | 12 => wal.vote(&[step; 9]),
            9 => wal.committed(b"committed"),
            11 => wal.purge(&PurgedPosition { index: 3, meta: b"about".to_vec() }),
            _ => wal.append(wal.reader.range().end, &[step; 20]),
        }
        .unwrap();
        record_state(&wal);
    }
    wal.sync().unwrap();
    let segments = &wal.reader.segments;
    let whole = fs::read(segments.path(1)).unwrap();
    let end = wal.at as usize;
    for cut in 0..end + 20 {
        fs::write(segments.path(1), &whole[..cut]).unwrap();
        let found = RecoveredWal::read(segments, dir.id());
        let found =
            found.ok().map(|found| (found.end as usize, found.state, found.locations.range()));
        let last = states.iter().rfind(|(end, ..)| *end <= cut);
        assert_eq!(found.as_ref(), last, "truncated to {cut} of {end}");
    }
}

#[test]
fn segments_are_reused_and_stale_bytes_are_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let mut ready = data_dir(&dir);
    let mut wal = Wal::create(&ready, WalState::default(), EntryLocations::default()).unwrap();
    wal.sync().unwrap();
    ready.set_ready().unwrap();
    let (mut next, entry) = (0u64, |index: u64| vec![index as u8; 20_000]);
    for run in 0..12 {
        for _ in 0..30 {
            wal.append(next, &entry(next)).unwrap();
            next += 1;
            if next.is_multiple_of(4) {
                wal.sync().unwrap();
            }
        }
        if next > 45 {
            wal.purge(&PurgedPosition { index: next - 45, meta: Vec::new() }).unwrap();
        }
        wal.sync().unwrap();
        wal.drop_purged().unwrap();
        drop(wal);
        wal = Wal::open(&ready).unwrap();
        let kept = wal.reader.range();
        assert_eq!(kept, next.saturating_sub(44)..next, "run {run}");
        assert!(kept.clone().all(|index| wal.reader.entry(index).unwrap() == entry(index)));
    }
    let files = fs::read_dir(wal.reader.segments.dir()).unwrap().count();
    assert!(files <= 7, "{files} files for 900 kB, at 256 kB per file");
    assert!(wal.reader.segments.dir().join("spare").exists());
}
