//! Tests that merges keep the contents, free the space of deleted data, and need little free space and few copies.

use std::collections::BTreeMap;
use std::ops::Range;

use lsm_tree::{AbstractTree as _, Config, SeqNo, SequenceNumberCounter};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::tree::TABLE_BYTES;
use super::*;

/// The size of a few large values. A table holds about 30, as it does of the largest real ones.
const LARGE: usize = TABLE_BYTES as usize / 30;

/// A store, what it should contain, and the sizes of all table files that it has had.
struct Churn {
    store: RecordStore,
    model: BTreeMap<Vec<u8>, Vec<u8>>,
    files: BTreeMap<u64, u64>,
    dir: DataDir,
    _temporary: tempfile::TempDir,
}

fn key(kind: u8, number: u32) -> Vec<u8> {
    [&[kind][..], &number.to_be_bytes()].concat()
}

fn library_tree(path: &Path) -> lsm_tree::AnyTree {
    let seqno = SequenceNumberCounter::default();
    let tree = Config::new(path, seqno.clone(), SequenceNumberCounter::default()).open().unwrap();
    seqno.set(tree.get_highest_persisted_seqno().unwrap() + 1);
    tree
}

impl Churn {
    fn new() -> Self {
        let temporary = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temporary.path(), 1).unwrap();
        let (store, (model, files)) = (RecordStore::open(&dir, 0).unwrap(), Default::default());
        Self { store, model, files, dir, _temporary: temporary }
    }

    /// Writes values of the given sizes, or removes their keys.
    fn write(&mut self, changes: impl IntoIterator<Item = (Vec<u8>, Option<usize>)>) {
        let position = self.store.active().position() + 1;
        let value = |size| vec![position as u8; size];
        let changes: Vec<_> = changes.into_iter().map(|(key, it)| (key, it.map(value))).collect();
        let stored = changes.iter().map(|(key, value)| (&key[..], value.as_deref()));
        self.store.active().redo(position, stored).unwrap();
        for (key, value) in changes {
            match value {
                Some(value) => self.model.insert(key, value),
                None => self.model.remove(&key),
            };
        }
        self.disk_bytes();
    }

    fn write_range(&mut self, kind: u8, numbers: Range<u32>, size: Option<usize>) {
        self.write(numbers.map(|number| (key(kind, number), size)));
    }

    /// Runs all merges that are due, and returns the most space that the tables took meanwhile.
    fn merge(&mut self) -> u64 {
        let mut peak = self.disk_bytes();
        while self.store.merge_next().unwrap() {
            peak = peak.max(self.disk_bytes());
        }
        peak
    }

    fn disk_bytes(&mut self) -> u64 {
        let files = numbered_files(&self.dir.records_path().join("0/tables")).unwrap();
        let sizes = files.iter().map(|(id, path)| (*id, fs::metadata(path).unwrap().len()));
        self.files.extend(sizes.clone());
        sizes.map(|(_, size)| size).sum()
    }

    fn reopen(&mut self) {
        self.store = RecordStore::open(&self.dir, 0).unwrap();
    }

    fn assert_contents(&self) {
        let base = self.store.active();
        assert!(base.iter().map(Result::unwrap).eq(self.model.clone()));
        assert!(self.model.iter().all(|(key, it)| base.get(key).unwrap().as_ref() == Some(it)));
    }

    fn assert_bounded(&mut self) {
        let live: usize = self.model.iter().map(|(key, value)| key.len() + value.len()).sum();
        let disk = self.disk_bytes();
        assert!(disk <= 2 * live as u64 + TABLE_BYTES, "{disk} bytes for {live}");
    }
}

#[test]
fn oldest_first_deletions_leave_the_disk_with_few_copies() {
    let (mut churn, per_write, kept) = (Churn::new(), 20, 10_u32);
    for round in 0..5 * kept {
        let numbers = |round| round * per_write..(round + 1) * per_write;
        let added = numbers(round).map(|number| (number, Some(LARGE)));
        let removed = round.checked_sub(kept).into_iter().flat_map(numbers).map(|it| (it, None));
        // A large value, and an index whose keys are scattered.
        churn.write(added.chain(removed).flat_map(|(number, size)| {
            [(key(b'a', number), size), (key(b'i', number.reverse_bits()), size.map(|_| 8))]
        }));
        churn.merge();
        churn.assert_bounded();
    }
    churn.assert_contents();
    let (written, added) = (churn.files.values().sum::<u64>(), 5 * kept * per_write);
    assert!(written < 5 * u64::from(added) * LARGE as u64, "{written} bytes were written");
}

#[test]
fn state_that_shrinks_frees_its_space_after_a_restart_and_without_further_writes() {
    // Few of the keys are affected, and they hold nearly all bytes.
    for replacement in [None, Some(1)] {
        let mut churn = Churn::new();
        let size = |number: u32| Some(if number.is_multiple_of(20) { LARGE } else { 1 });
        churn.write((0..6_000).map(|number| (key(b'a', number), size(number))));
        churn.merge();
        churn.write((0..6_000).step_by(20).map(|number| (key(b'a', number), replacement)));
        churn.reopen();
        churn.merge();
        churn.assert_bounded();
        churn.assert_contents();
    }
}

