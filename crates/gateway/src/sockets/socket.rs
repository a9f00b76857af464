//! One connected client of this node, and the acks to its events.
//!
//! The library keeps one bounded queue per connection, drained by one task, so messages arrive in the order in which
//! they were emitted. A full queue means that the client reads too slowly, and its transport is closed. It then
//! reconnects and requests the state.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_base::events::{Event, Push};
use serverv2_base::language::Language;
use serverv2_base::traces::EventSpan;
use serverv2_battle::engine::Selection;
use serverv2_battle::host::BattleSubscriber as _;
use serverv2_battle::replica::Offer;
use serverv2_machine::{PrivateRoom, RecordRoundTrip, RoomId, Seat, SessionKey, SocketId, TokenId};
use socketioxide::extract::{AckSender, SocketRef};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::counters::DisconnectReason;
use super::disconnector::Disconnector;
use super::extended::Resume;
use super::send_queue::{PendingAck, SendQueue};
use super::traffic::Traffic;
use super::wire::{AckError, Envelope, Status, unavailable_error};
use crate::secret_id::Alias;

/// The token with which a player authenticated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldToken {
    /// The token's ID.
    pub(crate) id: TokenId,
    /// Its expiry, in milliseconds since the Unix epoch.
    pub(crate) expires_ms: u64,
}

/// A client that passed the handshake.
pub(crate) struct AdmittedClient {
    /// The client's session.
    pub(crate) session: SessionKey,
    /// The client's IP address.
    pub(crate) address: Arc<str>,
    /// Whether the client chose its session ID.
    pub(crate) client_chose_id: bool,
    /// The token with which the player authenticated.
    pub(crate) token: Option<HeldToken>,
    /// The secret id by which the client has named its player.
    pub(crate) alias: Option<Alias>,
    /// The language that the client asked for.
    pub(crate) language: Language,
    /// Whether the client asked for the extended protocol.
    pub(crate) is_extended: bool,
    /// The largest number of seats that the client can show, or 0 if it knows only battles of two.
    pub(crate) seats_shown: usize,
    /// Set if the client asked for the messages that it misses.
    pub(crate) resume: Option<Resume>,
}

/// The battle that a socket watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spectating {
    No,
    Watching(RoomId),
    /// The subscription has ended, and is only renewed if the client asks.
    Stopped(RoomId),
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
    pub(crate) client_chose_id: bool,
    /// The token with which the player authenticated.
    pub(crate) token: Option<HeldToken>,
    /// The secret id by which the client has named its player.
    pub(crate) alias: Option<Alias>,
    /// The language that the client asked for.
    pub(crate) language: Language,
    /// Whether the client asked for the extended protocol.
    pub(crate) is_extended: bool,
    /// The largest number of seats that the client can show, or 0 if it knows only battles of two.
    pub(crate) seats_shown: usize,
    /// Set if the client asked for the messages that it misses.
    pub(crate) resume: Option<Resume>,
    /// Locked while a spectator's messages are sent, so that none follows a change.
    pub(crate) spectating: Mutex<Spectating>,
    /// Whether the client has asked to join the queue over this socket.
    has_queued: AtomicBool,
    /// Whether the last such request came from a newer client, which listens for a match only after its queue ack.
    listens_late: AtomicBool,
    /// Whether the client has asked for its current private room, as the web page does whenever it is loaded.
    has_loaded_page: AtomicBool,
    /// Whether the client has been told what its session lost while it was disconnected.
    knows_departure: AtomicBool,
    /// Whether the socket was connected when a battle of its session was created.
    was_matched: AtomicBool,
    /// Whether the last list of offered rematches that the client got had any.
    has_offers: AtomicBool,
    /// The state of the private room about which the client was last told that it cannot start.
    refused_start: Mutex<Weak<PrivateRoom>>,
    /// The seat whose battle credits the round trip time, with the time that was last recorded.
    pub(crate) credited: Mutex<Option<RecordRoundTrip>>,
    /// The choices that the battle's replica last offered.
    pub(super) offer: Mutex<Option<Box<Offer>>>,
    send_queue: Arc<SendQueue>,
}

