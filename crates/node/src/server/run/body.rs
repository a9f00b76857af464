//! Enforces a minimum transfer rate on request bodies, whichever handler reads them.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, Incoming, SizeHint};
use serverv2_gateway::net::Connection;
use tokio::time::{Instant, Sleep, sleep_until};

/// Base timeout for a body. It is slightly longer than the routes' own, so that they can send their own error first.
const BODY_BASE_TIMEOUT: Duration = Duration::from_secs(35);
/// Minimum transfer rate. Each time this many bytes arrive, the timeout is extended by one second.
const BYTES_PER_SECOND: u64 = 8 * 1024;

/// A request body that closes its connection on timeout, because the missing bytes would block any further request on
/// it.
pub(super) struct TimedBody {
    body: Incoming,
    connection: Connection,
    started: Instant,
    bytes: u64,
    timer: Pin<Box<Sleep>>,
}

impl TimedBody {
    /// Wraps the body of a request received on this connection.
    pub(super) fn body(body: Incoming, connection: Connection) -> Body {
        if body.is_end_stream() {
            return Body::empty();
        }
        let started = Instant::now();
        let timer = Box::pin(sleep_until(started + BODY_BASE_TIMEOUT));
        Body::new(Self { body, connection, started, bytes: 0, timer })
    }
}

impl HttpBody for TimedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            let bytes = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref());
            self.bytes += bytes.map_or(0, |bytes| bytes.len() as u64);
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        let until =
            self.started + BODY_BASE_TIMEOUT + Duration::from_secs(self.bytes / BYTES_PER_SECOND);
        if self.timer.deadline() != until {
            self.timer.as_mut().reset(until);
        }
        ready!(self.timer.as_mut().poll(context));
        self.connection.close();
        let error = io::Error::new(io::ErrorKind::TimedOut, "the body did not arrive in time");
        Poll::Ready(Some(Err(error.into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
