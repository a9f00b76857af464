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
use serverv2_raft::log_limited;

use super::wire::{Limited, RateLimitWarning};
use crate::net::client::limit_key;

/// Time without an overrun after which a shared limiter forgets earlier ones.
const OVERRUN_TTL: Duration = Duration::from_secs(60);
/// Maximum number of shared limiters. Further ones are not stored, and so not shared.
const LIMITERS_MAX: usize = 200_000;
/// Interval between removals of unused limiters.
const SWEEP_PERIOD: Duration = Duration::from_secs(10);
/// Maximum number of a socket's rejected events that count as one overrun. Without it, a flood of any rate could last
/// two seconds.
pub const OVERRUN_EVENTS_MAX: u32 = 64;
/// A client is warned when less than this fraction of its burst is left, and again only after it has recovered to twice
/// that.
const WARN_BELOW: f64 = 0.2;

/// The rate of [`RateSubject::Creator`].
const CREATOR_RATE: EventRate = EventRate { per_second: 1, burst: 60, overruns_max: u32::MAX };
/// A player's limit on chat after a battle, unless the settings have one. Each text goes to all nodes. A person can
/// exceed this by hand, so only the socket's own limit disconnects them.
const CHAT_RATE: EventRate = EventRate { per_second: 1, burst: 10, overruns_max: u32::MAX };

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

/// A rate limiter's decision on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RateDecision {
    /// Serve the request.
    Allowed,
    /// Serve the request, with a warning that the limit is near.
    Warned(RateLimitWarning),
    /// Reject the request.
    Rejected,
    /// Requests were rejected too often; disconnect the client.
    Flood,
}

impl RateDecision {
    /// Returns whether the request is to be served.
    pub fn is_served(self) -> bool {
        matches!(self, Self::Allowed | Self::Warned(_))
    }
}

/// A token bucket that counts its overruns. Rejections within one second count as one overrun, up to
/// [`OVERRUN_EVENTS_MAX`] for a socket.
pub(crate) struct RateLimiter {
    rate: EventRate,
    subject: RateSubject,
    has_warned: bool,
    tokens: f64,
    at: Instant,
    overruns: u32,
    overrun_at: Option<Instant>,
    /// Cost of the requests rejected since the last overrun started.
    rejected: f64,
}

impl RateLimiter {
    /// Creates a full bucket.
    pub(crate) fn new(subject: RateSubject, rate: EventRate, now: Instant) -> Self {
        let tokens = f64::from(rate.burst);
        Self {
            rate,
            subject,
            has_warned: false,
            tokens,
            at: now,
            overruns: 0,
            overrun_at: None,
            rejected: 0.0,
        }
    }

