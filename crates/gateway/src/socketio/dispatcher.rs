//! Delivers the results of committed commands to this node's sockets, in log order. For each proposal it first sends
//! the ack, if the request came from this node, and then the effects. `QUEUED` therefore arrives before `matchSuccess`.
//!
//! The dispatcher never blocks on a socket, a worker or the disk. Each socket has a bounded outbox and is disconnected
//! when that is full, and work for a worker is queued (`battle/host/mailbox.rs`). After a gap in the effect feed,
//! sockets are reconciled with the state machine (`dispatcher/reconcile.rs`).

mod parties;
mod reconcile;
mod tickets;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serverv2_base::events::Push;
use serverv2_base::traces::{self, Step};
use serverv2_battle::host::{Audience, BattleHost, Cause, Ending, Opening, Statement, Watcher};
use serverv2_machine::{
    AppliedEntry, BattleSetup, Digest, Effect, Input, LeaveReason, NodeId, PartyChanged, PlayerId,
    Rejection, Reply, RequestId, RoomId, Seat, SessionKey, SetupSeat, SocketId, TokenId,
};
use serverv2_raft::{Cluster, EffectFeed, FeedItem, Hold};
use serverv2_stores::records::Records;
use serverv2_stores::redis::mirror::Marks;
use serverv2_stores::reports::LocalReports;
use tokio::sync::watch;
use tracing::field::display;
use tracing::{Span, debug, info, warn};

use self::parties::Role;
use self::reconcile::Place;
use super::galleries::Galleries;
use super::parties::former::FormerParties;
use crate::sockets::counters::{Counters, Cut};
use crate::sockets::sessions::LocalSessions;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::{
    Envelope, MatchSuccess, Opponent, OpponentDisconnected, OpponentReconnected,
};

/// Log target for the lines that record each delivered effect. `demo` prints them.
pub const TRANSCRIPT: &str = "transcript";

/// Error outcome of a proposal.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The state machine rejected the command, and nothing changed.
    Rejected(Rejection),
    /// The outcome is unknown. Retrying with the same client request id is safe.
    Unavailable,
}

/// Callback for a proposal's outcome. It runs in log order and must not block.
pub(crate) type OnCommitted = Box<dyn FnOnce(Result<Reply, Failure>) + Send>;

/// This node's pending acks, by request id. Bounded by the cluster's limit on waiting proposals.
#[derive(Default)]
pub(crate) struct Acks {
    owed: Mutex<HashMap<RequestId, (OnCommitted, Hold)>>,
}

impl Acks {
    /// Registers a pending ack. Call this before submitting the request. `hold` is kept until the ack is taken, so the
    /// state machine retains the outcome in case the feed skips it.
    pub(crate) fn owe(&self, request: RequestId, hold: Hold, answer: OnCommitted) {
        self.owed.lock().insert(request, (answer, hold));
    }

    /// Removes and returns a pending ack. Exactly one caller receives it.
    pub(crate) fn take(&self, request: RequestId) -> Option<OnCommitted> {
        let (answer, _hold) = self.owed.lock().remove(&request)?;
        Some(answer)
    }

    /// Returns the ids of the requests with pending acks.
    fn requests(&self) -> Vec<RequestId> {
        self.owed.lock().keys().copied().collect()
    }
}

/// This node's sockets in a room, by seat.
type Sockets = [Option<Watcher>; 2];

const NOBODY: Sockets = [None, None];

fn alone(seat: Seat, socket: Arc<LocalSocket>, returned: bool) -> Sockets {
    let mut sockets = NOBODY;
    sockets[seat.index()] = Some(Watcher { audience: socket, returned });
    sockets
}

/// Returns the trace span name for an effect that a player caused, or `None` for any other effect.
fn of_a_player(effect: &Effect) -> Option<&'static str> {
    match effect {
        Effect::TicketAdded { .. } => Some("applied: queued"),
        Effect::InputAppended { input, .. }
            if !matches!(input.input, Input::Tick | Input::Pause { .. }) =>
        {
            Some("applied: input")
        }
        _ => None,
    }
}

