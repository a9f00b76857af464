//! Serialisation of everything that is stored or sent. This is the only module that depends on the encoding.
//!
//! Every encoded value starts with a format byte, so that the encoding can be replaced later. Decoding is safe for
//! arbitrary bytes: it checks the length first, limits allocation, and rejects trailing bytes. The caller decides what
//! an error means: a peer's frame is rejected, while a Raft log on disk is corrupt.
//!
//! A released struct gains a field as an [`Added`]. A value that uses such a field has the top bit of its format byte
//! set, followed by a byte with its layout. `replay/encodings.rs` converts values without bytes of their own.

mod added;
mod blob;

use bincode::config;
use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::added::{Added, with_fields_of};
use self::added::{Layout, with_layout};
pub(crate) use self::added::{reads_form_of, writes_form_of};
pub use self::blob::Blob;
use crate::levels::LATEST_LEVEL;
use crate::limits::{
    ENTRY_BYTES_MAX, PENDING_REPORT_BYTES_MAX, RECORD_BYTES_MAX, SEATS_MAX, SNAPSHOT_BYTES_MAX,
    for_seats,
};

/// Ratio of the decoder's memory limit to the byte limit. The decoder counts in-memory sizes, which for small integers
/// are up to eight times the encoded size. The encoded length is checked first.
const MEMORY_FACTOR: usize = 16;

/// The bit of the format byte that announces a layout.
const HAS_LAYOUT: u8 = 0x80;

/// Format of a snapshot whose layout has no released version.
const SNAPSHOT_FORMAT: u8 = 1;

/// The released versions of snapshots, each with the layout that it stands for.
const SNAPSHOT_VERSIONS: [(u8, u32); 6] = [(1, 0), (2, 3), (3, 5), (4, 7), (5, 8), (6, 11)];

/// Error returned when bytes cannot be decoded. It is deterministic: the same bytes give the same error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The data was written by a newer build, or not by this server.
    #[error("unknown format version {0}")]
    UnknownVersion(u8),
    /// The data exceeds the size limit.
    #[error("{len} bytes, at most {max} are allowed")]
    TooLarge {
        /// The actual size.
        len: usize,
        /// The limit.
        max: usize,
    },
    /// The data is not a valid encoding.
    #[error("malformed: {0}")]
    Malformed(String),
    /// The data needs a feature level that this build does not support.
    #[error("feature level {level}, but this build supports up to {known}")]
    UnknownLevel {
        /// The active feature level.
        level: u32,
        /// The highest supported feature level.
        known: u32,
    },
}

/// Encodes a value, prefixed with its format byte.
pub(crate) fn encode(format: u8, value: &impl Serialize) -> Vec<u8> {
    encode_from(0, value, |level| header(format, level))
}

/// Returns the lowest layout that holds a value, which is the feature level that its added fields need.
pub(crate) fn layout_of(value: &impl Serialize) -> u32 {
    encode_from(0, value, |level| vec![u8::try_from(level).expect("a level fits in a byte")])[0]
        .into()
}

/// Encodes a snapshot in a layout of at least `level`.
pub(crate) fn encode_snapshot(level: u32, value: &impl Serialize) -> Vec<u8> {
    encode_from(level, value, |level| match SNAPSHOT_VERSIONS.iter().find(|it| it.1 == level) {
        Some((version, _)) => vec![*version],
        None => header(SNAPSHOT_FORMAT, level),
    })
}

fn encode_from(mut level: u32, value: &impl Serialize, header: impl Fn(u32) -> Vec<u8>) -> Vec<u8> {
    loop {
        let mut bytes = VecWriter(header(level));
        match with_layout(Layout::Level(level), || try_write(value, &mut bytes)) {
            (Err(_), Layout::Level(needed)) if needed > level => level = needed,
            (written, _) => return written.map(|()| bytes.0).expect(CANNOT_FAIL),
        }
    }
}

fn header(format: u8, level: u32) -> Vec<u8> {
    match level {
        0 => vec![format],
        _ => vec![format | HAS_LAYOUT, u8::try_from(level).expect("a level fits in a byte")],
    }
}

/// Returns a value's encoded size in the latest layout, without the format byte.
pub(crate) fn encoded_len(value: &impl Serialize) -> usize {
    let mut len = CountingWriter(0);
    with_layout(Layout::Level(LATEST_LEVEL), || try_write(value, &mut len)).0.expect(CANNOT_FAIL);
    len.0
}

pub(crate) fn decode_entry<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Result<T, CodecError> {
    check_len(bytes.len(), ENTRY_BYTES_MAX)?;
    decode::<T, { ENTRY_BYTES_MAX * MEMORY_FACTOR }>(format, bytes)
}

