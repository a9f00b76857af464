//! Delivers the results of committed commands to this node's sockets, in log order. For each proposal it first sends
//! the ack, if the request came from this node, and then the effects. `QUEUED` therefore arrives before `matchSuccess`.
//!
//! The dispatcher never blocks on a socket, a worker or the disk. Each socket has a bounded send queue and is disconnected
//! when that is full. Work for a worker is queued, or done here if it is light (`crates/battle/src/host/thread.rs`).
//! After a gap in the effect feed, sockets are reconciled with the state machine (`dispatcher/reconcile.rs`).

mod correspondence;
mod presence;
mod private_rooms;
mod reconcile;
mod rematches;
mod subscriptions;
mod tickets;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serverv2_base::traces::{self, TraceStage};
use serverv2_battle::host::{
    BattleSubscriber, CommittedEnd, InputCause, OpenReplica, PeerDigest, SeatSocket,
};
use serverv2_machine::{
    AppliedEntry, Digest, Effect, ErasuresView, Input, LeaveReason, NodeId, Outcome, PerSeat,
    PlayerId, PrivateRoomChanged, Reply, RequestId, RoomId, Seat, Seats, SessionKey, SocketId,
    TokenId,
};
use serverv2_raft::{EffectFeed, FeedItem};
use serverv2_stores::redis::mirror::DirtySet;
use tokio::sync::watch;
use tracing::field::display;
use tracing::{Span, debug, info, warn};

use self::correspondence::{LEFT, VACATED};
use self::private_rooms::{DeliveredRooms, MemberRole};
use self::subscriptions::Attachment;
use crate::sockets::{DisconnectReason, Notice, Socket};
use crate::{Error, Service, bans};

/// Log target for the lines that record each delivered effect. `demo` prints them.
pub const TRANSCRIPT: &str = "transcript";

/// Maximum number of feed items that are delivered before the battle workers are given their work.
const ITEMS_PER_BATCH_MAX: usize = 32;

/// This node's sockets in a room, by seat.
type SeatSockets = PerSeat<Option<SeatSocket>>;

fn single_seat(seat: Seat, socket: Arc<dyn Socket>, returned: bool) -> SeatSockets {
    let mut sockets = SeatSockets::default();
    sockets[seat] = Some(SeatSocket { subscriber: socket, returned });
    sockets
}

/// Returns the trace span name for an effect that a player caused, or `None` for any other effect.
fn player_span_name(effect: &Effect) -> Option<&'static str> {
    match effect {
        Effect::TicketAdded { .. } => Some("applied: queued"),
        Effect::InputAppended { input, .. } if !input.input.is_from_server() => {
            Some("applied: input")
        }
        _ => None,
    }
}

/// Returns the id under which a player's node has logged and traced the choice that an owner has committed.
fn forwarded_choice(effect: &Effect) -> Option<RequestId> {
    let Effect::InputAppended { input, .. } = effect else { return None };
    input.owned_step()?.origin
}

/// Consumes the effect feed and delivers acks and effects to local sockets.
pub(crate) struct Dispatcher {
    service: Arc<Service>,
    /// Records changes for the Redis mirror.
    marks: Option<Arc<DirtySet>>,
    private_rooms: DeliveredRooms,
    /// Log index up to which everything has been delivered.
    delivered: watch::Sender<u64>,
}

impl Deref for Dispatcher {
    type Target = Service;

    fn deref(&self) -> &Service {
        &self.service
    }
}

impl Dispatcher {
    pub(crate) fn new(
        service: Arc<Service>,
        marks: Option<Arc<DirtySet>>,
        delivered: watch::Sender<u64>,
    ) -> Self {
        Self { service, marks, private_rooms: DeliveredRooms::default(), delivered }
    }

