//! An immutable view of a tree's tables. Their files exist for as long as the view does.
//!
//! The tree's own read functions take a lock that a writer holds while it syncs, so all reads go through a view.

use std::collections::BTreeMap;
use std::sync::Arc;

use lsm_tree::table::filter::standard_bloom::Builder as Bloom;
use lsm_tree::{AbstractTree as _, InternalValue, SeqNo, Slice, Table};
use parking_lot::Mutex;

use super::tree::{Batch, Tree};

type Entries = Box<dyn DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + Send>;
type Get = dyn Fn(&[u8]) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync;
type Range = dyn Fn(Slice, Slice) -> Entries + Send + Sync;

/// A tree's contents at one moment.
pub(super) struct View {
    /// The Raft log position of the records.
    pub(super) position: u64,
    pub(super) tables: Vec<Table>,
    // Closures, because the library does not export the types that they capture.
    get: Box<Get>,
    range: Box<Range>,
    /// For the start of a queue, a later key before which the queue is empty. Removed keys stay in the tables until a
    /// compaction, and each look at the head of the queue would otherwise step over all of them.
    heads: Mutex<BTreeMap<Slice, Slice>>,
}

impl View {
    /// Captures the tree's current tables. No write may be running.
    pub(super) fn new(tree: &Tree, position: u64) -> Self {
        let version = tree.lsm.current_version();
        let tables = version.iter_tables().cloned().collect();
        let get = move |key: &[u8]| {
            let (hash, runs) =
                (Bloom::get_hash(key), version.iter_levels().flat_map(|it| it.iter()));
            let mut newest_first = runs.filter_map(|run| run.get_for_key(key));
            newest_first.find_map(|table| table.get(key, SeqNo::MAX, hash).transpose()).transpose()
        };
        let latest = tree.lsm.get_version_history_lock().latest_version();
        let range = move |from: Slice, to: Slice| -> Entries {
            let keys = from..=to;
            Box::new(lsm_tree::Tree::create_internal_range(latest.clone(), &keys, SeqNo::MAX, None))
        };
        Self {
            position,
            tables,
            get: Box::new(get),
            range: Box::new(range),
            heads: Mutex::default(),
        }
    }

    /// Returns the view that follows this one after a write or a compaction.
    pub(super) fn next(&self, tree: &Tree, position: u64, written: &Batch) -> Self {
        let mut heads = self.heads.lock().clone();
        for (start, head) in &mut heads {
            let mut changes = written.range::<Slice, _>(start..&*head);
            if let Some((inserted, _)) = changes.find(|(_, value)| value.is_some()) {
                *head = inserted.clone();
            }
        }
        Self { heads: Mutex::new(heads), ..Self::new(tree, position) }
    }

    pub(super) fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Slice>> {
        Ok((self.get)(key)?.filter(|entry| !entry.key.is_tombstone()).map(|entry| entry.value))
    }

    /// Starts reading an inclusive range of stored keys.
    pub(super) fn scan(self: Arc<Self>, from: Slice, to: Slice, backward: bool) -> Scan {
        // A queue starts with a length, a first byte and zeros, so there is a bounded number of them.
        let is_queue = !backward && from.iter().skip(2).all(|byte| *byte == 0);
        let head = is_queue.then(|| self.heads.lock().get(&from).cloned()).flatten();
        let first = head.unwrap_or_else(|| from.clone());
        // A queue is read past `to`, which is often the current time, so that the next look finds its head.
        let end = match (is_queue, from.split_at_checked(2)) {
            (true, Some((kind, rest))) => {
                to.clone().max([kind, &vec![0xff; rest.len()]].concat().into())
            }
            _ => to.clone(),
        };
        let entries = (first <= to).then(|| (self.range)(first, end.clone()));
        Scan { view: self, entries, backward, to, queue: is_queue.then_some((from, end)) }
    }
}

/// The remaining entries of a range.
pub(super) struct Scan {
    view: Arc<View>,
    entries: Option<Entries>,
    backward: bool,
    to: Slice,
    /// The range, until the first entry of a queue has been read.
    queue: Option<(Slice, Slice)>,
}

impl Scan {
    /// Returns the next stored key and its value.
    pub(super) fn step(&mut self) -> lsm_tree::Result<Option<(Slice, Slice)>> {
        // Nothing follows an error.
        let Some(mut entries) = self.entries.take() else { return Ok(None) };
        let entry = if self.backward { entries.next_back() } else { entries.next() };
        let entry = entry.transpose()?.map(|entry| (entry.key.user_key, entry.value));
        if let Some((start, end)) = self.queue.take() {
            // A copy, because a key shares the memory of its block.
            let head = entry.as_ref().map_or(end, |(key, _)| Slice::from(&key[..]));
            self.view.heads.lock().insert(start, head);
        }
        let entry = entry.filter(|(key, _)| *key <= self.to);
        self.entries = entry.is_some().then_some(entries);
        Ok(entry)
    }
}
