//! The metadata of a format 1 log: one value, written last in every commit. Any data that it does not cover is a
//! leftover.

use crate::error::StorageError;
use crate::values::{self, PurgedPosition, read_u32, read_u64};

/// The tail record of a format 1 log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tail {
    /// Sequence number of this record.
    pub(super) number: u64,
    /// Number of times that the data directory was opened.
    pub(super) boots: u64,
    /// The first readable index.
    pub(super) start: u64,
    /// One past the last index.
    pub(super) end: u64,
    /// The chained checksum of the entry before the first one.
    pub(super) base: u32,
    /// The chained checksum of the last entry, or `base` if there are no entries.
    pub(super) crc: u32,
    /// The last vote.
    pub(super) vote: Option<Vec<u8>>,
    /// The last log id known to be committed.
    pub(super) committed: Option<Vec<u8>>,
    /// The position up to which the log was purged.
    pub(super) purged: Option<PurgedPosition>,
}

impl Tail {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let damaged = || StorageError::Corrupt("the Raft log's tail record is unreadable".into());
        Self::parse(bytes).ok_or_else(damaged)
    }

    fn parse(mut bytes: &[u8]) -> Option<Self> {
        let from = &mut bytes;
        let (number, boots) = (read_u64(from)?, read_u64(from)?);
        let (start, end, base, crc) =
            (read_u64(from)?, read_u64(from)?, read_u32(from)?, read_u32(from)?);
        let (vote, committed, purged) = values::decode_metadata(from)?;
        let is_valid = start <= end && purged.as_ref().is_none_or(|purged| purged.index < start);
        is_valid.then_some(Self { number, boots, start, end, base, crc, vote, committed, purged })
    }
}