    /// Runs until the feed ends, which happens when the node stops.
    pub(crate) async fn run(self, mut feed: EffectFeed) {
        self.open_coordinated_rooms();
        // Index of the last reconciliation. It covers all effects up to there, including those that the feed has yet to
        // deliver.
        let mut reconciled_index = 0;
        while let Some(first) = feed.recv().await {
            // Items that are already waiting share a batch. A backlog thus becomes too much work for this task, and is
            // spread over the workers' threads.
            let items = std::iter::once(first).chain(std::iter::from_fn(|| feed.try_recv()));
            self.host.batched(|| {
                for item in items.take(ITEMS_PER_BATCH_MAX) {
                    match item {
                        FeedItem::Applied(entry) => {
                            self.deliver(&entry, entry.index > reconciled_index);
                        }
                        FeedItem::Reset { index } => reconciled_index = self.skip_to(index),
                    }
                }
            });
            // The next items may be ready at once, and the sockets must first write what this batch has sent them.
            if !feed.is_empty() {
                tokio::task::yield_now().await;
            }
        }
        info!("the effect feed has ended");
    }

    /// Handles a gap in the feed. Returns the index up to which the reconciliation covers all effects.
    fn skip_to(&self, index: u64) -> u64 {
        warn!(raft.index = index, "effects were skipped: reconciling with the state machine");
        let reconciled_index = self.reconcile();
        // Clear the cache after reading the state, because the effects that the state includes will not be delivered.
        self.accounts.invalidate_all();
        self.reports.skipped(reconciled_index);
        self.service.refresh_matches();
        if let Some(marks) = &self.marks {
            marks.mark_skipped();
        }
        self.delivered.send_replace(reconciled_index);
        reconciled_index
    }

    /// Delivers an entry's acks, and its effects unless a reconciliation has already covered them.
    fn deliver(&self, entry: &AppliedEntry, is_new: bool) {
        self.reports.applied(entry);
        for applied in entry.applied.iter() {
            if let (Some(marks), Ok(Reply::Issued(issued))) = (&self.marks, &applied.outcome) {
                marks.mark_logins(issued.player.id);
            }
            if let Some(on_committed) = self.acks.take(applied.request) {
                on_committed(applied.outcome.clone().map_err(Error::Rejected));
            }
            let request =
                applied.effects.iter().find_map(forwarded_choice).unwrap_or(applied.request);
            let cause = InputCause { request, index: entry.index, term: entry.term };
            let _cause = cause.span().entered();
            let span_name = applied.effects.iter().filter(|_| is_new).find_map(player_span_name);
            let step =
                span_name.and_then(|name| traces::start_span(TraceStage::Applied, name, request));
            for effect in applied.effects.iter().filter(|_| is_new) {
                debug!(target: TRANSCRIPT, { raft.index = entry.index }, "{effect}");
                self.effect(effect, cause);
                if let Some(marks) = &self.marks {
                    marks.mark_effect(effect);
                }
            }
            if let Some(step) = step {
                step.end(&[("raft.index", &entry.index)]);
            }
        }
        if is_new {
            self.delivered.send_replace(entry.index);
        }
    }

