//! Joins the pieces of at most 4 KiB into which formats 1 and 2 split a value.
//!
//! sled writes a page that exceeds its size limit to a separate file, which it never syncs. This has been observed with
//! values of 24 KiB. Small pieces keep every page far below that limit.
//!
//! The first piece starts with the value's length and checksum, which detects both a partially written value and a
//! corrupt one. The checksum can be chained to the previous value's checksum, which also detects a value
//! that is out of sequence.

use crate::values::VALUE_BYTES_MAX;

/// Maximum size of a stored piece, including its header.
pub(crate) const PIECE_BYTES_MAX: usize = 4096;

const HEADER_BYTES: usize = 8;

// The number of a piece has two bytes.
const _: () = assert!(VALUE_BYTES_MAX / PIECE_BYTES_MAX < u16::MAX as usize);

/// Result of joining a value's pieces.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JoinResult {
    /// The intact value and its CRC.
    Complete(Vec<u8>, u32),
    /// Trailing pieces are missing: the process crashed while writing the value.
    Incomplete,
    /// The data is corrupt.
    Corrupt,
}

/// The initial checksum for a value that is not chained to another.
pub(crate) const NO_CRC: u32 = 0;

/// Computes a value's CRC, given the CRC of the previous value.
pub(crate) fn chained_crc(previous_crc: u32, value: &[u8]) -> u32 {
    let mut hash = crc32fast::Hasher::new_with_initial(previous_crc);
    hash.update(value);
    hash.finalize()
}

/// Splits a value into its pieces, in order. Returns `None` if it is too large.
#[cfg(test)]
pub(crate) fn split(previous_crc: u32, value: &[u8]) -> Option<Vec<Vec<u8>>> {
    if value.len() > VALUE_BYTES_MAX {
        return None;
    }
    let length = u32::try_from(value.len()).expect("the limit is below 4 GiB");
    let (start, rest) = value.split_at(value.len().min(PIECE_BYTES_MAX - HEADER_BYTES));
    let mut first = Vec::with_capacity(HEADER_BYTES + start.len());
    first.extend_from_slice(&length.to_be_bytes());
    first.extend_from_slice(&chained_crc(previous_crc, value).to_be_bytes());
    first.extend_from_slice(start);
    let mut pieces = vec![first];
    pieces.extend(rest.chunks(PIECE_BYTES_MAX).map(<[u8]>::to_vec));
    Some(pieces)
}

/// Joins pieces, which must be in order.
pub(crate) fn join<'a>(
    previous_crc: u32,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> JoinResult {
    let mut pieces = pieces.into_iter();
    let Some(first) = pieces.next() else { return JoinResult::Incomplete };
    let Some((header, start)) = first.split_at_checked(HEADER_BYTES) else {
        return JoinResult::Corrupt;
    };
    let (length, crc) = header.split_at(4);
    let length = u32::from_be_bytes(length.try_into().expect("split at 4")) as usize;
    let crc = u32::from_be_bytes(crc.try_into().expect("4 of the 8 bytes remain"));
    if length > VALUE_BYTES_MAX {
        return JoinResult::Corrupt;
    }
    let mut value = Vec::with_capacity(length);
    value.extend_from_slice(start);
    for piece in pieces {
        if value.len() + piece.len() > length {
            return JoinResult::Corrupt;
        }
        value.extend_from_slice(piece);
    }
    match value.len().cmp(&length) {
        std::cmp::Ordering::Less => JoinResult::Incomplete,
        std::cmp::Ordering::Equal if chained_crc(previous_crc, &value) == crc => {
            JoinResult::Complete(value, crc)
        }
        std::cmp::Ordering::Equal | std::cmp::Ordering::Greater => JoinResult::Corrupt,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    fn joined(pieces: &[Vec<u8>]) -> JoinResult {
        join(7, pieces.iter().map(Vec::as_slice))
    }

    #[test]
    fn values_of_every_size_round_trip_in_small_pieces() {
        for length in [0, 1, 200, 4087, 4088, 4089, 8184, 8185, 24 * 1024, 256 * 1024] {
            let pieces = split(7, &value(length)).unwrap();
            assert!(pieces.iter().all(|piece| piece.len() <= PIECE_BYTES_MAX), "{length}");
            let whole = value(length);
            let crc = chained_crc(7, &whole);
            assert_eq!(joined(&pieces), JoinResult::Complete(whole, crc), "{length}");
            if length > 0 {
                let out_of_sequence = join(8, pieces.iter().map(Vec::as_slice));
                assert_eq!(out_of_sequence, JoinResult::Corrupt, "the previous CRC differs");
            }
        }
    }

    #[test]
    fn missing_end_is_incomplete_and_changed_byte_is_corrupt() {
        let mut pieces = split(7, &value(24 * 1024)).unwrap();
        assert_eq!(joined(&pieces[..3]), JoinResult::Incomplete);
        assert_eq!(joined(&[]), JoinResult::Incomplete);
        pieces[2][7] ^= 1;
        assert_eq!(joined(&pieces), JoinResult::Corrupt);
        assert_eq!(joined(&[vec![1, 2, 3]]), JoinResult::Corrupt);
        assert_eq!(joined(&[vec![255; 8]]), JoinResult::Corrupt);
    }

    #[test]
    fn oversized_value_is_rejected() {
        assert!(split(7, &vec![0; VALUE_BYTES_MAX + 1]).is_none());
    }
}
