//! The state that an Engine.IO session's transport shares with its socket. The library exposes none of it: whether the
//! client sends anything, whether it reads, and whether its CONNECT packet has been answered.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_util::sync::CancellationToken;

use crate::net::buffers::Account;

/// Timeout from opening the transport to the CONNECT packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of bytes that a client has not read, besides the largest packet, so that a view of any size can be
/// sent. Beyond that, the client is disconnected.
pub const UNSENT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The same limit in packets. It has room for three calls of scripted rules with the most messages.
pub const UNSENT_MESSAGES_MAX: usize = 32_768;
/// Number of bytes of a packet that [`Traffic::delay_for`] needs.
pub(crate) const PACKET_HEAD_BYTES: usize = 4;
/// Time that a rejected client has to read the reason, before its next packet closes the connection.
const REJECTION_DELAY: Duration = Duration::from_secs(1);

/// The transport state of one session.
#[derive(Default)]
pub(crate) struct Traffic {
    silent_beats: AtomicU32,
    needs_probe: AtomicBool,
    /// Time of the Engine.IO ping that has yet to be answered.
    probed_at: Mutex<Option<Instant>>,
    round_trip: Mutex<Option<Duration>>,
    unsent: Mutex<Unsent>,
    unparsed: AtomicUsize,
    /// All memory that is held for the session.
    pub(crate) account: Arc<Account>,
    has_sent_connect: AtomicBool,
    is_connected: AtomicBool,
    answered: CancellationToken,
}

/// The packets that the transport has not taken, measured as WebSocket frames, because a session may be upgraded.
#[derive(Default)]
struct Unsent {
    bytes: usize,
    /// The largest since there were none.
    largest: usize,
}

fn frame_bytes(packet_length: usize) -> usize {
    FrameHeader::default().len(packet_length as u64) + packet_length
}

impl Traffic {
    /// Records that the client has sent something.
    pub(crate) fn received(&self) {
        self.silent_beats.store(0, Relaxed);
    }

    /// Counts a heartbeat, and returns the number of earlier ones since the client last sent anything. A client that has
    /// ignored one is also sent an Engine.IO ping, which every library answers.
    pub(crate) fn beat(&self) -> u32 {
        let ignored = self.silent_beats.fetch_add(1, Relaxed);
        self.needs_probe.store(ignored > 0, Relaxed);
        ignored
    }

    /// Returns whether to send that Engine.IO ping now.
    pub(crate) fn take_probe(&self) -> bool {
        let is_due = self.needs_probe.swap(false, Relaxed);
        if is_due {
            *self.probed_at.lock() = Some(Instant::now());
        }
        is_due
    }

    /// Has an Engine.IO ping follow the next packet, to measure the round trip time. Only a WebSocket sends it.
    pub(crate) fn request_probe(&self) {
        self.needs_probe.store(true, Relaxed);
    }

    /// Records an Engine.IO pong.
    pub(crate) fn ponged(&self) {
        let probed_at = self.probed_at.lock().take();
        probed_at.into_iter().for_each(|at| *self.round_trip.lock() = Some(at.elapsed()));
    }

    /// Returns the time that the last answered ping took.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        *self.round_trip.lock()
    }

    /// Counts a packet of this length for the client. After `false`, the client is being disconnected, and neither this
    /// packet nor a later one may be sent.
    pub(crate) fn try_queue(&self, length: usize) -> bool {
        let (mut unsent, bytes) = (self.unsent.lock(), frame_bytes(length));
        unsent.bytes += bytes;
        unsent.largest = unsent.largest.max(bytes);
        if unsent.bytes.saturating_sub(unsent.largest) > UNSENT_BYTES_MAX {
            self.account.evict();
        }
        self.account.add(bytes)
    }

    /// Records that a WebSocket has written these bytes.
    pub(crate) fn written(&self, bytes: usize) {
        let mut unsent = self.unsent.lock();
        // The library's own packets and the rate limits' answers are small, and were not counted.
        let bytes = bytes.min(unsent.bytes);
        unsent.bytes -= bytes;
        if unsent.bytes == 0 {
            unsent.largest = 0;
        }
        self.account.remove(bytes);
    }

    /// Records that a poll has taken packets of these lengths.
    pub(crate) fn polled(&self, lengths: impl Iterator<Item = usize>) {
        self.written(lengths.map(frame_bytes).sum());
    }

    /// Records bytes from a WebSocket, and returns how many have arrived since the last whole event.
    pub(crate) fn read(&self, bytes: usize) -> usize {
        self.unparsed.fetch_add(bytes, Relaxed) + bytes
    }

    /// Records that a whole event has arrived.
    pub(crate) fn parsed(&self) {
        self.unparsed.store(0, Relaxed);
    }

    /// Records the answer to a CONNECT packet.
    pub(crate) fn answer(&self, is_accepted: bool) {
        self.is_connected.store(is_accepted, Relaxed);
        self.answered.cancel();
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.is_connected.load(Relaxed)
    }

    /// Returns what a packet with this beginning must wait for. The library closes the connection if it reads an event
    /// while the CONNECT packet before it is being checked.
    pub(crate) fn delay_for(self: &Arc<Self>, head: &[u8]) -> Option<BoxFuture<'static, ()>> {
        match head {
            // This connects to another namespace, which the library rejects by itself.
            [b'4', b'0', b'/', name, ..] if *name != b',' => None,
            [b'4', b'0', ..] => {
                self.has_sent_connect.store(true, Relaxed);
                None
            }
            [b'4', ..] if self.has_sent_connect.load(Relaxed) && !self.is_connected() => {
                let traffic = self.clone();
                Some(Box::pin(async move {
                    let _ = timeout(CONNECT_TIMEOUT, traffic.answered.cancelled()).await;
                    if !traffic.is_connected() {
                        sleep(REJECTION_DELAY).await;
                        traffic.has_sent_connect.store(false, Relaxed);
                    }
                }))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_packet_of_any_size_fits_and_none_follows_one_that_did_not() {
        let traffic = Traffic::default();
        assert!(traffic.try_queue(3 * UNSENT_BYTES_MAX) && traffic.try_queue(UNSENT_BYTES_MAX / 2));
        assert!(!traffic.try_queue(UNSENT_BYTES_MAX / 2));
        traffic.written(usize::MAX);
        assert!(!traffic.try_queue(1));
    }
}
