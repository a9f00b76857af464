//! A WebSocket stream that replays its client's first frames. socketioxide reads again whatever was exchanged before it
//! got the stream, and its replies to that are withheld from the client.
//!
//! The stream also reads ahead, into a buffer that exists only until it is drained. The library's own buffer stays
//! allocated while the socket is idle, and can thus be small without costing more system calls.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::upgrade::{PROBE_REPLY, WebSocketGuard};

/// A server frame with the text `2`, a ping.
const PING: &[u8] = &[0x81, 1, b'2'];
/// A client frame with the text `3`, a pong, masked with zeros.
const PONG: &[u8] = &[0x81, 0x81, 0, 0, 0, 0, b'3'];

/// Number of bytes read from the client at a time.
const READ_AHEAD_BYTES: usize = 1_024;

/// A stream that replays buffered client frames and drops one server frame.
pub(super) struct ReplayStream<S> {
    stream: S,
    /// Bytes that are read before any new data from the client.
    replay: Vec<u8>,
    /// Number of those bytes already read.
    read: usize,
    /// A frame that is dropped the first time the library writes it.
    dropped: Option<&'static [u8]>,
    /// Whether reads block until that frame has been written.
    waits_for_write: bool,
    reader: Option<Waker>,
    /// Prevents the session from getting another WebSocket while this one is open.
    _guard: Option<WebSocketGuard>,
}

impl<S> ReplayStream<S> {
    /// Wraps the WebSocket of a new session. The library's immediate first ping is answered here.
    pub(super) fn opening(stream: S) -> Self {
        Self::new(stream, PONG.to_vec(), PING, true, None)
    }

    /// Wraps the WebSocket to which a session was upgraded, replaying the client's upgrade frames.
    pub(super) fn upgraded(stream: S, received: Vec<u8>, guard: WebSocketGuard) -> Self {
        Self::new(stream, received, PROBE_REPLY, false, Some(guard))
    }

    fn new(
        stream: S,
        replay: Vec<u8>,
        dropped: &'static [u8],
        waits_for_write: bool,
        guard: Option<WebSocketGuard>,
    ) -> Self {
        let dropped = Some(dropped);
        Self { stream, replay, read: 0, dropped, waits_for_write, reader: None, _guard: guard }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReplayStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.waits_for_write && self.dropped.is_some() {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let replay = &self.replay[self.read..];
        if replay.is_empty() {
            let mut chunk = [MaybeUninit::<u8>::uninit(); READ_AHEAD_BYTES];
            let mut chunk = ReadBuf::uninit(&mut chunk);
            ready!(Pin::new(&mut self.stream).poll_read(context, &mut chunk))?;
            let (now, later) =
                chunk.filled().split_at(chunk.filled().len().min(buffer.remaining()));
            buffer.put_slice(now);
            self.replay = later.to_vec();
            return Poll::Ready(Ok(()));
        }
        let length = replay.len().min(buffer.remaining());
        buffer.put_slice(&replay[..length]);
        self.read += length;
        if self.read == self.replay.len() {
            (self.replay, self.read) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReplayStream<S> {
    /// The library's writes start at a frame boundary. Before the dropped frame it writes at most the open packet,
    /// whose text cannot look like a frame.
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(frame) = self.dropped.filter(|frame| bytes.starts_with(frame)) {
            self.dropped = None;
            if let Some(reader) = self.reader.take() {
                reader.wake();
            }
            return Poll::Ready(Ok(frame.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn reads_of_any_size_return_the_replay_and_then_the_stream() {
        let sent: Vec<u8> = (0..=u8::MAX).cycle().take(3 * READ_AHEAD_BYTES + 7).collect();
        for size in [1, 100, READ_AHEAD_BYTES, 2 * READ_AHEAD_BYTES] {
            let mut stream = ReplayStream::new(&sent[5..], sent[..5].to_vec(), PING, false, None);
            let (mut received, mut buffer) = (Vec::<u8>::new(), vec![0; size]);
            while let length @ 1.. = stream.read(&mut buffer).await.unwrap() {
                received.extend_from_slice(&buffer[..length]);
            }
            assert_eq!(received, sent);
            assert_eq!(stream.replay.capacity(), 0, "a drained stream holds no buffer");
        }
    }
}
