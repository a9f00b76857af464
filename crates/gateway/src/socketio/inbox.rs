//! A per-socket queue that preserves the order of a client's events.
//!
//! socketioxide calls a socket's handler in order of arrival, and the handler must not wait. It therefore only pushes
//! the event into the socket's bounded inbox, and one task per socket consumes it. Payloads stay unparsed until then:
//! the library would silently drop an event whose payload fails to deserialise, and the client would wait for its ack
//! forever.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_base::events::Event;
use serverv2_machine::PlayerId;
use serverv2_service::COMMIT_TIMEOUT;
use socketioxide::handler::Value;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::net::buffers::Held;
use crate::sockets::rate_limiter::{
    EventRate, RateDecision, RateLimiter, RateLimiters, RateSubject, SharedRateLimiter,
};
use crate::sockets::send_queue::Ack;
use crate::sockets::traffic::Traffic;
use crate::sockets::wire::RateLimitWarning;

/// Maximum number of queued events per socket. Beyond that, the socket is disconnected.
pub const INBOX_MAX: usize = 64;
/// A visitor's rate limit and queue are so many times a player's. Its game may make a move of each pointer event.
pub const VISITOR_FACTOR: u32 = 5;
/// The limit for the bytes of the events behind which another is queued.
pub const INBOX_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Timeout for a query about a battle that is not available yet, for example just after a reconnect. It is long because
/// newer clients leave the battle on an error, but wait indefinitely.
const BATTLE_QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// An event costs one rate limit token per this many bytes, rounded up, so that large events cannot keep the decoder
/// busy.
pub const BYTES_PER_TOKEN: usize = 128 * 1024;
/// Number of unhandled events, such as `pong` or unknown names, that together cost one token.
pub const UNHANDLED_PER_TOKEN: u32 = 10;

/// The raw text of an event, `["name", argument…]`.
pub struct RawEvent(pub(super) Value);

impl From<String> for RawEvent {
    fn from(text: String) -> Self {
        Self(Value::Str(text.into(), None))
    }
}

impl RawEvent {
    /// Returns the event's rate limit cost.
    pub(super) fn tokens(&self) -> f64 {
        self.text().len().div_ceil(BYTES_PER_TOKEN).max(1) as f64
    }

    /// Returns the text.
    pub fn text(&self) -> &str {
        match &self.0 {
            Value::Str(text, _) => text.as_str(),
            // The parser's limit rejects binary packets before they get here.
            Value::Bytes(_) => "",
        }
    }
}

/// A received event.
pub(crate) struct InboundEvent {
    /// The event's type.
    pub(crate) event: Event,
    /// The event's raw text.
    pub(crate) raw: RawEvent,
    /// Sender for the ack.
    pub(crate) ack: Ack,
    /// Time of arrival.
    pub(crate) received: Instant,
}

impl InboundEvent {
    /// Returns the deadline by which the event must be acked, even if its outcome is unknown.
    pub(crate) fn deadline(&self) -> tokio::time::Instant {
        let timeout =
            if self.event.is_battle_query() { BATTLE_QUERY_TIMEOUT } else { COMMIT_TIMEOUT };
        (self.received + timeout).into()
    }

    /// Returns the raw text, `["name", argument…]`.
    pub(crate) fn text(&self) -> &str {
        self.raw.text()
    }
}

/// The sending half of an inbox, used by the event handlers. It must not hold a reference to the library's socket,
/// which would create a reference cycle.
pub(crate) struct InboxSender<T = InboundEvent> {
    queue: Arc<InboxQueue<T>>,
    limiter: Mutex<RateLimiter>,
    /// The rate limiters of the socket's player and IP address, if they have limits.
    shared_limiters: Vec<SharedRateLimiter>,
    /// Provides the limiters for events that have their own limit.
    rate_limiter: Arc<RateLimiters>,
    player: Option<PlayerId>,
    pub(super) traffic: Arc<Traffic>,
    /// Cancelled when the connection closes.
    pub(crate) closed: CancellationToken,
}

/// The queue shared by both halves. It frees its buffer when empty, because most sockets are idle most of the time.
struct InboxQueue<T> {
    state: Mutex<InboxState<T>>,
    changed: Notify,
}

struct InboxState<T> {
    events: VecDeque<(T, Held)>,
    /// Whether either half has been dropped.
    is_closed: bool,
}

/// The receiving half of an inbox.
pub(crate) struct Inbox<T = InboundEvent>(Arc<InboxQueue<T>>);

impl<T> InboxQueue<T> {
    fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_one();
    }

    /// No later event is queued, because it would be handled although an earlier one was not.
    fn close_and_take(&self) -> VecDeque<(T, Held)> {
        self.close();
        std::mem::take(&mut self.state.lock().events)
    }
}

