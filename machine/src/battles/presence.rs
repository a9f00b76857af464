//! Seats: which session plays each side of a battle, and who may reclaim a seat after a disconnect.
//!
//! A seat is *here* while its session is connected, *lost* during the grace period, and *gone* after that. A lost seat
//! is reclaimed under these rules:
//!
//! * The same session can always reclaim it.
//! * Another session of the same player can replace it (the seat is then *bound*) if that session opens after the loss
//!   and is either authenticated by token or comes from the lost session's IP address. Opponents learn a guest's id
//!   from the match, and without this condition they could connect as that guest.
//! * A session that was connected when the seat was lost, or was lost with it, never can: a second tab must not take
//!   over the battle. These sessions are recorded with the loss.
//!
//! If a grace period ends while all other players are also disconnected, it is extended to the end of the last one. If
//! nobody has returned by then, the battle is aborted: an outage has no winner. One without clocks is kept instead
//! (`correspondence/shelving.rs`).
//!
//! A session that was bound to a seat has *inherited* the battle, and its player may be unaware of that. If they queue
//! from that session, they therefore leave the battle first. Once a bound session has sent an input, the player is
//! aware of the battle and leaves it only by their own choice.
//!
//! A seat that the backend has assigned is *awaited* until its player is ready. Nobody inherits it or loses by it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::input::{Grace, LeaveReason};
use super::rooms::Room;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::due::Due;
use crate::effect::Effect;
use crate::ids::{RoomId, SessionId, SessionKey, SocketId};
use crate::levels::{DEFAULTS_LEVEL, LOST_SOCKET_LEVEL, PRESENCE_LEVEL, TABLES_LEVEL};
use crate::limits::{GRACE_MAX_MS, NODE_LOSS_GRACE_MIN_MS, TABLE_ABSENCE_MS};
use crate::seats::{Seat, Seats};
use crate::sessions::Session;
use crate::sessions::absences::CloseCause;
use crate::starts::rules::Origin;
use crate::state::{ApplyContext, Machine};

/// One seat of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeatState {
    pub(crate) session: SessionKey,
    /// Whether this session replaced a lost one and has not sent an input yet.
    pub(crate) bound: bool,
    pub(crate) presence: Presence,
}

/// Connection state of a seat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    Here,
    LostSeat(LostSeat),
    Gone(LeaveReason),
}

/// A seat during its grace period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LostSeat {
    pub(crate) deadline: LogTime,
    /// IP address of the lost session.
    address: Arc<str>,
    /// The player's other sessions at the time of the loss. None of them may take the seat.
    siblings: BTreeSet<SessionId>,
    /// The last socket of the lost session.
    socket: Added<Option<SocketId>, LOST_SOCKET_LEVEL>,
    /// Until when its token or secret id lets the player return while the accounts cannot be read.
    proven_until: Added<Option<WallTime>, DEFAULTS_LEVEL>,
}

impl Presence {
    /// Returns the presence of a seat that no client has had. In a correspondence battle, no session reclaims it by itself.
    pub(crate) fn vacant(deadline: LogTime) -> Self {
        let (siblings, socket) = (BTreeSet::new(), Added(None));
        Self::LostSeat(LostSeat {
            deadline,
            address: "".into(),
            siblings,
            socket,
            proven_until: Added(None),
        })
    }
}

impl SeatState {
    pub(crate) fn new(session: SessionKey) -> Self {
        Self { session, bound: false, presence: Presence::Here }
    }

    pub(crate) fn lost(&self) -> Option<&LostSeat> {
        match &self.presence {
            Presence::LostSeat(lost) => Some(lost),
            Presence::Here | Presence::Gone(_) => None,
        }
    }

    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.presence, Presence::Gone(_))
    }
}

impl Room {
    pub(crate) fn sessions(&self) -> Seats<SessionKey> {
        self.seats.each_ref().map(|seat| seat.session.clone())
    }

    /// Returns the sessions in all seats but this one.
    fn other_sessions(&self, seat: Seat) -> Vec<SessionKey> {
        self.seats.others(seat).map(|other| self.seat(other).session.clone()).collect()
    }
}

impl LostSeat {
    /// Returns whether the player can return only if their account can be read.
    pub(crate) fn needs_account(&self, now: WallTime) -> bool {
        self.proven_until.is_none_or(|until| until <= now)
    }