    /// Checks a request that costs `tokens`. One that costs more than the burst is allowed when the bucket is full.
    pub(crate) fn check(&mut self, now: Instant, tokens: f64) -> RateDecision {
        if self.rate.per_second == 0 {
            return RateDecision::Allowed;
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
        let is_shared = !matches!(self.subject, RateSubject::Socket(_) | RateSubject::Visitor);
        if is_shared && since.is_some_and(|since| since >= OVERRUN_TTL) {
            self.overruns = 0;
        }
        let is_full = !is_shared && self.rejected >= f64::from(OVERRUN_EVENTS_MAX);
        if is_full || since.is_none_or(|since| since.as_secs() >= 1) {
            self.overruns += 1;
            (self.overrun_at, self.rejected) = (Some(now), 0.0);
        }
        self.rejected += cost;
        if self.overruns >= self.rate.overruns_max {
            RateDecision::Flood
        } else {
            RateDecision::Rejected
        }
    }

    fn take(&mut self, cost: f64) -> RateDecision {
        let EventRate { per_second, burst, .. } = self.rate;
        let warn_threshold = WARN_BELOW * f64::from(burst);
        self.has_warned &= self.tokens < 2.0 * warn_threshold;
        self.tokens -= cost;
        if self.tokens >= warn_threshold || std::mem::replace(&mut self.has_warned, true) {
            return RateDecision::Allowed;
        }
        let (limit, client, event): (_, &dyn Display, _) = match &self.subject {
            RateSubject::Socket(player) => (Limited::Socket, player, None),
            RateSubject::Visitor => (Limited::Socket, &"a visitor", None),
            RateSubject::Player(player) => (Limited::Player, player, None),
            RateSubject::Address(address) | RateSubject::Creator(address) => {
                (Limited::Address, address, None)
            }
            RateSubject::Event(player, event) => (Limited::Event, player, Some(event.name())),
        };
        log_limited!(info, ""; %client, limit = limit.name(), event, "a client is close to a rate limit");
        RateDecision::Warned(RateLimitWarning { limit, event, per_second, burst })
    }
}

/// A rate limiter shared by several sockets and requests.
pub(crate) type SharedRateLimiter = Arc<Mutex<RateLimiter>>;

/// The subject of a rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RateSubject {
    /// One socket of this player. Its limiter is not shared.
    Socket(PlayerId),
    /// One socket without a player. Its limiter is not shared.
    Visitor,
    /// The matches that an IPv4 address or an IPv6 network creates. It gets 60 tokens a minute.
    Creator(IpAddr),
    /// All sockets and requests of a player.
    Player(PlayerId),
    /// All sockets and requests from an IPv4 address or an IPv6 network.
    Address(IpAddr),
    /// One event, across all of a player's sockets.
    Event(PlayerId, Event),
}

/// All shared rate limiters of this node.
#[derive(Default)]
pub struct RateLimiters {
    player: EventRate,
    address: EventRate,
    events: Vec<(Event, EventRate)>,
    table: Mutex<LimiterTable>,
}

#[derive(Default)]
struct LimiterTable {
    limiters: HashMap<RateSubject, SharedRateLimiter>,
    swept: Option<Instant>,
}

impl RateLimiters {
    pub(crate) fn new(
        player: EventRate,
        address: EventRate,
        mut events: Vec<(Event, EventRate)>,
    ) -> Self {
        events.push((Event::SendPostBattleChat, CHAT_RATE));
        Self { player, address, events, table: Mutex::default() }
    }

