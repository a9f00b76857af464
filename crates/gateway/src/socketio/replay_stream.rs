//! A WebSocket stream that replays its client's first frames. socketioxide reads again whatever was exchanged before it
//! got the stream, and its replies to that are withheld from the client.
//!
//! The stream also reads ahead, into a buffer that exists only until it is drained. The library's own buffer stays
//! allocated while the socket is idle, and can thus be small without costing more system calls.
//!
//! It reports reads and writes to the session's [`Traffic`]. Until the session is connected, it passes on one frame at a time.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

use super::upgrade::{PROBE_REPLY, WebSocketGuard};
use crate::sockets::traffic::{PACKET_HEAD_BYTES, Traffic};

/// A server frame with the text `2`, a ping.
const PING: &[u8] = &[0x81, 1, b'2'];
/// A client frame with the text `3`, a pong, masked with zeros.
const PONG: &[u8] = &[0x81, 0x81, 0, 0, 0, 0, b'3'];

/// Whether these bytes look like a pong with any mask. A false match only shortens the client's measured round trip.
fn is_pong(bytes: &[u8]) -> bool {
    matches!(*bytes, [0x81, 0x81, mask, _, _, _, text] if text ^ mask == b'3')
}

/// Number of bytes read from the client at a time.
const READ_AHEAD_BYTES: usize = 1_024;

/// A stream that replays buffered client frames and drops one server frame.
pub(super) struct ReplayStream<S> {
    stream: S,
    traffic: Arc<Traffic>,
    /// Bytes that are read before any new data from the client.
    replay: Vec<u8>,
    /// Number of those bytes already read.
    read: usize,
    /// Number of unread bytes of the current frame, and what it must wait for.
    frame_left: usize,
    delay: Option<BoxFuture<'static, ()>>,
    /// The unwritten part of an additional ping.
    probe: &'static [u8],
    /// A frame that is dropped the first time the library writes it.
    dropped: Option<&'static [u8]>,
    /// Whether reads block until that frame has been written.
    waits_for_write: bool,
    reader: Option<Waker>,
    /// The sizes of the library's buffers, which grow to the most that it has read or written at once and never shrink.
    read_buffer: usize,
    write_buffer: usize,
    /// Prevents the session from getting another WebSocket while this one is open.
    _guard: Option<WebSocketGuard>,
}

impl<S> ReplayStream<S> {
    /// Wraps the WebSocket of a new session. The library's immediate first ping is answered here.
    pub(super) fn opening(stream: S, traffic: Arc<Traffic>) -> Self {
        Self::new(stream, traffic, PONG.to_vec(), PING, true, None)
    }

    /// Wraps the WebSocket of a new Engine.IO 3 session, in which the client pings.
    pub(super) fn opening_unpinged(stream: S, traffic: Arc<Traffic>) -> Self {
        Self { dropped: None, ..Self::new(stream, traffic, Vec::new(), PING, false, None) }
    }

    /// Wraps the WebSocket to which a session was upgraded, replaying the client's upgrade frames.
    pub(super) fn upgraded(stream: S, received: Vec<u8>, guard: WebSocketGuard) -> Self {
        Self::new(stream, guard.traffic(), received, PROBE_REPLY, false, Some(guard))
    }

    fn new(
        stream: S,
        traffic: Arc<Traffic>,
        replay: Vec<u8>,
        dropped: &'static [u8],
        waits_for_write: bool,
        guard: Option<WebSocketGuard>,
    ) -> Self {
        let dropped = Some(dropped);
        Self {
            stream,
            traffic,
            replay,
            read: 0,
            frame_left: 0,
            delay: None,
            probe: &[],
            dropped,
            waits_for_write,
            reader: None,
            read_buffer: 0,
            write_buffer: 0,
            _guard: guard,
        }
    }

    pub(super) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Finds the length and the delay of the next frame, unless one is being read. Returns `false` if that needs more
    /// bytes.
    fn enter_frame(&mut self) -> bool {
        if self.frame_left > 0 {
            return true;
        }
        let mut bytes = io::Cursor::new(&self.replay[self.read..]);
        let Ok(parsed) = FrameHeader::parse(&mut bytes) else {
            // The library closes the connection when it reads this.
            self.frame_left = usize::MAX;
            return true;
        };
        let Some((header, length)) = parsed else { return false };
        let [start, length] =
            [bytes.position(), length].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let Some(head) = bytes.get_ref().get(start..start + length.min(PACKET_HEAD_BYTES)) else {
            return false;
        };
        if header.opcode == OpCode::Data(Data::Text) {
            let mask = header.mask.unwrap_or_default();
            let head: Vec<u8> = head.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect();
            self.delay = self.traffic.delay_for(&head);
        }
        self.frame_left = start.saturating_add(length);
        true
    }
}

