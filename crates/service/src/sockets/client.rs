//! What the use cases know about a connected client, and remember of what it has asked and been told.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serverv2_battle::engine::Selection;
use serverv2_battle::replica::Offer;
use serverv2_machine::{
    LogTime, PrivateRoom, RoomId, Seat, SeatRange, SecretId, SessionKey, SocketId, TokenId,
};
use serverv2_raft::Cluster;

/// A client that passed the handshake.
pub struct Client {
    /// The socket's ID, unique in the cluster.
    pub id: SocketId,
    /// The client's session.
    pub session: SessionKey,
    /// The client's IP address.
    pub address: Arc<str>,
    /// Whether the client chose its session ID.
    pub client_chose_id: bool,
    /// The token with which the player authenticated.
    pub token: Option<HeldToken>,
    /// The secret id by which the client has named its player.
    pub secret: Option<SecretId>,
    /// Whether the client asked for the extended protocol.
    pub is_extended: bool,
    /// Whether it also asked for one event per step of a scripted battle.
    pub takes_steps: bool,
    /// The largest number of seats that the client can show, or 0 if it knows only battles of two.
    pub seats_shown: usize,
    /// The game of the requests that name none, if the client has chosen one.
    pub game: Option<String>,
    /// Set if the client asked for the messages that it misses.
    pub resume: Option<Resume>,
    /// Starts as its default.
    pub state: ClientState,
}

/// What has happened on a connection.
#[derive(Default)]
pub struct ClientState {
    /// Locked while a spectator's messages are sent, so that none follows a change.
    pub(crate) spectating: Mutex<Spectating>,
    /// Whether this node has closed the socket because it could not reach a majority.
    pub(crate) was_isolated: AtomicBool,
    /// The battles that a surrender may be meant for.
    pub(crate) battles: Mutex<KnownBattles>,
    /// Whether the client has asked to join the queue over this socket.
    has_queued: AtomicBool,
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
    /// The choices that the battle's replica last offered.
    offer: Mutex<Option<Box<Offer>>>,
}

/// What a client may have in mind when it surrenders.
#[derive(Clone, Copy, Default)]
pub(crate) struct KnownBattles {
    /// Whether it has been in a battle, and has not asked for another since that ended.
    pub(crate) has_earlier: bool,
    /// Its last `matchSuccess`, and when that was sent.
    pub(crate) matched: Option<(RoomId, LogTime)>,
}

/// The token with which a player authenticated.
#[derive(Clone, Debug)]
pub struct HeldToken {
    /// The token's ID.
    pub id: TokenId,
    /// The ID by which other services know it.
    pub jti: Arc<str>,
    /// Its expiry, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

/// The battle that a socket watches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Spectating {
    #[default]
    No,
    Watching(RoomId),
    /// The subscription has ended, and is only renewed if the client asks.
    Stopped(RoomId),
}

impl Client {
    /// Returns the game that a request has named, or else the connection's. `None` is the default game.
    pub(crate) fn game_or_own<'a>(&'a self, named: Option<&'a str>) -> Option<&'a str> {
        [named, self.game.as_deref()].into_iter().flatten().find(|it| !it.is_empty())
    }

    /// Checks that the client can show a battle with any of these numbers of seats. The error is the text for its player.
    pub(crate) fn check_range(&self, seats: SeatRange) -> Result<(), String> {
        if seats == SeatRange::default() || seats.max() <= self.seats_shown {
            return Ok(());
        }
        let players = if seats.max() == 1 { "player" } else { "players" };
        Err(format!(
            "This game is for {seats} {players}, which this version of the client cannot show. Update it."
        ))
    }

    /// Like [`Self::check_range`], for one battle.
    pub(crate) fn check_seats(&self, seats: usize) -> Result<(), String> {
        self.check_range(SeatRange::new(seats, seats).unwrap_or_default())
    }

    /// Returns whether the client has shown more than its player's public id.
    pub(crate) fn is_proven(&self) -> bool {
        self.token.is_some() || self.secret.is_some()
    }

    /// Records a request that the web page sends when it is loaded, and returns whether there was an earlier one.
    pub fn record_page_load(&self) -> bool {
        self.state.has_loaded_page.swap(true, Ordering::AcqRel)
    }

