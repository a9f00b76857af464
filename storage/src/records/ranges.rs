//! Divides the records into key ranges with a checksum each, so that a part of them can be verified on its own.
//!
//! The ranges are saved in a file next to the database:
//!
//! ```text
//! "SV2RNGS1"
//! position u64
//! start length u8, start, records u64, hashes u64, weight u64   (repeated)
//! crc32 u32
//! ```
//!
//! The file is only a cache, and is not synced. It is used if its checksums add up to the one that the database stores
//! for the same position. Otherwise it is rebuilt by reading all records.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use super::progress::RecordsChecksum;
use crate::error::StorageError;
use crate::values::read_u64;
use crate::{files, keys};

const MAGIC: &[u8; 8] = b"SV2RNGS1";
/// Maximum size of the file. A larger one is ignored.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Fixed cost of reading a record, in addition to its value's size. A *weight* is such an estimated read cost, in
/// bytes.
const RECORD_WEIGHT: u64 = 512;
/// Target weight of a range, until there are [`RANGES_TARGET`] of them.
const RANGE_WEIGHT_MIN: u64 = 256 * 1024;
/// Target number of ranges. Once it is reached, ranges get larger instead of more numerous. Merging leaves at most four
/// times as many.
const RANGES_TARGET: u64 = 16 * 1024;

/// A range of stored keys: its inclusive start, and its exclusive end or `None` for the end of the table.
pub(super) type KeyRange = (Vec<u8>, Option<Vec<u8>>);

/// The checksum and weight of a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Summary {
    sum: RecordsChecksum,
    /// The cost of reading the range.
    weight: u64,
}

impl Summary {
    fn merge(&mut self, other: Self) {
        self.sum.merge(other.sum);
        self.weight = self.weight.saturating_add(other.weight);
    }
}

fn weight_of(value: &[u8]) -> u64 {
    RECORD_WEIGHT + value.len() as u64
}

fn target_weight(total: u64) -> u64 {
    RANGE_WEIGHT_MIN.max(total / RANGES_TARGET)
}

/// Consecutive ranges, by the stored key at which each starts. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ranges(BTreeMap<Vec<u8>, Summary>);

impl Ranges {
    /// Creates one range that covers all keys.
    pub(super) fn single(sum: RecordsChecksum) -> Self {
        Self(BTreeMap::from([(Vec::new(), Summary { sum, weight: 0 })]))
    }

    fn total(&self) -> Summary {
        let mut total = Summary::default();
        self.0.values().for_each(|summary| total.merge(*summary));
        total
    }

    /// Returns the checksum of all ranges.
    pub(super) fn sum(&self) -> RecordsChecksum {
        self.total().sum
    }

    /// Returns the cost of reading all ranges.
    pub(super) fn weight(&self) -> u64 {
        self.total().weight
    }

    pub(super) fn starts(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.0.keys()
    }

    /// Returns the start of the range that contains a stored key.
    pub(super) fn start_of(&self, stored: &[u8]) -> &[u8] {
        let mut before = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(stored)));
        before.next_back().map(|(start, _)| start.as_slice()).unwrap_or_default()
    }

    /// Returns the bounds and the checksum of the range with this start.
    pub(super) fn get(&self, start: &[u8]) -> (KeyRange, RecordsChecksum) {
        let mut after = self.0.range::<[u8], _>((Bound::Excluded(start), Bound::Unbounded));
        let end = after.next().map(|(end, _)| end.clone());
        ((start.to_vec(), end), self.0.get(start).copied().unwrap_or_default().sum)
    }

    fn summary_of(&mut self, key: &[u8]) -> &mut Summary {
        let start = self.start_of(&keys::record_prefix(key)).to_vec();
        self.0.entry(start).or_default()
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        let summary = self.summary_of(key);
        summary.sum.add(key, value);
        summary.weight = summary.weight.saturating_add(weight_of(value));
    }

    pub(super) fn remove(&mut self, key: &[u8], value: &[u8]) {
        let summary = self.summary_of(key);
        summary.sum.remove(key, value);
        summary.weight = summary.weight.saturating_sub(weight_of(value));
    }

    /// Adds ranges, replacing any with the same start.
    pub(super) fn insert(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the starts of the ranges that should be split.
    pub(super) fn oversized(&self) -> Vec<Vec<u8>> {
        let limit = 2 * target_weight(self.weight());
        let found =
            self.0.iter().filter(|(_, range)| range.weight > limit && range.sum.records > 1);
        found.map(|(start, _)| start.clone()).collect()
    }

    /// Merges small neighbouring ranges, except those that are pinned.
    pub(super) fn merge_small(&mut self, is_pinned: impl Fn(&[u8]) -> bool) {
        let limit = target_weight(self.weight()) / 2;
        let mut merged: Vec<(Vec<u8>, Summary)> = Vec::with_capacity(self.0.len());
        for (start, summary) in std::mem::take(&mut self.0) {
            if let Some((last_start, last)) = merged.last_mut()
                && last.weight.saturating_add(summary.weight) <= limit
                && !is_pinned(last_start.as_slice())
                && !is_pinned(start.as_slice())
            {
                last.merge(summary);
            } else {
                merged.push((start, summary));
            }
        }
        self.0 = merged.into_iter().collect();
    }

    fn encode(&self, position: u64) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&position.to_be_bytes());
        for (start, summary) in &self.0 {
            bytes.push(u8::try_from(start.len()).unwrap_or(u8::MAX));
            bytes.extend_from_slice(start);
            for number in [summary.sum.records, summary.sum.hashes, summary.weight] {
                bytes.extend_from_slice(&number.to_be_bytes());
            }
        }
        let crc = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&crc.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<(u64, Self)> {
        let (body, crc) = bytes.split_last_chunk::<4>()?;
        if crc32fast::hash(body) != u32::from_be_bytes(*crc) {
            return None;
        }
        let mut rest = body.strip_prefix(&MAGIC[..])?;
        let position = read_u64(&mut rest)?;
        let mut ranges = BTreeMap::<Vec<u8>, Summary>::new();
        while let Some((length, after)) = rest.split_first() {
            let (start, mut after) = after.split_at_checked(usize::from(*length))?;
            let (records, hashes) = (read_u64(&mut after)?, read_u64(&mut after)?);
            let weight = read_u64(&mut after)?;
            let sum = RecordsChecksum { records, hashes };
            ranges.insert(start.to_vec(), Summary { sum, weight });
            rest = after;
        }
        let covers_all_keys = ranges.keys().next().is_some_and(Vec::is_empty);
        covers_all_keys.then_some((position, Self(ranges)))
    }
}

