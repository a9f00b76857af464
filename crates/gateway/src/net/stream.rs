//! A connection's stream, which other tasks can close, and which closes itself on a read or write timeout.

use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use futures::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep, sleep_until};

use super::{Connection, ConnectionPermit};

/// A stream that can be closed through its [`Connection`].
pub struct ClosableStream<S> {
    stream: S,
    connection: Connection,
    /// Timer that runs while a write is blocked.
    write_timer: Option<Pin<Box<Sleep>>>,
    /// Timer for the read deadline.
    read_timer: Option<Pin<Box<Sleep>>>,
    permit: ConnectionPermit,
}

impl<S> ClosableStream<S> {
    pub(super) fn new(stream: S, connection: Connection, permit: ConnectionPermit) -> Self {
        Self { stream, connection, write_timer: None, read_timer: None, permit }
    }

    /// Returns the connection's handle.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    fn ensure_open(&self, waker: &AtomicWaker, context: &Context<'_>) -> io::Result<()> {
        // Register before checking, so that a concurrent close wakes this task.
        waker.register(context.waker());
        if self.connection.is_closed() {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the server closed the connection",
            ));
        }
        Ok(())
    }

    /// Passes on the result of a write, or fails it if it has been blocked for too long.
    fn check_write_timeout(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if written.is_ready() {
            self.write_timer = None;
            if self.connection.0.idle_timer.on_write() {
                self.connection.0.reader.wake();
            }
            return written;
        }
        let write_timeout = self.permit.connections.write_timeout;
        let write_timer = self.write_timer.get_or_insert_with(|| Box::pin(sleep(write_timeout)));
        ready!(write_timer.as_mut().poll(context));
        self.permit.connections.stalled.fetch_add(1, Ordering::Relaxed);
        // Also fail the reader, which would otherwise keep serving a client that only sends.
        self.connection.close();
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client is not reading")))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ClosableStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.ensure_open(&self.connection.0.reader, context)?;
        let filled_before = buffer.filled().len();
        if let Poll::Ready(read) = Pin::new(&mut self.stream).poll_read(context, buffer) {
            if buffer.filled().len() > filled_before {
                self.connection.0.idle_timer.on_read();
            }
            return Poll::Ready(read);
        }
        let Some(until) = self.connection.0.idle_timer.deadline() else {
            self.read_timer = None;
            return Poll::Pending;
        };
        let read_timer = self.read_timer.get_or_insert_with(|| Box::pin(sleep_until(until)));
        if read_timer.deadline() != until {
            read_timer.as_mut().reset(until);
        }
        ready!(read_timer.as_mut().poll(context));
        // The read deadline has passed. Report end of file, as if the client had closed the connection.
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ClosableStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.ensure_open(&self.connection.0.writer, context)?;
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.check_write_timeout(context, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.ensure_open(&self.connection.0.writer, context)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.ensure_open(&self.connection.0.writer, context)?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.check_write_timeout(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
