//! What holds for any log: equal logs give equal machines, and the promises of the game.
//!
//! A reference machine applies random proposals one by one and is checked after each. The same log
//! then goes through other machines, entry by entry, which are replaced by a restored snapshot at
//! random points: effects, answers and digests must be the same.

#![expect(clippy::unwrap_used, reason = "in a test a failure may as well panic here")]

mod bans;
mod codes;
mod damage;
mod hostile;
mod invariants;
mod lines;
mod model;
mod packs;
mod parties;
mod reference;
mod reports;
mod steps;

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_machine::{
    Applied, Entry, Machine, MemoryRecords, Records, Snapshot, decode_entry, encode_entry,
};

use reference::Reference;
use steps::{in_company, steps};

/// Applies the log, restoring from a snapshot before the entries that `points` names.
fn replay(log: &[Entry], points: &[usize]) -> (Vec<Applied>, Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let mut answers = Vec::new();
    for (index, entry) in (1..).zip(log) {
        if points.iter().any(|point| point % log.len() + 1 == index as usize) {
            let bytes = Snapshot::take(&machine, &records).encode();
            let (restored, kept) = Snapshot::decode(&bytes).unwrap().restore();
            machine = restored;
            records = MemoryRecords::default();
            for (key, value) in kept {
                records.set(key, Some(value));
            }
        }
        let entry = decode_entry(&encode_entry(entry).unwrap()).unwrap();
        answers.extend(machine.apply_entry(&mut records, index, &entry));
    }
    (answers, machine, records)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn equal_logs_give_equal_machines(
        steps in steps(),
        first in vec(any::<usize>(), 0..4),
        second in vec(any::<usize>(), 0..12),
    ) {
        let reference = Reference::run(&steps)?;
        let digest = reference.machine.digest(&reference.records);
        for points in [&[][..], &first, &second] {
            let (answers, machine, records) = replay(&reference.log, points);
            prop_assert_eq!(&answers, &reference.answers);
            prop_assert_eq!(machine.digest(&records), digest);
            prop_assert_eq!(&machine, &reference.machine);
        }
    }

    #[test]
    fn who_keeps_company_finds_each_promise_kept(
        steps in in_company(),
        points in vec(any::<usize>(), 0..12),
    ) {
        let reference = Reference::run(&steps)?;
        let (answers, machine, _) = replay(&reference.log, &points);
        prop_assert_eq!(&answers, &reference.answers);
        prop_assert_eq!(&machine, &reference.machine);
    }
}
