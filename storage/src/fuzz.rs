//! Fuzz tests for stored data: corruption is never returned as valid data, and never makes a reader panic.

use std::fs;

use proptest::collection::vec;
use proptest::prelude::*;

use crate::error::StorageError;
use crate::header::DataDir;
use crate::released::chunks::{self, JoinResult, PIECE_BYTES_MAX};
use crate::released::keys;
use crate::snapshot_store::SnapshotStore;
use crate::{files, values};

/// Flips one bit. Does nothing to an empty slice.
fn flip(bytes: &mut [u8], at: usize) {
    let bits = bytes.len() * 8;
    if bits > 0 {
        bytes[at % bits / 8] ^= 1 << (at % 8);
    }
}

/// A corruption of a value's pieces.
#[derive(Clone, Debug)]
enum Corruption {
    Flip(usize, usize),
    Drop(usize),
    Duplicate(usize),
    Swap(usize, usize),
    Truncate(usize, usize),
    Insert(usize, Vec<u8>),
}

impl Corruption {
    fn apply(&self, pieces: &mut Vec<Vec<u8>>) {
        let count = pieces.len();
        match self {
            Self::Flip(piece, at) => flip(&mut pieces[piece % count], *at),
            Self::Drop(piece) => drop(pieces.remove(piece % count)),
            Self::Duplicate(piece) => pieces.insert(piece % count, pieces[piece % count].clone()),
            Self::Swap(a, b) => pieces.swap(a % count, b % count),
            Self::Truncate(piece, at) => {
                let piece = &mut pieces[piece % count];
                piece.truncate(at % (piece.len() + 1));
            }
            Self::Insert(at, piece) => pieces.insert(at % (count + 1), piece.clone()),
        }
    }
}

fn corruption() -> impl Strategy<Value = Corruption> {
    let n = any::<usize>;
    prop_oneof![
        3 => (n(), n()).prop_map(|(piece, at)| Corruption::Flip(piece, at)),
        1 => n().prop_map(Corruption::Drop),
        1 => n().prop_map(Corruption::Duplicate),
        1 => (n(), n()).prop_map(|(a, b)| Corruption::Swap(a, b)),
        1 => (n(), n()).prop_map(|(piece, at)| Corruption::Truncate(piece, at)),
        1 => (n(), vec(any::<u8>(), 0..20)).prop_map(|(at, piece)| Corruption::Insert(at, piece)),
    ]
}

/// The chained checksum of the previous value.
const PREVIOUS_CRC: u32 = 7;

fn joined(pieces: &[Vec<u8>]) -> JoinResult {
    chunks::join(PREVIOUS_CRC, pieces.iter().map(Vec::as_slice))
}

proptest! {
    #[test]
    fn value_round_trips_or_corruption_is_detected(
        seed in vec(any::<u8>(), 1..60),
        times in 0..400usize,
        damage in corruption(),
    ) {
        let value = seed.repeat(times);
        let mut pieces = chunks::split(PREVIOUS_CRC, &value).unwrap();
        prop_assert!(pieces.iter().all(|piece| piece.len() <= PIECE_BYTES_MAX));
        prop_assert_eq!(joined(&pieces), JoinResult::Complete(value.clone(), chunks::chained_crc(PREVIOUS_CRC, &value)));
        let whole = pieces.clone();
        damage.apply(&mut pieces);
        match joined(&pieces) {
            // An extra empty piece, or a swap of equal pieces, leaves the value intact.
            JoinResult::Complete(found, _) => prop_assert_eq!(found, value),
            JoinResult::Incomplete | JoinResult::Corrupt => prop_assert_ne!(pieces, whole),
        }
    }

    #[test]
    fn random_pieces_are_not_a_value(pieces in vec(vec(any::<u8>(), 0..40), 0..4)) {
        if let JoinResult::Complete(value, _) = joined(&pieces) {
            prop_assert_eq!(pieces.concat().len(), value.len() + 8);
        }
    }

    #[test]
    fn arbitrary_keys_are_parsed_or_rejected(stored in vec(any::<u8>(), 0..300)) {
        if let Some(key) = keys::parse_record(&stored) {
            prop_assert!(stored.starts_with(&values::stored_key(key)));
            prop_assert_eq!(stored.len(), key.len() + 3);
        }
        let has_bounded_name = |parsed: Option<u64>, name: fn(u64) -> String| {
            parsed.is_none_or(|number| name(number).len() <= stored.len() + 20)
        };
        prop_assert!(has_bounded_name(keys::parse_segment(&stored), keys::segment_name));
    }
}

