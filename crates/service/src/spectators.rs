//! Decides who may watch which battle, and with which view (docs/protocol §3.11).
//!
//! Every spectator gets the public view, because a player can watch with a second account: with the built-in engine what
//! both players know about each other, and with scripted rules their `spectator` view. Players can see their own battle
//! only from their seat, and a session with a seat watches no other battle.
//!
//! The battle that a session watches follows from the replicated state: it is the battle of the private room in which
//! it is a spectator, or the one that it has asked for.

mod ended_battles;
pub mod replicas;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::system::random::wall_ms;
use serverv2_battle::engine::view::View;
use serverv2_battle::host::{BattleHost, Closing, EndedBattle, is_queued_or_in_battle};
use serverv2_machine::limits::ABSENCE_MIN_MS;
use serverv2_machine::{
    Machine, PrivateRoomResult, PrivateRoomStage, RoomId, SessionKey, Spectate,
};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;

use self::ended_battles::{EndedBattles, KeptBattle};
use self::replicas::{SpectatorReplicas, SpectatorView};
use crate::sockets::{Notice, Socket, Spectating};
use crate::{Error, Request, Service, millis};

const PRIVATE_VIEW: SpectatorView = SpectatorView { delay_ms: 0, is_private: true };
/// Time for which the result of a private room's battle is repeated to a spectator who reconnects, in milliseconds.
const MISSED_END_MS: u64 = 2 * ABSENCE_MIN_MS;

/// Whether to subscribe a socket to the battle that its session watches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subscribe {
    /// No: only end a subscription that is no longer allowed.
    Never,
    /// Yes, unless this socket has stopped watching that battle.
    UnlessStopped,
    /// Yes: the client has asked for the battle's state.
    Always,
}

/// Subscribes this node's sockets to the battles that they watch.
pub(crate) struct Spectators {
    pub(crate) replicas: SpectatorReplicas,
    cluster: Cluster,
    /// The view of matchmaking battles, if they are open to spectators.
    public: Option<SpectatorView>,
    /// The state machine is never read under this lock.
    pub(crate) ended: Mutex<EndedBattles>,
}

impl Spectators {
    /// `public_delay` is the delay of matchmaking battles, or `None` if they cannot be watched.
    pub(crate) fn new(
        cluster: Cluster,
        host: Arc<BattleHost>,
        public_delay: Option<Duration>,
    ) -> Self {
        let public =
            public_delay.map(|delay| SpectatorView { delay_ms: millis(delay), is_private: false });
        let replicas = SpectatorReplicas::new(cluster.clone(), host);
        Self { replicas, cluster, public, ended: Mutex::default() }
    }

    /// Brings a socket's subscription in line with the replicated state. Returns the battle that it watches.
    pub(crate) fn update(&self, socket: &Arc<dyn Socket>, subscribe: Subscribe) -> Option<RoomId> {
        // The state cannot change during this read, so the dispatcher handles any later change afterwards.
        let watched = self.cluster.read(|machine, _| {
            let (session, mut spectating) = (&socket.session, socket.state.spectating.lock());
            if let Spectating::Watching(room) = *spectating
                && !self.may_continue(machine, room, session)
            {
                *spectating = Spectating::No;
            }
            let may_start = |room: &RoomId| match subscribe {
                _ if *spectating == Spectating::Watching(*room) => false,
                Subscribe::Never => false,
                Subscribe::UnlessStopped => *spectating != Spectating::Stopped(*room),
                Subscribe::Always => true,
            };
            if let Some(room) = battle_to_watch(machine, session).filter(may_start)
                && machine.room(room).is_some_and(|it| socket.check_seats(it.seats.count()).is_ok())
                && let Some(view) = self.allowed_view(machine, room, session)
            {
                *spectating = Spectating::Watching(room);
                drop(self.replicas.watch(room, view, socket.clone(), None));
            }
            *spectating
        });
        match watched.value {
            Spectating::Watching(room) => Some(room),
            Spectating::No | Spectating::Stopped(_) => None,
        }
    }

    /// Subscribes a socket to a battle, if that is allowed. The receiver completes once it has been sent the state.
    fn start(&self, socket: &Arc<dyn Socket>, room: RoomId) -> Option<oneshot::Receiver<()>> {
        let started = self.cluster.read(|machine, _| {
            let view = self.allowed_view(machine, room, &socket.session)?;
            *socket.state.spectating.lock() = Spectating::Watching(room);
            Some(self.replicas.watch(room, view, socket.clone(), None))
        });
        started.value
    }