impl LocalSocket {
    /// Wraps a connected socket.
    pub(crate) fn new(
        io: SocketRef,
        client: AdmittedClient,
        traffic: Arc<Traffic>,
        disconnector: Disconnector,
        closed: CancellationToken,
    ) -> Self {
        let id: SocketId =
            io.id.to_string().parse().expect("the library's ids are short and printable");
        let AdmittedClient {
            session,
            address,
            client_chose_id,
            token,
            alias,
            language,
            is_extended,
            seats_shown,
            resume,
        } = client;
        let send_queue =
            SendQueue::new(id.clone(), (session.player, alias), io, traffic, disconnector, closed);
        Self {
            id,
            session,
            address,
            client_chose_id,
            token,
            alias,
            language,
            is_extended,
            seats_shown,
            resume,
            spectating: Mutex::new(Spectating::No),
            credited: Mutex::new(None),
            has_queued: AtomicBool::new(false),
            listens_late: AtomicBool::new(false),
            has_loaded_page: AtomicBool::new(false),
            knows_departure: AtomicBool::new(false),
            was_matched: AtomicBool::new(false),
            has_offers: AtomicBool::new(false),
            refused_start: Mutex::default(),
            offer: Mutex::new(None),
            send_queue,
        }
    }

    /// Returns whether the client has shown more than its player's public id.
    pub(crate) fn is_proven(&self) -> bool {
        self.token.is_some() || self.alias.is_some()
    }

    /// Records a request that the web page sends when it is loaded, and returns whether there was an earlier one.
    pub(crate) fn record_page_load(&self) -> bool {
        self.has_loaded_page.swap(true, Ordering::AcqRel)
    }

    /// Records that the client is told what its session lost while it was disconnected, and returns whether it was told
    /// before.
    pub(crate) fn record_departure_notice(&self) -> bool {
        self.knows_departure.swap(true, Ordering::AcqRel)
    }

    /// Records that the client is told why its room cannot start, and returns whether it was told before.
    pub(crate) fn record_refused_start(&self, room: &Arc<PrivateRoom>) -> bool {
        let before = std::mem::replace(&mut *self.refused_start.lock(), Arc::downgrade(room));
        before.as_ptr() == Arc::as_ptr(room)
    }

    /// Records that a battle was created for the session while this socket was connected.
    pub(crate) fn record_match(&self) {
        self.was_matched.store(true, Ordering::Release);
    }

    /// Returns whether the client has reconnected to an existing battle without being reloaded.
    pub(crate) fn is_resumed(&self) -> bool {
        !self.has_loaded_page.load(Ordering::Acquire) && !self.was_matched.load(Ordering::Acquire)
    }

    /// Records whether the client that is joining the queue listens for a match only after its queue ack.
    pub(crate) fn set_listens_late(&self, listens_late: bool) {
        self.listens_late.store(listens_late, Ordering::Release);
    }

    /// Records a request to join the queue, and returns whether there was an earlier one.
    pub(crate) fn record_queued(&self) -> bool {
        self.has_queued.swap(true, Ordering::AcqRel)
    }

    /// Returns whether the client has asked to join the queue over this socket. If not, any ticket of its session is
    /// from an earlier connection, and a page that was reloaded since does not know about it.
    pub(crate) fn has_queued(&self) -> bool {
        self.has_queued.load(Ordering::Acquire)
    }

    /// Returns the battle that the client was in before it connected, until it has entered that battle again.
    pub(crate) fn battle_to_resume(&self) -> Option<RoomId> {
        self.resume.as_ref()?.0.lock().map(|(room, _)| room)
    }

    /// See [`Offer::contains`].
    pub(crate) fn is_offered(
        &self,
        seat: (RoomId, Seat),
        last_input: u32,
        choice: (&Selection, Option<u64>),
    ) -> bool {
        self.offer.lock().as_ref().is_some_and(|offer| offer.contains(seat, last_input, choice))
    }

    /// Runs `send` if the socket still watches this battle, and returns whether it does.
    pub(crate) fn while_watching(&self, room: RoomId, send: impl FnOnce()) -> bool {
        let spectating = self.spectating.lock();
        (*spectating == Spectating::Watching(room)).then(send).is_some()
    }

    /// Runs `send` and unsubscribes the socket, if it still watches this battle.
    pub(crate) fn finish_watching(&self, room: RoomId, send: impl FnOnce()) {
        let mut spectating = self.spectating.lock();
        if *spectating == Spectating::Watching(room) {
            send();
            *spectating = Spectating::Stopped(room);
        }
    }