/// Builds ranges from records. Any order gives correct checksums, and stored order also gives ranges of even size.
pub(super) struct RangesBuilder {
    ranges: Ranges,
    /// The greatest stored key so far.
    last_key: Vec<u8>,
    /// The weight of all records in the table, as far as it is known.
    table_weight: u64,
}

impl RangesBuilder {
    /// Starts at a stored key. `table_weight` is that of the records that are already known.
    pub(super) fn new(start: &[u8], table_weight: u64) -> Self {
        let ranges = Ranges(BTreeMap::from([(start.to_vec(), Summary::default())]));
        Self { ranges, last_key: start.to_vec(), table_weight }
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        let (stored, weight) = (keys::record_prefix(key), weight_of(value));
        self.table_weight = self.table_weight.saturating_add(weight);
        // A range can start only beyond all keys so far. Otherwise it would take over records of another.
        if stored > self.last_key {
            let last = self.ranges.0.last_key_value().map_or(0, |(_, last)| last.weight);
            if last > 0 && last.saturating_add(weight) > target_weight(self.table_weight) {
                self.ranges.0.insert(stored.clone(), Summary::default());
            }
            self.last_key = stored;
        }
        self.ranges.add(key, value);
    }

    pub(super) fn finish(self) -> Ranges {
        self.ranges
    }
}

/// The files that hold a generation's ranges. There are two, so that one matches the database at any moment.
pub(super) struct RangeFiles {
    current: PathBuf,
    /// The ranges at the position to which the base is advancing.
    target: PathBuf,
}

impl RangeFiles {
    pub(super) fn new(dir: &Path, generation: u64) -> Self {
        Self {
            current: dir.join(format!("ranges-{generation}")),
            target: dir.join(format!("ranges-{generation}-target")),
        }
    }

    /// Returns the saved ranges of this state, if there are any.
    pub(super) fn load(&self, position: u64, sum: RecordsChecksum) -> Option<Ranges> {
        [&self.current, &self.target].into_iter().find_map(|path| {
            let bytes = files::read_small(path, FILE_BYTES_MAX).ok()??;
            let (found, ranges) = Ranges::decode(&bytes)?;
            (found == position && ranges.sum() == sum).then_some(ranges)
        })
    }

    pub(super) fn save(&self, position: u64, ranges: &Ranges) -> Result<(), StorageError> {
        replace_unsynced(&self.current, &ranges.encode(position))
    }

    pub(super) fn save_target(&self, position: u64, ranges: &Ranges) -> Result<(), StorageError> {
        replace_unsynced(&self.target, &ranges.encode(position))
    }

    /// Removes the files if possible. A remaining one is harmless, because its checksums are still verified.
    pub(super) fn remove(&self) {
        for path in [&self.current, &self.target] {
            let _ = fs::remove_file(path);
        }
    }
}

fn replace_unsynced(path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, bytes).map_err(StorageError::io("write", &temporary))?;
    fs::rename(&temporary, path).map_err(StorageError::io("rename", &temporary))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &[u8] = &[7; 4_000];

    fn built(numbers: impl Iterator<Item = u32>) -> Ranges {
        let mut builder = RangesBuilder::new(&[], 0);
        numbers.for_each(|number| builder.add(&number.to_be_bytes(), VALUE));
        builder.finish()
    }

    #[test]
    fn records_in_any_order_are_counted_in_the_range_of_their_key() {
        for step in [1, 7, 999] {
            let mut ranges = built((0..1_000).map(|at| at * step % 1_000));
            assert_eq!(ranges.sum().records, 1_000);
            (0..1_000_u32).for_each(|number| ranges.remove(&number.to_be_bytes(), VALUE));
            assert!(ranges.0.values().all(|range| *range == Summary::default()), "{step}");
        }
    }

    #[test]
    fn emptied_ranges_are_merged_unless_pinned() {
        let mut ranges = built(0..1_000);
        let count = ranges.0.len();
        assert!(count > 10 && ranges.oversized().is_empty());
        (1..1_000_u32).for_each(|number| ranges.remove(&number.to_be_bytes(), VALUE));
        ranges.merge_small(|_| true);
        assert_eq!(ranges.0.len(), count);
        ranges.merge_small(|_| false);
        assert_eq!(ranges, built(0..1));
    }

    #[test]
    fn file_format_is_stable_and_any_change_is_rejected() {
        let bytes = built(0..1).encode(9);
        let hex: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = "535632524e47533100000000000000090000000000000000010000000071cc999000000000000011a0c993e28f";
        assert_eq!(hex.concat(), expected);
        let ranges = built(0..200);
        let bytes = ranges.encode(9);
        assert_eq!(Ranges::decode(&bytes), Some((9, ranges)));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!((Ranges::decode(&changed), Ranges::decode(&bytes[..at])), (None, None));
        }
    }
}