    /// Like [`Self::start`], for a battle that has ended while the socket's client was away.
    fn resume_ended(
        &self,
        socket: &Arc<dyn Socket>,
        room: RoomId,
    ) -> Option<oneshot::Receiver<()>> {
        let session = &socket.session;
        let started = self.cluster.read(|machine, records| {
            let kept = match machine.room(room) {
                Some(room) => (!room.is_live()).then(|| KeptBattle::new(machine, records, &room)),
                None => self.ended.lock().get(room),
            };
            let kept = kept.filter(|it| {
                !it.has_player(session.player) && machine.live_seat_of(session).is_none()
            })?;
            socket.check_seats(kept.battle.setup().players.count()).ok()?;
            let view = match &kept.private_room {
                Some(code) => {
                    let private_room = machine.private_room(code)?;
                    let result = private_room.last_result.as_ref().filter(|it| it.room == room)?;
                    let mut members = private_room.members();
                    members
                        .any(|it| it.session == *session && it.joined <= result.at)
                        .then_some(PRIVATE_VIEW)?
                }
                None => self.public.filter(|_| kept.admits_strangers)?,
            };
            *socket.state.spectating.lock() = Spectating::Watching(room);
            Some(self.replicas.watch(room, view, socket.clone(), Some(kept.battle)))
        });
        started.value
    }

    /// Whether this node knows the battle, and the session's player has no seat in it.
    pub(crate) fn is_onlooker(&self, session: &SessionKey, room: RoomId) -> bool {
        let plays = self.cluster.read(|machine, _| match machine.room(room) {
            Some(room) => Some(room.setup.players.iter().any(|it| it.player == session.player)),
            None => self.ended.lock().get(room).map(|it| it.has_player(session.player)),
        });
        plays.value == Some(false)
    }

    /// Notes that a session has closed on any node, and may miss the end of the battle that it watches.
    pub(crate) fn session_closed(&self, session: &SessionKey) {
        let watched = self.cluster.read(|machine, _| {
            battle_to_watch(machine, session).or_else(|| machine.last_spectated_by(session))
        });
        watched.value.into_iter().for_each(|room| self.ended.lock().mark_awaited(room));
    }

    /// Keeps a battle that has just ended for the viewers who are away, and returns it.
    pub(crate) fn keep_ended(&self, id: RoomId) -> Option<Arc<EndedBattle>> {
        let is_awaited = self.ended.lock().is_awaited(id);
        let kept = self.cluster.read(|machine, records| {
            let room = machine.room(id).filter(|it| is_awaited || it.setup.pack.is_scripted())?;
            Some(KeptBattle::new(machine, records, &room))
        });
        let kept = kept.value?;
        self.ended.lock().insert(id, kept.clone());
        Some(kept.battle)
    }

    /// Tells a socket that has just connected about the end of the battle that its session was watching.
    pub(crate) fn send_missed_end(&self, socket: &Arc<dyn Socket>) {
        let session = &socket.session;
        self.cluster.read(|machine, records| {
            if is_queued_or_in_battle(machine, session) {
                return;
            }
            let private = recent_result(machine, session);
            let Some(room) =
                private.as_ref().map(|it| it.room).or_else(|| machine.last_spectated_by(session))
            else {
                return;
            };
            // The battle has ended since the socket was subscribed to it, so the spectator replica sends the end.
            let spectating = *socket.state.spectating.lock();
            if spectating == Spectating::Watching(room) || spectating == Spectating::Stopped(room) {
                return;
            }
            let public = || machine.result_of(records, room).filter(|it| it.outcome.is_some());
            if let Some(result) = private.map(|it| it.to_record()).or_else(public) {
                let reason = result.outcome.and_then(|_| result.scripted_reason());
                socket.notify(Notice::Ended(&result.players(), result.outcome, reason));
            }
            socket.room_closed_for(room, &Closing::read(machine, records, room));
        });
    }

    /// Whether a spectator may go on watching. The last messages of a battle that has ended may still be on their way.
    fn may_continue(&self, machine: &Machine, id: RoomId, session: &SessionKey) -> bool {
        match machine.room(id) {
            Some(room) if room.is_live() => self.allowed_view(machine, id, session).is_some(),
            _ => machine.live_seat_of(session).is_none(),
        }
    }

