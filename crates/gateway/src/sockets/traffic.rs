//! The state that an Engine.IO session's transport shares with its socket. The library exposes none of it: whether the
//! client sends anything, whether it reads, and whether its CONNECT packet has been answered.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Timeout from opening the transport to the CONNECT packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of packets other than `battleEvent`s that a client has not read. Beyond that, it is disconnected.
pub const UNSENT_PACKETS_MAX: usize = 1_024;
/// The same limit for all packets. It has room for three calls of scripted rules with the most messages.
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
    unread_packets: AtomicUsize,
    has_sent_connect: AtomicBool,
    is_connected: AtomicBool,
    answered: CancellationToken,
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

    /// Counts a packet for the client. Returns `false` if it exceeds [`UNSENT_PACKETS_MAX`].
    pub(crate) fn try_queue(&self) -> bool {
        self.unread_packets.fetch_add(1, Relaxed) < UNSENT_PACKETS_MAX
    }

    /// Records that the transport has taken the queued packets.
    pub(crate) fn drained(&self) {
        self.unread_packets.store(0, Relaxed);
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