/// Counts the growth of one of the library's buffers.
fn grow(size: &mut usize, needed: usize, traffic: &Traffic) {
    if needed > *size {
        traffic.account.keep(needed - std::mem::replace(size, needed));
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
        let this = &mut *self;
        let is_connected = this.traffic.is_connected();
        while this.replay.is_empty() || !(is_connected || this.enter_frame()) {
            let mut chunk = [MaybeUninit::<u8>::uninit(); READ_AHEAD_BYTES];
            let mut chunk = ReadBuf::uninit(&mut chunk);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut chunk))?;
            if chunk.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.traffic.received();
            grow(&mut this.read_buffer, this.traffic.read(chunk.filled().len()), &this.traffic);
            if chunk.filled().windows(PONG.len()).any(is_pong) {
                this.traffic.ponged();
            }
            this.replay.drain(..std::mem::take(&mut this.read));
            this.replay.extend_from_slice(chunk.filled());
        }
        if let Some(delay) = &mut this.delay {
            ready!(delay.as_mut().poll(context));
            this.delay = None;
        }
        if is_connected {
            this.frame_left = usize::MAX;
        }
        let replay = &this.replay[this.read..];
        let length = replay.len().min(buffer.remaining()).min(this.frame_left);
        buffer.put_slice(&replay[..length]);
        this.read += length;
        this.frame_left -= length;
        if this.read == this.replay.len() {
            (this.replay, this.read) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> ReplayStream<S> {
    fn poll_write_probe(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.probe.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, self.probe))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.probe = &self.probe[written..],
            }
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
        ready!(self.poll_write_probe(context))?;
        let this = &mut *self;
        grow(&mut this.write_buffer, bytes.len(), &this.traffic);
        let written = ready!(Pin::new(&mut this.stream).poll_write(context, bytes))?;
        this.traffic.written(written);
        Poll::Ready(Ok(written))
    }

    /// The library flushes when it has written its whole buffer, and so at a frame boundary.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.probe.is_empty() && self.traffic.take_probe() {
            self.probe = PING;
        }
        ready!(self.poll_write_probe(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn event_waits_for_the_answer_to_connect_wherever_the_frames_are_split() {
        let (connect, event) = (b"\x81\x82\x01\x01\x01\x0151", b"\x81\x0542[1]");
        let sent = [&connect[..], event].concat();
        for split in 0..sent.len() {
            let (traffic, mut received) = (Arc::<Traffic>::default(), Vec::new());
            let parts = (&sent[..split]).chain(&sent[split..]);
            let mut stream =
                ReplayStream::new(parts, traffic.clone(), Vec::new(), PING, false, None);
            assert!(stream.read_to_end(&mut received).now_or_never().is_none());
            assert_eq!(received, connect);
            traffic.answer(true);
            stream.read_to_end(&mut received).await.unwrap();
            assert_eq!(received, sent);
        }
    }

    #[tokio::test]
    async fn reads_of_any_size_return_the_replay_and_then_the_stream() {
        let sent: Vec<u8> = (0..=u8::MAX).cycle().take(3 * READ_AHEAD_BYTES + 7).collect();
        for size in [1, 100, READ_AHEAD_BYTES, 2 * READ_AHEAD_BYTES] {
            let traffic = Arc::<Traffic>::default();
            traffic.answer(true);
            let mut stream =
                ReplayStream::new(&sent[5..], traffic, sent[..5].to_vec(), PING, false, None);
            let (mut received, mut buffer) = (Vec::<u8>::new(), vec![0; size]);
            while let length @ 1.. = stream.read(&mut buffer).await.unwrap() {
                received.extend_from_slice(&buffer[..length]);
            }
            assert_eq!(received, sent);
            assert_eq!(stream.replay.capacity(), 0, "a drained stream holds no buffer");
        }
    }
}