    fn is_sibling(&self, key: &SessionKey) -> bool {
        self.siblings.contains(&key.session)
    }

    /// Returns whether the session has the same IP address. An unknown address never matches.
    fn is_same_address(&self, session: &Session) -> bool {
        !self.address.is_empty() && self.address == session.address
    }
}

impl Machine {
    /// Returns the socket that has a session, or that had it last if its seat is in the grace period.
    pub fn last_socket(&self, key: &SessionKey) -> Option<&SocketId> {
        self.sessions.get(key).map(|session| &session.socket).or_else(|| {
            let (id, seat) = self.rooms.live_seat(key)?;
            self.rooms.get(id)?.seat(seat).lost()?.socket.as_ref()
        })
    }

    /// Handles a closed session: its seat is given up immediately or after the grace period.
    pub(crate) fn lose_seat(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        key: &SessionKey,
        closed: &Session,
        siblings: BTreeSet<SessionId>,
        (cause, grace_ms): (CloseCause, u64),
    ) {
        self.leave_correspondence(ctx, key);
        let Some((id, seat)) = self.rooms.live_seat(key) else { return };
        if grace_ms == 0 {
            self.leave_battle(ctx, id, seat, LeaveReason::Disconnected);
            return;
        }
        let Some(room) = self.rooms.edit(id) else { return };
        if room.seat(seat).presence != Presence::Here {
            return;
        }
        let min_ms = if cause == CloseCause::NodeLost { NODE_LOSS_GRACE_MIN_MS } else { 1 };
        let grace_ms = match *room.setup.clocks.grace {
            Grace::Server => grace_ms,
            Grace::Seconds(seconds) => (u64::from(seconds) * 1_000).clamp(min_ms, GRACE_MAX_MS),
            Grace::Clock => TABLE_ABSENCE_MS,
        };
        let deadline = ctx.now.plus_ms(grace_ms);
        let socket = Added((self.level >= LOST_SOCKET_LEVEL).then(|| closed.socket.clone()));
        let proven_until =
            closed.authenticated.then(|| closed.token_expires.unwrap_or(WallTime(u64::MAX)));
        let lost = LostSeat {
            deadline,
            address: Arc::clone(&closed.address),
            siblings,
            socket,
            proven_until: Added::at_level(self.level, proven_until),
        };
        room.seat_mut(seat).presence = Presence::LostSeat(lost);
        let others = room.other_sessions(seat);
        self.due.add(deadline, Due::Grace(id, seat));
        ctx.emit(Effect::SeatLost { room: id, seat, player: key.player, others, grace_ms });
    }

    /// Keeps a seat of a new live battle until `deadline`, for the next session of a player who is offline.
    pub(crate) fn await_player(&mut self, id: RoomId, seat: Seat, deadline: LogTime) {
        if let Some(room) = self.rooms.edit(id) {
            room.seat_mut(seat).presence = Presence::vacant(deadline);
            self.due.add(deadline, Due::Grace(id, seat));
        }
    }

    /// Returns whether a seat's player has neither asked for the battle nor confirmed that they see it.
    pub(crate) fn is_awaited(&self, id: RoomId, seat: Seat) -> bool {
        self.rooms.modes.get(&id).is_some_and(|it| *it.origin == Some(Origin::Backend))
            && self.rooms.get(id).is_some_and(|room| !room.is_ready(seat))
    }

    /// Handles the end of a seat's grace period.
    pub(crate) fn expire_grace(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, seat: Seat) {
        let is_awaited = self.is_awaited(id, seat);
        let Some(room) = self.rooms.edit(id) else { return };
        if room.is_correspondence() {
            return self.expire_vacancy(ctx, id, seat);
        }
        let (keeps_seats, waits) = (room.setup.keeps_seats(), room.setup.waits());
        let others = room.seats.others(seat).map(|other| room.seat(other));
        let others =
            others.filter(|it| !(it.is_gone() || keeps_seats && it.session.player.is_bot()));
        let deadlines = others.map(|other| Some(other.lost()?.deadline));
        let extended = match deadlines.reduce(|one, other| Some(one?.max(other?))) {
            _ if self.level < PRESENCE_LEVEL || room.is_forfeited() => None,
            _ if is_awaited => Some(ctx.now),
            // All who have not left are lost.
            Some(Some(last)) => Some(last),
            Some(None) if keeps_seats => Some(ctx.now.plus_ms(TABLE_ABSENCE_MS)),
            None if waits => Some(ctx.now),
            _ => None,
        };
        match extended {
            None => self.leave_battle(ctx, id, seat, LeaveReason::GraceExpired),
            Some(deadline) if deadline <= ctx.now => {
                if !self.shelve(ctx, id) {
                    self.finish(ctx, id, None);
                }
            }
            Some(deadline) => {
                if let Presence::LostSeat(lost) = &mut room.seat_mut(seat).presence {
                    lost.deadline = deadline;
                    self.due.add(deadline, Due::Grace(id, seat));
                }
            }
        }
    }

