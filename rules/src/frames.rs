//! Length-prefixed framing for the pipes between the server and a runner.

use std::io::{self, Read, Write};

/// Maximum size of a frame, in bytes. A view of a large game is about 100 KB.
const BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Writes one frame and flushes.
pub(crate) fn write(to: impl Write, payload: &[u8]) -> io::Result<()> {
    write_all(to, &[payload])
}

/// Writes several frames at once, so that the reader wakes only once.
pub(crate) fn write_all(mut to: impl Write, payloads: &[&[u8]]) -> io::Result<()> {
    let too_long = || io::Error::new(io::ErrorKind::InvalidData, "frame too large");
    let mut bytes = Vec::with_capacity(payloads.iter().map(|payload| 4 + payload.len()).sum());
    for payload in payloads {
        let length = u32::try_from(payload.len()).ok().filter(|length| *length <= BYTES_MAX);
        bytes.extend(length.ok_or_else(too_long)?.to_le_bytes());
        bytes.extend_from_slice(payload);
    }
    to.write_all(&bytes)?;
    to.flush()
}

/// Reads one frame. Returns `None` at the end of the stream.
pub(crate) fn read(mut from: impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    match from.read_exact(&mut length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let length = u32::from_le_bytes(length);
    if length > BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "frame too large"));
    }
    let mut payload = vec![0; length as usize];
    from.read_exact(&mut payload)?;
    Ok(Some(payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_round_trip_and_truncation_is_an_error() {
        let mut pipe = Vec::new();
        write(&mut pipe, b"").unwrap();
        write(&mut pipe, "für Elise".as_bytes()).unwrap();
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