/// Consumes the effect feed and delivers acks and effects to local sockets.
pub(crate) struct Dispatcher {
    pub(crate) cluster: Cluster,
    pub(crate) sessions: Arc<LocalSessions>,
    pub(crate) host: Arc<BattleHost>,
    pub(crate) acks: Arc<Acks>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) records: Arc<dyn Records>,
    pub(crate) reports: Arc<LocalReports>,
    /// Records changes for the Redis mirror.
    pub(crate) marks: Option<Arc<Marks>>,
    /// Former members of private rooms.
    pub(super) former: Arc<FormerParties>,
    pub(super) galleries: Arc<Galleries>,
    /// Log index up to which everything has been delivered.
    pub(crate) delivered: watch::Sender<u64>,
}

impl Dispatcher {
    /// Runs until the feed ends, which happens when the node stops.
    pub(crate) async fn run(self, mut feed: EffectFeed) {
        self.open_homes();
        // Index of the last reconciliation. It covers all effects up to there, including those that the feed has yet to
        // deliver.
        let mut known = 0;
        while let Some(item) = feed.recv().await {
            match item {
                FeedItem::Applied(entry) => self.deliver(&entry, entry.index > known),
                FeedItem::Reset { index } => {
                    warn!(raft.index = index, "effects were skipped: reconciling with the state machine");
                    known = self.reconcile();
                    // Clear the cache after reading the state, because the effects that the state includes will not be
                    // delivered.
                    self.records.forget_all();
                    self.reports.skipped(known);
                    if let Some(marks) = &self.marks {
                        marks.skipped();
                    }
                    self.delivered.send_replace(known);
                }
            }
        }
        info!("the effect feed has ended");
    }

    /// Delivers an entry's acks, and its effects unless a reconciliation has already covered them.
    fn deliver(&self, entry: &AppliedEntry, news: bool) {
        self.reports.applied(entry);
        for applied in entry.applied.iter() {
            if let (Some(marks), Ok(Reply::Issued(issued))) = (&self.marks, &applied.outcome) {
                marks.login(issued.player.id);
            }
            if let Some(answer) = self.acks.take(applied.request) {
                answer(applied.outcome.clone().map_err(Failure::Rejected));
            }
            let cause = Cause { request: applied.request, index: entry.index, term: entry.term };
            let _cause = cause.span().entered();
            let follows = applied.effects.iter().filter(|_| news).find_map(of_a_player);
            let step = follows.and_then(|name| traces::begin(Step::Applied, name, applied.request));
            for effect in applied.effects.iter().filter(|_| news) {
                debug!(target: TRANSCRIPT, { raft.index = entry.index }, "{effect}");
                self.effect(effect, cause);
                if let Some(marks) = &self.marks {
                    marks.effect(effect);
                }
            }
            if let Some(step) = step {
                step.end(&[("raft.index", &entry.index)]);
            }
        }
        if news {
            self.delivered.send_replace(entry.index);
        }
    }

