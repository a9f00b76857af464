//! One connected client of this node, and the acks to its events.
//!
//! The library keeps one bounded queue per connection, drained by one task, so messages arrive in the order in which
//! they were emitted. A full queue means that the client reads too slowly, and its transport is closed. It then
//! reconnects and requests the state.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use serde::Serialize;
use serverv2_base::events::{Event, Push};
use serverv2_battle::engine::ClockSnapshot;
use serverv2_battle::host::Audience;
use serverv2_battle::message::OnWire;
use serverv2_battle::view::View;
use serverv2_machine::{RoomId, SessionKey, SocketId, TokenId};
use socketioxide::extract::{AckSender, SocketRef};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::counters::Cut;
use super::cutter::Cutter;
use super::line::Line;
use super::wire::{
    BattleReconnect, Envelope, ReconnectTest, Refusal, RoomClosed, Status, TimerSnapshot,
    unavailable_error,
};

/// The token with which a player authenticated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldToken {
    /// The token's ID.
    pub(crate) id: TokenId,
    /// Its expiry, in milliseconds since the Unix epoch.
    pub(crate) expires_ms: u64,
}

/// A client that passed the handshake.
pub(crate) struct Visitor {
    /// The client's session.
    pub(crate) session: SessionKey,
    /// The client's IP address.
    pub(crate) address: Arc<str>,
    /// Whether the client chose its session ID.
    pub(crate) chosen: bool,
    /// The token with which the player authenticated.
    pub(crate) token: Option<HeldToken>,
}

/// A socket held by this node.
pub(crate) struct LocalSocket {
    /// The socket's ID, unique in the cluster.
    pub(crate) id: SocketId,
    /// The socket's session.
    pub(crate) session: SessionKey,
    /// The client's IP address.
    pub(crate) address: Arc<str>,
    /// Whether the client chose its session ID.
    pub(crate) chosen: bool,
    /// The token with which the player authenticated.
    pub(crate) token: Option<HeldToken>,
    line: Arc<Line>,
    pulse: Arc<Pulse>,
}

/// The time of a client's last heartbeat response. It is separate from the socket to avoid a reference cycle through
/// the event handlers, which live as long as the library's socket.
pub(crate) struct Pulse {
    born: Instant,
    last_ms: AtomicU64,
}

impl Pulse {
    /// Starts counting from now.
    pub(crate) fn new() -> Self {
        Self { born: Instant::now(), last_ms: AtomicU64::new(0) }
    }

    /// Records a heartbeat response.
    pub(crate) fn beat(&self) {
        self.last_ms.store(self.age_ms(), Ordering::Relaxed);
    }

    /// Returns the milliseconds since the last response, or since the connection was made.
    pub(crate) fn silent_ms(&self) -> u64 {
        self.age_ms().saturating_sub(self.last_ms.load(Ordering::Relaxed))
    }

