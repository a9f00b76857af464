//! Length-prefixed framing for the pipes between the server and a runner.

use std::io::{self, Read, Write};

/// Maximum size of a frame, in bytes. A view of a large game is about 100 KB.
pub(crate) const BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Writes one frame and flushes.
pub(crate) fn write(to: impl Write, payload: &[u8]) -> io::Result<()> {
    write_all(to, &[payload])
}

/// Writes several frames at once, so that the reader wakes only once.
pub(crate) fn write_all(to: impl Write, payloads: &[&[u8]]) -> io::Result<()> {
    write_up_to(BYTES_MAX, to, payloads)
}

/// Like [`write_all`], but leaves the limit to the reader.
pub(crate) fn write_any_size(to: impl Write, payloads: &[&[u8]]) -> io::Result<()> {
    write_up_to(u32::MAX, to, payloads)
}

/// Returns whether `bytes` begins with this many whole frames.
pub(crate) fn are_whole(count: usize, bytes: &[u8]) -> bool {
    let after_frame = |bytes, _| {
        let (length, rest) = <[u8]>::split_first_chunk(bytes)?;
        rest.get(u32::from_le_bytes(*length) as usize..)
    };
    (0..count).try_fold(bytes, after_frame).is_some()
}

fn write_up_to(bytes_max: u32, mut to: impl Write, payloads: &[&[u8]]) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(payloads.iter().map(|payload| 4 + payload.len()).sum());
    for payload in payloads {
        let length = u32::try_from(payload.len()).ok().filter(|length| *length <= bytes_max);
        bytes.extend(length.ok_or_else(too_large)?.to_le_bytes());
        bytes.extend_from_slice(payload);
    }
    to.write_all(&bytes)?;
    to.flush()
}

fn too_large() -> io::Error {
    let message = format!("a frame exceeds the limit of {} MiB", BYTES_MAX >> 20);
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Reads one frame. Returns `None` at the end of the stream.
pub(crate) fn read(mut from: impl Read) -> io::Result<Option<Vec<u8>>> {
    match read_length(&mut from) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        length => read_payload(from, length?).map(Some),
    }
}

/// Reads one frame, or skips it and returns its size if it is too large.
pub(crate) fn read_or_skip(mut from: impl Read) -> io::Result<Result<Vec<u8>, u32>> {
    let length = read_length(&mut from)?;
    if length <= BYTES_MAX {
        return read_payload(from, length).map(Ok);
    }
    let skipped = io::copy(&mut from.take(length.into()), &mut io::sink())?;
    if skipped < length.into() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(Err(length)) }
}

fn read_length(mut from: impl Read) -> io::Result<u32> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    Ok(u32::from_le_bytes(length))
}

fn read_payload(mut from: impl Read, length: u32) -> io::Result<Vec<u8>> {
    if length > BYTES_MAX {
        return Err(too_large());
    }
    let mut payload = vec![0; length as usize];
    from.read_exact(&mut payload)?;
    Ok(payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_round_trip_and_truncation_is_an_error() {
        let mut pipe = Vec::new();
        write(&mut pipe, b"").unwrap();
        write(&mut pipe, "für Elise".as_bytes()).unwrap();
        assert!(are_whole(2, &pipe) && !are_whole(3, &pipe));
        assert!(!are_whole(2, &pipe[..pipe.len() - 1]));
        let mut from = &pipe[..];
        assert_eq!(read(&mut from).unwrap().unwrap(), b"");
        assert_eq!(read(&mut from).unwrap().unwrap(), "für Elise".as_bytes());
        assert_eq!(read(&mut from).unwrap(), None);
        let mut truncated = &pipe[..pipe.len() - 1];
        read(&mut truncated).unwrap();
        assert!(read(&mut truncated).is_err());
        assert!(read(&u32::MAX.to_le_bytes()[..]).is_err());
    }
}