    fn effect(&self, effect: &Effect, cause: Cause) {
        match effect {
            Effect::SessionOpened { session, socket, node } => {
                // The session moved to another node, so detach the local socket from its seat.
                if *node != self.me()
                    && let Some(former) = self.sessions.current(session)
                {
                    self.unseat(session, &former.id);
                }
                if let Some(local) = self.sessions.opened(session, socket) {
                    self.seat(session, &local);
                }
            }
            Effect::SessionClosed { session, socket, .. } => {
                self.unseat(session, socket);
                self.sessions.closed(session, socket);
            }
            Effect::RoomOpened { room, setup, home } => {
                let audience = self.audience(setup);
                if *home == self.me() {
                    self.reports.paired(*room);
                }
                if *home == self.me() || audience.iter().any(Option::is_some) {
                    self.host.open(
                        *room,
                        Opening { setup: setup.clone(), inputs: Vec::new(), home: *home, audience },
                    );
                }
            }
            Effect::MatchFound { session, room, seat, opponent, opponent_name } => {
                self.matched(session, *room, *seat, *opponent, opponent_name);
            }
            Effect::SeatBound { session, .. } => {
                if let Some(local) = self.sessions.current(session) {
                    self.seat(session, &local);
                }
            }
            Effect::InputAppended { room, input } => {
                if matches!(input.input, Input::Leave(_, LeaveReason::GraceExpired)) {
                    self.returned(*room, false);
                }
                self.host.input(*room, input.clone(), cause);
            }
            Effect::DigestStated { room, by, number, digest, rebuilt } => {
                let (by, number, digest, rebuilt) = (*by, *number, *digest, *rebuilt);
                self.host.stated(*room, Statement { by, number, digest, rebuilt });
            }
            Effect::BattleEnded { room, digest, sessions, party, .. } => {
                self.ended(*room, *digest, sessions, party.as_ref());
            }
            Effect::RoomRemoved { room } => self.host.removed(*room),
            Effect::ReportClosed { room, home, messages } => {
                self.reports.closed(self.me(), *room, *home, *messages);
            }
            Effect::HomeMoved { room, home } => {
                if *home == self.me() {
                    self.open_room(*room, NOBODY);
                    self.reports.opened(*room);
                }
                self.host.home_moved(*room, *home);
            }
            Effect::PlayerProved { player } => self.records.forget(*player),
            Effect::PlayerErased { player } => {
                self.records.forget(*player);
                self.reports.erased(*player);
            }
            Effect::TicketAdded { .. } | Effect::TicketRemoved { .. } => {}
            Effect::TicketRechecked { session, refusal } => {
                refusal.iter().for_each(|reason| self.tell_refused(session, reason));
            }
            Effect::PartyChanged(changed) => self.tell_party(changed),
            Effect::SeatLost { room, player, opponent, grace_ms, .. } => {
                self.tell_presence(opponent, *room, *player, Some(*grace_ms));
            }
            Effect::SeatBack { room, player, opponent, .. } => {
                self.returned(*room, true);
                self.tell_presence(opponent, *room, *player, None);
            }
            Effect::SessionEnded { socket, .. } => {
                if let Some(local) = self.sessions.socket(socket) {
                    local.dismiss(Cut::Ended);
                }
            }
            Effect::TokensRevoked { token, .. } => {
                let of_family = |held: TokenId| held.family() == token.family();
                let held = self.sessions.with_token(of_family);
                held.iter().for_each(|socket| socket.dismiss(Cut::Revoked));
            }
            Effect::NodeCountedOut { node, .. } => {
                // The sessions were lost with this node's previous incarnation. Clients reconnect with new ones.
                if *node == self.me() {
                    let known = self.sessions.all_opened();
                    known.iter().for_each(|socket| socket.cut(Cut::CountedOut));
                }
            }
        }
    }

    /// Counts a reconnect or an expired grace period. Only the battle's coordinator does, so that it is counted once
    /// per cluster.
    fn returned(&self, room: RoomId, in_time: bool) {
        let home = self.cluster.read(|machine, _| machine.room(room).map(|room| room.home));
        if home.value == Some(self.me()) {
            self.counters.returned(in_time);
        }
    }

    /// Sends `matchSuccess` after all pending messages of the session's previous room. The client would take a late
    /// `roomClosed` as the end of the new battle.
    fn matched(
        &self,
        session: &SessionKey,
        room: RoomId,
        seat: Seat,
        opponent: PlayerId,
        name: &Arc<str>,
    ) {
        let Some(local) = self.sessions.current(session) else { return };
        Span::current().record("room.id", display(room));
        let name = name.clone();
        let tell = move |local: &LocalSocket| {
            let data = Some(MatchSuccess {
                room_id: room,
                opponent: Opponent { id: opponent, name: &name },
            });
            local.push(Push::MatchSuccess, &Envelope::Success { data });
        };
        let last = self.sessions.room(session).filter(|(last, _)| *last != room);
        self.sessions.told(&local, room, seat);
        match last {
            Some((last, _)) => self.host.after(last, move || tell(&local)),
            None => tell(&local),
        }
    }

