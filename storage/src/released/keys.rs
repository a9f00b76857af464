//! The keys and table names of the sled databases in formats 1 and 2.
//!
//! The Raft log's keys are those of format 1, which has one table per [`SEGMENT_ENTRIES`] indexes.

/// Number of indexes per table of the Raft log.
pub(crate) const SEGMENT_ENTRIES: u64 = 8192;

/// The metadata table, for everything that is not a log entry.
pub(crate) const META: &str = "meta";
/// Key of the id of the data directory in which this database was created.
pub(crate) const DIR: &str = "folder";
/// Key of the Raft log's tail record.
pub(crate) const TAIL: &str = "tail";

const LOG_PREFIX: &str = "log/";

/// Returns the segment that holds this index.
pub(crate) fn segment_of(index: u64) -> u64 {
    index / SEGMENT_ENTRIES
}

/// Returns the name of a segment's table.
#[cfg(test)]
pub(crate) fn segment_name(segment: u64) -> String {
    format!("{LOG_PREFIX}{segment}")
}

/// Parses a table name into its segment, if it is a table of the Raft log.
pub(crate) fn parse_segment(name: &[u8]) -> Option<u64> {
    std::str::from_utf8(name).ok()?.strip_prefix(LOG_PREFIX)?.parse().ok()
}

/// Returns the key of one piece of an entry. Keys sort by index, then by piece.
#[cfg(test)]
pub(crate) fn piece(index: u64, number: u16) -> [u8; 10] {
    let mut key = [0; 10];
    key[..8].copy_from_slice(&index.to_be_bytes());
    key[8..].copy_from_slice(&number.to_be_bytes());
    key
}

const GENERATION_PREFIX: &str = "records/";

/// Returns the name of a generation's table.
pub(crate) fn generation_name(generation: u64) -> String {
    format!("{GENERATION_PREFIX}{generation}")
}

/// Returns the key that stores the position of a generation's records.
pub(crate) fn generation_position(generation: u64) -> String {
    format!("position/{generation}")
}

/// Returns the key of one piece of a record.
#[cfg(test)]
pub(crate) fn record_piece(key: &[u8], number: usize) -> Vec<u8> {
    let number = u16::try_from(number).expect("values are bounded");
    [&crate::values::stored_key(key)[..], &number.to_be_bytes()].concat()
}

/// Returns the key of the record to which a piece belongs.
pub(crate) fn parse_record(stored: &[u8]) -> Option<&[u8]> {
    let (length, rest) = stored.split_first()?;
    let (key, number) = rest.split_at_checked(usize::from(*length))?;
    (number.len() == 2).then_some(key)
}
