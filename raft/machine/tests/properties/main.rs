//! Property tests over arbitrary Raft logs: equal logs give equal states, and the game's invariants hold.
//!
//! A reference state machine applies random proposals one at a time and is checked after each. Other state machines
//! then apply the same log entry by entry, and are restored from a snapshot at random points. Their effects, replies
//! and digests must be identical.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod bans;
mod codes;
mod correspondence;
mod damage;
mod erasures;
mod hostile;
mod invariants;
mod model;
mod no_records;
mod packs;
mod private_rooms;
mod queues;
mod reference;
mod reports;
mod steps;

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_machine::{
    Applied, Entry, Machine, MemoryRecords, Records, Snapshot, decode_entry, encode_entry,
};

use reference::Reference;
use steps::{correspondence_steps, matchmaking_steps, steps};

/// Applies the log, restoring from a snapshot before each entry that `points` selects.
fn replay(log: &[Entry], points: &[usize]) -> (Vec<Applied>, Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let mut replies = Vec::new();
    for (index, entry) in (1..).zip(log) {
        if points.iter().any(|point| point % log.len() + 1 == index as usize) {
            let bytes = Snapshot::take(&machine, &records).encode();
            let (restored, snapshot_records) = Snapshot::decode(&bytes).unwrap().restore();
            machine = restored;
            records = MemoryRecords::default();
            for (key, value) in snapshot_records {
                records.set(key, Some(value));
            }
        }
        let entry = decode_entry(&encode_entry(entry).unwrap()).unwrap();
        replies.extend(machine.apply_entry(&mut records, index, &entry));
    }
    (replies, machine, records)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn equal_logs_give_equal_states(
        steps in steps(),
        first in vec(any::<usize>(), 0..4),
        second in vec(any::<usize>(), 0..12),
    ) {
        let reference = Reference::run(&steps)?;
        let digest = reference.machine.digest(&reference.records);
        for points in [&[][..], &first, &second] {
            let (replies, machine, records) = replay(&reference.log, points);
            prop_assert_eq!(&replies, &reference.replies);
            prop_assert_eq!(machine.digest(&records), digest);
            prop_assert_eq!(&machine, &reference.machine);
        }
    }

    #[test]
    fn erasure_finishes_from_any_state(
        steps in prop_oneof![matchmaking_steps(), correspondence_steps()],
        erasure_steps in erasures::steps(),
        points in vec(any::<usize>(), 0..12),
    ) {
        let mut reference = Reference::run(&steps)?;
        erasures::run(&mut reference, &erasure_steps)?;
        let (replies, machine, records) = replay(&reference.log, &points);
        prop_assert_eq!(&replies, &reference.replies);
        prop_assert_eq!(machine.digest(&records), reference.machine.digest(&reference.records));
    }

    #[test]
    fn invariants_hold_under_matchmaking_private_room_and_correspondence_load(
        steps in prop_oneof![matchmaking_steps(), correspondence_steps()],
        points in vec(any::<usize>(), 0..12),
    ) {
        let reference = Reference::run(&steps)?;
        let (replies, machine, _) = replay(&reference.log, &points);
        prop_assert_eq!(&replies, &reference.replies);
        prop_assert_eq!(&machine, &reference.machine);
    }
}
