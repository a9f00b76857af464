//! What a client sends, in the order in which it sent it.
//!
//! The library runs each event's handler in a task of its own, but calls the handler's body in order
//! of arrival. So the body only puts the event into the socket's bounded inbox; one task per socket
//! takes them out. Payloads stay raw until then: the library would drop an event whose payload does
//! not fit a type, without an answer, and a client's page would wait for ever.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_base::events::Event;
use serverv2_machine::PlayerId;
use socketioxide::adapter::Adapter;
use socketioxide::extract::AckSender;
use socketioxide::handler::{FromMessageParts, Value};
use socketioxide::socket::Socket;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::ANSWER_PATIENCE;
use crate::sockets::gates::{EventRate, Gate, Gates, Pass, Shared, Who};
use crate::sockets::socket::Pulse;
use crate::sockets::wire::RateLimitWarning;

/// Events one socket may have waiting; one more cuts it.
pub const INBOX_MAX: usize = 64;
/// How long a question about a battle is held back that can't be looked at yet, as when its player has just come back.
/// Newer clients leave the battle at a refusal, and wait without limit.
const BATTLE_PATIENCE: Duration = Duration::from_secs(30);
/// An event counts once for each begun so many bytes, so that large ones can't keep the decoder busy.
pub const BYTES_PER_TOKEN: usize = 128 * 1024;
/// Of what is served to nobody, as answers to heartbeats and events of unknown names, so many count as one event.
pub const UNSERVED_PER_TOKEN: u32 = 10;

/// An event's text as it came, `["name", argument…]`.
pub(crate) struct Raw(Value);

impl<A: Adapter> FromMessageParts<A> for Raw {
    type Error = Infallible;

    fn from_message_parts(
        _: &Arc<Socket<A>>,
        value: &mut Value,
        _: &Option<i64>,
    ) -> Result<Self, Infallible> {
        Ok(Self(value.clone()))
    }
}

impl Raw {
    /// What it costs of what its client may send.
    fn tokens(&self) -> f64 {
        self.text().len().div_ceil(BYTES_PER_TOKEN).max(1) as f64
    }

    fn text(&self) -> &str {
        match &self.0 {
            Value::Str(text, _) => text.as_str(),
            // Binary packets are refused by the parser's limit before they get here.
            Value::Bytes(_) => "",
        }
    }
}

/// One received event.
pub(crate) struct Inbound {
    /// Which.
    pub(crate) event: Event,
    /// Its text.
    pub(crate) raw: Raw,
    /// Where the answer goes.
    pub(crate) ack: AckSender,
    /// When it came.
    pub(crate) received: Instant,
}

impl Inbound {
    /// Until when it must be answered, with whatever is known then.
    pub(crate) fn deadline(&self) -> tokio::time::Instant {
        let patience = if self.event.asks_battle() { BATTLE_PATIENCE } else { ANSWER_PATIENCE };
        (self.received + patience).into()
    }

    /// Its text, `["name", argument…]`.
    pub(crate) fn text(&self) -> &str {
        self.raw.text()
    }
}

/// Where event handlers put what they get. Holds nothing that holds the library's socket, or the two
/// would keep each other alive.
pub(crate) struct Inlet {
    queue: Arc<Queue>,
    pulse: Arc<Pulse>,
    gate: Mutex<Gate>,
    /// Of its player and its address, as far as they have limits.
    shared: Vec<Shared>,
    /// For events that have a limit of their own.
    gates: Arc<Gates>,
    player: PlayerId,
    /// Set when the connection is gone.
    pub(crate) closed: CancellationToken,
}

/// What waits. Memory is taken only while something does: most sockets are silent most of the time.
#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    changed: Notify,
}

#[derive(Default)]
struct Waiting {
    events: VecDeque<Inbound>,
    /// One of the two ends is gone.
    over: bool,
}

/// Where one task takes them out.
pub(crate) struct Inbox(Arc<Queue>);

impl Queue {
    fn end(&self) {
        self.waiting.lock().over = true;
        self.changed.notify_one();
    }
}

impl Drop for Inlet {
    fn drop(&mut self) {
        self.queue.end();
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl Inbox {
    /// The next event; `None` when none will come. Nothing is lost if this is dropped while it waits.
    pub(crate) async fn recv(&mut self) -> Option<Inbound> {
        loop {
            {
                let mut waiting = self.0.waiting.lock();
                if let Some(event) = waiting.events.pop_front() {
                    if waiting.events.is_empty() {
                        waiting.events = VecDeque::new();
                    }
                    return Some(event);
                }
                if waiting.over {
                    return None;
                }
            }
            // What comes between the look and this is remembered by `Notify`.
            self.0.changed.notified().await;
        }
    }
}

/// What became of an event at the door.
pub(crate) enum Admission {
    /// It waits in the inbox.
    Queued,
    /// Too many at once: to be refused.
    Refused(Inbound),
    /// Too many for too long: the socket is to be cut.
    Flood,
}

impl Inlet {
    /// An inlet and its inbox.
    pub(crate) fn new(
        pulse: Arc<Pulse>,
        rate: EventRate,
        gates: Arc<Gates>,
        player: PlayerId,
        address: Option<IpAddr>,
    ) -> (Self, Inbox) {
        let queue = Arc::<Queue>::default();
        let gate = Mutex::new(Gate::new(Who::Socket(player), rate, Instant::now()));
        let sharers = [Who::Player(player)].into_iter().chain(address.map(Who::Address));
        let shared = sharers.filter_map(|who| gates.of(who)).collect();
        let (inbox, closed) = (Inbox(queue.clone()), CancellationToken::new());
        (Self { queue, pulse, gate, shared, gates, player, closed }, inbox)
    }

    /// The client answered a heartbeat.
    pub(crate) fn pong(&self) {
        self.pulse.beat();
    }

    /// What is refused at one gate costs nothing at the next.
    fn pass(&self, event: Option<Event>, tokens: f64, warn: impl Fn(RateLimitWarning)) -> Pass {
        let now = Instant::now();
        let of_event = event.and_then(|event| self.gates.of(Who::Event(self.player, event)));
        let shared = of_event.iter().chain(&self.shared).map(|gate| &**gate);
        for gate in [&self.gate].into_iter().chain(shared) {
            let pass = gate.lock().pass(now, tokens);
            match pass {
                Pass::Free => {}
                Pass::Warned(warning) => warn(warning),
                Pass::Held | Pass::Flood => return pass,
            }
        }
        Pass::Free
    }

    /// Something came that nobody serves; false if it was too much for too long.
    pub(crate) fn ignore(&self, raw: &Raw, warn: impl Fn(RateLimitWarning)) -> bool {
        self.pass(None, raw.tokens() / f64::from(UNSERVED_PER_TOKEN), warn) != Pass::Flood
    }

    /// An event came.
    pub(crate) fn admit(&self, inbound: Inbound, warn: impl Fn(RateLimitWarning)) -> Admission {
        match self.pass(Some(inbound.event), inbound.raw.tokens(), warn) {
            Pass::Free | Pass::Warned(_) => {
                let mut waiting = self.queue.waiting.lock();
                if waiting.over {
                    return Admission::Refused(inbound);
                }
                if waiting.events.len() >= INBOX_MAX {
                    return Admission::Flood;
                }
                waiting.events.push_back(inbound);
                drop(waiting);
                self.queue.changed.notify_one();
                Admission::Queued
            }
            Pass::Held => Admission::Refused(inbound),
            Pass::Flood => Admission::Flood,
        }
    }
}