    /// Gives a connected session its lost seat back, or another session's if that is allowed. Returns its room and seat
    /// if it can still play there.
    pub(crate) fn take_seat(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        key: &SessionKey,
        session: &Session,
    ) -> Option<(RoomId, Seat)> {
        let (id, seat) = match self.rooms.live_seat(key) {
            Some(own) => own,
            None => self.bind_seat(ctx, key, session)?,
        };
        let room = self.rooms.edit(id)?;
        if room.seat(seat).is_gone() {
            return None;
        }
        if let Some(deadline) = room.seat(seat).lost().map(|lost| lost.deadline) {
            room.seat_mut(seat).presence = Presence::Here;
            let others = room.other_sessions(seat);
            self.due.cancel(deadline, Due::Grace(id, seat));
            ctx.emit(Effect::SeatReconnected { room: id, seat, player: key.player, others });
            self.end_pause(ctx, (id, seat));
            self.end_hold(ctx, (id, seat));
        }
        Some((id, seat))
    }

    /// Binds a session to another session's lost seat, if that is allowed.
    fn bind_seat(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        key: &SessionKey,
        session: &Session,
    ) -> Option<(RoomId, Seat)> {
        // A seat that no client has had is for whoever may connect as its player.
        let can_reclaim = |lost: &LostSeat, holder: &SessionKey| {
            let is_entitled =
                session.authenticated || lost.is_same_address(session) || holder.is_away();
            !lost.is_sibling(key) && is_entitled
        };
        let (id, seat) = self.newest_lost_seat(key, can_reclaim)?;
        let previous = self.rooms.get(id)?.seat(seat).session.clone();
        if self.level >= TABLES_LEVEL {
            let own_room = self.rooms.modes.get(&id).and_then(|it| it.private_room.clone());
            self.free_for_seat(ctx, key, own_room.as_ref());
        }
        self.rooms.reseat(id, seat, key);
        self.spectators.remove(key);
        let is_inherited = !self.is_awaited(id, seat);
        self.rooms.edit(id)?.seat_mut(seat).bound = is_inherited;
        self.refresh_ticket(&previous);
        self.refresh_ticket(key);
        ctx.emit(Effect::SeatBound { room: id, seat, session: key.clone() });
        Some((id, seat))
    }

    /// Returns the battle that a session is unknowingly in or would be put into: the one it was bound to or, if the
    /// client chose no session id, one whose seat was lost from the same IP address.
    pub(crate) fn inherited_seat(
        &self,
        key: &SessionKey,
        session: &Session,
    ) -> Option<(RoomId, Seat)> {
        match self.rooms.live_seat(key) {
            Some((id, seat)) => {
                let bound = self.rooms.get(id).is_some_and(|room| room.seat(seat).bound);
                bound.then_some((id, seat))
            }
            None if !session.client_chose_id => self
                .newest_lost_seat(key, |lost, _| {
                    !lost.is_sibling(key) && lost.is_same_address(session)
                })
                .filter(|(id, seat)| !self.is_awaited(*id, *seat)),
            None => None,
        }
    }

    /// Returns the newest live room in which this player has a lost seat that `allows` accepts.
    fn newest_lost_seat(
        &self,
        key: &SessionKey,
        allows: impl Fn(&LostSeat, &SessionKey) -> bool,
    ) -> Option<(RoomId, Seat)> {
        let mut newest = None;
        for (id, room) in self.rooms.live_of_player(key.player) {
            for seat in room.seats.seats() {
                let state = room.seat(seat);
                if state.session.player == key.player
                    && state.lost().is_some_and(|lost| allows(lost, &state.session))
                    && newest.is_none_or(|(order, _, _)| order < room.order)
                {
                    newest = Some((room.order, id, seat));
                }
            }
        }
        newest.map(|(_, id, seat)| (id, seat))
    }
}
