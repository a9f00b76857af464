//! Checkpoints of scripted battles, stored in the records.
//!
//! A checkpoint is a replica's state after some input. A node that has to rebuild the battle loads it and replays only
//! the later inputs. The state machine treats it as opaque, and the inputs remain the source of truth. A room has at
//! most one checkpoint, which is deleted with the room.

use serde::{Deserialize, Serialize};

use crate::ids::RoomId;
use crate::limits::{CHECKPOINTS_BYTES_MAX, RECORD_BYTES_MAX};
use crate::records::{Counter, KeyKind, Order, Records, counter_key, number, read_number};

/// A room's newest checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Number of the last input that it contains.
    pub after: u32,
    /// The state, as serialised by the replica.
    pub bytes: Vec<u8>,
}

impl Checkpoint {
    /// Reads the checkpoint of a room, if it has one.
    pub fn load(records: &dyn Records, room: RoomId) -> Option<Self> {
        let (from, to) = span(room);
        let mut pieces = records.range(&from, &to, Order::Ascending).peekable();
        let after = input_number(&pieces.peek()?.0);
        let mut bytes = Vec::new();
        pieces.for_each(|(_, piece)| bytes.extend_from_slice(&piece));
        Some(Self { after, bytes })
    }

    /// Returns the total size of all checkpoints.
    pub fn total_bytes(records: &dyn Records) -> u64 {
        total(records)
    }
}

/// Replaces a room's checkpoint. Does nothing if the stored one is at least as new, or if the total size of all
/// checkpoints would exceed the limit.
pub(crate) fn put(records: &mut dyn Records, room: RoomId, after: u32, bytes: &[u8]) {
    let (keys, freed) = stored(records, room);
    let total = total(records).saturating_sub(freed).saturating_add(bytes.len() as u64);
    if keys.first().is_some_and(|key| input_number(key) >= after) || total > CHECKPOINTS_BYTES_MAX {
        return;
    }
    keys.into_iter().for_each(|key| records.set(key, None));
    for (at, piece) in (0..=u8::MAX).zip(bytes.chunks(RECORD_BYTES_MAX)) {
        let key = KeyKind::CHECKPOINT.key(&[room.as_str().as_bytes(), &after.to_be_bytes(), &[at]]);
        records.set(key, Some(piece.into()));
    }
    set_total(records, total);
}

/// Deletes a room's checkpoint, if it has one.
pub(crate) fn remove(records: &mut dyn Records, room: RoomId) {
    let (keys, freed) = stored(records, room);
    if !keys.is_empty() {
        keys.into_iter().for_each(|key| records.set(key, None));
        let left = total(records).saturating_sub(freed);
        set_total(records, left);
    }
}

/// Returns the keys of a room's checkpoint pieces, and their total size.
fn stored(records: &dyn Records, room: RoomId) -> (Vec<Vec<u8>>, u64) {
    let (from, to) = span(room);
    let mut bytes = 0;
    let pieces = records.range(&from, &to, Order::Ascending);
    let keys =
        pieces.inspect(|(_, piece)| bytes += piece.len() as u64).map(|(key, _)| key).collect();
    (keys, bytes)
}

fn span(room: RoomId) -> (Vec<u8>, Vec<u8>) {
    KeyKind::CHECKPOINT.span(&[room.as_str().as_bytes()])
}

/// Extracts the input number from a key, which ends with the input number and the piece number.
fn input_number(key: &[u8]) -> u32 {
    key.last_chunk().map_or(0, |&[a, b, c, d, _piece]| u32::from_be_bytes([a, b, c, d]))
}

fn total(records: &dyn Records) -> u64 {
    records.get(&counter_key(Counter::CheckpointBytes)).map_or(0, |value| read_number(&value))
}

fn set_total(records: &mut dyn Records, bytes: u64) {
    records.set(counter_key(Counter::CheckpointBytes), (bytes > 0).then(|| number(bytes)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::MemoryRecords;

    #[test]
    fn checkpoint_over_total_limit_is_dropped_and_older_one_is_kept() {
        let room = "r".repeat(21).parse().unwrap();
        let mut records = MemoryRecords::default();
        put(&mut records, room, 3, b"old");
        set_total(&mut records, CHECKPOINTS_BYTES_MAX);
        put(&mut records, room, 4, b"long");
        assert_eq!(Checkpoint::load(&records, room).unwrap().after, 3);
        put(&mut records, room, 5, b"new");
        let expected = Checkpoint { after: 5, bytes: b"new".into() };
        assert_eq!(Checkpoint::load(&records, room), Some(expected));
    }
}
