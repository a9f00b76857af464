//! Rate limits per socket, per player, per IP address, and per player and event. The player and IP address limits are
//! shared by all their sockets and by REST.
//!
//! A client near a limit is warned. A client over it has its requests rejected, and is disconnected if it continues.
//! Shared limiters forget overruns after a minute, because many clients may share an IP address and players reconnect.

use std::collections::HashMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_base::events::Event;
use serverv2_machine::PlayerId;
use serverv2_raft::seldom;

use super::wire::{Limited, RateLimitWarning};
use crate::net::client::place;

/// Time without an overrun after which a shared limiter forgets earlier ones.
const MEMORY: Duration = Duration::from_secs(60);
/// Maximum number of shared limiters. Further ones are not stored, and so not shared.
const GATES_MAX: usize = 200_000;
/// Interval between removals of unused limiters.
const SWEEP_PERIOD: Duration = Duration::from_secs(10);
/// Maximum number of a socket's rejected events that count as one overrun. Without it, a flood of any rate could last
/// two seconds.
pub const OVERRUN_EVENTS_MAX: u32 = 64;
/// A client is warned when less than this fraction of its burst is left, and again only after it has recovered to twice
/// that.
const WARNED_BELOW: f64 = 0.2;

/// A rate limit for events.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EventRate {
    /// Sustained events per second. 0 means unlimited.
    pub per_second: u32,
    /// Maximum burst of events.
    pub burst: u32,
    /// Number of overruns after which the socket is disconnected. Rejections within one second count as one overrun.
    pub overruns_max: u32,
}

/// A rate limiter's verdict on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// Serve the request.
    Free,
    /// Serve the request, with a warning that the limit is near.
    Warned(RateLimitWarning),
    /// Reject the request.
    Held,
    /// Requests were rejected too often; disconnect the client.
    Flood,
}

impl Pass {
    /// Returns whether the request is to be served.
    pub fn is_served(self) -> bool {
        matches!(self, Self::Free | Self::Warned(_))
    }
}

/// A token bucket that counts its overruns. Rejections within one second count as one overrun, up to
/// [`OVERRUN_EVENTS_MAX`] for a socket.
pub(crate) struct Gate {
    rate: EventRate,
    who: Who,
    has_warned: bool,
    tokens: f64,
    at: Instant,
    overruns: u32,
    overrun_at: Option<Instant>,
    /// Cost of the requests rejected since the last overrun started.
    refused: f64,
}

impl Gate {
    /// Creates a full bucket.
    pub(crate) fn new(who: Who, rate: EventRate, now: Instant) -> Self {
        let tokens = f64::from(rate.burst);
        Self {
            rate,
            who,
            has_warned: false,
            tokens,
            at: now,
            overruns: 0,
            overrun_at: None,
            refused: 0.0,
        }
    }

    /// Checks a request that costs `tokens`. One that costs more than the burst is allowed when the bucket is full.
    pub(crate) fn pass(&mut self, now: Instant, tokens: f64) -> Pass {
        if self.rate.per_second == 0 {
            return Pass::Free;
        }
        let refill =
            now.saturating_duration_since(self.at).as_secs_f64() * f64::from(self.rate.per_second);
        self.tokens = (self.tokens + refill).min(f64::from(self.rate.burst));
        self.at = now;
        let cost = tokens.min(f64::from(self.rate.burst));
        if self.tokens >= cost {
            return self.take(cost);
        }
        let since = self.overrun_at.map(|at| now.saturating_duration_since(at));
        let is_shared = !matches!(self.who, Who::Socket(_));
        if is_shared && since.is_some_and(|since| since >= MEMORY) {
            self.overruns = 0;
        }
        let is_full = !is_shared && self.refused >= f64::from(OVERRUN_EVENTS_MAX);
        if is_full || since.is_none_or(|since| since.as_secs() >= 1) {
            self.overruns += 1;
            (self.overrun_at, self.refused) = (Some(now), 0.0);
        }
        self.refused += cost;
        if self.overruns >= self.rate.overruns_max { Pass::Flood } else { Pass::Held }
    }

    fn take(&mut self, cost: f64) -> Pass {
        let EventRate { per_second, burst, .. } = self.rate;
        let little = WARNED_BELOW * f64::from(burst);
        self.has_warned &= self.tokens < 2.0 * little;
        self.tokens -= cost;
        if self.tokens >= little || std::mem::replace(&mut self.has_warned, true) {
            return Pass::Free;
        }
        let (limit, client, event): (_, &dyn Display, _) = match &self.who {
            Who::Socket(player) => (Limited::Socket, player, None),
            Who::Player(player) => (Limited::Player, player, None),
            Who::Address(address) => (Limited::Address, address, None),
            Who::Event(player, event) => (Limited::Event, player, Some(event.name())),
        };
        seldom!(info, ""; %client, limit = limit.name(), event, "a client is close to a rate limit");
        Pass::Warned(RateLimitWarning { limit, event, per_second, burst })
    }
}

/// A rate limiter shared by several sockets and requests.
pub(crate) type Shared = Arc<Mutex<Gate>>;

/// The subject of a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Who {
    /// One socket of this player. Its limiter is not shared.
    Socket(PlayerId),
    /// All sockets and requests of a player.
    Player(PlayerId),
    /// All sockets and requests from an IPv4 address or an IPv6 network.
    Address(IpAddr),
    /// One event, across all of a player's sockets.
    Event(PlayerId, Event),
}

