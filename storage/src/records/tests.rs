//! Tests of advancing a base, reading it concurrently, switching generations and reopening.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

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
    base.compact().unwrap();
}

/// Returns a mix of insertions, updates and removals, with values of all sizes.
fn mixed_changes(seed: u32) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
    let sizes = [0, 1, 150, 300, 4_000, 9_000];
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
    for position in 1..20 {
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
fn head_of_a_queue_follows_removals_and_insertions() {
    let dir = tempfile::tempdir().unwrap();
    let base = RecordStore::open(&data_dir(dir.path()), 0).unwrap().active();
    let mut model = Model::new();
    for position in 1..40_u8 {
        let change = |at: u8| (vec![b'q', at.wrapping_mul(position) % 9], (at == 1).then(Vec::new));
        redo(&base, &mut model, position.into(), &[change(3), change(5), change(1), change(7)]);
        for last in [position % 4, 8, 0, 5] {
            let (from, to) = (vec![b'q', 0], vec![b'q', last]);
            let found = base.range(&from, &to, false).map(Result::unwrap).map(|(key, _)| key);
            assert!(found.eq(model.range(from..=to).map(|(key, _)| key.clone())), "{position}");
        }
    }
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
    let mut streamed = Model::new();
    for position in 4..20 {
        streamed.extend(stream.by_ref().take(10).map(Result::unwrap));
        redo(&base, &mut model, position, &mixed_changes(position as u32));
    }
    streamed.extend(stream.map(Result::unwrap));
    assert!(streamed == at_beginning);
    assert!(streamed != model, "the base should have advanced");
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
                writer.compact().unwrap();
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
fn large_generation_is_filled_in_any_order_and_survives_a_rewrite() {
    let dir = tempfile::tempdir().unwrap();
    let store = RecordStore::open(&data_dir(dir.path()), 0).unwrap();
    let (mut filling, mut model) = (store.begin_generation().unwrap().unwrap(), Model::new());
    for number in (0..300).map(|at| at * 7 % 300) {
        model.insert(key(number), vec![number as u8; 100_000]);
        filling.put(&key(number), &model[&key(number)]).unwrap();
    }
    assert!(!store.rewrite(|| false).unwrap(), "a generation is being filled");
    filling.finish(9).unwrap();
    assert!(store.rewrite(|| false).unwrap());
    assert_matches_model(&store.switch_to(1).unwrap(), 9, &model);
}

#[test]
fn records_of_another_data_dir_are_rejected() {
    let [one, other] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    for dir in [&one, &other] {
        let base = RecordStore::open(&data_dir(dir.path()), 0).unwrap().active();
        base.redo(1, std::iter::empty()).unwrap();
    }
    fs::remove_dir_all(other.path().join("records")).unwrap();
    fs::rename(one.path().join("records"), other.path().join("records")).unwrap();
    let error = RecordStore::open(&data_dir(other.path()), 0).err().unwrap();
    assert!(error.to_string().contains("another data directory"), "{error}");
}

fn table_files(dir: &DataDir) -> Vec<PathBuf> {
    let tables = numbered_files(&dir.records_path().join("0/tables")).unwrap();
    tables.into_iter().map(|(_, path)| path).collect()
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes.windows(wanted.len()).position(|window| window == wanted)
}

#[test]
fn rewrite_leaves_no_removed_key_or_value_once_their_readers_are_gone() {
    let dir = tempfile::tempdir().unwrap();
    let dir = data_dir(dir.path());
    let store = RecordStore::open(&dir, 0).unwrap();
    let (base, mut model) = (store.active(), Model::new());
    redo(&base, &mut model, 1, &[(b"secret".to_vec(), Some(b"a secret".to_vec()))]);
    redo(&base, &mut model, 2, &[(b"secret".to_vec(), None), (key(1), Some(value(1, 9)))]);
    let has_secret =
        || table_files(&dir).iter().any(|path| find(&fs::read(path).unwrap(), b"secret").is_some());
    assert!(!store.rewrite(|| true).unwrap());
    assert_eq!(table_files(&dir).len(), 2, "a cancelled rewrite leaves no file");
    let stream = base.iter();
    assert!(!store.rewrite(|| false).unwrap() && has_secret());
    assert_eq!(stream.count(), 1);
    assert!(store.rewrite(|| false).unwrap() && !has_secret());
    redo(&base, &mut model, 3, &[(key(2), Some(value(2, 9)))]);
    drop((base, store));
    assert_matches_model(&RecordStore::open(&dir, 0).unwrap().active(), 3, &model);
}

/// Returns a closed data directory whose tables are too large to verify on opening, after flipping a bit in one.
fn with_damaged_table(path: &Path, offset: impl Fn(&[u8]) -> usize) -> DataDir {
    let dir = data_dir(path);
    let changes: Vec<_> = (0..100).map(|at| (key(at), Some(vec![at as u8; 50_000]))).collect();
    redo(&RecordStore::open(&dir, 0).unwrap().active(), &mut Model::new(), 1, &changes);
    let has_key = |path: &PathBuf| find(&fs::read(path).unwrap(), &[60; 99]).is_some();
    let table = table_files(&dir).into_iter().find(has_key).unwrap();
    let mut bytes = fs::read(&table).unwrap();
    let at = offset(&bytes);
    bytes[at] ^= 0x80;
    fs::write(table, bytes).unwrap();
    dir
}

#[test]
fn damage_fails_every_kind_of_access_and_the_next_open() {
    type Access = fn(&RecordStore) -> Result<(), StorageError>;
    let accesses: [Access; 5] = [
        |store| store.active().get(&key(60)).map(drop),
        |store| store.active().iter().try_for_each(|record| record.map(drop)),
        |store| store.active().range(&key(0), &key(99), true).try_for_each(|it| it.map(drop)),
        |store| store.active().redo(2, std::iter::once((&key(60)[..], None))),
        |store| (0..100).try_for_each(|_| store.verify_next().map(drop)),
    ];
    let dir = tempfile::tempdir().unwrap();
    let dir = with_damaged_table(dir.path(), |bytes| find(bytes, &[60; 99]).unwrap());
    for (at, access) in accesses.into_iter().enumerate() {
        fs::write(dir.records_path().join("0/intact"), []).unwrap();
        let store = RecordStore::open(&dir, 0).unwrap();
        assert!(store.active().get(&key(0)).unwrap().is_some());
        let Err(StorageError::Corrupt(why)) = access(&store) else { panic!("{at}") };
        assert!(why.contains("/0/tables/"), "{why}");
        assert!(store.failed().is_some() && store.active().get(&key(0)).is_err(), "{at}");
        drop(store);
        assert!(matches!(RecordStore::open(&dir, 0), Err(StorageError::Corrupt(_))), "{at}");
    }
}

#[test]
fn huge_section_count_is_an_error_and_not_an_allocation() {
    let dir = tempfile::tempdir().unwrap();
    let dir = with_damaged_table(dir.path(), |bytes| find(bytes, b"TOC!").unwrap() + 7);
    assert!(matches!(RecordStore::open(&dir, 0), Err(StorageError::Corrupt(_))));
}
