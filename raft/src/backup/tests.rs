//! Tests with intact, truncated, modified and foreign backup files.

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_machine::{Machine, Snapshot};

use super::*;

/// Builds a backup of an empty state machine and a few records, in chunks of this size.
fn file(edit_metadata: impl FnOnce(&mut BackupMetadata), chunk_bytes: usize) -> Vec<u8> {
    file_with(None, edit_metadata, chunk_bytes)
}

fn file_with(
    secret: Option<&str>,
    edit_metadata: impl FnOnce(&mut BackupMetadata),
    chunk_bytes: usize,
) -> Vec<u8> {
    let machine = Snapshot::without_records(&Machine::new()).encode();
    let mut metadata = BackupMetadata {
        cluster_name: "serverv2".to_owned(),
        cluster: [1; 16],
        node: 2,
        term: 3,
        leader: 1,
        index: 70_000,
        level: 1,
        wall_ms: 1_750_406_400_000,
        build: "0.1.0".to_owned(),
        machine_bytes: machine.len() as u64,
    };
    edit_metadata(&mut metadata);
    let mut bytes = header(&metadata, secret);
    let mut hash = crc32fast::Hasher::new();
    let mut add = |content: &[u8]| {
        hash.update(content);
        bytes.extend_from_slice(&encode_chunk(content));
    };
    machine.chunks(chunk_bytes).for_each(&mut add);
    for number in 0..3u8 {
        let mut record = Vec::new();
        crate::disk::snapshot_format::push_record(&mut record, &[b'p', number], &[number; 9]);
        add(&record);
    }
    bytes.extend_from_slice(&encode_trailer(hash.finalize(), 3));
    bytes
}

fn check(bytes: &[u8]) -> Result<BackupMetadata, String> {
    BackupReader::open(bytes)?.check().map(|it| it.metadata)
}

#[test]
fn intact_file_returns_its_metadata() {
    for chunk_bytes in [7, 1 << 20] {
        let metadata = check(&file(|_| (), chunk_bytes)).unwrap();
        assert_eq!((metadata.node, metadata.index, metadata.level), (2, 70_000, 1));
    }
}

#[test]
fn truncated_or_extended_file_is_rejected() {
    let intact = file(|_| (), 16);
    for length in 0..intact.len() {
        check(&intact[..length]).expect_err("the file is truncated");
    }
    let error = check(&[&intact[..], &[0]].concat()).unwrap_err();
    assert!(error.contains("after the end"), "{error}");
}

#[test]
fn file_with_any_flipped_bit_is_rejected() {
    for intact in [None, Some("a secret")].map(|secret| file_with(secret, |_| (), 64)) {
        check(&intact).unwrap();
        for (at, bit) in (0..8 * intact.len()).map(|bit| (bit / 8, bit % 8)) {
            let mut flipped = intact.clone();
            flipped[at] ^= 1 << bit;
            assert!(check(&flipped).is_err(), "byte {at}, bit {bit}");
        }
    }
}

#[test]
fn missing_duplicated_or_swapped_chunks_are_rejected() {
    let intact = file(|_| (), 1 << 20);
    let records: Vec<usize> = (1..=3).map(|back| intact.len() - 16 - back * 24).collect();
    let (end, record) = (intact.len() - 16, 24);
    assert!(
        check(&[&intact[..records[0]], &intact[end..]].concat()).is_err(),
        "a chunk is missing"
    );
    let doubled = [&intact[..end], &intact[end - record..]].concat();
    assert!(check(&doubled).is_err(), "a chunk is duplicated");
    let swapped = [
        &intact[..records[1]],
        &intact[records[0]..end],
        &intact[records[1]..records[0]],
        &intact[end..],
    ];
    assert!(check(&swapped.concat()).is_err(), "two chunks are swapped");
}

#[test]
fn newer_format_newer_level_and_foreign_file_get_specific_errors() {
    let mut newer = file(|_| (), 64);
    newer[11] = 3;
    let error = check(&newer).unwrap_err();
    assert!(error.contains("format 3") && error.contains("a newer one"), "{error}");
    let error = check(&file(|metadata| metadata.level = 99, 64)).unwrap_err();
    assert!(error.contains("feature level 99"), "{error}");
    for foreign in [&b"SV2SNAP1 and so on"[..], b"", b"x"] {
        let cause = if foreign.is_empty() { "is empty" } else { "is not a backup of this server" };
        assert!(check(foreign).unwrap_err().contains(cause));
    }
    for machine_bytes in [0, 1, u64::MAX] {
        assert!(check(&file(|metadata| metadata.machine_bytes = machine_bytes, 64)).is_err());
    }
}

#[test]
fn header_encoding_is_stable() {
    let bytes = file(|_| (), 1 << 20);
    let stored = concat!(
        "5356324241434b50",
        "00000001",
        "00000033",
        "CRC",
        "01",
        "087365727665727632",
        "01010101010101010101010101010101",
        "02",
        "03",
        "01",
        "fc70110100",
        "01",
        "fd00085a8c97010000",
        "05302e312e30",
    );
    let hex: String = bytes[..20 + 50].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex.replace(&hex[32..40], "CRC"), stored);
}

proptest! {
    #[test]
    fn reader_never_panics_on_arbitrary_bytes(
        bytes in vec(any::<u8>(), 0..400),
        at in any::<prop::sample::Index>(),
        overwrite_valid_file in any::<bool>(),
    ) {
        let mut file = file(|_| (), 32);
        if overwrite_valid_file {
            let at = at.index(file.len());
            let end = file.len().min(at + bytes.len());
            file[at..end].copy_from_slice(&bytes[..end - at]);
            let _ = check(&file);
        } else {
            prop_assert!(check(&bytes).is_err());
        }
    }
}
