//! Tests of advancing a base, reading it concurrently, switching generations and reopening.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::progress::RecordsChecksum;
use super::*;

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns a data directory that is ready but has no Raft log.
fn data_dir(path: &std::path::Path) -> DataDir {
    let mut dir = DataDir::open(path, 1).unwrap();
    dir.set_ready().unwrap();
    dir
}

/// Asserts that the base matches the model, without printing megabytes on failure.
fn assert_matches_model(base: &RecordBase, position: u64, model: &Model) {
    assert_eq!(base.position(), position);
    let found = all(base);
    let differs = found.iter().zip(model).find(|(a, b)| a != b).map(|(a, _)| a.0.clone());
    assert!(found == *model, "{} of {} records, {differs:?}", found.len(), model.len());
}

fn key(number: u32) -> Vec<u8> {
    format!("key-{number:06}").into_bytes()
}

fn value(number: u32, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|at| (at as u32 ^ number) as u8).collect()
}

fn all(base: &RecordBase) -> Model {
    base.iter().collect::<Result<_, _>>().unwrap()
}

/// Advances the base and the model together.
fn redo(
    base: &RecordBase,
    model: &mut Model,
    position: u64,
    changes: &[(Vec<u8>, Option<Vec<u8>>)],
) {
    for (key, value) in changes {
        match value {
            Some(value) => drop(model.insert(key.clone(), value.clone())),
            None => drop(model.remove(key)),
        }
    }
    let changes = changes.iter().map(|(key, value)| (&key[..], value.as_deref()));
    base.redo(position, changes).unwrap();
}

/// Returns a mix of insertions, updates and removals, with values of all sizes.
fn mixed_changes(seed: u32) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
    let sizes = [0, 1, 150, 4088, 4089, 40_000];
    (0..200u32)
        .map(|at| {
            let number = at.wrapping_mul(2_654_435_761).wrapping_add(seed * 97) % 500;
            let size = sizes[(number.wrapping_add(seed) % 6) as usize];
            (key(number), (!(number + seed).is_multiple_of(4)).then(|| value(seed, size)))
        })
        .collect()
}

#[test]
fn base_advances_and_survives_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let mut model = Model::new();
    for position in 1..6 {
        let dir = data_dir(dir.path());
        let store = RecordStore::open(&dir, 0).unwrap();
        let base = store.active();
        assert_matches_model(&base, position - 1, &model);
        redo(&base, &mut model, position, &mixed_changes(position as u32));
        assert_matches_model(&base, position, &model);
        for number in 0..500 {
            assert!(base.get(&key(number)).unwrap() == model.get(&key(number)).cloned());
        }
    }
}

#[test]
fn range_is_read_forwards_and_backwards() {
    let dir = tempfile::tempdir().unwrap();
    let store = RecordStore::open(&data_dir(dir.path()), 0).unwrap();
    let (base, mut model) = (store.active(), Model::new());
    redo(&base, &mut model, 1, &mixed_changes(1));
    // A range ignores keys of other lengths.
    redo(&base, &mut model, 2, &[(b"key".to_vec(), Some(value(1, 9))), (key(1_000_000), None)]);
    for (from, to) in [(0, 999_999), (17, 300), (300, 300), (600, 700)] {
        let expected: Vec<KeyValue> =
            model.range(key(from)..=key(to)).map(|(k, v)| (k.clone(), v.clone())).collect();
        let read = |backward| -> Vec<KeyValue> {
            base.range(&key(from), &key(to), backward).collect::<Result<_, _>>().unwrap()
        };
        assert!(read(false) == expected, "{from} to {to}");
        assert!(read(true).into_iter().rev().eq(expected), "{to} down to {from}");
    }
}

#[test]
fn partially_written_changes_can_be_redone() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    let mut model = Model::new();
    redo(&base, &mut model, 1, &mixed_changes(1));
    let next = mixed_changes(2);
    // Simulate a crash in the middle of `redo`.
    let before = *base.progress.lock();
    let last: BTreeMap<_, _> =
        next.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
    let sum = base.ranges_after(&last).unwrap().sum();
    base.put_progress(Progress { target: Some((2, sum)), ..before }).unwrap();
    let part = next[..120].iter().map(|(key, value)| (&key[..], value.as_deref()));
    base.write(&part.collect::<Vec<_>>(), false).unwrap();
    drop((base, store));
    let base = RecordStore::open(&dir, 0).unwrap().active();
    assert_eq!(base.position(), 1);
    redo(&base, &mut model, 2, &next);
    assert_matches_model(&base, 2, &model);
}

