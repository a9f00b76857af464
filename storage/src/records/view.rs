//! An immutable view of a tree's tables. Their files exist for as long as the view does.

use std::collections::BTreeMap;
use std::ops::Bound::Included;
use std::sync::Arc;

use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as Bloom;
use lsm_tree::{BoxedIterator, SeqNo, Slice};
use parking_lot::Mutex;

use super::tree::{self, Batch};
use super::version::Version;

/// The newest entry of each key.
type Entries = MvccStream<Merger<BoxedIterator<'static>>>;

/// A tree's contents at one moment.
pub(super) struct View {
    /// The Raft log position of the records.
    pub(super) position: u64,
    pub(super) version: Version,
    /// For the start of a queue, a later key before which the queue is empty. Removed keys stay in the tables until a
    /// merge, and each look at the head of the queue would otherwise step over all of them.
    heads: Mutex<BTreeMap<Slice, Slice>>,
}

impl View {
    pub(super) fn new(version: Version, position: u64) -> Self {
        Self { position, version, heads: Mutex::default() }
    }

    /// Returns the view that follows this one after a write or a merge.
    pub(super) fn next(&self, version: Version, position: u64, written: &Batch) -> Self {
        let mut heads = self.heads.lock().clone();
        for (start, head) in &mut heads {
            let mut changes = written.range::<Slice, _>(start..&*head);
            if let Some((inserted, _)) = changes.find(|(_, value)| value.is_some()) {
                *head = inserted.clone();
            }
        }
        Self { heads: Mutex::new(heads), ..Self::new(version, position) }
    }

    pub(super) fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Slice>> {
        let hash = Bloom::get_hash(key);
        for run in self.version.runs.iter().rev() {
            let at = run.partition_point(|table| &table.metadata.key_range.max()[..] < key);
            if let Some(table) = run.get(at).filter(|it| it.metadata.key_range.contains_key(key))
                && let Some(entry) =
                    table.get(key, SeqNo::MAX, hash).map_err(tree::in_table(table))?
            {
                return Ok((!entry.key.is_tombstone()).then_some(entry.value));
            }
        }
        Ok(None)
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
        let entries = (first <= to).then(|| {
            MvccStream::new(tree::entries(&self.version.runs, Included(&first), Included(&end)))
        });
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
        let is_present = |entry: &lsm_tree::Result<lsm_tree::InternalValue>| {
            !entry.as_ref().is_ok_and(|entry| entry.key.is_tombstone())
        };
        let entry =
            if self.backward { entries.rfind(is_present) } else { entries.find(is_present) };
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
