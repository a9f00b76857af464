//! The state machine's view of the records: an on-disk base with in-memory layers of newer writes on top.
//!
//! The base holds the state at the newest snapshot. Writes of later entries go to an in-memory *layer*. A snapshot
//! freezes that layer and starts a new one, and the frozen layer is dropped once it has been merged into the base. A
//! read therefore sees the state at exactly the applied index, whatever the disk is doing.
//!
//! Memory use never affects the outcome of a command: a full layer requests a snapshot and keeps growing until it
//! happens.
//!
//! A disk read error must stop the node, but the state machine is infallible. A failed read therefore unwinds through
//! its caller and notifies the node ([`ReadFailure`]).

use std::collections::BTreeMap;
use std::collections::btree_map;
use std::iter::Peekable;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serverv2_machine::{CodecError, KeyValue, Order, RecordIter, Records, Value};
use serverv2_platform::shares;
use serverv2_storage::{RecordBase, RecordChange, StorageError};
use tokio::sync::Notify;

/// Layer size in bytes above which a snapshot is worthwhile at any time.
const LAYER_BYTES_MIN: usize = 2 * 1024 * 1024;
/// Time after which a smaller layer is worth a snapshot too. This limits the start after a crash to a few seconds of
/// changes.
const LAYER_AGE_MAX: Duration = Duration::from_secs(5);
/// Time after which any change is worth a snapshot. Even a small one can free much disk space.
const CHANGE_AGE_MAX: Duration = Duration::from_secs(60);
/// Size of a layer that is not worth a snapshot for the sake of a faster start.
pub(crate) const SMALL_LAYER_BYTES: usize = 64 * 1024;
/// Memory overhead of a record in a layer, in addition to its key and value: pointers, counters and the tree node.
const RECORD_OVERHEAD_BYTES: usize = 100;

/// A written key and its value, or `None` for a deletion.
pub(crate) type RecordWrite = (Vec<u8>, Option<Value>);

/// Writes since a snapshot.
#[derive(Debug, Default)]
pub(crate) struct Layer {
    records: BTreeMap<Vec<u8>, Option<Value>>,
    bytes: usize,
}

impl Layer {
    fn set(&mut self, key: Vec<u8>, value: Option<Value>) {
        let length = |value: &Option<Value>| value.as_ref().map_or(0, |value| value.len());
        self.bytes += length(&value);
        match self.records.entry(key) {
            btree_map::Entry::Occupied(mut entry) => {
                self.bytes -= length(&entry.insert(value));
            }
            btree_map::Entry::Vacant(entry) => {
                self.bytes += RECORD_OVERHEAD_BYTES + entry.key().len();
                entry.insert(value);
            }
        }
    }

    fn range(&self, from: &[u8], to: &[u8], order: Order) -> RecordWriteIter<'_> {
        let found = self.records.range(from.to_vec()..=to.to_vec());
        let found = found.map(|(key, value)| (key.clone(), value.clone()));
        match order {
            Order::Ascending => Box::new(found),
            Order::Descending => Box::new(found.rev()),
        }
    }

    /// Returns the layer's writes in the form that a snapshot stores.
    pub(crate) fn writes(&self) -> Vec<RecordWrite> {
        self.records.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

/// Converts writes into changes for the base.
pub(crate) fn changes(written: &[RecordWrite]) -> impl Iterator<Item = RecordChange<'_>> {
    written.iter().map(|(key, value)| (&key[..], value.as_deref()))
}

type RecordWriteIter<'a> = Box<dyn Iterator<Item = RecordWrite> + 'a>;

/// Merges two sorted iterators. If both have a key, the newer one wins.
struct MergeIter<'a> {
    newer: Peekable<RecordWriteIter<'a>>,
    older: Peekable<RecordWriteIter<'a>>,
    order: Order,
}

impl<'a> MergeIter<'a> {
    fn merge(
        newer: RecordWriteIter<'a>,
        older: RecordWriteIter<'a>,
        order: Order,
    ) -> RecordWriteIter<'a> {
        Box::new(Self { newer: newer.peekable(), older: older.peekable(), order })
    }
}

impl Iterator for MergeIter<'_> {
    type Item = RecordWrite;

    fn next(&mut self) -> Option<RecordWrite> {
        let (Some((newer, _)), Some((older, _))) = (self.newer.peek(), self.older.peek()) else {
            return self.newer.next().or_else(|| self.older.next());
        };
        let by_order = match self.order {
            Order::Ascending => newer.cmp(older),
            Order::Descending => older.cmp(newer),
        };
        match by_order {
            std::cmp::Ordering::Less => self.newer.next(),
            std::cmp::Ordering::Greater => self.older.next(),
            std::cmp::Ordering::Equal => {
                self.older.next();
                self.newer.next()
            }
        }
    }
}

