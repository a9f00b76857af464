//! Counters of received Socket.IO events and of disconnections by reason. They start at zero with each process and only
//! increase.
//!
//! Each event is counted, so counting is a single atomic add.

use std::sync::atomic::{AtomicU64, Ordering};

use serverv2_base::events::Event;

use super::wire::HandshakeError;

/// The reason why the server disconnected a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// It exceeded the rate limit for too long.
    Flood,
    /// Its outbound queue was full.
    SlowReader,
    /// It did not respond to the heartbeat.
    Silent,
    /// Its session could not be opened in the Raft log.
    NoSession,
    /// Its session was lost when this node was marked dead.
    CountedOut,
    /// Its token was revoked.
    Revoked,
    /// Its session was ended on request.
    Ended,
    /// This node cannot confirm that its token is still valid.
    Isolated,
    /// This node is shutting down.
    Draining,
    /// All of its player's sockets were disconnected on request.
    Disconnected,
}

impl Cut {
    const ALL: [Self; 10] = [
        Self::Flood,
        Self::SlowReader,
        Self::Silent,
        Self::NoSession,
        Self::CountedOut,
        Self::Revoked,
        Self::Ended,
        Self::Isolated,
        Self::Draining,
        Self::Disconnected,
    ];

    /// Returns the description for log lines.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Flood => "exceeded the rate limit",
            Self::SlowReader => "reads too slowly",
            Self::Silent => "did not respond to the heartbeat",
            Self::NoSession => "its session could not be opened",
            Self::CountedOut => "this node was marked dead",
            Self::Revoked => "its token was revoked",
            Self::Ended => "its session was ended",
            Self::Isolated => "its token cannot be validated",
            Self::Draining => "this node is shutting down",
            Self::Disconnected => "its player was disconnected on request",
        }
    }

    /// Returns the metric label.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Flood => "flood",
            Self::SlowReader => "slow_reader",
            Self::Silent => "silent",
            Self::NoSession => "no_session",
            Self::CountedOut => "counted_out",
            Self::Revoked => "revoked",
            Self::Ended => "ended",
            Self::Isolated => "isolated",
            Self::Draining => "draining",
            Self::Disconnected => "disconnected",
        }
    }
}

/// This node's socket counters.
#[derive(Default)]
pub struct Counters {
    received: [AtomicU64; Event::ALL.len()],
    cut: [AtomicU64; Cut::ALL.len()],
    refused: AtomicU64,
    turned_away: [AtomicU64; HandshakeError::ALL.len()],
    /// Players who did not reconnect to their battle in time, and players who did.
    returned: [AtomicU64; 2],
}

impl Counters {
    /// Counts a received event.
    pub(crate) fn received(&self, event: Event) {
        add(&self.received[event as usize]);
    }

    /// Counts an event rejected by the rate limit.
    pub(crate) fn refused(&self) {
        add(&self.refused);
    }

    /// Counts a rejected handshake.
    pub(crate) fn turned_away(&self, why: HandshakeError) {
        add(&self.turned_away[why as usize]);
    }

    /// Counts a disconnected client.
    pub(crate) fn cut(&self, why: Cut) {
        add(&self.cut[why as usize]);
    }

    /// Counts a player who reconnected to a battle, or whose grace period expired.
    pub(crate) fn returned(&self, in_time: bool) {
        add(&self.returned[usize::from(in_time)]);
    }

    /// Returns the reconnect counts by outcome.
    pub fn returns(&self) -> [(&'static str, u64); 2] {
        [("too_late", get(&self.returned[0])), ("back", get(&self.returned[1]))]
    }

    /// Returns the received events by name, including rejected ones.
    pub fn events(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Event::ALL.into_iter().map(|event| (event.name(), get(&self.received[event as usize])))
    }

    /// Returns the number of events rejected by the rate limit.
    pub fn events_refused(&self) -> u64 {
        get(&self.refused)
    }

    /// Returns the rejected handshakes by error code.
    pub fn handshakes_refused(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let count = |why| get(&self.turned_away[why as usize]);
        HandshakeError::ALL.into_iter().map(move |why| (why.text(), count(why)))
    }

    /// Returns the disconnected clients by reason.
    pub fn cuts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Cut::ALL.into_iter().map(|why| (why.label(), get(&self.cut[why as usize])))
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
    fn each_event_and_each_reason_has_a_counter_of_its_own() {
        let counters = Counters::default();
        for event in Event::ALL {
            counters.received(event);
        }
        for why in Cut::ALL {
            counters.cut(why);
        }
        for why in HandshakeError::ALL {
            counters.turned_away(why);
        }
        let all = counters.events().chain(counters.cuts()).chain(counters.handshakes_refused());
        assert!(all.map(|(_, count)| count).all(|count| count == 1));
    }
}