    /// Attaches a socket that has just become its session's current one to the session's battle, if any: it receives
    /// the current state and then all messages. An ended battle stays readable for a while, on this node as on those
    /// where it was played.
    fn seat(&self, session: &SessionKey, local: &Arc<LocalSocket>) {
        let place = self.cluster.read(|machine, _| reconcile::place(machine, session)).value;
        let Some(Place { room, seat, opponent, name, ended, known, away_ms }) = place else {
            return;
        };
        if let Some(digest) = ended {
            self.open_room(room, NOBODY);
            self.host.ended(room, Ending { digest, audience: Vec::new(), before: None });
        } else if self.sessions.seated(local, room, seat) {
            if !known {
                // The player may have missed `matchSuccess`, if their node died before sending it.
                self.matched(session, room, seat, opponent, &name);
            }
            self.open_room(room, alone(seat, local.clone(), true));
            self.tell_presence_after(session, room, opponent, away_ms);
        }
    }

    /// Notifies a session that its opponent has disconnected, with the remaining grace period, or has reconnected. Each
    /// change is sent once.
    fn tell_presence(
        &self,
        session: &SessionKey,
        room: RoomId,
        opponent: PlayerId,
        away_ms: Option<u64>,
    ) {
        if let Some(local) = self.sessions.left_alone(session, room, away_ms.is_some()) {
            tell_presence(&local, opponent, away_ms);
        }
    }

    /// Like `tell_presence`, but ordered after the work already queued on the room's worker.
    fn tell_presence_after(
        &self,
        session: &SessionKey,
        room: RoomId,
        opponent: PlayerId,
        away_ms: Option<u64>,
    ) {
        if let Some(local) = self.sessions.left_alone(session, room, away_ms.is_some()) {
            self.host.after(room, move || tell_presence(&local, opponent, away_ms));
        }
    }

    /// Detaches a socket that is no longer its session's current one from its seat.
    fn unseat(&self, session: &SessionKey, socket: &SocketId) {
        if let Some((room, seat)) = self.sessions.room(session) {
            self.host.detach(room, seat, socket.clone());
        }
    }

    /// Handles the end of a battle. The replica sends `roomClosed` after `BATTLE_END`; without a replica, it goes
    /// directly to the sockets collected here.
    fn ended(
        &self,
        room: RoomId,
        digest: Option<Digest>,
        sessions: &[SessionKey; 2],
        party: Option<&PartyChanged>,
    ) {
        let here = |session| Some(self.sessions.current(session)? as Arc<dyn Audience>);
        let audience = sessions.iter().filter_map(here).collect();
        let before = party.map(|changed| self.telling_party(changed, Role::Player));
        self.galleries
            .over(room, party.map(|changed| self.telling_party(changed, Role::Spectator)));
        self.host.ended(room, Ending { digest, audience, before });
    }

    /// Returns the local sockets of a new room's players.
    fn audience(&self, setup: &BattleSetup) -> Sockets {
        setup.players.each_ref().map(|SetupSeat { player, session, .. }| {
            let key = SessionKey { player: *player, session: session.clone() };
            Some(Watcher { audience: self.sessions.current(&key)?, returned: false })
        })
    }

    /// Builds a room's replica from the current state. That may include inputs whose effects are still to be delivered;
    /// the replica recognises those by their numbers.
    fn open_room(&self, room: RoomId, audience: Sockets) {
        let state = self.cluster.read(|machine, _| {
            let room = machine.room(room)?;
            Some((room.setup.clone(), room.inputs.to_vec(), room.home))
        });
        if let Some((setup, inputs, home)) = state.value {
            self.host.open(room, Opening { setup, inputs, home, audience });
        }
    }

    /// Opens the replicas of all live battles that this node coordinates, as needed after a restart.
    fn open_homes(&self) {
        let me = self.me();
        let homes = self.cluster.read(|machine, _| {
            machine
                .rooms()
                .filter(|room| room.is_live() && room.home == me)
                .map(|room| room.id)
                .collect::<Vec<_>>()
        });
        for room in homes.value {
            self.open_room(room, NOBODY);
            self.reports.opened(room);
        }
    }

    fn me(&self) -> NodeId {
        self.cluster.node()
    }
}

fn tell_presence(local: &LocalSocket, opponent: PlayerId, away_ms: Option<u64>) {
    match away_ms {
        Some(grace_time_remaining) => local.push(
            Push::OpponentDisconnected,
            &OpponentDisconnected { disconnected_player_id: opponent, grace_time_remaining },
        ),
        None => local.push(
            Push::OpponentReconnected,
            &OpponentReconnected { reconnected_player_id: opponent },
        ),
    }
}