/// Reads the current snapshot of a data directory.
fn read_snapshot(dir: &DataDir) -> Result<Option<Vec<u8>>, StorageError> {
    let current = SnapshotStore::open(dir)?.current();
    current.map(|file| file.read()).transpose()
}

proptest! {
    // Each case syncs files to the disk.
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn modified_snapshot_is_rejected(
        length in prop_oneof![0..600usize, 262_100..262_200usize],
        damages in vec((any::<usize>(), 0..4u8, vec(any::<u8>(), 1..9)), 1..12),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let directory = DataDir::open(dir.path(), 1).unwrap();
        let body: Vec<u8> = (0..length).map(|at| (at % 253) as u8).collect();
        SnapshotStore::open(&directory).unwrap().save(7, b"meta", &body[..]).unwrap();
        let path = dir.path().join("snapshots").join("7-1.snap");
        let whole = fs::read(&path).unwrap();
        for (at, how, bytes) in damages {
            let mut changed = whole.clone();
            let offset = at % (whole.len() + 1);
            match how {
                0 => flip(&mut changed, at),
                1 => changed.truncate(at % whole.len()),
                2 => drop(changed.splice(offset..offset, bytes)),
                _ => {
                    let end = (offset + bytes.len()).min(whole.len());
                    changed.splice(offset..end, bytes);
                }
            }
            fs::write(&path, &changed).unwrap();
            let found = read_snapshot(&directory);
            let is_rejected = matches!(found, Err(StorageError::Corrupt(_)));
            prop_assert!(changed == whole || is_rejected, "{at} {how}: {found:?}");
        }
        fs::write(&path, &whole).unwrap();
        prop_assert_eq!(read_snapshot(&directory).unwrap(), Some(body));
    }

    #[test]
    fn corrupt_header_and_snapshot_pointer_are_never_used(noise in vec(any::<u8>(), 0..200), at in any::<usize>()) {
        let dir = tempfile::tempdir().unwrap();
        let directory = DataDir::open(dir.path(), 1).unwrap();
        SnapshotStore::open(&directory).unwrap().save(7, b"meta", &b"body"[..]).unwrap();
        let current = dir.path().join("snapshots").join("current");
        let mut flipped = fs::read(&current).unwrap();
        flip(&mut flipped, at);
        for bytes in [&flipped, &noise] {
            fs::write(&current, bytes).unwrap();
            prop_assert_eq!(read_snapshot(&directory).unwrap(), Some(b"body".to_vec()));
            // It is unknown which of two snapshots is current.
            let other = current.with_file_name("9-2.snap");
            fs::write(&current, bytes).and_then(|()| fs::write(&other, [])).unwrap();
            prop_assert!(read_snapshot(&directory).is_err(), "{bytes:?}");
            fs::remove_file(other).unwrap();
        }
        drop(directory);

        let header = dir.path().join("header");
        let whole = fs::read(&header).unwrap();
        let mut flipped = whole.clone();
        flip(&mut flipped, at);
        files::replace(&header, &flipped).unwrap();
        prop_assert_eq!(DataDir::owner(dir.path()).unwrap(), Some(1));
        files::replace(&header, &noise).unwrap();
        prop_assert!(DataDir::open(dir.path(), 1).is_err(), "{noise:?}");
        files::replace(&header, &whole).unwrap();
        DataDir::open(dir.path(), 1).unwrap();
    }
}