    /// Returns the shared limiter for this subject, if it has a shared limit.
    pub(crate) fn shared(&self, subject: RateSubject) -> Option<SharedRateLimiter> {
        let (subject, rate) = match subject {
            RateSubject::Socket(_) | RateSubject::Visitor => return None,
            RateSubject::Creator(address) => {
                (RateSubject::Creator(limit_key(address)), CREATOR_RATE)
            }
            RateSubject::Player(_) => (subject, self.player),
            RateSubject::Address(address) => {
                (RateSubject::Address(limit_key(address)), self.address)
            }
            RateSubject::Event(_, event) => {
                (subject, self.events.iter().find(|(of, _)| *of == event)?.1)
            }
        };
        if rate.per_second == 0 {
            return None;
        }
        let LimiterTable { limiters, swept } = &mut *self.table.lock();
        if let Some(limiter) = limiters.get(&subject) {
            return Some(limiter.clone());
        }
        let now = Instant::now();
        if swept.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP_PERIOD) {
            *swept = Some(now);
            limiters.retain(|_, limiter| {
                Arc::strong_count(limiter) > 1
                    || now.saturating_duration_since(limiter.lock().at) < OVERRUN_TTL
            });
        }
        let limiter = Arc::new(Mutex::new(RateLimiter::new(subject, rate, now)));
        if limiters.len() < LIMITERS_MAX {
            limiters.insert(subject, limiter.clone());
        }
        Some(limiter)
    }

    /// Checks a request that costs as much as `tokens` events.
    pub fn check(&self, subject: RateSubject, tokens: f64) -> RateDecision {
        self.shared(subject)
            .map_or(RateDecision::Allowed, |limiter| limiter.lock().check(Instant::now(), tokens))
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
    fn limiter(
        subject: RateSubject,
        burst: u32,
        overruns_max: u32,
    ) -> impl FnMut(&[u64], f64) -> String {
        let start = Instant::now();
        let mut limiter =
            RateLimiter::new(subject, EventRate { per_second: 1, burst, overruns_max }, start);
        move |times, tokens| {
            let symbol = |ms: &u64| match limiter.check(start + Duration::from_millis(*ms), tokens)
            {
                RateDecision::Allowed => '.',
                RateDecision::Warned(_) => '!',
                RateDecision::Rejected => 'x',
                RateDecision::Flood => '#',
            };
            times.iter().map(symbol).collect()
        }
    }

    fn socket() -> RateSubject {
        RateSubject::Socket(player("ann"))
    }

    #[test]
    fn burst_is_warned_then_rate_is_enforced_then_flood_disconnects() {
        let mut at = limiter(socket(), 10, 3);
        assert_eq!(at(&[0; 11], 1.0), "........!.x");
        assert_eq!(at(&[500, 1_000], 1.0), "x.", "the same overrun, then one token was refilled");
        assert_eq!(at(&[1_500, 2_000, 2_600], 1.0), "x.#", "the second overrun, and the third");
    }

    #[test]
    fn fast_chat_does_not_disconnect() {
        let subject = RateSubject::Event(player("ann"), Event::SendPostBattleChat);
        let times: Vec<u64> = (0..240).map(|it| it * 250).collect();
        assert!(
            !limiter(subject, CHAT_RATE.burst, CHAT_RATE.overruns_max)(&times, 1.0).contains('#')
        );
    }

    #[test]
    fn flooding_socket_is_disconnected_within_first_second() {
        assert_eq!(limiter(socket(), 60, 3)(&[0; 200], 1.0).find('#'), Some(60 + 2 * 64));
    }

    #[test]
    fn client_is_warned_again_after_recovering() {
        let mut at = limiter(socket(), 10, 3);
        assert_eq!(at(&[0; 10], 1.0), "........!.");
        assert_eq!(at(&[3_000; 3], 1.0), "...");
        assert_eq!(at(&[8_000; 5], 1.0), "...!.");
    }

    #[test]
    fn cheap_events_use_fractional_tokens() {
        assert_eq!(limiter(socket(), 2, 1)(&[0; 17], 0.125), "............!...#");
    }

    #[test]
    fn large_event_costs_several_tokens() {
        let mut at = limiter(socket(), 4, 9);
        assert_eq!([at(&[0], 3.0), at(&[0], 2.0), at(&[0], 1.0)], [".", "x", "!"]);
        assert_eq!([at(&[3_000, 4_000], 100.0), at(&[4_000], 1.0)], ["x!", "x"]);
    }

    #[test]
    fn shared_limiter_forgets_overruns_after_a_minute() {
        let mut at = limiter(RateSubject::Player(player("ann")), 1, 2);
        assert_eq!(at(&[0, 0, 2_000, 2_000], 1.0), "!x!#");
        assert_eq!(at(&[62_000, 62_000], 1.0), "!x", "the overrun count was reset");
    }

    #[test]
    fn limits_are_per_ipv6_network_and_per_player() {
        let rate = EventRate { per_second: 1, burst: 2, overruns_max: 9 };
        let limiters = RateLimiters::new(rate, rate, Vec::new());
        let from = |address: &str| {
            limiters.check(RateSubject::Address(address.parse().unwrap()), 1.0).is_served()
        };
        assert!(from("2001:db8::1") && from("2001:db8::2") && !from("2001:db8::3"));
        assert!(from("2001:db9::1") && from("192.0.2.1"));
        let is_served = |name| limiters.check(RateSubject::Player(player(name)), 1.0).is_served();
        assert!(is_served("ann") && is_served("ann") && !is_served("ann") && is_served("bob"));
        let free = RateLimiters::default();
        assert!(
            (0..99)
                .all(|_| free.check(RateSubject::Player(player("ann")), 1.0)
                    == RateDecision::Allowed)
        );
    }
}