impl<T> Drop for InboxSender<T> {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl<T> Drop for Inbox<T> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<T> Inbox<T> {
    /// Returns the next event, or `None` once the inbox is closed and empty. This method is cancel safe.
    pub(crate) async fn recv(&mut self) -> Option<T> {
        loop {
            {
                let mut state = self.0.state.lock();
                if let Some((event, _)) = state.events.pop_front() {
                    if state.events.is_empty() {
                        state.events = VecDeque::new();
                    }
                    return Some(event);
                }
                if state.is_closed {
                    return None;
                }
            }
            // `Notify` stores a notification that arrives between the check above and this wait.
            self.0.changed.notified().await;
        }
    }
}

/// The result of offering an event to the inbox.
pub(crate) enum Admission<T = InboundEvent> {
    /// The event was queued.
    Queued,
    /// The event exceeds the rate limit and must be rejected.
    Rejected(T),
    /// The client keeps exceeding its limits and must be disconnected.
    Flood,
}

fn factor_of(player: Option<PlayerId>) -> u32 {
    if player.is_some() { 1 } else { VISITOR_FACTOR }
}

impl<T: Send + 'static> InboxSender<T> {
    /// Creates both halves of an inbox.
    pub(crate) fn new(
        rate: EventRate,
        rate_limiter: Arc<RateLimiters>,
        player: Option<PlayerId>,
        address: Option<IpAddr>,
        traffic: Arc<Traffic>,
    ) -> (Self, Inbox<T>) {
        let state = Mutex::new(InboxState { events: VecDeque::new(), is_closed: false });
        let queue = Arc::new(InboxQueue { state, changed: Notify::new() });
        let weak = Arc::downgrade(&queue);
        traffic.account.on_eviction(move || {
            // Dropped without the lock, because an event may hold the last reference to the sending half.
            drop(weak.upgrade().map(|it| it.close_and_take()));
        });
        let subject = player.map_or(RateSubject::Visitor, RateSubject::Socket);
        let factor = factor_of(player);
        let rate =
            EventRate { per_second: factor * rate.per_second, burst: factor * rate.burst, ..rate };
        let limiter = Mutex::new(RateLimiter::new(subject, rate, Instant::now()));
        let limit_keys =
            player.map(RateSubject::Player).into_iter().chain(address.map(RateSubject::Address));
        let shared_limiters = limit_keys.filter_map(|key| rate_limiter.shared(key)).collect();
        let (inbox, closed) = (Inbox(queue.clone()), CancellationToken::new());
        (Self { queue, limiter, shared_limiters, rate_limiter, player, traffic, closed }, inbox)
    }

    /// Charges each rate limiter in turn. An event that one limiter rejects is not charged to the later ones.
    pub(super) fn charge(
        &self,
        event: Option<Event>,
        tokens: f64,
        warn: impl Fn(RateLimitWarning),
    ) -> RateDecision {
        let now = Instant::now();
        let event_limiter = event
            .and_then(|event| self.rate_limiter.shared(RateSubject::Event(self.player?, event)));
        let shared_limiters =
            event_limiter.iter().chain(&self.shared_limiters).map(|limiter| &**limiter);
        for limiter in [&self.limiter].into_iter().chain(shared_limiters) {
            let decision = limiter.lock().check(now, tokens);
            match decision {
                RateDecision::Allowed => {}
                RateDecision::Warned(warning) => warn(warning),
                RateDecision::Rejected | RateDecision::Flood => return decision,
            }
        }
        RateDecision::Allowed
    }

    /// Queues an event of this length, whatever the rate limits say.
    pub(super) fn push(&self, event: T, length: usize) -> Admission<T> {
        let held = self.traffic.account.hold(length);
        let mut state = self.queue.state.lock();
        if state.is_closed {
            return Admission::Rejected(event);
        }
        let bytes: usize = state.events.iter().map(|(_, held)| held.bytes()).sum();
        let count_max = INBOX_MAX * factor_of(self.player) as usize;
        if state.events.len() >= count_max || bytes > INBOX_BYTES_MAX {
            return Admission::Flood;
        }
        state.events.push_back((event, held));
        drop(state);
        self.queue.changed.notify_one();
        Admission::Queued
    }
}

impl InboxSender {
    /// Charges the rate limiters for an event that is not handled. Returns `false` if the socket must be disconnected
    /// for flooding.
    pub(crate) fn charge_unhandled(&self, raw: &RawEvent, warn: impl Fn(RateLimitWarning)) -> bool {
        self.charge(None, raw.tokens() / f64::from(UNHANDLED_PER_TOKEN), warn)
            != RateDecision::Flood
    }

    /// Applies the rate limits to an event and queues it.
    pub(crate) fn admit(
        &self,
        inbound: InboundEvent,
        warn: impl Fn(RateLimitWarning),
    ) -> Admission {
        match self.charge(Some(inbound.event), inbound.raw.tokens(), warn) {
            RateDecision::Allowed | RateDecision::Warned(_) => {
                let length = inbound.text().len();
                self.push(inbound, length)
            }
            RateDecision::Rejected => Admission::Rejected(inbound),
            RateDecision::Flood => Admission::Flood,
        }
    }
}
