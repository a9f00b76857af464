//! A websocket whose first words are spoken for its client: the library gets a stream on which everything that
//! was settled before it is said once more, and its answers to that are kept from the client.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::upgrade::{PROBED, Trial};

/// The text `2`, a ping, in a server's frame.
const PING: &[u8] = &[0x81, 1, b'2'];
/// The text `3`, a pong, in a client's frame; it is masked with zeros.
const PONG: &[u8] = &[0x81, 0x81, 0, 0, 0, 0, b'3'];

/// See the module's text.
pub(super) struct Staged<S> {
    stream: S,
    /// Read before anything that the client says from here on.
    said: Vec<u8>,
    /// How much of it has been read.
    read: usize,
    /// A frame that is dropped, once, when the library writes it.
    dropped: Option<&'static [u8]>,
    /// Nothing is read before that frame was written.
    answers: bool,
    reader: Option<Waker>,
    /// For as long as the websocket is open, its session can't get another.
    _trial: Option<Trial>,
}

impl<S> Staged<S> {
    /// A new session's websocket: the library's first ping, which comes at once, is answered here.
    pub(super) fn opening(stream: S) -> Self {
        Self::new(stream, PONG.to_vec(), PING, true, None)
    }

    /// A session's websocket to which its client has moved, saying this.
    pub(super) fn moved(stream: S, heard: Vec<u8>, trial: Trial) -> Self {
        Self::new(stream, heard, PROBED, false, Some(trial))
    }

    fn new(
        stream: S,
        said: Vec<u8>,
        dropped: &'static [u8],
        answers: bool,
        trial: Option<Trial>,
    ) -> Self {
        let dropped = Some(dropped);
        Self { stream, said, read: 0, dropped, answers, reader: None, _trial: trial }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Staged<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.answers && self.dropped.is_some() {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let said = &self.said[self.read..];
        if said.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let length = said.len().min(buffer.remaining());
        buffer.put_slice(&said[..length]);
        self.read += length;
        if self.read == self.said.len() {
            (self.said, self.read) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Staged<S> {
    /// The library writes a frame, or several, from its beginning on; before the one that is dropped it writes
    /// at most the open packet, whose text can't look like a frame.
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