    /// Records that the client is told what its session lost while it was disconnected, and returns whether it was told
    /// before.
    pub(crate) fn record_departure_notice(&self) -> bool {
        self.state.knows_departure.swap(true, Ordering::AcqRel)
    }

    /// Records that the client is told why its room cannot start, and returns whether it was told before.
    pub(crate) fn record_refused_start(&self, room: &Arc<PrivateRoom>) -> bool {
        let before = std::mem::replace(&mut *self.state.refused_start.lock(), Arc::downgrade(room));
        before.as_ptr() == Arc::as_ptr(room)
    }

    /// Records that a battle was created for the session while this socket was connected.
    pub(crate) fn record_match(&self) {
        self.state.was_matched.store(true, Ordering::Release);
    }

    /// Records that the client has been in a battle, on this connection or perhaps on an earlier one.
    pub(crate) fn record_battle(&self) {
        self.state.battles.lock().has_earlier = true;
    }

    /// Returns whether the client has reconnected to an existing battle without being reloaded.
    pub(crate) fn is_resumed(&self) -> bool {
        !self.state.has_loaded_page.load(Ordering::Acquire)
            && !self.state.was_matched.load(Ordering::Acquire)
    }

    /// Records a request to join the queue, and returns whether there was an earlier one.
    pub(crate) fn record_queued(&self) -> bool {
        self.state.has_queued.swap(true, Ordering::AcqRel)
    }

    /// Returns whether the client has asked to join the queue over this socket. If not, any ticket of its session is
    /// from an earlier connection, and a page that was reloaded since does not know about it.
    pub(crate) fn has_queued(&self) -> bool {
        self.state.has_queued.load(Ordering::Acquire)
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
        self.state
            .offer
            .lock()
            .as_ref()
            .is_some_and(|offer| offer.contains(seat, last_input, choice))
    }

    /// Runs `send` if the socket still watches this battle, and returns whether it does.
    pub(crate) fn while_watching(&self, room: RoomId, send: impl FnOnce()) -> bool {
        let spectating = self.state.spectating.lock();
        (*spectating == Spectating::Watching(room)).then(send).is_some()
    }

    /// Runs `send` and unsubscribes the socket, if it still watches this battle.
    pub(crate) fn finish_watching(&self, room: RoomId, send: impl FnOnce()) {
        let mut spectating = self.state.spectating.lock();
        if *spectating == Spectating::Watching(room) {
            send();
            *spectating = Spectating::Stopped(room);
        }
    }

    /// Records whether the client is offered a rematch, and returns the previous value.
    pub(crate) fn record_offers(&self, has_offers: bool) -> bool {
        self.state.has_offers.swap(has_offers, Ordering::Relaxed)
    }

    /// Replaces the choices that the battle's replica has offered.
    pub fn set_offer(&self, offer: Option<Box<Offer>>) {
        *self.state.offer.lock() = offer;
    }

    /// Returns the sequence id from which the client wants the messages of a battle that it enters, if it resumes.
    pub fn take_resume_cursor(&self, room: RoomId) -> Option<u64> {
        let cursor = self.resume.as_ref()?.0.lock().take_if(|(of, _)| *of == room);
        Some(cursor.map_or(0, |(_, next)| next))
    }
}

/// Where a client resumes: a battle, and the sequence id of its first message that the client lacks. The replica that
/// first sends that battle takes them.
pub struct Resume(Mutex<Option<(RoomId, u64)>>);

impl Resume {
    /// Identifies the cluster's history. After a restore or a recovery, sequence ids are used again.
    pub fn epoch(cluster: &Cluster) -> String {
        format!("{:08x}", cluster.id().unwrap_or_default() & 0xffff_ffff)
    }

    /// Parses `true` or `<roomId>:<next>[:<epoch>]`. The messages of another epoch do not count.
    pub fn parse(text: &str, cluster: &Cluster) -> Option<Self> {
        let mut parts = text.splitn(3, ':');
        let (room, next) =
            (parts.next()?.parse().ok(), parts.next().and_then(|it| it.parse().ok()));
        let is_current = parts.next().is_none_or(|it| it == Self::epoch(cluster));
        let cursor = room.zip(next.map(|it| if is_current { it } else { 0 }));
        (cursor.is_some() || text == "true").then(|| Self(Mutex::new(cursor)))
    }
}