#[test]
fn stream_returns_initial_state_while_base_advances() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    let mut model = Model::new();
    for position in 1..=3 {
        redo(&base, &mut model, position, &mixed_changes(position as u32));
    }
    let at_beginning = model.clone();
    let mut stream = base.stream(3).unwrap();
    assert!(base.stream(3).is_none(), "one at a time");
    let mut streamed = Model::new();
    for position in 4.. {
        let records = stream.next(60_000).unwrap();
        if records.is_empty() {
            break;
        }
        streamed.extend(records);
        redo(&base, &mut model, position, &mixed_changes(position as u32));
    }
    assert!(streamed == at_beginning);
    assert!(streamed != model, "the base should have advanced");
    drop(stream);
    assert!(base.stream(3).is_none(), "the base is at another position now");
    assert!(base.stream(base.position()).is_some());
}

#[test]
fn concurrent_reads_never_see_partial_records() {
    let dir = tempfile::tempdir().unwrap();
    let store = RecordStore::open(&data_dir(dir.path()), 0).unwrap();
    let base = store.active();
    let sizes = [20, 40_000, 4_088, 9_000];
    let (writer, done) = (base.clone(), AtomicBool::new(false));
    std::thread::scope(|threads| {
        threads.spawn(|| {
            for position in 1..=60 {
                let size = sizes[position as usize % 4];
                let changes: Vec<_> = (0..20)
                    .map(|at| (key(at), (at + position) % 7 != 0, value(position, size)))
                    .collect();
                let changes = changes
                    .iter()
                    .map(|(key, is_present, value)| (&key[..], is_present.then_some(&value[..])));
                writer.redo(u64::from(position), changes).unwrap();
            }
            done.store(true, Ordering::Release);
        });
        let is_valid = |found: &[u8]| {
            sizes.contains(&found.len())
                && (1..=60).any(|position| value(position, found.len()) == found)
        };
        let mut seen = 0;
        while !done.load(Ordering::Acquire) {
            for backward in [false, true] {
                for record in base.range(&key(0), &key(19), backward) {
                    assert!(is_valid(&record.unwrap().1), "backward: {backward}");
                    seen += 1;
                }
            }
            for number in 0..20 {
                assert!(base.get(&key(number)).unwrap().is_none_or(|found| is_valid(&found)));
            }
        }
        assert!(seen > 0, "no concurrent read happened");
    });
}

#[test]
fn stream_over_memory_limit_is_cancelled_and_base_continues() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    let large: Vec<_> = (0..90).map(|number| (key(number), Some(value(number, 1 << 20)))).collect();
    let mut model = Model::new();
    redo(&base, &mut model, 1, &large);
    let mut stream = base.stream(1).unwrap();
    stream.next(1).unwrap();
    let removed: Vec<_> = (0..90).map(|number| (key(number), None)).collect();
    redo(&base, &mut model, 2, &removed);
    assert!(matches!(stream.next(1), Err(StorageError::Stopped(_))));
    assert!(all(&base).is_empty());
    assert!(base.stream(2).is_some(), "a new stream can start");
}

#[test]
fn new_generation_is_active_only_once_complete_and_switched_to() {
    let dir = tempfile::tempdir().unwrap();
    let old = data_dir(dir.path());
    let store = RecordStore::open(&old, 0).unwrap();
    let mut model = Model::new();
    redo(&store.active(), &mut model, 1, &mixed_changes(1));
    let mut filling = store.begin_generation().unwrap().unwrap();
    assert!(store.begin_generation().unwrap().is_none(), "one at a time");
    let generation = filling.generation();
    filling.put(b"other", b"state").unwrap();
    drop(filling);
    assert!(store.switch_to(generation).is_err(), "the generation is incomplete");
    assert_matches_model(&store.active(), 1, &model);

    let mut filling = store.begin_generation().unwrap().unwrap();
    filling.put(b"new", b"state").unwrap();
    filling.finish(9).unwrap();
    assert_matches_model(&store.active(), 1, &model);
    let base = store.switch_to(generation).unwrap();
    store.drop_inactive().unwrap();
    let expected = Model::from([(b"new".to_vec(), b"state".to_vec())]);
    assert_matches_model(&base, 9, &expected);
    drop((store, base, old));

    let store = RecordStore::open(&data_dir(dir.path()), generation).unwrap();
    assert_matches_model(&store.active(), 9, &expected);
}

