//! Framing: each frame consists of a length, a kind and a body.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Maximum size of a handshake frame.
pub const HANDSHAKE_BYTES_MAX: usize = 4 * 1024;
/// Maximum size of any other frame. Fits one replication read of the Raft log plus one more entry, with headroom.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Frame type. The reader checks that it is valid at that point in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum FrameKind {
    Hello = 1,
    Welcome = 2,
    Proof = 3,
    Accepted = 4,
    /// Rejects the connection. The body is a human-readable reason.
    Refused = 5,
    /// The client was removed from the cluster. The body proves that the server belongs to the cluster.
    Removed = 6,
    Request = 16,
    Response = 17,
    /// A snapshot chunk.
    Chunk = 18,
    /// End of a snapshot.
    End = 19,
    /// Keep-alive with an empty body, sent while a request is being handled.
    KeepAlive = 20,
}

impl FrameKind {
    fn from_byte(byte: u8) -> Option<Self> {
        [
            Self::Hello,
            Self::Welcome,
            Self::Proof,
            Self::Accepted,
            Self::Refused,
            Self::Removed,
            Self::Request,
            Self::Response,
            Self::Chunk,
            Self::End,
            Self::KeepAlive,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
    }
}

/// Writes one frame and flushes the stream.
pub(crate) async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    kind: FrameKind,
    body: &[u8],
) -> io::Result<()> {
    buffer(stream, kind, body).await?;
    stream.flush().await
}

/// Writes one frame without flushing the stream.
pub(crate) async fn buffer(
    stream: &mut (impl AsyncWrite + Unpin),
    kind: FrameKind,
    body: &[u8],
) -> io::Result<()> {
    let length = u32::try_from(body.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
    let mut header = [0; 5];
    header[..4].copy_from_slice(&length.to_be_bytes());
    header[4] = kind as u8;
    stream.write_all(&header).await?;
    stream.write_all(body).await
}

/// Reads one frame of at most `max` bytes.
pub(crate) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    max: usize,
) -> io::Result<(FrameKind, Vec<u8>)> {
    let mut header = [0; 5];
    stream.read_exact(&mut header).await?;
    if let Some(other) = detect_other_protocol(header) {
        return Err(invalid(other));
    }
    let [a, b, c, d, kind] = header;
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    let kind = FrameKind::from_byte(kind).ok_or_else(|| invalid("unknown frame kind"))?;
    if length > max {
        return Err(invalid("frame too large"));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok((kind, body))
}

/// Recognises the first bytes of other protocols. None of them can start a frame, which would be too large.
fn detect_other_protocol(header: [u8; 5]) -> Option<&'static str> {
    match header {
        [b'H', b'T', b'T', b'P', b'/'] => Some("that port serves HTTP and is not a peer port"),
        [0x16, 3, 0..=4, ..] => Some("it uses TLS where this node expects none"),
        // A TLS alert.
        [0x15, 3, 0..=4, ..] => Some("that port uses TLS and is not a peer port"),
        _ => None,
    }
}

/// Creates an error for invalid data from the peer.
pub(crate) fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_round_trip_and_oversized_frames_are_rejected() {
        let (mut near, mut far) = tokio::io::duplex(1024);
        write(&mut near, FrameKind::Hello, b"abc").await.unwrap();
        assert_eq!(read(&mut far, 3).await.unwrap(), (FrameKind::Hello, b"abc".to_vec()));
        write(&mut near, FrameKind::Chunk, b"abcd").await.unwrap();
        assert!(read(&mut far, 3).await.is_err());
    }

    #[tokio::test]
    async fn error_names_the_other_protocol() {
        for (bytes, name) in [(&b"HTTP/1.1 400"[..], "HTTP"), (&[0x15, 3, 1, 0, 2, 2, 10], "TLS")] {
            let error = read(&mut &bytes[..], HANDSHAKE_BYTES_MAX).await.unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }

    #[tokio::test]
    async fn unknown_kind_and_truncated_frame_are_errors() {
        for bytes in [&[0, 0, 0, 0, 99][..], &[0, 0, 0, 9, 16, 1, 2][..], &[0, 0][..]] {
            assert!(read(&mut &bytes[..], 100).await.is_err(), "{bytes:?}");
        }
    }
}
