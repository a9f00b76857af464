//! The state that results from applying the WAL's frames: the locations of the entries, and the metadata.

use std::collections::VecDeque;
use std::ops::Range;

use super::frame::Frame;
use crate::values::{self, PurgedPosition, read_u32, read_u64};

/// The location of an entry on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryLocation {
    /// The segment number.
    pub(crate) segment: u32,
    /// The offset of the frame.
    pub(crate) offset: u32,
    /// The length of the frame.
    pub(crate) length: u32,
    /// The CRC of the previous frame.
    pub(crate) previous_crc: u32,
}

/// The locations of all entries, from the first readable index to the last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryLocations {
    start: u64,
    /// `None` for an entry in a segment that was removed, as happens once all its entries are purged.
    locations: VecDeque<Option<EntryLocation>>,
}

impl EntryLocations {
    /// Creates an empty log that starts at this index.
    pub(crate) fn starting_at(start: u64) -> Self {
        Self { start, locations: VecDeque::new() }
    }

    /// Creates a log whose entries are all in segments that were removed.
    pub(crate) fn removed(range: Range<u64>) -> Self {
        Self { start: range.start, locations: range.map(|_| None).collect() }
    }

    /// Returns the readable indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.start..self.start + self.locations.len() as u64
    }

    /// Returns the location of an entry.
    pub(crate) fn get(&self, index: u64) -> Option<EntryLocation> {
        let at = usize::try_from(index.checked_sub(self.start)?).ok()?;
        self.locations.get(at).copied().flatten()
    }

    /// Returns the last entry that is in no segment. Such entries precede all others.
    pub(crate) fn last_missing(&self) -> Option<u64> {
        let count = self.locations.partition_point(Option::is_none) as u64;
        count.checked_sub(1).map(|at| self.start + at)
    }

    /// Returns the index after the entries that are in this segment or an earlier one.
    pub(super) fn end_of(&self, segment: u32) -> u64 {
        let is_before = |it: &Option<EntryLocation>| it.is_none_or(|it| it.segment <= segment);
        self.start + self.locations.partition_point(is_before) as u64
    }

    /// Returns the first segment that is still needed.
    pub(crate) fn first_segment(&self) -> Option<u32> {
        self.locations.iter().flatten().map(|location| location.segment).next()
    }

    /// Moves to a later state of the log, which has this range and ends with these entries, from `first` on. Returns
    /// false, and changes nothing, if the entries before them are not in the log.
    pub(super) fn end_with(
        &mut self,
        range: Range<u64>,
        first: u64,
        last: &[EntryLocation],
    ) -> bool {
        let is_known =
            self.start <= range.start && range.start < first && first <= self.range().end;
        if first.checked_add(last.len() as u64) != Some(range.end) {
            return false;
        }
        if first == range.start {
            *self = Self::starting_at(first);
        } else if is_known {
            self.truncate_from(first);
            if let Some(purged) = range.start.checked_sub(1) {
                self.purge(purged);
            }
        } else {
            return false;
        }
        self.locations.extend(last.iter().copied().map(Some));
        true
    }

    /// Appends a location. Returns false if that would leave a gap.
    fn push(&mut self, index: u64, location: Option<EntryLocation>) -> bool {
        if self.locations.is_empty() {
            self.start = index;
        }
        let follows = index == self.range().end;
        if follows {
            self.locations.push_back(location);
        }
        follows
    }

    fn truncate_from(&mut self, index: u64) {
        let kept = index.saturating_sub(self.start);
        self.locations.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }

    fn purge(&mut self, upto: u64) {
        let next = upto.saturating_add(1);
        let count = next.saturating_sub(self.start).min(self.locations.len() as u64);
        self.locations.drain(..usize::try_from(count).unwrap_or(usize::MAX));
        self.start = self.start.max(next);
    }
}

/// The WAL's metadata: everything except the entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WalState {
    /// Total number of frames written.
    pub(crate) number: u64,
    /// Number of times that the data directory was opened.
    pub(crate) boots: u64,
    /// The last vote.
    pub(crate) vote: Option<Vec<u8>>,
    /// The last position known to be committed.
    pub(crate) committed: Option<Vec<u8>>,
    /// The position up to which the log was purged.
    pub(crate) purged: Option<PurgedPosition>,
}