#[test]
fn full_merge_needs_no_second_copy_and_leaves_unchanged_tables_alone() {
    let mut churn = Churn::new();
    churn.write_range(b'a', 0..600, Some(LARGE));
    churn.write_range(b'b', 0..300, Some(LARGE));
    churn.merge();
    churn.write((0..600).step_by(10).map(|number| (key(b'a', number), None)));
    let (before, written) = (churn.disk_bytes(), churn.files.values().sum::<u64>());
    assert!(!churn.store.rewrite(|| true).unwrap(), "the merge is only requested");
    let peak = churn.merge();
    assert!(peak <= before + 2 * TABLE_BYTES, "{before} grew to {peak}");
    assert!(churn.disk_bytes() < before - 50 * LARGE as u64);
    assert!(churn.files.values().sum::<u64>() - written < 650 * LARGE as u64);
    churn.assert_contents();
}

#[test]
fn writer_bounds_the_tables_if_nothing_else_merges_them() {
    let mut churn = Churn::new();
    for _ in 0..20 {
        churn.write_range(b'a', 0..30, Some(LARGE));
        churn.store.active().compact().unwrap();
        assert!(churn.disk_bytes() <= 6 * TABLE_BYTES);
    }
}

#[test]
fn contents_survive_writes_and_restarts_between_any_steps_of_merges() {
    let (mut churn, mut rng) = (Churn::new(), StdRng::seed_from_u64(1));
    for _ in 0..80 {
        let (first, count) = (rng.random_range(0..400), rng.random_range(1..150));
        let size = [None, None, Some(5), Some(LARGE), Some(LARGE)][rng.random_range(0..5)];
        let numbers = (first..first + count).step_by(rng.random_range(1..4));
        churn.write(numbers.map(|number| (key(b'a', number), size)));
        for _ in 0..rng.random_range(0..4) {
            churn.store.merge_next().unwrap();
            churn.assert_contents();
        }
        match rng.random_range(0..10) {
            0 => churn.reopen(),
            1 => assert!(!churn.store.rewrite(|| true).unwrap()),
            _ => {}
        }
    }
    churn.merge();
    churn.assert_contents();
    churn.assert_bounded();
}

#[test]
fn failed_step_changes_nothing_and_is_repeated() {
    let mut churn = Churn::new();
    (0..3).for_each(|_| churn.write_range(b'a', 0..10, Some(LARGE)));
    let next = churn.files.keys().max().unwrap() + 1;
    fs::write(churn.dir.records_path().join(format!("0/tables/{next}")), []).unwrap();
    let error = churn.store.merge_next().unwrap_err();
    assert!(error.to_string().contains(&format!("tables/{next}")), "{error}");
    assert!(churn.store.failed().is_none());
    churn.merge();
    assert!(churn.disk_bytes() < 11 * LARGE as u64);
    churn.assert_contents();
}

/// Earlier versions let the library keep the list of tables.
#[test]
fn library_opens_the_tree_and_what_it_leaves_is_freed() {
    let mut churn = Churn::new();
    churn.write_range(b'a', 0..600, Some(LARGE));
    churn.write_range(b'a', 500..600, Some(LARGE));
    assert!(!churn.store.rewrite(|| true).unwrap() && churn.store.merge_next().unwrap());

    let tree = library_tree(&churn.dir.records_path().join("0"));
    for (key, value) in &churn.model {
        let found = tree.get(crate::values::stored_key(key), SeqNo::MAX).unwrap();
        assert!(found.as_deref() == Some(value));
    }
    tree.compact(Arc::new(lsm_tree::compaction::Leveled::default()), SeqNo::MAX).unwrap();
    let mut tables = tree.ingestion().unwrap();
    for number in 0..580 {
        tables.write_tombstone(crate::values::stored_key(&key(b'a', number))).unwrap();
        churn.model.remove(&key(b'a', number));
    }
    tables.finish().unwrap();
    drop(tree);

    churn.reopen();
    churn.assert_contents();
    // The merge continues after a restart.
    assert!((0..3).all(|_| churn.store.merge_next().unwrap()));
    churn.reopen();
    churn.merge();
    churn.write_range(b'a', 570..590, Some(1));
    churn.assert_contents();
    churn.assert_bounded();
}

#[test]
fn full_merge_is_due_early_on_a_disk_with_little_room() {
    let mut churn = Churn::new();
    churn.write_range(1, 0..2_000, Some(1_000));
    churn.write_range(1, 0..300, None);
    churn.merge();
    let is_crowded = |churn: &Churn, free: u64| {
        super::merge::is_crowded(&churn.store.active().view().version, || free)
    };
    assert!(!is_crowded(&churn, 2_000_000) && is_crowded(&churn, 1_000_000));
    churn.store.rewrite(|| false).unwrap();
    assert!(!is_crowded(&churn, 0), "a merge that would free nothing is not repeated");
}

#[test]
fn removed_table_is_noticed_without_a_read() {
    let mut churn = Churn::new();
    churn.write_range(1, 0..10, Some(10));
    assert_eq!(churn.store.active().removed_table(), None);
    let table = churn.dir.records_path().join("0/tables/0");
    fs::remove_file(&table).unwrap();
    assert_eq!(churn.store.active().removed_table(), Some(table));
}