    fn age_ms(&self) -> u64 {
        u64::try_from(self.born.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl LocalSocket {
    /// Wraps a connected socket.
    pub(crate) fn new(
        io: SocketRef,
        visitor: Visitor,
        pulse: Arc<Pulse>,
        cutter: Cutter,
        closed: CancellationToken,
    ) -> Self {
        let id: SocketId =
            io.id.to_string().parse().expect("the library's ids are short and printable");
        let Visitor { session, address, chosen, token } = visitor;
        let line = Line::new(id.clone(), session.player, io, cutter, closed);
        Self { id, session, address, chosen, token, line, pulse }
    }

    /// Returns whether the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.line.is_closed()
    }

    /// Returns the milliseconds since the client last responded to a heartbeat.
    pub(crate) fn silent_ms(&self) -> u64 {
        self.pulse.silent_ms()
    }

    /// Sends an event with one argument. A match notification is delayed until shortly after the queue ack.
    pub(crate) fn push<T: Serialize>(&self, push: Push, argument: &T) {
        if push == Push::MatchSuccess {
            self.line.rest();
        }
        self.line.tell(push.name(), argument);
        debug!(player.id = %self.session.player, socket.id = %self.id, event = push.name(), "sent an event");
    }

    /// Sends a non-game event with a tuple of arguments.
    pub(crate) fn announce<T: Serialize>(&self, event: &str, arguments: &T) {
        self.line.tell_all(event, arguments);
    }

    /// Sends the heartbeat, which has no argument.
    pub(crate) fn ping(&self) {
        self.line.tell_all(Push::Ping.name(), &[(); 0]);
    }

    /// Closes the transport, so that the client reconnects automatically.
    pub(crate) fn cut(&self, why: Cut) {
        self.line.cut(why);
    }

    /// Disconnects the client so that it does not reconnect automatically.
    pub(crate) fn dismiss(&self, why: Cut) {
        self.line.dismiss(why);
    }
}

impl Audience for LocalSocket {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &OnWire<'_>) {
        self.push(Push::BattleEvent, message);
    }

    fn room_closed(&self, room: RoomId) {
        self.push(Push::RoomClosed, &RoomClosed { room_id: room });
    }

    fn clocks(&self, snapshots: &[ClockSnapshot]) {
        self.push(Push::TimerSnapshot, &TimerSnapshot { snapshots });
    }

    fn state(&self, room: RoomId, state: &View) {
        self.push(Push::BattleReconnect, &BattleReconnect::new(room, state));
    }

    fn returned(&self, room: RoomId, state: &View, clocks: &[ClockSnapshot; 2]) {
        self.clocks(clocks);
        self.state(room, state);
        self.push(
            Push::ReconnectTest,
            &ReconnectTest::at(serverv2_base::system::random::wall_ms()),
        );
    }
}

/// The ack for `startAnimation` when no clock is paused for it. That event is never rejected: newer clients send it
/// while playing the last turn after the battle has ended, and on a rejection they leave before showing the result.
pub(crate) const NO_ANIMATION: &str = "disabled";

/// Sends exactly one ack for an event, because a missing ack blocks the client's page. If dropped unused, it reports
/// that the battle is temporarily unavailable.
pub(crate) struct Responder {
    socket: Arc<LocalSocket>,
    event: Event,
    ack: Option<AckSender>,
    done: Option<oneshot::Sender<()>>,
}

impl Responder {
    /// Creates the responder for a received event. The returned receiver completes once the ack has been sent.
    pub(crate) fn new(
        socket: Arc<LocalSocket>,
        event: Event,
        ack: AckSender,
    ) -> (Self, oneshot::Receiver<()>) {
        let (done, answered) = oneshot::channel();
        (Self { socket, event, ack: Some(ack), done: Some(done) }, answered)
    }

    /// Returns the event to which this responds.
    pub(crate) fn event(&self) -> Event {
        self.event
    }

    /// Sends a success ack.
    pub(crate) fn success<T: Serialize>(mut self, data: T) {
        self.send(&Envelope::Success { data: Some(data) });
        if self.event == Event::JoinMatchmaking {
            self.socket.line.queued();
        }
    }

    /// Sends the ack for having stopped spectating.
    pub(crate) fn left_spectate(self) {
        self.answer(&Envelope::<()>::LeftSpectate { data: Status::of("LEFT_SPECTATE") });
    }

    /// Sends an error ack.
    pub(crate) fn refuse(self, refusal: Refusal) {
        if self.event == Event::StartAnimation {
            return self.success(NO_ANIMATION);
        }
        self.answer(&Envelope::<()>::Error(refusal));
    }

    /// Sends an error ack with the event's own error code.
    pub(crate) fn error(self, details: impl Into<String>) {
        let code = self.event.error_code();
        self.refuse(Refusal::new(code, details));
    }

    /// Sends nothing, for an event that has no ack.
    pub(crate) fn silent(mut self) {
        self.ack = None;
    }

    fn answer<T: Serialize>(mut self, envelope: &Envelope<T>) {
        self.send(envelope);
    }

    fn send<T: Serialize>(&mut self, envelope: &Envelope<T>) {
        if let Some(ack) = self.ack.take() {
            self.socket.line.answer(ack, envelope);
        }
        if let Some(done) = self.done.take() {
            // The socket's task may have ended and dropped the receiver.
            let _ = done.send(());
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.ack.is_some() && self.event == Event::StartAnimation {
            self.send(&Envelope::Success { data: Some(NO_ANIMATION) });
        } else if self.ack.is_some() {
            let refusal = unavailable_error(self.event);
            self.send(&Envelope::<()>::Error(refusal));
        }
    }
}