    fn effect(&self, effect: &Effect, cause: InputCause) {
        match effect {
            Effect::SessionOpened { session, socket, node } => {
                if let Some(previous) = self.sessions.current(session).filter(|it| it.id != *socket)
                {
                    previous.notify(Notice::Replaced);
                    // On this node, the new socket takes the seat by itself.
                    if *node != self.me() {
                        self.detach_from_seat(session, &previous.id);
                    }
                }
                if let Some(local) = self.sessions.opened(session, socket) {
                    self.reports.database.iter().for_each(|it| it.takeover().note_use());
                    self.subscribe(&local, Attachment::Returned);
                }
            }
            Effect::SessionClosed { session, socket, .. } => {
                self.detach_from_seat(session, socket);
                self.sessions.closed(session, socket);
                self.spectators.session_closed(session);
            }
            Effect::RoomOpened { room, setup, coordinator } => {
                let audience = self.take_seats(*room, setup);
                if *coordinator == self.me() {
                    self.reports.paired(*room);
                }
                if *coordinator == self.me() || audience.iter().any(Option::is_some) {
                    self.host.open(
                        *room,
                        OpenReplica {
                            setup: setup.clone(),
                            inputs: Vec::new(),
                            coordinator: *coordinator,
                            audience,
                        },
                    );
                }
            }
            Effect::MatchFound { session, room, seat, opponent, opponent_name } => {
                // A socket that connected in this entry has been sent the match already.
                let is_seated = self.sessions.room(session).is_some_and(|(id, _)| id == *room);
                if is_seated && !self.sessions.is_match_notified(session, *room) {
                    self.send_match_success(session, *room, *seat, *opponent, opponent_name);
                }
            }
            Effect::SeatBound { session, .. } => {
                if let Some(local) = self.sessions.current(session) {
                    self.subscribe(&local, Attachment::Returned);
                }
            }
            Effect::InputAppended { room, input } => {
                if matches!(input.input, Input::Leave(_, LeaveReason::GraceExpired)) {
                    self.returned(*room, false);
                }
                self.host.input(*room, input.clone(), cause);
            }
            Effect::DigestReported { room, by, number, digest, rebuilt } => {
                let (by, number, digest, rebuilt) = (*by, *number, *digest, *rebuilt);
                self.host.compare_digest(*room, PeerDigest { by, number, digest, rebuilt });
            }
            Effect::BattleEnded { room, outcome, digest, sessions, private_room } => {
                self.ended(*room, (*outcome, *digest), sessions, private_room.as_ref());
            }
            Effect::RoomRemoved { room } => self.host.removed(*room),
            Effect::ReportClosed { room, coordinator, messages } => {
                self.reports.closed(self.me(), *room, *coordinator, *messages);
            }
            Effect::CoordinatorMoved { room, coordinator } => {
                if *coordinator == self.me() {
                    self.open_room(*room, SeatSockets::default());
                    self.reports.opened(*room);
                }
                self.host.coordinator_moved(*room, *coordinator);
            }
            // Clients learn it from `updateState`.
            Effect::QueueHeld => {}
            Effect::MatchChanged { key } => self.service.match_changed(*key),
            Effect::MatchChat { key, id, message } => self.show_chat(*key, id, message),
            Effect::PlayerVerified { player } => {
                self.accounts.invalidate(*player);
                self.disconnect_unauthenticated(*player);
            }
            Effect::PlayerErased { player } => {
                self.accounts.invalidate(*player);
                self.reports.erased(*player);
                self.spectators.ended.lock().erase(*player);
            }
            Effect::TicketAdded { session } | Effect::TicketRemoved { session } => {
                if session.is_away() {
                    self.notify_games(session.player);
                }
            }
            Effect::CorrespondenceChanged { players } => {
                players.iter().for_each(|it| self.notify_games(*it));
            }
            Effect::RematchOffersChanged { player } => self.notify_offers_of_player(*player),
            Effect::RematchDeclined { session } => {
                self.sessions
                    .current(session)
                    .iter()
                    .for_each(|it| it.notify(Notice::RematchDeclined));
            }
            Effect::GameSeat { session, is_taken: true, .. } => self.take_game_seat(session),
            Effect::GameSeat { session, is_taken: false, .. } => self.leave_seat(session, VACATED),
            Effect::SeatLeft { session, .. } => self.leave_seat(session, LEFT),
            Effect::TicketRechecked { session, rejection } => {
                rejection.iter().for_each(|reason| self.notify_ticket_rejected(session, reason));
            }
            Effect::PrivateRoomChanged(changed) => self.notify_private_room(changed),
            Effect::SeatLost { room, seat, player, others, grace_ms } => {
                others.iter().for_each(|it| {
                    self.notify_presence(it, (*room, *seat), *player, Some(*grace_ms));
                });
            }
            Effect::SeatReconnected { room, seat, player, others } => {
                self.returned(*room, true);
                others
                    .iter()
                    .for_each(|it| self.notify_presence(it, (*room, *seat), *player, None));
            }
            Effect::SessionEnded { socket, .. } => {
                if let Some(local) = self.sessions.socket(socket) {
                    let (player, address) = (local.session.player, local.address.parse().ok());
                    if let Some(ban) = bans::find(&self.cluster, Some(player), address) {
                        local.notify(Notice::Banned(&ban));
                    } else if self
                        .cluster
                        .read(|_, it| ErasuresView::new(it).contains(player))
                        .value
                    {
                        local.notify(Notice::Erased);
                    }
                    local.dismiss(DisconnectReason::Ended);
                }
            }
            Effect::TokensRevoked { token, .. } => {
                let in_family = |held: TokenId| held.family() == token.family();
                let held = self.sessions.with_token(in_family);
                held.iter().for_each(|socket| socket.dismiss(DisconnectReason::Revoked));
            }
            Effect::NodeMarkedDead { node, .. } => {
                // The sessions were lost with this node's previous incarnation. Clients reconnect with new ones.
                if *node == self.me() {
                    let known = self.sessions.all_opened();
                    known.iter().for_each(|socket| socket.disconnect(DisconnectReason::MarkedDead));
                }
            }
        }
    }