pub(crate) fn decode_snapshot<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    check_len(bytes.len(), SNAPSHOT_BYTES_MAX)?;
    let (level, rest) = match SNAPSHOT_VERSIONS.iter().find(|it| bytes.first() == Some(&it.0)) {
        Some((_, level)) => (*level, &bytes[1..]),
        None => split_header(SNAPSHOT_FORMAT, bytes)?,
    };
    decode_body::<T, { SNAPSHOT_BYTES_MAX * MEMORY_FACTOR }>(level, rest)
}

pub(crate) fn decode_room<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Result<T, CodecError> {
    check_len(bytes.len(), SNAPSHOT_BYTES_MAX)?;
    decode::<T, { SNAPSHOT_BYTES_MAX * MEMORY_FACTOR }>(format, bytes)
}

/// Decodes the first field of a stored room from the beginning of its bytes.
pub(crate) fn decode_room_start<T: DeserializeOwned>(
    format: u8,
    bytes: &[u8],
) -> Result<T, CodecError> {
    let (level, rest) = split_header(format, bytes)?;
    Ok(decode_first::<T, { SNAPSHOT_BYTES_MAX * MEMORY_FACTOR }>(level, rest)?.0)
}

pub(crate) fn decode_record<T: DeserializeOwned>(
    format: u8,
    bytes: &[u8],
) -> Result<T, CodecError> {
    check_len(bytes.len(), RECORD_BYTES_MAX)?;
    decode::<T, { RECORD_BYTES_MAX * MEMORY_FACTOR }>(format, bytes)
}

pub(crate) fn decode_pending<T: DeserializeOwned>(
    format: u8,
    bytes: &[u8],
) -> Result<T, CodecError> {
    const BYTES_MAX: usize = for_seats(PENDING_REPORT_BYTES_MAX, SEATS_MAX);
    check_len(bytes.len(), BYTES_MAX)?;
    decode::<T, { BYTES_MAX * MEMORY_FACTOR }>(format, bytes)
}

/// Encodes a value for a hash, without a format byte. The writer must not fail.
pub(crate) fn write(value: &impl Serialize, to: &mut impl Writer) {
    with_layout(Layout::Sparse, || try_write(value, to)).0.expect(CANNOT_FAIL);
}

const CANNOT_FAIL: &str = "our types have known lengths, and our writers never fail";

fn try_write(value: &impl Serialize, to: &mut impl Writer) -> Result<(), EncodeError> {
    bincode::serde::encode_into_writer(value, to, config::standard())
}

fn decode<T: DeserializeOwned, const LIMIT: usize>(
    format: u8,
    bytes: &[u8],
) -> Result<T, CodecError> {
    let (level, rest) = split_header(format, bytes)?;
    decode_body::<T, LIMIT>(level, rest)
}

/// Returns the layout of an encoded value, and the bytes after its header.
fn split_header(format: u8, bytes: &[u8]) -> Result<(u32, &[u8]), CodecError> {
    match bytes {
        [first, ..] if first & !HAS_LAYOUT != format => Err(CodecError::UnknownVersion(*first)),
        [first, rest @ ..] if *first == format => Ok((0, rest)),
        [_, level, rest @ ..] => Ok((u32::from(*level), rest)),
        _ => Err(CodecError::Malformed("empty input".into())),
    }
}

fn decode_body<T: DeserializeOwned, const LIMIT: usize>(
    level: u32,
    rest: &[u8],
) -> Result<T, CodecError> {
    let (value, read) = decode_first::<T, LIMIT>(level, rest)?;
    if read != rest.len() {
        return Err(CodecError::Malformed(format!("{} trailing bytes", rest.len() - read)));
    }
    Ok(value)
}

/// Returns the value with which the bytes begin, and its length.
fn decode_first<T: DeserializeOwned, const LIMIT: usize>(
    level: u32,
    rest: &[u8],
) -> Result<(T, usize), CodecError> {
    if level > LATEST_LEVEL {
        return Err(CodecError::UnknownLevel { level, known: LATEST_LEVEL });
    }
    let config = config::standard().with_limit::<LIMIT>();
    let (decoded, _) =
        with_layout(Layout::Level(level), || bincode::serde::decode_from_slice(rest, config));
    decoded.map_err(|error| CodecError::Malformed(error.to_string()))
}

pub(crate) fn check_len(len: usize, max: usize) -> Result<(), CodecError> {
    if len > max { Err(CodecError::TooLarge { len, max }) } else { Ok(()) }
}

struct VecWriter(Vec<u8>);

impl Writer for VecWriter {
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

struct CountingWriter(usize);

impl Writer for CountingWriter {
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0 += bytes.len();
        Ok(())
    }
}