    /// Returns the view that this session may have of a battle.
    fn allowed_view(
        &self,
        machine: &Machine,
        id: RoomId,
        session: &SessionKey,
    ) -> Option<SpectatorView> {
        let room = machine.room(id)?;
        let plays = room.setup.players.iter().any(|seat| seat.player == session.player);
        if plays || !room.is_live() || machine.live_seat_of(session).is_some() {
            return None;
        }
        match room.mode.and_then(|mode| mode.private_room.as_ref()) {
            Some(code) => machine.private_room(code)?.member(session).map(|_| PRIVATE_VIEW),
            None => self.public.filter(|_| room.admits_strangers()),
        }
    }
}

/// Returns the battle that a session watches according to the replicated state.
fn battle_to_watch(machine: &Machine, session: &SessionKey) -> Option<RoomId> {
    match machine.private_room_of(session).map(|private_room| private_room.stage) {
        Some(PrivateRoomStage::Fights(room)) => Some(room),
        _ => machine.spectated_by(session),
    }
}

/// Returns the result of a battle that has just ended in the private room in which this session is a spectator.
fn recent_result(machine: &Machine, session: &SessionKey) -> Option<PrivateRoomResult> {
    let private_room = machine.private_room_of(session)?;
    let member = private_room.spectators.iter().find(|member| member.session == *session)?;
    private_room.last_result.clone().filter(|result| {
        member.joined <= result.at
            && wall_ms().saturating_sub(result.at.0) < MISSED_END_MS
            && !result.players.as_slice().contains(&session.player)
    })
}

impl Service {
    /// Starts sending a battle to a spectator, and waits until they have its state.
    pub async fn watch_battle(&self, req: &Request, room: RoomId) -> Result<(), Error> {
        let socket = &req.socket;
        if self.spectators.public.is_some() {
            self.load_battle(room).await;
        }
        let allowed = self.cluster.read(|machine, _| {
            let view = self.spectators.allowed_view(machine, room, &socket.session)?;
            Some((view, machine.room(room)?.seats.count()))
        });
        let Some((view, seats)) = allowed.value else {
            let resumes = socket.battle_to_resume() == Some(room);
            let admitted = resumes.then(|| self.spectators.resume_ended(socket, room)).flatten();
            return admitted.ok_or(Error::CannotWatch)?.await.map_err(|_| Error::CannotWatch);
        };
        socket.check_seats(seats).map_err(Error::CannotShow)?;
        if !self.record_spectating(req, (!view.is_private).then_some(room)).await {
            return Err(Error::Unavailable);
        }
        if let Some(admitted) = self.spectators.start(socket, room)
            && admitted.await.is_ok()
        {
            return Ok(());
        }
        self.record_spectating(req, None).await;
        Err(Error::CannotWatch)
    }

    /// Stops sending a battle to a spectator. That needs no leader, because this socket stops watching anyway.
    pub async fn stop_watching(&self, req: &Request) {
        let spectating = *req.socket.state.spectating.lock();
        if let Spectating::Watching(room) = spectating {
            req.socket.finish_watching(room, || ());
        }
        self.record_spectating(req, None).await;
    }

    /// Returns the battle that a socket watches. `renews` subscribes it again if it has stopped.
    pub fn watched_battle(&self, socket: &Arc<dyn Socket>, renews: bool) -> Option<RoomId> {
        self.spectators.update(socket, if renews { Subscribe::Always } else { Subscribe::Never })
    }

    /// Passes the spectators' view of a battle to `respond`, in order with its messages, or `None` if it is not watched.
    pub fn spectator_state(
        &self,
        room: RoomId,
        respond: impl FnOnce(Option<View>) + Send + 'static,
    ) {
        self.spectators.replicas.state(room, Box::new(respond));
    }

    /// Commits the battle that a session watches, if that is a change and the session can reconnect. Returns `false` if
    /// the outcome is unknown.
    async fn record_spectating(&self, req: &Request, room: Option<RoomId>) -> bool {
        let session = req.socket.session.clone();
        let is_change = self.cluster.read(|machine, _| machine.last_spectated_by(&session) != room);
        if !is_change.value || !req.socket.client_chose_id {
            return true;
        }
        let (request, command) = (self.cluster.next_request(), Spectate { session, room }.into());
        let span = req.responder.span().start_proposal(request);
        let result = self.cluster.submit_with_deadline(req.deadline, request, command, None).await;
        span.end(&result);
        result.is_ok()
    }
}
