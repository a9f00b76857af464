//! Entries and snapshots that are not as they were written: they are refused, or do no harm.

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_machine::{Entry, Machine, Snapshot, decode_entry, encode_entry};

use crate::reference::Reference;
use crate::steps::{in_company, steps};

/// Damaged copies of one snapshot: making it takes far longer than reading it.
const COPIES_MAX: usize = 64;
/// Bytes of the id of a player or a room.
const ID_BYTES: usize = 21;

/// Most kinds leave the bytes readable, so that what they say comes to be believed.
#[derive(Clone, Copy, Debug)]
enum Damage {
    Set(u8),
    /// Another count, variant or flag.
    Nudge(i8),
    /// In place of a small number, one that is this far below the largest of so many bytes.
    Huge(u8, usize),
    /// What stands elsewhere, as long as an id.
    Copy(usize),
    Cut,
}

fn damages() -> impl Strategy<Value = Vec<(usize, Damage)>> {
    let width = prop_oneof![Just(2), Just(4), Just(8)];
    let damage = prop_oneof![
        3 => any::<u8>().prop_map(Damage::Set),
        6 => (-2..=2i8).prop_map(Damage::Nudge),
        4 => (0..3u8, width).prop_map(|(below, width)| Damage::Huge(below, width)),
        2 => any::<usize>().prop_map(Damage::Copy),
        1 => Just(Damage::Cut),
    ];
    vec((any::<usize>(), damage), 1..4)
}

fn damaged(mut bytes: Vec<u8>, damages: &[(usize, Damage)]) -> Vec<u8> {
    for (place, damage) in damages {
        let Some(at) = place.checked_rem(bytes.len()) else { break };
        match *damage {
            Damage::Set(byte) => bytes[at] = byte,
            Damage::Nudge(by) => bytes[at] = bytes[at].wrapping_add_signed(by),
            Damage::Huge(below, width) => {
                // The codec's mark for a number of this width, and its lowest byte.
                let mut number = vec![250 + width.ilog2() as u8, u8::MAX - below];
                number.resize(1 + width, u8::MAX);
                bytes.splice(at..=at, number);
            }
            Damage::Copy(from) => {
                let from = from % bytes.len();
                let length = ID_BYTES.min(bytes.len() - at.max(from));
                bytes.copy_within(from..from + length, at);
            }
            Damage::Cut => bytes.truncate(at),
        }
    }
    bytes
}

/// The same entries as if nobody had asked for it before, by the processes that count in this machine.
fn asked_anew(log: &[Entry], machine: &Machine) -> Vec<Entry> {
    let mut log = log.to_vec();
    for request in log.iter_mut().flat_map(|entry| &mut entry.proposals).map(|it| &mut it.request) {
        let node = machine.nodes().find(|node| node.id == request.node);
        request.incarnation = node.map_or(request.incarnation, |node| node.incarnation);
        request.sequence = request.sequence.saturating_add(1_000_000);
    }
    log
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn broken_bytes_are_refused_or_harmless(
        steps in prop_oneof![steps(), in_company()],
        copies in vec(damages(), 1..=COPIES_MAX),
    ) {
        let reference = Reference::run(&steps)?;
        for (entry, damages) in reference.log.iter().zip(copies.iter().cycle()) {
            if let Ok(entry) = decode_entry(&damaged(encode_entry(entry).unwrap(), damages)) {
                // What is read says the same again.
                let again = encode_entry(&entry).unwrap();
                prop_assert_eq!(decode_entry(&again), Ok(entry));
            }
        }
        let whole = Snapshot::without_records(&reference.machine).encode();
        let with_records = Snapshot::take(&reference.machine, &reference.records).encode();
        for (bytes, damages) in [&whole, &whole, &with_records].into_iter().cycle().zip(&copies) {
            let Ok(snapshot) = Snapshot::decode(&damaged(bytes.clone(), damages)) else { continue };
            let again = snapshot.encode();
            prop_assert_eq!(Snapshot::decode(&again).unwrap().encode(), again);
            // It may contradict itself; applying to it must still not panic.
            let (mut machine, _) = snapshot.restore();
            // Whole ones: at a record that can't be read a node stops on purpose.
            let mut records = reference.records.clone();
            for (index, entry) in (1_000..).zip(&asked_anew(&reference.log, &machine)) {
                machine.apply_entry(&mut records, index, entry);
            }
            machine.digest(&records);
        }
    }

    #[test]
    fn noise_is_no_entry_and_no_snapshot(bytes in vec(any::<u8>(), 0..400)) {
        let _ = decode_entry(&bytes);
        if let Ok(snapshot) = Snapshot::decode(&bytes) {
            snapshot.restore();
        }
    }
}
