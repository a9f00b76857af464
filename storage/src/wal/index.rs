//! The index file of a full segment, which saves reading the segment at startup.
//!
//! ```text
//! first index u64 · for each entry: offset u32, length u32, previous crc u32 · checksum u32
//! ```
//!
//! It lists the entries that were in the log when the segment was finished. Its checksum is seeded with the CRC of the
//! segment's last frame. The file is not synced: if it is missing or invalid, the segment is read instead.

use super::state::{EntryLocation, EntryLocations};
use crate::values::{read_u32, read_u64};

/// The locations of a segment's entries.
pub(super) struct SegmentIndex {
    /// The index of the first entry.
    pub(super) first: u64,
    pub(super) locations: Vec<EntryLocation>,
}

impl SegmentIndex {
    /// Collects the entries of the newest segment.
    pub(super) fn of(log: &EntryLocations, segment: u32) -> Self {
        let in_segment = |index| log.get(index).filter(|location| location.segment == segment);
        let mut locations: Vec<EntryLocation> = log.range().rev().map_while(in_segment).collect();
        locations.reverse();
        Self { first: log.range().end - locations.len() as u64, locations }
    }

    /// Returns the offset after the last entry.
    pub(super) fn end(&self) -> u64 {
        self.locations.last().map_or(0, |last| u64::from(last.offset) + u64::from(last.length))
    }

    pub(super) fn encode(&self, crc: u32) -> Vec<u8> {
        let mut bytes = self.first.to_be_bytes().to_vec();
        for EntryLocation { offset, length, previous_crc, .. } in &self.locations {
            bytes.extend([offset, length, previous_crc].map(|it| it.to_be_bytes()).as_flattened());
        }
        bytes.extend(checksum(crc, &bytes));
        bytes
    }

    /// Returns `None` unless this is the index of the segment that ends with `crc`.
    pub(super) fn decode(bytes: &[u8], segment: u32, crc: u32) -> Option<Self> {
        let (mut bytes, _) =
            bytes.split_last_chunk().filter(|(body, found)| checksum(crc, body) == **found)?;
        let from = &mut bytes;
        let (first, mut locations) = (read_u64(from)?, Vec::new());
        while !from.is_empty() {
            let (offset, length) = (read_u32(from)?, read_u32(from)?);
            locations.push(EntryLocation {
                segment,
                offset,
                length,
                previous_crc: read_u32(from)?,
            });
        }
        Some(Self { first, locations })
    }
}

fn checksum(crc: u32, bytes: &[u8]) -> [u8; 4] {
    let mut hash = crc32fast::Hasher::new_with_initial(crc);
    hash.update(bytes);
    hash.finalize().to_be_bytes()
}
