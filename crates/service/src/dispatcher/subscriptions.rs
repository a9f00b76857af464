//! Derives what a socket receives from the replicated state: the battle in which its session has a seat, or the one
//! that it watches.
//!
//! The same code runs when a socket connects, when its session is given another session's seat, and after a gap in the
//! effect feed. It does not matter which node the session was on before, or how that connection ended.

use std::sync::Arc;

use serverv2_battle::host::{CommittedEnd, SeatSocket};
use serverv2_machine::{BattleSetup, Digest, Input, Machine, RoomId, Seat, SessionKey, SetupSeat};

use super::{Dispatcher, SeatSockets, single_seat};
use crate::sockets::{Notice, Resume, Socket, Spectating, game_of_battle};
use crate::spectators::Subscribe;

/// What a socket has received of its session's battle so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attachment {
    /// Nothing: it has just become the session's current socket, or has just been given the seat.
    Returned,
    /// Everything up to a gap in the effect feed.
    Stayed,
}

/// A session's room and seat, with the details that its socket needs.
pub(super) struct SeatInfo {
    room: RoomId,
    seat: Seat,
    setup: Arc<BattleSetup>,
    /// `Some` if the battle has ended, with its digest unless it was aborted.
    ended: Option<Option<Digest>>,
    /// Whether the player was matched and has not sent `ready`, and so may not know about this room.
    is_unconfirmed: bool,
    opponents: Vec<OpponentInfo>,
}

/// The connection of a player in another seat.
struct OpponentInfo {
    seat: Seat,
    /// The remaining grace period in milliseconds, or `None` if they are connected.
    grace_left_ms: Option<u64>,
    /// Whether they have disconnected and returned during this battle.
    has_returned: bool,
}

impl Dispatcher {
    /// Subscribes a session's current socket to all that the session is in.
    pub(super) fn subscribe(&self, local: &Arc<dyn Socket>, attachment: Attachment) {
        let info = self.cluster.read(|machine, _| seat_info(machine, &local.session)).value;
        self.subscribe_to(local, info, attachment);
    }

    /// Like [`Self::subscribe`], with a seat that the caller has read.
    pub(super) fn subscribe_to(
        &self,
        local: &Arc<dyn Socket>,
        info: Option<SeatInfo>,
        attachment: Attachment,
    ) {
        if local.is_extended && attachment == Attachment::Returned {
            self.notify_session(local);
        }
        let resumed = local.battle_to_resume().filter(|_| attachment == Attachment::Returned);
        if attachment == Attachment::Returned && (info.is_some() || resumed.is_some()) {
            local.record_battle();
        }
        let was_watching =
            || resumed.is_some_and(|room| self.spectators.is_onlooker(&local.session, room));
        self.update_spectator(&local.session);
        self.notify_ticket_expired(local);
        self.notify_offers(local);
        match info {
            // The client would take the end of its own last battle for that of the one that it watches.
            Some(info) if info.ended.is_some() && was_watching() => {}
            Some(info) => self.attach_to_seat(local, &info, attachment),
            // A spectator who resumes asks for the end, with its messages and position.
            None if attachment == Attachment::Returned && resumed.is_none() => {
                self.spectators.send_missed_end(local);
            }
            None => resumed.into_iter().for_each(|room| self.replay_end(local, room)),
        }
    }

    /// Sends a player the end of the battle that they resume, if this node has kept it since its room was removed.
    fn replay_end(&self, local: &Arc<dyn Socket>, room: RoomId) {
        let kept = self.spectators.ended.lock().get(room).map(|it| it.battle);
        let session = &local.session;
        if let Some(battle) = kept
            .filter(|it| !it.setup().clocks.is_correspondence() && it.setup().pack.is_scripted())
            && let Some(seat) = battle
                .setup()
                .players
                .find(|it| it.player == session.player && it.session == session.session)
        {
            self.host.replay_end((battle, seat), session.clone(), local.clone());
        }
    }

    fn notify_session(&self, local: &Arc<dyn Socket>) {
        let epoch = local.resume.as_ref().map(|_| Resume::epoch(&self.cluster));
        self.cluster.read(|machine, _| {
            let ticket = machine.ticket(&local.session);
            let game = machine.game_id(ticket.as_ref().and_then(|it| Some(&it.queue?.0.rule_set)));
            let queued = ticket.as_ref().map(|ticket| (ticket, &game));
            local.notify(Notice::SessionOpened(queued, epoch.as_deref()));
        });
    }