/// All shared rate limiters of this node.
#[derive(Default)]
pub struct Gates {
    player: EventRate,
    address: EventRate,
    events: Vec<(Event, EventRate)>,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    gates: HashMap<Who, Shared>,
    swept: Option<Instant>,
}

impl Gates {
    pub(crate) fn new(
        player: EventRate,
        address: EventRate,
        events: Vec<(Event, EventRate)>,
    ) -> Self {
        Self { player, address, events, open: Mutex::default() }
    }

    /// Returns the shared limiter for this subject, if it has a shared limit.
    pub(crate) fn of(&self, who: Who) -> Option<Shared> {
        let (who, rate) = match who {
            Who::Socket(_) => return None,
            Who::Player(_) => (who, self.player),
            Who::Address(address) => (Who::Address(place(address)), self.address),
            Who::Event(_, event) => (who, self.events.iter().find(|(of, _)| *of == event)?.1),
        };
        if rate.per_second == 0 {
            return None;
        }
        let Open { gates, swept } = &mut *self.open.lock();
        if let Some(gate) = gates.get(&who) {
            return Some(gate.clone());
        }
        let now = Instant::now();
        if swept.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP_PERIOD) {
            *swept = Some(now);
            gates.retain(|_, gate| {
                Arc::strong_count(gate) > 1
                    || now.saturating_duration_since(gate.lock().at) < MEMORY
            });
        }
        let gate = Arc::new(Mutex::new(Gate::new(who, rate, now)));
        if gates.len() < GATES_MAX {
            gates.insert(who, gate.clone());
        }
        Some(gate)
    }

    /// Checks a request that costs as much as `tokens` events.
    pub fn pass(&self, who: Who, tokens: f64) -> Pass {
        self.of(who).map_or(Pass::Free, |gate| gate.lock().pass(Instant::now(), tokens))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn player(name: &str) -> PlayerId {
        format!("{name:_<21}").parse().unwrap()
    }

    /// Returns a function that sends requests with a given cost to a limiter at the given milliseconds. It returns `.`
    /// for allowed, `!` for warned, `x` for rejected and `#` for disconnected.
    fn gate(who: Who, burst: u32, overruns_max: u32) -> impl FnMut(&[u64], f64) -> String {
        let start = Instant::now();
        let mut gate = Gate::new(who, EventRate { per_second: 1, burst, overruns_max }, start);
        move |times, tokens| {
            let told = |ms: &u64| match gate.pass(start + Duration::from_millis(*ms), tokens) {
                Pass::Free => '.',
                Pass::Warned(_) => '!',
                Pass::Held => 'x',
                Pass::Flood => '#',
            };
            times.iter().map(told).collect()
        }
    }

    fn socket() -> Who {
        Who::Socket(player("ann"))
    }

    #[test]
    fn a_burst_passes_with_a_warning_then_the_rate_holds_then_a_flood_is_cut() {
        let mut at = gate(socket(), 10, 3);
        assert_eq!(at(&[0; 11], 1.0), "........!.x");
        assert_eq!(at(&[500, 1_000], 1.0), "x.", "the same overrun, then one token was refilled");
        assert_eq!(at(&[1_500, 2_000, 2_600], 1.0), "x.#", "the second overrun, and the third");
    }

    #[test]
    fn a_socket_that_floods_is_cut_within_its_first_second() {
        assert_eq!(gate(socket(), 60, 3)(&[0; 200], 1.0).find('#'), Some(60 + 2 * 64));
    }

    #[test]
    fn who_has_calmed_down_is_warned_again() {
        let mut at = gate(socket(), 10, 3);
        assert_eq!(at(&[0; 10], 1.0), "........!.");
        assert_eq!(at(&[3_000; 3], 1.0), "...");
        assert_eq!(at(&[8_000; 5], 1.0), "...!.");
    }

    #[test]
    fn what_nobody_serves_counts_for_little() {
        assert_eq!(gate(socket(), 2, 1)(&[0; 17], 0.125), "............!...#");
    }

    #[test]
    fn a_large_event_counts_like_many() {
        let mut at = gate(socket(), 4, 9);
        assert_eq!([at(&[0], 3.0), at(&[0], 2.0), at(&[0], 1.0)], [".", "x", "!"]);
        assert_eq!([at(&[3_000, 4_000], 100.0), at(&[4_000], 1.0)], ["x!", "x"]);
    }

    #[test]
    fn a_shared_gate_forgives_what_is_a_minute_ago() {
        let mut at = gate(Who::Player(player("ann")), 1, 2);
        assert_eq!(at(&[0, 0, 2_000, 2_000], 1.0), "!x!#");
        assert_eq!(at(&[62_000, 62_000], 1.0), "!x", "the overrun count was reset");
    }

    #[test]
    fn a_network_of_the_sixth_version_is_one_address_and_each_player_is_himself() {
        let rate = EventRate { per_second: 1, burst: 2, overruns_max: 9 };
        let gates = Gates::new(rate, rate, Vec::new());
        let from =
            |address: &str| gates.pass(Who::Address(address.parse().unwrap()), 1.0).is_served();
        assert!(from("2001:db8::1") && from("2001:db8::2") && !from("2001:db8::3"));
        assert!(from("2001:db9::1") && from("192.0.2.1"));
        let asks = |name| gates.pass(Who::Player(player(name)), 1.0).is_served();
        assert!(asks("ann") && asks("ann") && !asks("ann") && asks("bob"));
        let free = Gates::default();
        assert!((0..99).all(|_| free.pass(Who::Player(player("ann")), 1.0) == Pass::Free));
    }
}