    /// Returns whether the connection is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.send_queue.is_closed()
    }

    /// Returns the state of the socket's transport.
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.send_queue.traffic
    }

    /// Sends an event with one argument. A newer client's match is delayed until shortly after its queue ack.
    pub(crate) fn push<T: Serialize>(&self, push: Push, argument: &T) {
        if push == Push::MatchSuccess {
            self.send_queue.pause();
        }
        self.send_queue.emit(push.name(), argument);
        debug!(player.id = %self.session.player, socket.id = %self.id, event = push.name(), "sent an event");
    }

    /// Sends an event of the extended protocol, if the client has asked for those.
    pub(crate) fn push_extended<T: Serialize>(&self, push: Push, argument: &T) {
        if self.is_extended {
            self.push(push, argument);
        }
    }

    /// Tells the client that it is no longer queued. The web page only stops searching on `roomClosed`, whose room id
    /// it ignores.
    pub(crate) fn stop_search(&self) {
        self.room_closed(RoomId(serverv2_base::system::random::nano_id()));
    }

    /// Records whether the client is offered a rematch, and returns the previous value.
    pub(crate) fn record_offers(&self, has_offers: bool) -> bool {
        self.has_offers.swap(has_offers, Ordering::Relaxed)
    }

    /// Sends a non-game event with a tuple of arguments.
    pub(crate) fn announce<T: Serialize>(&self, event: &str, arguments: &T) {
        self.send_queue.emit_args(event, arguments);
    }

    /// Sends the heartbeat, which has no argument.
    pub(crate) fn ping(&self) {
        self.send_queue.emit_args(Push::Ping.name(), &[(); 0]);
    }

    /// Closes the transport, so that the client reconnects automatically.
    pub(crate) fn disconnect(&self, reason: DisconnectReason) {
        self.send_queue.disconnect(reason);
    }

    /// Disconnects the client so that it does not reconnect automatically.
    pub(crate) fn dismiss(&self, reason: DisconnectReason) {
        self.send_queue.dismiss(reason);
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
    ack: Option<PendingAck>,
    span: EventSpan,
}

impl Responder {
    /// Creates the responder for a received event. The returned receiver completes once the ack has been sent.
    pub(crate) fn new(
        socket: Arc<LocalSocket>,
        event: Event,
        ack: AckSender,
    ) -> (Self, oneshot::Receiver<()>) {
        let (ack, answered) = PendingAck::new(ack);
        let span = EventSpan::start(event.name(), &socket.session.player);
        (Self { socket, event, ack: Some(ack), span }, answered)
    }

    /// Returns the event to which this responds.
    pub(crate) fn event(&self) -> Event {
        self.event
    }

    /// Returns the event's trace span, which ends with the ack.
    pub(crate) fn span(&self) -> &EventSpan {
        &self.span
    }

    /// Returns the session that sent the event.
    pub(crate) fn session(&self) -> &SessionKey {
        &self.socket.session
    }

    /// Sends a success ack.
    pub(crate) fn success<T: Serialize>(mut self, data: T) {
        // Read before the ack is sent, which lets the socket's next event change it.
        let needs_pause = self.event == Event::JoinMatchmaking
            && self.socket.listens_late.load(Ordering::Acquire);
        self.send(&Envelope::Success { data: Some(data) });
        if needs_pause {
            self.socket.send_queue.queued();
        }
    }

    /// Sends a list of choices, and to a client of the extended protocol the number of the prompt. Rules with optional
    /// choices have clients that expect both.
    pub(crate) fn choices<T: Serialize>(
        self,
        data: T,
        prompt: Option<u32>,
        optional: Option<Vec<serde_json::Value>>,
    ) {
        match self.socket.is_extended || optional.is_some() {
            true => self.respond(&Envelope::Prompt { data, prompt, optional }),
            false => self.success(data),
        }
    }

    /// Sends the ack for having stopped spectating.
    pub(crate) fn left_spectate(self) {
        self.respond(&Envelope::<()>::LeftSpectate { data: Status::new("LEFT_SPECTATE") });
    }

    /// Sends an error ack.
    pub(crate) fn reject(self, mut error: AckError) {
        if self.event == Event::StartAnimation {
            return self.success(NO_ANIMATION);
        }
        error.details = self.socket.language.translate(&error.details).into_owned();
        self.respond(&Envelope::<()>::Error(error));
    }

    /// Sends an error ack with the event's own error code.
    pub(crate) fn error(self, details: impl Into<String>) {
        let code = self.event.error_code();
        self.reject(AckError::new(code, details));
    }

    /// Sends nothing, for an event that has no ack.
    pub(crate) fn no_ack(mut self) {
        self.ack = None;
    }

    fn respond<T: Serialize>(mut self, envelope: &Envelope<T>) {
        self.send(envelope);
    }

    fn send<T: Serialize>(&mut self, envelope: &Envelope<T>) {
        if let Envelope::Error(error) = envelope {
            self.span.fail(error.code, &error.details);
        }
        if let Some(ack) = self.ack.take() {
            self.socket.send_queue.send_ack(ack, envelope);
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.ack.is_some() && self.event == Event::StartAnimation {
            self.send(&Envelope::Success { data: Some(NO_ANIMATION) });
        } else if self.ack.is_some() {
            let error = unavailable_error(self.event);
            self.send(&Envelope::<()>::Error(error));
        }
    }
}