#[test]
fn shrinking_a_record_leaves_no_pieces_behind() {
    let dir = tempfile::tempdir().unwrap();
    let base = RecordStore::open(&data_dir(dir.path()), 0).unwrap().active();
    let full = chunks::PIECE_BYTES_MAX - 8;
    for (position, length) in (1..).zip([20_000, full + 1, full, 9_000, full - 1, full, 0, 9_000]) {
        let value = vec![7; length];
        base.redo(position, [(&b"k"[..], Some(&value[..]))].into_iter()).unwrap();
        assert_eq!(base.table().iter().count(), split_value(b"k", &value).unwrap().len());
        assert_eq!(base.get(b"k").unwrap(), Some(value));
    }
    // A crash after the new first piece was written, and before the old pieces were removed.
    let first = split_value(b"k", b"new").unwrap().remove(0);
    base.table().insert(keys::record_piece(b"k", 0), first).unwrap();
    base.write(&[(b"k", Some(b"new"))], true).unwrap();
    assert_eq!(base.table().iter().count(), 1);
}

#[test]
fn corrupt_record_is_never_returned() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let store = RecordStore::open(&dir, 0).unwrap();
    let base = store.active();
    base.redo(1, [(&b"k"[..], Some(&b"value"[..]))].into_iter()).unwrap();
    let stored = keys::record_piece(b"k", 0);
    let mut piece = base.table().get(&stored).unwrap().unwrap().to_vec();
    *piece.last_mut().unwrap() ^= 1;
    base.table().insert(stored, piece).unwrap();
    assert!(matches!(base.get(b"k"), Err(StorageError::Corrupt(_))));
    assert!(matches!(base.iter().next(), Some(Err(StorageError::Corrupt(_)))));
}

#[test]
fn records_of_another_data_dir_are_rejected() {
    let [one, other] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    for dir in [&one, &other] {
        RecordStore::open(&data_dir(dir.path()), 0).unwrap();
    }
    std::fs::remove_dir_all(other.path().join("records")).unwrap();
    std::fs::rename(one.path().join("records"), other.path().join("records")).unwrap();
    let error = RecordStore::open(&data_dir(other.path()), 0).err().unwrap();
    assert!(error.to_string().contains("another data directory"), "{error}");
}

#[test]
fn records_lost_by_the_database_are_detected() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let mut model = Model::new();
    let open = || RecordStore::open(&dir, 0);
    let base = open().unwrap().active();
    redo(&base, &mut model, 1, &mixed_changes(1));
    redo(&base, &mut model, 2, &mixed_changes(2));
    let all: Vec<_> = base.table().iter().map(Result::unwrap).collect();
    let small = all.iter().find(|(_, piece)| piece.len() < 1000).unwrap().clone();
    base.table().remove(&small.0).unwrap();
    base.shared.sync().unwrap();
    drop(base);
    let error = open().err().unwrap();
    assert!(error.to_string().contains("records of position 2 are missing"), "{error}");

    // A crash while advancing, and a loss of records before the advance is repeated.
    let base = RecordBase::open(&open_shared(&dir), 0).unwrap();
    let target = RecordsChecksum::default();
    let progress = *base.progress.lock();
    base.put_progress(Progress { target: Some((3, target)), ..progress }).unwrap();
    drop(base);
    let base = open().unwrap().active();
    let error = base.redo(3, [(&b"new"[..], None)].into_iter()).unwrap_err();
    assert!(error.to_string().contains("records of position 3 are missing"), "{error}");
}

#[test]
fn checksum_counts_each_record_once_for_any_key_distribution() {
    let dir = tempfile::tempdir().unwrap();
    let base = RecordStore::open(&data_dir(dir.path()), 0).unwrap().active();
    assert_eq!(base.scan().unwrap().sum(), RecordsChecksum::default());
    let mut position = 0;
    let mut add = |keys: Vec<Vec<u8>>| {
        position += 1;
        // Values of one piece and of several.
        let records: Vec<_> =
            (0..).zip(keys).map(|(at, key)| (key, value(at, 1 + at as usize % 7 * 900))).collect();
        let changes = records.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        base.redo(position, changes).unwrap();
        let mut one_by_one = RecordsChecksum::default();
        for record in base.iter() {
            let (key, value) = record.unwrap();
            one_by_one.add(&key, &value);
        }
        assert_eq!(base.scan().unwrap().sum(), one_by_one, "at {position}");
    };
    add(vec![b"a".to_vec()]);
    add((0..500_u64).map(|number| [b"numbered", &number.to_be_bytes()[..]].concat()).collect());
    add((0..=u8::MAX).map(|byte| vec![byte; 3]).collect());
    add(vec![vec![0xff; RECORD_KEY_MAX], vec![0; RECORD_KEY_MAX], vec![0xff]]);
}

fn open_shared(dir: &DataDir) -> Arc<RecordsState> {
    let db = Database::open(&dir.records_path(), DatabaseKind::Records).unwrap();
    let meta = db.table(keys::META).unwrap();
    Arc::new(RecordsState {
        db: RwLock::new((db, meta)),
        write_lock: Mutex::default(),
        failed: OnceLock::new(),
        filling: AtomicBool::new(false),
    })
}
