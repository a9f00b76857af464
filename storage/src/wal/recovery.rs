//! Recovers the WAL's state from its segment files.

use std::fs::File;
use std::io::Read as _;
use std::ops::Range;

use super::frame::Frame;
use super::index::SegmentIndex;
use super::segments::{Segments, seed};
use super::state::{EntryLocation, EntryLocations, WalState};
use crate::error::StorageError;
use crate::header::DataDirId;

/// Number of bytes that contain a segment's first frame, which has about 200.
const HEADER_BYTES_MAX: u64 = 4096;

/// The state recovered from the segment files.
pub(super) struct RecoveredWal {
    pub(super) state: WalState,
    pub(super) locations: EntryLocations,
    /// The first segment that was read. `segment` is the last.
    pub(super) first: u32,
    pub(super) segment: u32,
    /// Offset after the last frame of the last segment. `length` is that file's length.
    pub(super) end: u64,
    pub(super) length: u64,
    pub(super) link: u32,
}

impl RecoveredWal {
    pub(super) fn read(segments: &Segments, dir: DataDirId) -> Result<Self, StorageError> {
        let numbers = segments.numbers()?;
        // Segments are removed in order, so those before a gap were already being removed.
        let gap = numbers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
        let mut recovered: Option<Self> = None;
        // One buffer for all segments, because mapping fresh memory costs more than reading.
        let mut bytes = Vec::new();
        for number in numbers.iter().skip(gap.map_or(0, |at| at + 1)) {
            let path = segments.path(*number);
            bytes.clear();
            let file = File::open(&path).map_err(StorageError::io("open", &path))?;
            let read = |bytes: &mut Vec<u8>, most| {
                (&file).take(most).read_to_end(bytes).map_err(StorageError::io("read", &path))
            };
            read(&mut bytes, HEADER_BYTES_MAX)?;
            let first_frame = Frame::decode(seed(dir, *number), &bytes);
            let unreadable = || StorageError::Corrupt(format!("{} is unreadable", path.display()));
            let Some((Frame::SegmentHeader(state), ..)) = first_frame else {
                if recovered.is_none() || Some(number) == numbers.last() {
                    // The segment was only just created, so nothing in it was acknowledged. Otherwise the high-water
                    // mark detects the loss.
                    break;
                }
                return Err(unreadable());
            };
            let (state, earlier, link) = WalState::decode(state).ok_or_else(unreadable)?;
            let recovered = match &mut recovered {
                None => recovered.insert(Self {
                    state,
                    locations: EntryLocations::removed(earlier),
                    first: *number,
                    segment: 0,
                    end: 0,
                    length: 0,
                    link: 0,
                }),
                Some(recovered)
                    if (&recovered.state, recovered.link, recovered.locations.range())
                        == (&state, link, earlier) =>
                {
                    recovered
                }
                Some(recovered) => {
                    let path = segments.path(recovered.segment);
                    let reason = format!("{} is truncated", path.display());
                    return Err(StorageError::Corrupt(reason));
                }
            };
            recovered.segment = *number;
            recovered.length = file.metadata().map_err(StorageError::io("stat", &path))?.len();
            if recovered.skip_segment(segments, dir).is_none() {
                read(&mut bytes, u64::MAX)?;
                recovered.replay_segment(seed(dir, *number), &bytes)?;
                if Some(number) != numbers.last() {
                    let index = SegmentIndex::of(&recovered.locations, *number);
                    segments.write_index(*number, &index.encode(recovered.link));
                }
            }
        }
        recovered.ok_or_else(|| {
            let path = segments.dir().display();
            StorageError::Corrupt(format!(
                "{path} is truncated or belongs to another data directory"
            ))
        })
    }

    /// Takes the effect of a full segment from its index file and the next segment's header, if both are valid.
    fn skip_segment(&mut self, segments: &Segments, dir: DataDirId) -> Option<()> {
        let (state, range, link) = header(segments, dir, self.segment.checked_add(1)?)?;
        let index = SegmentIndex::decode(&segments.read_index(self.segment)?, self.segment, link)?;
        if index.end() > self.length
            || !self.locations.end_with(range, index.first, &index.locations)
        {
            return None;
        }
        (self.state, self.link) = (state, link);
        Some(())
    }

    /// Replays all frames of a segment.
    fn replay_segment(&mut self, seed: u32, bytes: &[u8]) -> Result<(), StorageError> {
        let (mut offset, mut link) = (0, seed);
        while let Some((frame, length, next)) = Frame::decode(link, &bytes[offset..]) {
            let to_u32 = |number| u32::try_from(number).ok();
            let location = to_u32(offset).zip(to_u32(length)).map(|(offset, length)| {
                EntryLocation { segment: self.segment, offset, length, previous_link: link }
            });
            let follows = location
                .is_some_and(|location| self.state.apply(&mut self.locations, &frame, location));
            if !follows {
                return Err(StorageError::Corrupt("the Raft log has a gap".into()));
            }
            (offset, link) = (offset + length, next);
        }
        (self.end, self.link) = (offset as u64, link);
        Ok(())
    }
}

/// Reads the header of a segment. Returns `None` if it is invalid.
fn header(segments: &Segments, dir: DataDirId, number: u32) -> Option<(WalState, Range<u64>, u32)> {
    let mut bytes = Vec::new();
    File::open(segments.path(number)).ok()?.take(HEADER_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    match Frame::decode(seed(dir, number), &bytes)? {
        (Frame::SegmentHeader(state), ..) => WalState::decode(state),
        _ => None,
    }
}
