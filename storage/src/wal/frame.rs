//! The frames of a WAL segment, each chained to the previous one by its checksum.
//!
//! ```text
//! length u32 (of kind and body) · crc u32 · kind u8 · body
//! ```
//!
//! The CRC is a checksum of the rest of the frame, seeded with the previous CRC. A frame is therefore valid only
//! after the frame that it was written after, so stale frames in a reused file are ignored. A length of 0 marks
//! unwritten space.

/// Size of a frame's header, in bytes.
const HEADER_BYTES: usize = 9;
/// Size up to which a whole frame is searched for a wrong bit. Only entries are larger.
const CORRECTED_BYTES: usize = 256;
/// Maximum size of an entry. It is far above the size of any real entry.
pub(crate) const ENTRY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// One record of the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame<'a> {
    /// The first frame of each segment: the state after all previous segments, without the entries ([`super::state`]).
    SegmentHeader(&'a [u8]),
    /// Appends an entry after the last one, possibly reusing a truncated index.
    Entry(u64, &'a [u8]),
    /// Removes the entries from this index onwards.
    TruncateFrom(u64),
    /// Removes the entries up to and including this index. Holds the caller's metadata for that entry.
    Purge(u64, &'a [u8]),
    Vote(&'a [u8]),
    Committed(&'a [u8]),
    /// Sets the boot count.
    Opened(u64),
}

impl<'a> Frame<'a> {
    fn parts(&self) -> (u8, Option<u64>, &'a [u8]) {
        match *self {
            Self::SegmentHeader(state) => (1, None, state),
            Self::Entry(index, bytes) => (2, Some(index), bytes),
            Self::TruncateFrom(index) => (3, Some(index), &[]),
            Self::Purge(index, meta) => (4, Some(index), meta),
            Self::Vote(vote) => (5, None, vote),
            Self::Committed(committed) => (6, None, committed),
            Self::Opened(boots) => (7, Some(boots), &[]),
        }
    }

    fn from_parts(kind: u8, body: &'a [u8]) -> Option<Self> {
        let numbered = || {
            let (number, rest) = body.split_first_chunk()?;
            Some((u64::from_be_bytes(*number), rest))
        };
        Some(match kind {
            1 => Self::SegmentHeader(body),
            2 => numbered().map(|(index, bytes)| Self::Entry(index, bytes))?,
            3 => numbered().map(|(index, _)| Self::TruncateFrom(index))?,
            4 => numbered().map(|(index, meta)| Self::Purge(index, meta))?,
            5 => Self::Vote(body),
            6 => Self::Committed(body),
            7 => numbered().map(|(boots, _)| Self::Opened(boots))?,
            _ => return None,
        })
    }

    /// Appends the encoded frame to `to`, and returns its CRC.
    pub(crate) fn encode(&self, previous_crc: u32, to: &mut Vec<u8>) -> u32 {
        let (kind, number, bytes) = self.parts();
        let start = to.len();
        to.extend_from_slice(&[0; HEADER_BYTES - 1]);
        to.push(kind);
        to.extend(number.into_iter().flat_map(u64::to_be_bytes));
        to.extend_from_slice(bytes);
        let length = u32::try_from(to.len() - start - HEADER_BYTES + 1);
        let length = length.expect("entries are bounded").to_be_bytes();
        let crc = chained_crc(previous_crc, length, &to[start + HEADER_BYTES - 1..]);
        to[start..start + 4].copy_from_slice(&length);
        to[start + 4..start + 8].copy_from_slice(&crc.to_be_bytes());
        crc
    }

    /// Decodes the frame at the start of `bytes`, and returns it with its length and CRC. Returns `None` if there is
    /// no frame that chains to `previous_crc`.
    pub(crate) fn decode(previous_crc: u32, bytes: &'a [u8]) -> Option<(Self, usize, u32)> {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let (found, rest) = rest.split_first_chunk::<4>()?;
        let (payload, _) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        let (kind, body) = payload.split_first()?;
        let crc = chained_crc(previous_crc, *length, payload);
        if u32::from_be_bytes(*found) != crc {
            return None;
        }
        Some((Self::from_parts(*kind, body)?, HEADER_BYTES - 1 + payload.len(), crc))
    }

    /// Like [`Self::decode`], for a frame that is known to have been written here, but is damaged. Returns it if only
    /// one bit is wrong, in its header or in a small frame. Otherwise, if the next frame confirms its length, returns an entry or a committed
    /// position without its bytes. The log is valid without those, but not without a vote or a truncation.
    pub(crate) fn decode_damaged(
        previous_crc: u32,
        bytes: &'a mut [u8],
        next_index: u64,
    ) -> Option<(Self, usize, u32)> {
        let header = *bytes.first_chunk::<HEADER_BYTES>()?;
        let [a, b, c, d, crc @ .., kind] = header;
        let length = HEADER_BYTES - 1 + u32::from_be_bytes([a, b, c, d]) as usize;
        let searched =
            if length <= CORRECTED_BYTES { length.max(HEADER_BYTES) } else { HEADER_BYTES };
        for bit in 0..8 * searched.min(bytes.len()) {
            bytes[bit / 8] ^= 1 << (bit % 8);
            if Frame::decode(previous_crc, bytes).is_some() {
                return Self::decode(previous_crc, bytes);
            }
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        let crc = u32::from_be_bytes(crc);
        Frame::decode(crc, bytes.get(length..)?)?;
        let is_kind = |frame: &Self| frame.parts().0 == kind;
        let frame =
            [Self::Entry(next_index, &[]), Self::Committed(&[])].into_iter().find(is_kind)?;
        Some((frame, length, crc))
    }
}

fn chained_crc(previous_crc: u32, length: [u8; 4], rest: &[u8]) -> u32 {
    let mut hash = crc32fast::Hasher::new_with_initial(previous_crc);
    hash.update(&length);
    hash.update(rest);
    hash.finalize()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn frames_decode_only_in_written_order() {
        let frames = [
            Frame::SegmentHeader(b"state"),
            Frame::Entry(7, b"entry"),
            Frame::Entry(8, b""),
            Frame::TruncateFrom(8),
            Frame::Purge(7, b"about"),
            Frame::Vote(b"vote"),
            Frame::Committed(b""),
            Frame::Opened(3),
        ];
        let (mut bytes, mut crc) = (Vec::new(), 5);
        for frame in &frames {
            crc = frame.encode(crc, &mut bytes);
        }
        bytes.extend_from_slice(&[0; 100]);
        let (mut rest, mut crc) = (&bytes[..], 5);
        for frame in &frames {
            assert_eq!(Frame::decode(crc + 1, rest), None, "the previous CRC differs");
            let (found, length, next) = Frame::decode(crc, rest).unwrap();
            assert_eq!(found, *frame);
            (rest, crc) = (&rest[length..], next);
        }
        assert_eq!(Frame::decode(crc, rest), None, "unwritten space is not a frame");
    }

    proptest! {
        #[test]
        fn random_or_corrupt_bytes_are_not_a_frame(
            noise in proptest::collection::vec(any::<u8>(), 0..80),
            body in proptest::collection::vec(any::<u8>(), 0..80),
            at in any::<usize>(),
        ) {
            prop_assert_eq!(Frame::decode(1, &noise), None);
            let mut bytes = Vec::new();
            Frame::Entry(9, &body).encode(1, &mut bytes);
            let offset = at / 8 % bytes.len();
            bytes[offset] ^= 1 << (at % 8);
            prop_assert_eq!(Frame::decode(1, &bytes), None);
        }
    }
}
