//! Binary encoding of the integers and short values in the Raft log's metadata, and of the records' keys.

/// Maximum size of a record's value, far above the size of any entry.
pub(crate) const VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Returns a record's key as it is stored. It starts with the key's length, so that no key is a prefix of another.
pub(crate) fn stored_key(key: &[u8]) -> Vec<u8> {
    let length = u8::try_from(key.len()).unwrap_or(u8::MAX);
    [&[length], key].concat()
}

/// The position up to which the log has been purged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgedPosition {
    /// The last purged index.
    pub index: u64,
    /// The caller's metadata for that entry.
    pub meta: Vec<u8>,
}

/// The vote, the committed position and the purged position. Each is optional.
pub(crate) type LogMetadata = (Option<Vec<u8>>, Option<Vec<u8>>, Option<PurgedPosition>);

pub(crate) fn read_u64(from: &mut &[u8]) -> Option<u64> {
    let (number, rest) = from.split_first_chunk()?;
    *from = rest;
    Some(u64::from_be_bytes(*number))
}

pub(crate) fn read_u32(from: &mut &[u8]) -> Option<u32> {
    let (number, rest) = from.split_first_chunk()?;
    *from = rest;
    Some(u32::from_be_bytes(*number))
}

/// Decodes the values that [`encode_metadata`] encoded. They must be the end of the input.
pub(crate) fn decode_metadata(mut from: &[u8]) -> Option<LogMetadata> {
    let (vote, committed) = (read_value(&mut from)?, read_value(&mut from)?);
    let purged = match read_value(&mut from)? {
        None => None,
        Some(bytes) => {
            let (index, meta) = bytes.split_first_chunk()?;
            Some(PurgedPosition { index: u64::from_be_bytes(*index), meta: meta.to_vec() })
        }
    };
    from.is_empty().then_some((vote, committed, purged))
}

pub(crate) fn encode_metadata(
    vote: Option<&[u8]>,
    committed: Option<&[u8]>,
    purged: Option<&PurgedPosition>,
    to: &mut Vec<u8>,
) {
    let purged = purged.map(|at| [&at.index.to_be_bytes()[..], &at.meta].concat());
    for value in [vote, committed, purged.as_deref()] {
        // The length is stored plus one, and 0 means `None`.
        let length = value.map_or(0, |value| value.len() + 1);
        let length = u32::try_from(length).expect("votes and positions are short");
        to.extend_from_slice(&length.to_be_bytes());
        to.extend_from_slice(value.unwrap_or_default());
    }
}

fn read_value(from: &mut &[u8]) -> Option<Option<Vec<u8>>> {
    let Some(length) = read_u32(from)?.checked_sub(1) else { return Some(None) };
    let (value, rest) = from.split_at_checked(length as usize)?;
    *from = rest;
    Some(Some(value.to_vec()))
}
