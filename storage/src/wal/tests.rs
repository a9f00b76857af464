//! Tests of truncating segment files at any offset, of reusing them, and of their index files.

use proptest::prelude::*;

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
        let found = RecoveredWal::read(segments, dir.id(), 0);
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
        assert!(kept.into_iter().all(|index| wal.reader.entry(index).unwrap() == entry(index)));
    }
    let files = fs::read_dir(wal.reader.segments.dir()).unwrap().count();
    assert!(files <= 7 + 5, "{files} files for 900 kB, at 256 kB per segment");
    assert!(wal.reader.segments.dir().join("spare").exists());
}

#[test]
fn indexed_segment_is_read_at_startup_only_after_damage_was_found() {
    let dir = tempfile::tempdir().unwrap();
    let mut ready = data_dir(&dir);
    let mut wal = Wal::create(&ready, WalState::default(), EntryLocations::default()).unwrap();
    (0..20).for_each(|index| wal.append(index, &[1; 16_000]).unwrap());
    wal.sync().unwrap();
    ready.set_ready().unwrap();
    let first = File::options().write(true).open(wal.reader.segments.path(1)).unwrap();
    first.write_all_at(&[2], 20_000).unwrap();
    let reader = Wal::open(&ready).unwrap().reader;
    assert!(reader.entry(0).is_ok() && reader.entry(1).is_err());
    assert_eq!(Wal::open(&ready).unwrap().reader.damage().unwrap().0.entry, Some(1));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn recovery_is_the_same_with_valid_damaged_and_missing_index_files(
        steps in prop::collection::vec((0..10_u8, 0..6_u64), 0..40),
        damaged in any::<prop::sample::Index>(),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let dir = data_dir(&dir);
        let mut wal = Wal::create(&dir, WalState::default(), EntryLocations::default()).unwrap();
        for (step, count) in steps {
            let range = wal.reader.range();
            match step {
                0 => wal.truncate_from(range.end.saturating_sub(count).max(range.start)),
                1 => wal.purge(&PurgedPosition { index: range.start + count, meta: Vec::new() }),
                2 | 3 => wal.next_segment(),
                4 => wal.sync().and_then(|()| wal.drop_purged()),
                _ => (0..count).try_for_each(|at| wal.append(range.end + at, &[step; 9])),
            }
            .unwrap();
        }
        wal.sync().unwrap();
        let (segments, expected) = (&wal.reader.segments, wal.reader.locations.lock().clone());
        let recover = || {
            let found = RecoveredWal::read(segments, dir.id(), 0).unwrap();
            assert_eq!((&found.state, &found.locations, found.crc), (&wal.state, &expected, wal.crc));
        };
        recover();
        for number in segments.numbers().unwrap() {
            let Some(mut bytes) = segments.read_index(number) else { continue };
            *damaged.get_mut(&mut bytes) ^= 1;
            segments.write_index(number, &bytes);
            recover();
            prop_assert_ne!(segments.read_index(number), Some(bytes), "it is rewritten");
            segments.remove_index(number);
            recover();
        }
    }
}
