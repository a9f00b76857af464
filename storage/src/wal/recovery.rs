//! Recovers the WAL's state from its segment files.
//!
//! Damage is tolerated if it costs only entries, because a snapshot may cover them. Each segment's header restores
//! everything else, so recovery continues with the segment after a damaged one.

use std::fs::File;
use std::io::Read as _;
use std::ops::Range;

use super::frame::Frame;
use super::index::SegmentIndex;
use super::reader::is_damage;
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
    pub(super) crc: u32,
    /// The damaged frames that were skipped: their locations, and their indexes if they are entries.
    pub(super) skipped: Vec<(EntryLocation, Option<u64>)>,
}

impl RecoveredWal {
    /// `durable` is a lower bound for the number of frames.
    pub(super) fn read(
        segments: &Segments,
        dir: DataDirId,
        durable: u64,
    ) -> Result<Self, StorageError> {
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
                match (&file).take(most).read_to_end(bytes) {
                    // The newest segment is written next, so it has to be readable.
                    Err(error) if is_damage(&error) && Some(number) != numbers.last() => Ok(()),
                    read => read.map(drop).map_err(StorageError::io("read", &path)),
                }
            };
            read(&mut bytes, HEADER_BYTES_MAX)?;
            let mut corrected = bytes.clone();
            let first_frame = Frame::decode(seed(dir, *number), &bytes).or_else(|| {
                let is_newest = Some(number) == numbers.last();
                Frame::decode_damaged(seed(dir, *number), &mut corrected, 0).filter(|_| is_newest)
            });
            let unreadable = || StorageError::Corrupt(format!("{} is unreadable", path.display()));
            let Some((Frame::SegmentHeader(state), ..)) = first_frame else {
                if Some(number) == numbers.last() {
                    // The segment was only just created, so nothing in it was acknowledged. Otherwise the high-water
                    // mark detects the loss.
                    break;
                }
                recovered = None;
                continue;
            };
            let (state, earlier, crc) = WalState::decode(state).ok_or_else(unreadable)?;
            recovered.take_if(|before| {
                (&before.state, before.crc, &before.locations.range()) != (&state, crc, &earlier)
            });
            let recovered = recovered.get_or_insert_with(|| Self {
                state,
                locations: EntryLocations::removed(earlier),
                first: *number,
                segment: 0,
                end: 0,
                length: 0,
                crc: 0,
                skipped: Vec::new(),
            });
            recovered.segment = *number;
            recovered.length = file.metadata().map_err(StorageError::io("stat", &path))?.len();
            if recovered.skip_segment(segments, dir).is_none() {
                read(&mut bytes, u64::MAX)?;
                let next = number.checked_add(1).and_then(|next| header(segments, dir, next));
                let durable = next.as_ref().map_or(durable, |(state, ..)| state.number);
                let replayed = recovered.replay_segment(seed(dir, *number), &mut bytes, durable);
                if replayed.is_none() && next.is_none() {
                    let reason = format!("the entries in {} have a gap", path.display());
                    return Err(StorageError::Corrupt(reason));
                }
                if recovered.skipped.is_empty() && next.is_some_and(|it| it.2 == recovered.crc) {
                    let index = SegmentIndex::of(&recovered.locations, *number);
                    segments.write_index(*number, &index.encode(recovered.crc));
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
        let (state, range, crc) = header(segments, dir, self.segment.checked_add(1)?)?;
        let index = SegmentIndex::decode(&segments.read_index(self.segment)?, self.segment, crc)?;
        if index.end() > self.length
            || !self.locations.end_with(range, index.first, &index.locations)
        {
            return None;
        }
        (self.state, self.crc) = (state, crc);
        Some(())
    }

    /// Replays a segment's frames, up to the first that is invalid and cannot be skipped. Returns `None` if an entry
    /// would leave a gap.
    fn replay_segment(&mut self, seed: u32, bytes: &mut [u8], durable: u64) -> Option<()> {
        let (mut offset, mut crc) = (0, seed);
        loop {
            let (rest, next_index) = (&mut bytes[offset..], self.locations.range().end);
            let (found, is_damaged) = match Frame::decode(crc, rest) {
                None if self.state.number < durable => {
                    (Frame::decode_damaged(crc, rest, next_index), true)
                }
                found => (found, false),
            };
            let Some((frame, length, next)) = found else { break };
            let to_u32 = |number| u32::try_from(number).ok();
            let (at, size) = to_u32(offset).zip(to_u32(length))?;
            let location = EntryLocation {
                segment: self.segment,
                offset: at,
                length: size,
                previous_crc: crc,
            };
            if is_damaged {
                let entry = if let Frame::Entry(index, _) = frame { Some(index) } else { None };
                self.skipped.push((location, entry));
            }
            if matches!(frame, Frame::Committed([])) && is_damaged {
                // The earlier position is still true.
                self.state.number += 1;
            } else if !self.state.apply(&mut self.locations, &frame, location) {
                return None;
            }
            (offset, crc) = (offset + length, next);
        }
        (self.end, self.crc) = (offset as u64, crc);
        Some(())
    }
}

/// Reads the header of a segment. Returns `None` if it is invalid.
pub(super) fn header(
    segments: &Segments,
    dir: DataDirId,
    number: u32,
) -> Option<(WalState, Range<u64>, u32)> {
    let mut bytes = Vec::new();
    File::open(segments.path(number)).ok()?.take(HEADER_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    match Frame::decode(seed(dir, number), &bytes)? {
        (Frame::SegmentHeader(state), ..) => WalState::decode(state),
        _ => None,
    }
}
