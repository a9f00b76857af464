//! Server side of request pipelining: appends are handled concurrently and answered in order.
//!
//! Entries that arrive during a disk sync therefore share the next one. The leader does not wait for the response to an
//! append that only advances the commit index, so that response is sent together with the next.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures::stream::{FuturesOrdered, StreamExt as _};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, sleep_until};

use super::frame::{self, FrameKind};
use super::keep_alive::KEEP_ALIVE_INTERVAL;
use super::message::PeerResponse;
use super::pipeline::IN_FLIGHT_MAX;
use super::sent::{self, MessageKind};

/// Longest time that a response waits for the next one.
const DEFER_MAX: Duration = Duration::from_millis(100);

/// A response, and whether it may wait for the next one.
pub(crate) type Deferrable = (PeerResponse, bool);

/// The writing half of a peer's connection, with the responses that are still due.
pub(crate) struct Responses<W, F: Future> {
    pub(crate) writer: W,
    pending: FuturesOrdered<F>,
    /// Whether a response is in the write buffer.
    has_deferred: bool,
    /// Time since which the peer has been waiting without receiving anything. Further requests do not reset it.
    silent_since: Instant,
}

impl<W: AsyncWrite + Unpin, F: Future<Output = Deferrable>> Responses<W, F> {
    /// Wraps a buffered writer.
    pub(crate) fn new(writer: W) -> Self {
        Self {
            writer,
            pending: FuturesOrdered::new(),
            has_deferred: false,
            silent_since: Instant::now(),
        }
    }

    /// Adds a request that is handled while further ones are read. Requests are first polled in the order of this call.
    pub(crate) fn push(&mut self, handling: F) {
        if !self.is_waiting() {
            self.silent_since = Instant::now();
        }
        self.pending.push_back(handling);
    }

    /// Sends responses as they become ready, until `reading` completes. It is not polled while too many are pending.
    pub(crate) async fn send_until<T>(
        &mut self,
        reading: impl Future<Output = T>,
    ) -> io::Result<T> {
        let mut reading = pin!(reading);
        loop {
            let is_waiting = self.is_waiting();
            let has_room = self.pending.len() < IN_FLIGHT_MAX;
            let deadline = self.deadline();
            tokio::select! {
                biased;
                Some(ready) = self.pending.next() => self.send_deferrable(ready).await?,
                read = &mut reading, if has_room => return Ok(read),
                () = sleep_until(deadline), if is_waiting => self.on_timeout().await?,
            }
        }
    }

    /// Sends all pending responses.
    pub(crate) async fn drain(&mut self) -> io::Result<()> {
        while !self.pending.is_empty() {
            let deadline = self.deadline();
            tokio::select! {
                biased;
                Some((response, _)) = self.pending.next() => self.send(&response).await?,
                () = sleep_until(deadline) => self.on_timeout().await?,
            }
        }
        Ok(())
    }

    /// Sends a response now, after any that was deferred.
    pub(crate) async fn send(&mut self, response: &PeerResponse) -> io::Result<()> {
        (self.has_deferred, self.silent_since) = (false, Instant::now());
        sent::count(MessageKind::Response);
        frame::write(&mut self.writer, FrameKind::Response, &response.encode()).await
    }

    async fn send_deferrable(&mut self, (response, can_wait): Deferrable) -> io::Result<()> {
        // At most one, because each takes a place in the leader's pipeline.
        if !can_wait || self.has_deferred {
            return self.send(&response).await;
        }
        self.has_deferred = true;
        // Sending it after `DEFER_MAX` also serves as a keep-alive.
        self.silent_since = Instant::now();
        frame::buffer(&mut self.writer, FrameKind::Response, &response.encode()).await
    }

    fn is_waiting(&self) -> bool {
        self.has_deferred || !self.pending.is_empty()
    }

    fn deadline(&self) -> Instant {
        self.silent_since + if self.has_deferred { DEFER_MAX } else { KEEP_ALIVE_INTERVAL }
    }

    async fn on_timeout(&mut self) -> io::Result<()> {
        self.silent_since = Instant::now();
        if std::mem::take(&mut self.has_deferred) {
            sent::count(MessageKind::Response);
            self.writer.flush().await
        } else {
            frame::write(&mut self.writer, FrameKind::KeepAlive, &[]).await
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::BufWriter;
    use tokio::time::sleep;

    use super::*;

    /// Handles requests that each take the given milliseconds. Returns when each response arrived.
    async fn arrivals(requests: &[(u64, bool)]) -> Vec<u128> {
        let (near, mut far) = tokio::io::duplex(1024);
        let (mut responses, started) = (Responses::new(BufWriter::new(near)), Instant::now());
        for (index, &(ms, can_wait)) in (0..).zip(requests) {
            responses.push(async move {
                sleep(Duration::from_millis(ms)).await;
                (PeerResponse::ReadIndex(Some(index)), can_wait)
            });
        }
        let reading = async {
            let mut times = Vec::new();
            for index in 0..requests.len() as u64 {
                let (_, bytes) = frame::read(&mut far, 100).await.unwrap();
                assert_eq!(bytes, PeerResponse::ReadIndex(Some(index)).encode());
                times.push(started.elapsed().as_millis());
            }
            times
        };
        responses.send_until(reading).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn requests_overlap_and_are_answered_in_order() {
        assert_eq!(arrivals(&[(20, false), (10, false), (30, false)]).await, [20, 20, 30]);
    }

    #[tokio::test(start_paused = true)]
    async fn further_requests_do_not_postpone_a_keep_alive() {
        let mut responses = Responses::new(Vec::<u8>::new());
        for _ in 0..2 {
            responses.push(std::future::pending::<Deferrable>());
            responses.send_until(sleep(KEEP_ALIVE_INTERVAL * 3 / 4)).await.unwrap();
        }
        let (kind, _) = frame::read(&mut responses.writer.as_slice(), 100).await.unwrap();
        assert!(kind == FrameKind::KeepAlive);
    }

    #[tokio::test(start_paused = true)]
    async fn deferred_response_goes_with_the_next_or_after_a_timeout() {
        assert_eq!(arrivals(&[(10, true), (20, true), (30, true)]).await, [20, 20, 130]);
    }
}