    /// Counts a reconnect or an expired grace period. Only the battle's coordinator does, so that it is counted once
    /// per cluster.
    fn returned(&self, room: RoomId, in_time: bool) {
        let coordinator =
            self.cluster.read(|machine, _| machine.room(room).map(|room| room.coordinator));
        if coordinator.value == Some(self.me()) {
            self.reconnects[usize::from(in_time)].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends `matchSuccess` after all pending messages of the session's previous room. The client would take a late
    /// `roomClosed` as the end of the new battle.
    fn send_match_success(
        &self,
        session: &SessionKey,
        room: RoomId,
        seat: Seat,
        opponent: PlayerId,
        name: &Arc<str>,
    ) {
        let Some(local) = self.sessions.current(session) else { return };
        Span::current().record("room.id", display(room));
        if local.client_chose_id && !local.has_queued() {
            let cluster = self.cluster.clone();
            self.host.with_replica(room, move |replica| {
                replica.into_iter().for_each(|replica| replica.remind(seat, cluster.log_time()));
            });
        }
        let (name, cluster) = (name.clone(), self.cluster.clone());
        let game = cluster.read(|machine, _| machine.room_game(room)).value;
        let send = move || {
            let now = cluster.log_time();
            local.state.battles.lock().matched = Some((room, now));
            local.notify(Notice::Matched(room, &game, opponent, &name));
        };
        match self.sessions.mark_match_notified(session) {
            Some(previous) => self.host.after(previous, send),
            None => send(),
        }
    }

    /// Detaches a socket that is no longer its session's current one from its seat.
    fn detach_from_seat(&self, session: &SessionKey, socket: &SocketId) {
        if let Some((room, seat)) = self.sessions.room(session) {
            self.host.detach(room, seat, socket.clone());
        }
    }

    /// Handles the end of a battle. The replica sends `roomClosed` after `BATTLE_END`; without a replica, it goes
    /// directly to the sockets collected here.
    fn ended(
        &self,
        room: RoomId,
        (outcome, digest): (Option<Outcome>, Option<Digest>),
        sessions: &Seats<SessionKey>,
        private_room: Option<&PrivateRoomChanged>,
    ) {
        let local_audience = |(seat, session)| {
            Some((seat, self.sessions.current(session)? as Arc<dyn BattleSubscriber>))
        };
        let audience = sessions.entries().filter_map(local_audience).collect();
        let before =
            private_room.map(|changed| self.deferred_notification(changed, MemberRole::Player));
        let battle = self.spectators.keep_ended(room);
        self.spectators.replicas.over(
            room,
            private_room.map(|changed| self.deferred_notification(changed, MemberRole::Spectator)),
        );
        self.host.ended(room, CommittedEnd { outcome, battle, digest, audience, before });
        if digest.is_some() {
            self.host.audit(room);
        }
    }

    /// Builds a room's replica from the current state. That may include inputs whose effects are still to be delivered;
    /// the replica recognises those by their numbers.
    fn open_room(&self, room: RoomId, audience: SeatSockets) {
        let state = self.cluster.read(|machine, _| {
            let room = machine.room(room)?;
            Some((room.setup.clone(), room.inputs.to_vec(), room.coordinator))
        });
        if let Some((setup, inputs, coordinator)) = state.value {
            self.host.open(room, OpenReplica { setup, inputs, coordinator, audience });
        }
    }

    /// Opens the replicas of all live battles that this node coordinates, as needed after a restart.
    fn open_coordinated_rooms(&self) {
        let me = self.me();
        let rooms = self.cluster.read(|machine, _| {
            machine
                .rooms()
                .filter(|room| room.is_live() && room.coordinator == me)
                .map(|room| room.id)
                .collect::<Vec<_>>()
        });
        for room in rooms.value {
            self.open_room(room, SeatSockets::default());
            self.reports.opened(room);
        }
    }

    fn me(&self) -> NodeId {
        self.cluster.node()
    }
}
