//! The state that results from applying the WAL's frames: the locations of the entries, and the metadata.

use std::collections::VecDeque;
use std::ops::Range;

use super::frame::Frame;
use crate::log_store::Purged;
use crate::values::{self, u32_of, u64_of};

/// The location of an entry on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The segment number.
    pub(crate) segment: u32,
    /// The offset of the frame.
    pub(crate) at: u32,
    /// The length of the frame.
    pub(crate) length: u32,
    /// The link of the previous frame.
    pub(crate) before: u32,
}

/// The locations of all entries, from the first readable index to the last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Places {
    start: u64,
    /// `None` for an entry in a segment that was removed, as happens once all its entries are purged.
    places: VecDeque<Option<Place>>,
}

impl Places {
    /// Creates an empty log that starts at this index.
    pub(crate) fn at(start: u64) -> Self {
        Self { start, places: VecDeque::new() }
    }

    /// Returns the readable indexes.
    pub(crate) fn range(&self) -> Range<u64> {
        self.start..self.start + self.places.len() as u64
    }

    /// Returns the location of an entry.
    pub(crate) fn of(&self, index: u64) -> Option<Place> {
        let at = usize::try_from(index.checked_sub(self.start)?).ok()?;
        self.places.get(at).copied().flatten()
    }

    /// Returns the first entry that is in no segment.
    pub(crate) fn lost(&self) -> Option<u64> {
        let at = self.places.iter().position(Option::is_none)?;
        Some(self.start + at as u64)
    }

    /// Returns the first segment that is still needed.
    pub(crate) fn first_segment(&self) -> Option<u32> {
        self.places.iter().flatten().map(|place| place.segment).next()
    }

    /// Appends a location. Returns false if that would leave a gap.
    fn push(&mut self, index: u64, place: Option<Place>) -> bool {
        if self.places.is_empty() {
            self.start = index;
        }
        let follows = index == self.range().end;
        if follows {
            self.places.push_back(place);
        }
        follows
    }

    fn truncate_from(&mut self, index: u64) {
        let kept = index.saturating_sub(self.start);
        self.places.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }

    fn purge(&mut self, upto: u64) {
        let next = upto.saturating_add(1);
        let gone = next.saturating_sub(self.start).min(self.places.len() as u64);
        self.places.drain(..usize::try_from(gone).unwrap_or(usize::MAX));
        self.start = self.start.max(next);
    }
}

/// The WAL's metadata: everything except the entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// Total number of frames written.
    pub(crate) number: u64,
    /// Number of times that the data directory was opened.
    pub(crate) boots: u64,
    /// The last vote.
    pub(crate) vote: Option<Vec<u8>>,
    /// The last position known to be committed.
    pub(crate) committed: Option<Vec<u8>>,
    /// The position up to which the log was purged.
    pub(crate) purged: Option<Purged>,
}

impl State {
    /// Applies the frame stored at `place`. Returns false if it would leave a gap.
    pub(crate) fn add(&mut self, places: &mut Places, frame: &Frame<'_>, place: Place) -> bool {
        self.number += 1;
        match *frame {
            // Only repeats the current state.
            Frame::Before(_) => {}
            Frame::Entry(index, _) => return places.push(index, Some(place)),
            Frame::TruncateFrom(index) => places.truncate_from(index),
            Frame::Purge(index, about) => {
                places.purge(index);
                self.purged = Some(Purged { index, about: about.to_vec() });
            }
            Frame::Vote(vote) => self.vote = Some(vote.to_vec()),
            Frame::Committed(committed) => self.committed = Some(committed.to_vec()),
            Frame::Opened(boots) => self.boots = boots,
        }
        true
    }

    /// Encodes the state for a new segment's header. `link` is that of the last frame before it.
    pub(crate) fn encode(&self, places: &Places, link: u32) -> Vec<u8> {
        let Range { start, end } = places.range();
        let mut bytes = Vec::with_capacity(160);
        for number in [self.number, self.boots, start, end] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes.extend_from_slice(&link.to_be_bytes());
        let [vote, committed] = [&self.vote, &self.committed].map(Option::as_deref);
        values::put(vote, committed, self.purged.as_ref(), &mut bytes);
        bytes
    }

    /// Decodes a segment's header. Its entries are in earlier segments. `None` means corruption, because only
    /// [`Self::encode`] writes it.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<(Self, Places, u32)> {
        let from = &mut bytes;
        let (number, boots) = (u64_of(from)?, u64_of(from)?);
        let (start, end, link) = (u64_of(from)?, u64_of(from)?, u32_of(from)?);
        let (vote, committed, purged) = values::end_of(from)?;
        let count = end.checked_sub(start).filter(|count| *count <= ENTRIES_MAX)?;
        let is_right = purged.as_ref().is_none_or(|purged| purged.index < start);
        let state = Self { number, boots, vote, committed, purged };
        let places = std::iter::repeat_n(None, usize::try_from(count).ok()?).collect();
        is_right.then_some((state, Places { start, places }, link))
    }
}

/// More entries than any log keeps. A header that claims more is corrupt, whatever its checksum.
const ENTRIES_MAX: u64 = 1 << 26;

#[cfg(test)]
mod tests {
    use super::*;

    const PLACE: Place = Place { segment: 1, at: 0, length: 9, before: 0 };

    fn filled() -> (State, Places) {
        let (mut state, mut places) = (State::default(), Places::default());
        let frames = [
            Frame::Opened(2),
            Frame::Vote(b""),
            Frame::Entry(5, b"a"),
            Frame::Entry(6, b"b"),
            Frame::Entry(7, b"c"),
            Frame::Purge(5, b"about"),
            Frame::TruncateFrom(7),
        ];
        assert!(frames.iter().all(|frame| state.add(&mut places, frame, PLACE)));
        (state, places)
    }

    #[test]
    fn what_frames_say_adds_up() {
        let (mut state, mut places) = filled();
        assert_eq!((state.number, state.boots, places.range()), (7, 2, 6..7));
        assert_eq!((places.of(6), places.of(5), places.of(7)), (Some(PLACE), None, None));
        assert!(!state.add(&mut places, &Frame::Entry(9, b""), PLACE), "8 is missing");
        state.add(&mut places, &Frame::Purge(20, b""), PLACE);
        assert_eq!(places.range(), 21..21);
        assert!(state.add(&mut places, &Frame::Entry(30, b""), PLACE), "an empty log can restart at any index");
        assert_eq!(places.range(), 30..31);
    }

    #[test]
    fn the_next_file_says_all_that_and_nothing_when_it_is_cut() {
        let (state, places) = filled();
        let bytes = state.encode(&places, 77);
        let (found, found_places, link) = State::decode(&bytes).unwrap();
        assert_eq!((found, found_places.range(), link), (state, 6..7, 77));
        assert_eq!(found_places.lost(), Some(6), "the entry is in another segment");
        assert!((0..bytes.len()).all(|length| State::decode(&bytes[..length]).is_none()));
    }
}
