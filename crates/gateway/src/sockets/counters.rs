//! Counters of received Socket.IO events and of disconnections by reason. They start at zero with each process and only
//! increase.
//!
//! Each event is counted, so counting is a single atomic add.

use std::sync::atomic::{AtomicU64, Ordering};

use serverv2_base::events::Event;
use serverv2_service::sockets::DisconnectReason;

use super::wire::HandshakeError;

/// One counter per event. Arrays of this length have no `Default`.
struct PerEvent([AtomicU64; Event::ALL.len()]);

impl Default for PerEvent {
    fn default() -> Self {
        Self(std::array::from_fn(|_| AtomicU64::new(0)))
    }
}

/// This node's socket counters.
#[derive(Default)]
pub struct SocketCounters {
    received: PerEvent,
    disconnected: [AtomicU64; DisconnectReason::ALL.len()],
    rejected: AtomicU64,
    handshake_rejected: [AtomicU64; HandshakeError::ALL.len()],
    handshakes_invalid: AtomicU64,
}

impl SocketCounters {
    /// Counts a received event.
    pub(crate) fn received(&self, event: Event) {
        add(&self.received.0[event as usize]);
    }

    /// Counts an event rejected by the rate limit.
    pub(crate) fn rejected(&self) {
        add(&self.rejected);
    }

    /// Counts a rejected handshake.
    pub(crate) fn handshake_rejected(&self, reason: HandshakeError) {
        add(&self.handshake_rejected[reason as usize]);
    }

    /// Counts a connection attempt that failed because of the client, with an error that the server's failures cause
    /// too.
    pub(crate) fn handshake_invalid(&self) {
        add(&self.handshakes_invalid);
    }

    /// Returns the number of connection attempts that failed because of the client.
    pub fn handshakes_invalid(&self) -> u64 {
        get(&self.handshakes_invalid)
    }

    /// Counts a disconnected client.
    pub(crate) fn disconnected(&self, reason: DisconnectReason) {
        add(&self.disconnected[reason as usize]);
    }

    /// Returns the received events by name, including rejected ones.
    pub fn events(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Event::ALL.into_iter().map(|event| (event.name(), get(&self.received.0[event as usize])))
    }

    /// Returns the number of events rejected by the rate limit.
    pub fn events_rejected(&self) -> u64 {
        get(&self.rejected)
    }

    /// Returns the rejected handshakes by error code.
    pub fn handshakes_rejected(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let count = |reason| get(&self.handshake_rejected[reason as usize]);
        HandshakeError::ALL.into_iter().map(move |reason| (reason.text(), count(reason)))
    }

    /// Returns the disconnected clients by reason.
    pub fn disconnects(&self) -> impl Iterator<Item = (&'static str, u64)> {
        DisconnectReason::ALL
            .into_iter()
            .map(|reason| (reason.label(), get(&self.disconnected[reason as usize])))
    }
}

fn add(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

fn get(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_and_reason_has_its_own_counter() {
        let counters = SocketCounters::default();
        for event in Event::ALL {
            counters.received(event);
        }
        for reason in DisconnectReason::ALL {
            counters.disconnected(reason);
        }
        for reason in HandshakeError::ALL {
            counters.handshake_rejected(reason);
        }
        let all =
            counters.events().chain(counters.disconnects()).chain(counters.handshakes_rejected());
        assert!(all.map(|(_, count)| count).all(|count| count == 1));
    }
}
