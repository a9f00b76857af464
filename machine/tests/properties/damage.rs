//! Tests that corrupt entries and snapshots are either rejected or harmless.

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_machine::{Entry, Machine, Snapshot, decode_entry, encode_entry};

use crate::log::Log;

/// Maximum number of corrupt copies per snapshot. Building a snapshot takes far longer than decoding it.
const COPIES_MAX: usize = 64;
/// Length of a player or room id.
const ID_BYTES: usize = 21;

/// A kind of corruption. Most kinds leave the bytes decodable, so the corrupt values reach the state machine.
#[derive(Clone, Copy, Debug)]
enum Damage {
    Set(u8),
    /// Changes a count, variant or flag.
    Add(i8),
    /// Replaces a small number with one that is this far below the maximum for the given byte width.
    Huge(u8, usize),
    /// Copies an id's length of bytes from another offset.
    Copy(usize),
    Truncate,
}

fn damages() -> impl Strategy<Value = Vec<(usize, Damage)>> {
    let width = prop_oneof![Just(2), Just(4), Just(8)];
    let damage = prop_oneof![
        3 => any::<u8>().prop_map(Damage::Set),
        6 => (-2..=2i8).prop_map(Damage::Add),
        4 => (0..3u8, width).prop_map(|(below, width)| Damage::Huge(below, width)),
        2 => any::<usize>().prop_map(Damage::Copy),
        1 => Just(Damage::Truncate),
    ];
    vec((any::<usize>(), damage), 1..4)
}

fn damaged(mut bytes: Vec<u8>, damages: &[(usize, Damage)]) -> Vec<u8> {
    for (offset, damage) in damages {
        let Some(at) = offset.checked_rem(bytes.len()) else { break };
        match *damage {
            Damage::Set(byte) => bytes[at] = byte,
            Damage::Add(by) => bytes[at] = bytes[at].wrapping_add_signed(by),
            Damage::Huge(below, width) => {
                // The codec's varint marker for this width, followed by the lowest byte.
                let mut number = vec![250 + width.ilog2() as u8, u8::MAX - below];
                number.resize(1 + width, u8::MAX);
                bytes.splice(at..=at, number);
            }
            Damage::Copy(from) => {
                let from = from % bytes.len();
                let length = ID_BYTES.min(bytes.len() - at.max(from));
                bytes.copy_within(from..from + length, at);
            }
            Damage::Truncate => bytes.truncate(at),
        }
    }
    bytes
}

/// Returns the same entries as new requests from this state machine's current incarnations.
fn as_new_requests(log: &[Entry], machine: &Machine) -> Vec<Entry> {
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
    fn corrupt_bytes_are_rejected_or_harmless(
        (seed, steps) in crate::seeds(),
        copies in vec(damages(), 1..=COPIES_MAX),
    ) {
        let mut log = Log::default();
        log.generate(seed, &steps)?;
        for (entry, damages) in log.entries.iter().zip(copies.iter().cycle()) {
            if let Ok(entry) = decode_entry(&damaged(encode_entry(entry).unwrap(), damages)) {
                // A decoded entry must round-trip.
                let again = encode_entry(&entry).unwrap();
                prop_assert_eq!(decode_entry(&again), Ok(entry));
            }
        }
        let without_records = Snapshot::without_records(&log.state.machine).encode();
        let with_records = Snapshot::take(&log.state.machine, &log.state.records).encode();
        for (bytes, damages) in [&without_records, &without_records, &with_records].into_iter().cycle().zip(&copies) {
            let Ok(snapshot) = Snapshot::decode(&damaged(bytes.clone(), damages)) else { continue };
            let again = snapshot.encode();
            prop_assert_eq!(Snapshot::decode(&again).unwrap().encode(), again);
            // The snapshot may be inconsistent, but applying entries to it must not panic.
            let (mut machine, _) = snapshot.restore();
            // Use intact records, because a node deliberately stops at an undecodable one.
            let mut records = log.state.records.clone();
            for (index, entry) in (1_000..).zip(&as_new_requests(&log.entries, &machine)) {
                machine.apply_entry(&mut records, index, entry);
            }
            machine.digest(&records);
        }
    }

    #[test]
    fn decoding_random_bytes_does_not_panic(bytes in vec(any::<u8>(), 0..400)) {
        let _ = decode_entry(&bytes);
        if let Ok(snapshot) = Snapshot::decode(&bytes) {
            snapshot.restore();
        }
    }
}
