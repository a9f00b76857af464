//! Streams a consistent snapshot of a base at one position, while the base advances.

use std::collections::BTreeMap;
use std::ops::Bound;

use sled::IVec;

use super::verify::AFTER_ALL_KEYS;
use super::{KeyValue, RecordBase, join_value};
use crate::error::StorageError;
use crate::keys;
use crate::table::Pair;

/// Maximum bytes of old values to save for a stream. Exceeding it cancels the stream.
const SAVED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The state of a base's stream.
#[derive(Default)]
pub(super) struct StreamState {
    reader: Option<StreamCursor>,
    /// Whether the base is between two positions.
    pub(super) is_advancing: bool,
    /// Whether another generation is active now.
    pub(super) retired: bool,
    /// Counter for reader ids. A cancelled reader may be dropped after another has replaced it.
    readers: u64,
}

struct StreamCursor {
    id: u64,
    /// The last key returned, in its stored form.
    last_key: Vec<u8>,
    /// Old values that were overwritten before they were read, by stored key.
    saved: BTreeMap<Vec<u8>, OldValue>,
    bytes: usize,
}

/// A record's key and its old value, or `None` if it did not exist.
type OldValue = (Vec<u8>, Option<Vec<u8>>);

impl StreamState {
    /// Returns whether the stream still needs the old value of a record that is about to change.
    pub(super) fn needs_old_value(&self, key: &[u8]) -> bool {
        let stored = keys::record_prefix(key);
        self.reader
            .as_ref()
            .is_some_and(|reader| stored > reader.last_key && !reader.saved.contains_key(&stored))
    }

    /// Saves a record's old value for the stream.
    pub(super) fn save_old_value(&mut self, key: &[u8], before: Option<Vec<u8>>) {
        let Some(reader) = &mut self.reader else { return };
        reader.bytes += 2 * key.len() + before.as_ref().map_or(0, Vec::len);
        reader.saved.insert(keys::record_prefix(key), (key.to_vec(), before));
        if reader.bytes > SAVED_BYTES_MAX {
            tracing::warn!("records are changing faster than they are read; cancelling the stream");
            self.reader = None;
        }
    }
}

/// A stream of all records as of the position at which it started. There is one at a time.
pub struct RecordStream {
    base: RecordBase,
    id: u64,
    ended: bool,
}

impl RecordBase {
    /// Starts streaming the state at this position. Returns `None` if there is already a stream, or if the base is not
    /// at this position.
    pub fn stream(&self, position: u64) -> Option<RecordStream> {
        let mut streaming = self.streaming.lock();
        if streaming.reader.is_some() || self.position() != position || streaming.is_advancing {
            return None;
        }
        streaming.readers += 1;
        let id = streaming.readers;
        streaming.reader =
            Some(StreamCursor { id, last_key: Vec::new(), saved: BTreeMap::new(), bytes: 0 });
        Some(RecordStream { base: self.clone(), id, ended: false })
    }
}

impl RecordStream {
    /// Returns the next records, about `bytes` in total, or none at the end. Fails on a disk error, or with
    /// [`StorageError::Stopped`] if the stream was cancelled.
    pub fn next(&mut self, bytes: usize) -> Result<Vec<KeyValue>, StorageError> {
        if self.ended {
            return Ok(Vec::new());
        }
        let mut streaming = self.base.streaming.lock();
        let Some(reader) = streaming.reader.as_mut().filter(|reader| reader.id == self.id) else {
            return Err(StorageError::Stopped(
                "the record stream fell behind and was cancelled".into(),
            ));
        };
        // Read the current records, then overlay the saved old values.
        let mut found = BTreeMap::new();
        let (mut size, mut last) = (0, None);
        let from = keys::after_record(&reader.last_key);
        let pieces = self.base.table().range::<Vec<u8>>((Bound::Included(from), Bound::Unbounded));
        // There are no writes while the lock is held.
        for record in records(pieces, |_, error| Err(error)) {
            let (key, value) = record?;
            let stored = keys::record_prefix(&key);
            size += key.len() + value.len();
            last = Some(stored.clone());
            found.insert(stored, (key, Some(value)));
            if size > bytes {
                break;
            }
        }
        let upto = match last {
            Some(last) if size > bytes => Bound::Included(last),
            _ => Bound::Unbounded,
        };
        let reached = if let Bound::Included(last) = &upto { &last[..] } else { AFTER_ALL_KEYS };
        self.base.verify(&reader.last_key, reached)?;
        self.ended = upto == Bound::Unbounded;
        let covered = (Bound::Excluded(reader.last_key.clone()), upto.clone());
        for (stored, saved) in reader.saved.range(covered) {
            found.insert(stored.clone(), saved.clone());
        }
        if let Bound::Included(last) = upto {
            reader.last_key = last;
        }
        let records: Vec<_> =
            found.into_values().filter_map(|(key, value)| Some((key, value?))).collect();
        drop(streaming);
        // An empty batch does not mean the end of the stream.
        if records.is_empty() { self.next(bytes) } else { Ok(records) }
    }
}

impl Drop for RecordStream {
    fn drop(&mut self) {
        let mut streaming = self.base.streaming.lock();
        if streaming.reader.as_ref().is_some_and(|reader| reader.id == self.id) {
            streaming.reader = None;
        }
    }
}

/// Joins pieces into records. Calls `reread` to resolve a record whose pieces are inconsistent.
pub(super) fn records(
    pieces: impl Iterator<Item = Result<Pair, StorageError>>,
    reread: impl Fn(&[u8], StorageError) -> Result<Option<Vec<u8>>, StorageError>,
) -> impl Iterator<Item = Result<KeyValue, StorageError>> {
    join_records(pieces, reread, |_| {})
}

/// Like [`records`], for pieces in reverse order.
pub(super) fn records_backward(
    pieces: impl Iterator<Item = Result<Pair, StorageError>>,
    reread: impl Fn(&[u8], StorageError) -> Result<Option<Vec<u8>>, StorageError>,
) -> impl Iterator<Item = Result<KeyValue, StorageError>> {
    join_records(pieces, reread, |pieces| pieces.reverse())
}

fn join_records(
    pieces: impl Iterator<Item = Result<Pair, StorageError>>,
    reread: impl Fn(&[u8], StorageError) -> Result<Option<Vec<u8>>, StorageError>,
    put_in_order: fn(&mut [IVec]),
) -> impl Iterator<Item = Result<KeyValue, StorageError>> {
    let mut pieces = pieces.peekable();
    std::iter::from_fn(move || {
        loop {
            let (first, piece) = match pieces.next()? {
                Ok(pair) => pair,
                Err(error) => return Some(Err(error)),
            };
            let Some(key) = keys::parse_record(&first).map(<[u8]>::to_vec) else {
                return Some(Err(StorageError::Corrupt("a record's key is unreadable".into())));
            };
            let mut found = vec![piece];
            while let Some(Ok((_, piece))) = pieces.next_if(|next| {
                next.as_ref().is_ok_and(|(stored, _)| keys::parse_record(stored) == Some(&key[..]))
            }) {
                found.push(piece);
            }
            put_in_order(&mut found);
            match join_value(&key, &found).map(Some).or_else(|error| reread(&key, error)) {
                Ok(Some(value)) => return Some(Ok((key, value))),
                // The record was being removed.
                Ok(None) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    })
}
