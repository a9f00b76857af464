//! The current and target positions of the records in sled, with the checksum expected at each.

use crate::error::StorageError;

/// An order-independent checksum of a set of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordsChecksum {
    pub(super) records: u64,
    pub(super) hashes: u64,
}

impl RecordsChecksum {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.records = self.records.wrapping_add(1);
        self.hashes = self.hashes.wrapping_add(hash(key, value));
    }
}

fn hash(key: &[u8], value: &[u8]) -> u64 {
    let mut hash = crc32fast::Hasher::new();
    hash.update(key);
    hash.update(value);
    u64::from(hash.finalize())
}

/// The stored position and checksum of a base, and its target while it advances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The base's position or, while it advances, the position that it started from.
    pub(super) position: u64,
    /// The checksum of the records at that position.
    pub(super) sum: RecordsChecksum,
    /// The position to which the base is advancing, and the checksum there.
    pub(super) target: Option<(u64, RecordsChecksum)>,
}

impl Progress {
    #[cfg(test)]
    pub(super) fn encode(&self) -> Vec<u8> {
        let (target, sum) = self.target.unwrap_or((self.position, self.sum));
        let numbers =
            [self.position, self.sum.records, self.sum.hashes, target, sum.records, sum.hashes];
        let mut bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_be_bytes()).collect();
        bytes.push(u8::from(self.target.is_some()));
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let parse = || {
            let (is_advancing, rest) = bytes.split_last()?;
            let (numbers, []) = rest.as_chunks::<8>() else { return None };
            let numbers: Vec<u64> =
                numbers.iter().map(|number| u64::from_be_bytes(*number)).collect();
            let &[position, records, hashes, target, target_records, target_hashes] = &numbers[..]
            else {
                return None;
            };
            let target_sum = RecordsChecksum { records: target_records, hashes: target_hashes };
            let (sum, target) = (RecordsChecksum { records, hashes }, (target, target_sum));
            // An advance to the same state has nothing to complete.
            let target = (*is_advancing == 1 && target != (position, sum)).then_some(target);
            Some(Self { position, sum, target })
        };
        let damaged =
            || StorageError::Corrupt("the stored position of the records is unreadable".into());
        parse().ok_or_else(damaged)
    }
}