    /// Sends a socket the current state of its battle and then all messages, or the end of a battle that is over.
    pub(super) fn attach_to_seat(
        &self,
        local: &Arc<dyn Socket>,
        info: &SeatInfo,
        attachment: Attachment,
    ) {
        let SeatInfo { room, seat, ended, .. } = *info;
        if !can_show(local, &info.setup) {
            return;
        }
        let SetupSeat { player: opponent, ref name, .. } =
            info.setup.players[info.setup.players.after(seat)];
        let (session, returned) = (&local.session, attachment == Attachment::Returned);
        let is_new = self.sessions.seated(local, room, seat);
        if returned && !is_new && ended.is_none() {
            return;
        }
        let game = game_of_battle(&self.cluster, room);
        local.notify(Notice::Entered(room, game.as_ref(), &info.setup));
        // A socket that returns may have missed `matchSuccess`, if its node died before sending it.
        let needs_match_success = info.is_unconfirmed
            && match attachment {
                Attachment::Returned => ended.is_none(),
                Attachment::Stayed => !self.sessions.is_match_notified(session, room),
            };
        if needs_match_success {
            self.send_match_success(session, room, seat, opponent, name);
        }
        // After the end, only a socket that has missed the whole battle in a gap is attached.
        let should_attach = ended.is_none() || (is_new && !returned);
        let sockets = should_attach.then(|| single_seat(seat, local.clone(), returned));
        self.open_room(room, sockets.unwrap_or_default());
        let Some(digest) = ended else {
            for OpponentInfo { seat, grace_left_ms, has_returned } in &info.opponents {
                if returned && *has_returned {
                    // The client may still show the opponent as disconnected, so it must be told that they are back.
                    self.sessions.set_opponent_disconnected(session, (room, *seat), true);
                }
                let player = info.setup.players[*seat].player;
                self.notify_presence_in_order(session, (room, *seat), player, *grace_left_ms);
            }
            return;
        };
        self.host.ended(room, CommittedEnd { digest, ..CommittedEnd::default() });
        if returned && is_new {
            self.host.repeat_end((room, seat), session.clone(), local.clone());
        }
    }

    /// Seats the local sockets of a new room's players, who stop watching other battles, and returns them.
    pub(super) fn take_seats(&self, room: RoomId, setup: &BattleSetup) -> SeatSockets {
        let game = game_of_battle(&self.cluster, room);
        let take_seat = |(seat, player): (Seat, &SetupSeat)| {
            let session = SessionKey { player: player.player, session: player.session.clone() };
            self.stop_watching(&session);
            let local = self.sessions.current(&session).filter(|it| can_show(it, setup))?;
            self.sessions.seated(&local, room, seat);
            local.record_match();
            local.notify(Notice::Entered(room, game.as_ref(), setup));
            Some(SeatSocket { subscriber: local, returned: false })
        };
        setup.players.entries().map(take_seat).collect()
    }

    /// Unsubscribes the sockets of a session that has taken a seat from the battle that they watch.
    pub(super) fn stop_watching(&self, session: &SessionKey) {
        for socket in self.sessions.of_session(session) {
            *socket.state.spectating.lock() = Spectating::No;
        }
    }

    /// Starts or stops sending a battle to a session's sockets, according to what it may watch now.
    pub(super) fn update_spectator(&self, session: &SessionKey) {
        let current = self.sessions.current(session);
        for socket in self.sessions.of_session(session) {
            let is_current = current.as_ref().is_some_and(|current| current.id == socket.id);
            let subscribe = if is_current { Subscribe::UnlessStopped } else { Subscribe::Never };
            self.spectators.update(&socket, subscribe);
        }
    }
}

/// Returns whether a client can show a battle, and tells its player if not. Another client can still take the seat.
fn can_show(local: &Arc<dyn Socket>, setup: &BattleSetup) -> bool {
    local
        .check_seats(setup.players.count())
        .inspect_err(|text| local.notify(Notice::Refused(text)))
        .is_ok()
}

/// Returns a session's seat in its live battle, or else in its most recently ended one.
pub(super) fn seat_info(machine: &Machine, session: &SessionKey) -> Option<SeatInfo> {
    let (id, seat) = machine.seat_of(session)?;
    let room = machine.room(id)?;
    let opponent = |seat| OpponentInfo {
        seat,
        grace_left_ms: room.seat(seat).lost_until.map(|until| until.ms_since(machine.last_at())),
        has_returned: machine
            .session(room.seat(seat).session)
            .is_some_and(|it| it.opened > room.setup.wall),
    };
    let was_ready = room.inputs.iter().any(|input| input.input == Input::Ready(seat));
    Some(SeatInfo {
        room: id,
        seat,
        setup: room.setup.clone(),
        ended: room.end.map(|end| end.result.map(|(_, digest)| digest)),
        is_unconfirmed: !was_ready && !room.is_private(),
        opponents: room.seats.others(seat).map(opponent).collect(),
    })
}