/// Signals that reading from the disk has failed.
#[derive(Default)]
pub(crate) struct ReadFailure {
    error: OnceLock<StorageError>,
    notify: Notify,
}

impl ReadFailure {
    /// Waits for a read failure and returns its error.
    pub(crate) async fn wait(&self) -> StorageError {
        loop {
            let notify = self.notify.notified();
            if let Some(error) = self.error.get() {
                return error.clone();
            }
            notify.await;
        }
    }

    /// Stops the node. Only the first error is kept.
    pub(crate) fn report(&self, error: StorageError) {
        let _ = self.error.set(error);
        self.notify.notify_waiters();
    }

    fn raise(&self, error: StorageError) -> ! {
        let text = error.to_string();
        self.report(error);
        // Unwind without invoking the panic hook: this is not a bug in the program.
        std::panic::resume_unwind(Box::new(text))
    }
}

/// [`Records`] implementation that overlays in-memory layers on the on-disk base.
#[derive(Default)]
pub(crate) struct OverlayRecords {
    base: Option<RecordBase>,
    closed: bool,
    frozen: Option<Arc<Layer>>,
    active: Layer,
    snapshot_requested: bool,
    /// Size of the state machine in this process's last snapshot.
    pub(crate) machine_bytes: usize,
    read_failure: Arc<ReadFailure>,
}

impl OverlayRecords {
    /// Creates an empty overlay on the given base.
    pub(crate) fn with_base(base: RecordBase, read_failure: Arc<ReadFailure>) -> Self {
        Self { base: Some(base), read_failure, ..Self::default() }
    }

    /// Returns the signal that failed reads trigger.
    pub(crate) fn read_failure(&self) -> Arc<ReadFailure> {
        self.read_failure.clone()
    }

    /// Releases the disk. From now on, reading anything that is not in memory unwinds.
    pub(crate) fn close(&mut self) {
        (self.base, self.closed) = (None, true);
    }

    /// Starts a snapshot: freezes and returns the writes since the last one.
    pub(crate) fn freeze(&mut self) -> Arc<Layer> {
        let mut layer = std::mem::take(&mut self.active);
        self.snapshot_requested = false;
        // Carry over the writes of an earlier snapshot that did not complete.
        if let Some(before) = self.frozen.take() {
            for (key, value) in &before.records {
                if !layer.records.contains_key(key) {
                    layer.set(key.clone(), value.clone());
                }
            }
        }
        let layer = Arc::new(layer);
        self.frozen = Some(layer.clone());
        layer
    }

    /// Drops a frozen layer once it has been merged into the base.
    pub(crate) fn drop_frozen(&mut self, layer: &Arc<Layer>) {
        self.frozen.take_if(|frozen| Arc::ptr_eq(frozen, layer));
    }

    /// Whether the active layer is large enough to need a snapshot. Returns true only once per layer.
    pub(crate) fn wants_snapshot(&mut self) -> bool {
        let wants = self.active.bytes > shares::LAYER.bytes() && !self.snapshot_requested;
        self.snapshot_requested |= wants;
        wants
    }

    /// Whether a snapshot is worth its cost. A restart has to rebuild the active layer from the Raft log, but every
    /// snapshot also writes the whole state machine.
    pub(crate) fn is_snapshot_worthwhile(&self, since_last: Duration) -> bool {
        let bytes_min =
            if since_last < LAYER_AGE_MAX { LAYER_BYTES_MIN } else { SMALL_LAYER_BYTES };
        self.active.bytes > bytes_min.max(self.machine_bytes)
            || (self.active.bytes > 0 && since_last >= CHANGE_AGE_MAX)
    }

    /// Returns the size of the writes that have not been merged into the base.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.active.bytes + self.frozen.as_ref().map_or(0, |layer| layer.bytes)
    }

    fn base(&self) -> Option<&RecordBase> {
        super::consensus_thread::assert_may_block();
        if self.closed {
            self.read_failure.raise(StorageError::Stopped("the node has stopped".to_owned()));
        }
        self.base.as_ref()
    }

    /// Returns the newest write to a key in the layers, if there is one.
    fn get_from_layers(&self, key: &[u8]) -> Option<&Option<Value>> {
        let frozen = || self.frozen.as_ref().and_then(|layer| layer.records.get(key));
        self.active.records.get(key).or_else(frozen)
    }

    fn read_or_stop<T>(&self, read: Result<T, StorageError>) -> T {
        read.unwrap_or_else(|error| self.read_failure.raise(error))
    }
}

