//! Encodings that must not decode.

use serverv2_machine::{
    CodecError, Command, Entry, LATEST_LEVEL, Machine, MemoryRecords, NodeUp, RaiseLevel, Snapshot,
    decode_entry, encode_entry,
};

use crate::entries::entries;
use crate::proposal;

#[test]
fn invalid_encodings_are_rejected_with_specific_errors() {
    assert_eq!(decode_entry(&[9, 0, 0]), Err(CodecError::UnknownVersion(9)));
    assert_eq!(Snapshot::decode(&[7, 0]).unwrap_err(), CodecError::UnknownVersion(7));
    assert!(matches!(decode_entry(&[]), Err(CodecError::Malformed(_))));
    let (_, entry) = entries().swap_remove(0);
    let mut bytes = encode_entry(&entry).unwrap();
    bytes.push(0);
    assert!(matches!(decode_entry(&bytes), Err(CodecError::Malformed(_))));
    assert!(matches!(decode_entry(&vec![1; 300_000]), Err(CodecError::TooLarge { .. })));
}

#[test]
fn snapshot_with_newer_feature_level_is_rejected() {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let newer = LATEST_LEVEL + 1;
    let commands: [Command; 2] = [
        NodeUp { packs: Vec::new(), level: newer, grace_ms: 0 }.into(),
        RaiseLevel { level: newer }.into(),
    ];
    let proposals =
        (1..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    machine.apply_entry(&mut records, 1, &Entry { floors: Vec::new(), proposals });
    let bytes = Snapshot::take(&machine, &records).encode();
    let expected = CodecError::UnknownLevel { level: newer, known: LATEST_LEVEL };
    assert_eq!(Snapshot::decode(&bytes).unwrap_err(), expected);
}