impl WalState {
    /// Applies the frame stored at `location`. Returns false if it would leave a gap.
    pub(crate) fn apply(
        &mut self,
        locations: &mut EntryLocations,
        frame: &Frame<'_>,
        location: EntryLocation,
    ) -> bool {
        self.number += 1;
        match *frame {
            // Only repeats the current state.
            Frame::SegmentHeader(_) => {}
            Frame::Entry(index, _) => return locations.push(index, Some(location)),
            Frame::TruncateFrom(index) => locations.truncate_from(index),
            Frame::Purge(index, about) => {
                locations.purge(index);
                self.purged = Some(PurgedPosition { index, meta: about.to_vec() });
            }
            Frame::Vote(vote) => self.vote = Some(vote.to_vec()),
            Frame::Committed(committed) => self.committed = Some(committed.to_vec()),
            Frame::Opened(boots) => self.boots = boots,
        }
        true
    }

    /// Encodes the state for a new segment's header. `crc` is that of the last frame before it.
    pub(crate) fn encode(&self, locations: &EntryLocations, crc: u32) -> Vec<u8> {
        let Range { start, end } = locations.range();
        let mut bytes = Vec::with_capacity(160);
        for number in [self.number, self.boots, start, end] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes.extend_from_slice(&crc.to_be_bytes());
        let [vote, committed] = [&self.vote, &self.committed].map(Option::as_deref);
        values::encode_metadata(vote, committed, self.purged.as_ref(), &mut bytes);
        bytes
    }

    /// Decodes a segment's header. The range is that of the entries in earlier segments. `None` means corruption,
    /// because only [`Self::encode`] writes it.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<(Self, Range<u64>, u32)> {
        let from = &mut bytes;
        let (number, boots) = (read_u64(from)?, read_u64(from)?);
        let (start, end, crc) = (read_u64(from)?, read_u64(from)?, read_u32(from)?);
        let (vote, committed, purged) = values::decode_metadata(from)?;
        end.checked_sub(start).filter(|count| *count <= ENTRIES_MAX)?;
        let is_valid = purged.as_ref().is_none_or(|purged| purged.index < start);
        let state = Self { number, boots, vote, committed, purged };
        is_valid.then_some((state, start..end, crc))
    }
}

/// More entries than any log keeps. A header that claims more is corrupt, whatever its checksum.
const ENTRIES_MAX: u64 = 1 << 26;

#[cfg(test)]
mod tests {
    use super::*;

    const LOCATION: EntryLocation =
        EntryLocation { segment: 1, offset: 0, length: 9, previous_crc: 0 };

    fn filled() -> (WalState, EntryLocations) {
        let (mut state, mut locations) = (WalState::default(), EntryLocations::default());
        let frames = [
            Frame::Opened(2),
            Frame::Vote(b""),
            Frame::Entry(5, b"a"),
            Frame::Entry(6, b"b"),
            Frame::Entry(7, b"c"),
            Frame::Purge(5, b"about"),
            Frame::TruncateFrom(7),
        ];
        assert!(frames.iter().all(|frame| state.apply(&mut locations, frame, LOCATION)));
        (state, locations)
    }

    #[test]
    fn applying_frames_updates_state_and_locations() {
        let (mut state, mut locations) = filled();
        assert_eq!((state.number, state.boots, locations.range()), (7, 2, 6..7));
        assert_eq!(
            (locations.get(6), locations.get(5), locations.get(7)),
            (Some(LOCATION), None, None)
        );
        assert!(!state.apply(&mut locations, &Frame::Entry(9, b""), LOCATION), "8 is missing");
        state.apply(&mut locations, &Frame::Purge(20, b""), LOCATION);
        assert_eq!(locations.range(), 21..21);
        assert!(
            state.apply(&mut locations, &Frame::Entry(30, b""), LOCATION),
            "an empty log can restart at any index"
        );
        assert_eq!(locations.range(), 30..31);
    }

    #[test]
    fn segment_header_round_trips_and_truncation_is_rejected() {
        let (state, locations) = filled();
        let bytes = state.encode(&locations, 77);
        assert_eq!(WalState::decode(&bytes), Some((state, 6..7, 77)));
        assert_eq!(EntryLocations::removed(6..7).last_missing(), Some(6));
        assert!((0..bytes.len()).all(|length| WalState::decode(&bytes[..length]).is_none()));
    }
}