impl Records for OverlayRecords {
    fn get(&self, key: &[u8]) -> Option<Value> {
        if let Some(value) = self.get_from_layers(key) {
            return value.clone();
        }
        let found = self.base()?.get(key);
        self.read_or_stop(found).map(Into::into)
    }

    fn set(&mut self, key: Vec<u8>, value: Option<Value>) {
        self.active.set(key, value);
    }

    fn range(&self, from: &[u8], to: &[u8], order: Order) -> RecordIter<'_> {
        let base: RecordWriteIter<'_> = match self.base() {
            None => Box::new(std::iter::empty()),
            Some(base) => {
                let found = base.range(from, to, order == Order::Descending);
                Box::new(found.map(|record| {
                    let (key, value) = self.read_or_stop(record);
                    (key, Some(value.into()))
                }))
            }
        };
        let frozen = self.frozen.iter().map(|layer| layer.range(from, to, order));
        let older = frozen.fold(base, |base, frozen| MergeIter::merge(frozen, base, order));
        let all = MergeIter::merge(self.active.range(from, to, order), older, order);
        Box::new(all.filter_map(|(key, value)| -> Option<KeyValue> { Some((key, value?)) }))
    }

    fn unreadable(&self, why: &CodecError) -> ! {
        self.read_failure.raise(StorageError::Undecodable(format!("a record: {why}")))
    }
}

#[cfg(test)]
mod tests {
    use serverv2_machine::MemoryRecords;
    use serverv2_storage::{DataDir, RecordStore};

    use super::*;

    fn key(number: u8) -> Vec<u8> {
        vec![b'k', number]
    }

    fn all(records: &dyn Records, order: Order) -> Vec<KeyValue> {
        records.range(&key(0), &key(u8::MAX), order).collect()
    }

    #[test]
    fn reads_see_every_write_before_during_and_after_a_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let store = RecordStore::open(&DataDir::open(dir.path(), 1).unwrap(), 0).unwrap();
        let base = store.active();
        let mut records = OverlayRecords::with_base(base.clone(), Arc::default());
        let mut model = MemoryRecords::default();
        for round in 0..5_u8 {
            let mut write = |number: u8, text: Option<&str>| {
                let length = if number.is_multiple_of(5) { 9000 } else { 20 };
                let value = text.map(|text| text.repeat(length).into_bytes().into());
                records.set(key(number), Option::clone(&value));
                model.set(key(number), value);
            };
            (0..10).for_each(|number| write(number * 3 + round, Some("b")));
            write(round, Some("c"));
            write(round + 10, None);
            let layer = records.freeze();
            let mut write = |number: u8, text: Option<&str>| {
                let value = text.map(|text| text.as_bytes().into());
                records.set(key(number), Option::clone(&value));
                model.set(key(number), value);
            };
            write(1, Some("during"));
            write(100 + round, Some("during"));
            write(round * 3 + 6, None);
            write(102, None);
            let compare = |records: &OverlayRecords| {
                for order in [Order::Ascending, Order::Descending] {
                    assert!(all(records, order) == all(&model, order), "round {round}");
                    let (from, to) = (key(7), key(20));
                    let part = records.range(&from, &to, order).take(3);
                    assert!(part.eq(model.range(&from, &to, order).take(3)), "round {round}");
                }
                for number in 0..=u8::MAX {
                    assert!(records.get(&key(number)) == model.get(&key(number)));
                }
            };
            compare(&records);
            // The first snapshot does not complete.
            if round > 0 {
                let written = layer.writes();
                base.redo(u64::from(round), changes(&written)).unwrap();
                compare(&records);
                records.drop_frozen(&layer);
                compare(&records);
            }
        }
    }

    #[test]
    fn single_removal_reaches_the_disk_of_an_idle_node() {
        let mut records = OverlayRecords::default();
        assert!(!records.is_snapshot_worthwhile(CHANGE_AGE_MAX));
        records.set(key(1), None);
        assert!(!records.is_snapshot_worthwhile(LAYER_AGE_MAX));
        assert!(records.is_snapshot_worthwhile(CHANGE_AGE_MAX));
    }

    #[test]
    fn full_layer_requests_a_snapshot_once() {
        let mut records = OverlayRecords::default();
        records.active.bytes = shares::LAYER.bytes() + 1;
        assert!(records.wants_snapshot());
        assert!(!records.wants_snapshot());
        records.freeze();
        records.active.bytes = shares::LAYER.bytes() + 1;
        assert!(records.wants_snapshot(), "the next layer is also full");
    }
}
