//! Property tests of the on-disk encodings: log records, votes, log ids, snapshot metadata and snapshots.
//!
//! The `storage` crate verifies checksums and never returns modified data. These tests cover bytes that pass the
//! checksum but are still invalid.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::{Machine, MemoryRecords, Snapshot};
use serverv2_storage::{DataDir, Record as _, SnapshotStore};

use super::{damaged, damages, log_entry, log_id, membership, vote};
use crate::disk::snapshot_format::{self, OpenSnapshot, SnapshotHeader};
use crate::state::records::RecordWrite;
use crate::types::codec::{self, LogRecord};
use crate::types::{SnapshotMeta, StoredMembership};

fn snapshot_meta() -> impl Strategy<Value = SnapshotMeta> {
    let maybe = || prop::option::of(log_id());
    (maybe(), maybe(), membership()).prop_map(|(last_log_id, at, members)| SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(at, members),
    })
}

/// Checks that bytes are either rejected or decode to a value that round-trips.
fn is_rejected_or_stable<T>(
    bytes: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, String>,
    encode: impl Fn(&T) -> Vec<u8>,
) -> Result<(), TestCaseError> {
    if let Ok(value) = decode(bytes) {
        let again = encode(&value);
        prop_assert_eq!(encode(&decode(&again).map_err(TestCaseError::fail)?), again);
    }
    Ok(())
}

fn all_are_rejected_or_stable(bytes: &[u8]) -> Result<(), TestCaseError> {
    is_rejected_or_stable(bytes, LogRecord::decode, |record| record.encode().unwrap())?;
    is_rejected_or_stable(bytes, codec::decode_vote, codec::encode_vote)?;
    is_rejected_or_stable(bytes, codec::decode_log_id, |id| codec::encode_log_id(*id))?;
    is_rejected_or_stable(bytes, codec::decode_snapshot_meta, codec::encode_snapshot_meta)
}

proptest! {
    #[test]
    fn stored_values_round_trip(
        entry in log_entry(),
        vote in vote(),
        id in log_id(),
        meta in snapshot_meta(),
    ) {
        let bytes = LogRecord(entry.clone()).encode().unwrap();
        let again = LogRecord::decode(&bytes).unwrap();
        prop_assert_eq!((again.index(), again.encode().unwrap()), (entry.log_id.index, bytes));
        prop_assert_eq!(codec::decode_vote(&codec::encode_vote(&vote)), Ok(vote));
        prop_assert_eq!(codec::decode_log_id(&codec::encode_log_id(id)), Ok(id));
        prop_assert_eq!(codec::decode_snapshot_meta(&codec::encode_snapshot_meta(&meta)), Ok(meta));
    }

    #[test]
    fn corrupt_records_are_rejected_or_stable(
        entry in log_entry(),
        vote in vote(),
        meta in snapshot_meta(),
        damages in damages(),
    ) {
        let bytes = LogRecord(entry).encode().unwrap();
        let (vote, meta) = (codec::encode_vote(&vote), codec::encode_snapshot_meta(&meta));
        for bytes in [bytes, vote, meta] {
            all_are_rejected_or_stable(&damaged(bytes, &damages))?;
        }
    }

    #[test]
    fn random_bytes_are_rejected_or_stable(mut bytes in vec(any::<u8>(), 1..400), format in any::<bool>()) {
        if format {
            bytes[0] = 1;
        }
        all_are_rejected_or_stable(&bytes)?;
    }

    #[test]
    fn streamed_records_are_read_completely_or_rejected(
        records in vec((vec(any::<u8>(), 0..30), vec(any::<u8>(), 0..100)), 0..6),
        damages in damages(),
    ) {
        let mut bytes = Vec::new();
        records.iter().for_each(|(key, value)| snapshot_format::push_record(&mut bytes, key, value));
        let read = |mut bytes: &[u8]| {
            let mut found = Vec::new();
            while let Some(record) = snapshot_format::read_record(&mut bytes).ok().flatten() {
                found.push(record);
            }
            found
        };
        prop_assert_eq!(read(&bytes), records);
        let bytes = damaged(bytes, &damages);
        let found = read(&bytes);
        let mut again = Vec::new();
        found.iter().for_each(|(key, value)| snapshot_format::push_record(&mut again, key, value));
        prop_assert!(bytes.starts_with(&again), "the decoded records must be a prefix of the input");
    }
}

#[test]
fn snapshot_with_truncated_state_machine_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let store = SnapshotStore::open(&DataDir::open(dir.path(), 1).unwrap()).unwrap();
    let machine = Snapshot::without_records(&Machine::new()).encode();
    for (position, missing) in [(1, 0), (2, 1), (3, 1_000_000)] {
        let machine_bytes = machine.len() as u64 + missing;
        let header = SnapshotHeader { generation: 1, from: 0, machine_bytes, changes: 0 };
        let body = [header.encode(), machine.clone()].concat();
        let file = store.save(position, b"", &body[..]).unwrap();
        let read = OpenSnapshot::open(&file).and_then(OpenSnapshot::read);
        assert_eq!(read.is_ok(), missing == 0, "{missing} bytes are missing");
    }
}

proptest! {
    // Use few cases, because each one syncs a file to disk.
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn corrupt_snapshot_is_rejected_or_consistent(
        changes in vec((vec(any::<u8>(), 0..30), prop::option::of(vec(any::<u8>(), 0..100))), 0..6),
        damages in damages(),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(&DataDir::open(dir.path(), 1).unwrap()).unwrap();
        let machine = Snapshot::take(&Machine::new(), &MemoryRecords::default()).encode();
        let changes: Vec<RecordWrite> =
            changes.into_iter().map(|(key, value)| (key, value.map(Into::into))).collect();
        let body = snapshot_format::encode(1, 0, &machine, &changes);
        let file = store.save(1, b"", &body[..]).unwrap();
        let (header, _, read) = OpenSnapshot::open(&file).and_then(OpenSnapshot::read).unwrap();
        prop_assert_eq!((header.machine_bytes as usize, &read), (machine.len(), &changes));

        // Write the corrupt body with a valid checksum, as a bug in the writer would.
        let body = damaged(body, &damages);
        let file = store.save(2, b"", &body[..]).unwrap();
        if let Ok((header, machine, changes)) = OpenSnapshot::open(&file).and_then(OpenSnapshot::read) {
            prop_assert_eq!(header.changes, changes.len() as u64);
            prop_assert!(header.machine_bytes <= body.len() as u64);
            machine.restore();
        }
    }
}
