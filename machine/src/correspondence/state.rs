//! Correspondence battles, from feature level 11 on. Such a battle is an ordinary room with two differences:
//!
//! * **A seat can be vacant** for any length of time. It then belongs to an *away session*, an id of its player that no
//!   client can open. Closing a session vacates its seat, and any authenticated session of the player may take it.
//! * **An idle room leaves memory.** Once all seats are vacant and a replica has recorded whose turn it is, the room
//!   moves to the records (`correspondence/mod.rs`). It is loaded when a player opens it or its deadline passes.
//!
//! A ticket for such a battle belongs to an away session too, so it waits while its player is offline. An invitation is
//! a ticket that is never paired by a search, but only with the player who names it.

use std::sync::Arc;

use super::{CorrespondenceRow, CorrespondenceView, CorrespondenceWriter, StoredRoom, Turn};
use crate::battles::input::{Input, LeaveReason};
use crate::battles::presence::{Presence, SeatState};
use crate::battles::rooms::{Room, RoomEnd};
use crate::clock::LogTime;
use crate::codec::Added;
use crate::due::{Due, NEVER};
use crate::effect::Effect;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::limits::{
    CORRESPONDENCE_IDLE_MAX_MS, CORRESPONDENCE_LINGER_MS, CORRESPONDENCE_MAX,
    CORRESPONDENCE_PER_PLAYER_MAX, CORRESPONDENCE_WOKEN_MAX, ENDED_CORRESPONDENCE_MS,
    ENDED_ROOM_LINGER_MS, ROOMS_MAX, WAKE_INTERVAL_MS,
};
use crate::queues::QueueConfig;
use crate::records::{Counter, Records, counter_key, number};
use crate::rejection::Rejection;
use crate::reports::ReportReader as _;
use crate::scripted::checkpoints::{self, Checkpoint};
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Checks that a player may have one more battle or ticket.
    pub fn check_game_limit(
        &self,
        records: &dyn Records,
        player: PlayerId,
    ) -> Result<(), Rejection> {
        let view = CorrespondenceView::new(records);
        let tickets = self.queue.of_player(player).filter(|(key, _)| key.is_away()).count();
        let is_full = view.running_of(player).len() + tickets >= CORRESPONDENCE_PER_PLAYER_MAX
            || view.running() >= CORRESPONDENCE_MAX;
        if is_full { Err(Rejection::CorrespondenceFull) } else { Ok(()) }
    }

    /// Returns the row of a room that has none yet.
    pub(super) fn new_correspondence_row(
        &self,
        ctx: &ApplyContext<'_>,
        id: RoomId,
    ) -> Option<CorrespondenceRow> {
        let (setup, mode) = (&self.rooms.get(id)?.setup, self.rooms.modes.get(&id));
        Some(CorrespondenceRow {
            players: setup.player_ids(),
            names: setup.players.each_ref().map(|seat| Arc::clone(&seat.name)),
            rule_set: mode.map_or_else(|| QueueConfig::casual().rule_set, |it| it.rule_set.clone()),
            pack: setup.pack.clone(),
            started: setup.wall,
            turn: Turn::default(),
            moved_at: ctx.now,
            end: None,
            due: None,
            holidays: Added::default(),
            sides: Added(
                mode.filter(|it| it.origin.is_some())
                    .map(|it| it.sides.0.clone())
                    .unwrap_or_default(),
            ),
            audience: mode.map(|it| it.audience).unwrap_or_default(),
            news: Added::default(),
        })
    }

    /// Starts the battle of a new room, without waiting for its players.
    pub(crate) fn start_correspondence(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId) {
        let Some(battle) = self.new_correspondence_row(ctx, id) else { return };
        CorrespondenceWriter(ctx.records).insert(id, &battle);
        for seat in battle.players.seats() {
            if self.rooms.get(id).is_some_and(|room| room.seat(seat).session.is_away()) {
                self.vacate(ctx, id, seat);
            }
            let _ = self.append(ctx, id, Input::Ready(seat));
        }
        for (seat, player) in battle.players.entries() {
            let until = CorrespondenceView::new(ctx.records).holiday(*player);
            if let Some(until) = until.filter(|until| *until > ctx.now) {
                self.apply_holiday(ctx, (id, seat), until);
            }
        }
        ctx.emit(Effect::CorrespondenceChanged { players: battle.players });
    }

    /// Stops a seat's clocks in a loaded battle until this time. The current time starts them again.
    pub(crate) fn apply_holiday(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (id, seat): (RoomId, Seat),
        until: LogTime,
    ) {
        let Some(mut battle) = CorrespondenceView::new(ctx.records).get(id) else { return };
        battle.holidays[seat] = until;
        CorrespondenceWriter(ctx.records).put(id, &battle);
        // At the input limit, this aborts the battle.
        let _ = self.append(ctx, id, Input::Holiday { seat, ms: until.ms_since(ctx.now) });
    }

    /// Returns a seat to its player's away session.
    pub(crate) fn vacate(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, seat: Seat) {
        let Some(session) = self.rooms.get(id).map(|room| room.seat(seat).session.clone()) else {
            return;
        };
        self.rooms.reseat(id, seat, &SessionKey::away(session.player));
        self.keep_loaded(id, seat, ctx.now.plus_ms(CORRESPONDENCE_LINGER_MS));
        if !session.is_away() {
            self.refresh_ticket(&session);
            ctx.emit(Effect::GameSeat { room: id, session, is_taken: false });
        }
    }

    /// Sets the time at which a vacant seat next tries to store its room.
    fn keep_loaded(&mut self, id: RoomId, seat: Seat, until: LogTime) {
        if self.set_presence(id, seat, Presence::vacant(until)) {
            self.due.add(until, Due::Grace(id, seat));
        }
    }

    /// Changes the presence of a live room's seat, unless its player has left. Returns whether it was changed.
    fn set_presence(&mut self, id: RoomId, seat: Seat, presence: Presence) -> bool {
        let room = self.rooms.edit(id).filter(|room| room.is_live() && !room.seat(seat).is_gone());
        let Some(room) = room else { return false };
        let before = std::mem::replace(&mut room.seat_mut(seat).presence, presence);
        if let Presence::LostSeat(lost) = before {
            self.due.cancel(lost.deadline, Due::Grace(id, seat));
        }
        true
    }

    /// Vacates a session's seat if it is in a running correspondence battle.
    pub(crate) fn leave_correspondence(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
    ) {
        if let Some((id, seat)) = self.rooms.live_seat(session)
            && self.rooms.get(id).is_some_and(Room::is_correspondence)
        {
            self.vacate(ctx, id, seat);
        }
    }

    /// Loads a battle if it is idle. `taker` takes the given seat, from whichever session has it.
    pub(crate) fn open_correspondence(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        taker: Option<(&SessionKey, Seat)>,
    ) {
        let was_idle = self.load_room(ctx, id);
        if let Some((session, seat)) = taker {
            if self.rooms.get(id).is_some_and(|room| room.seat(seat).session != *session) {
                self.vacate(ctx, id, seat);
            }
            self.rooms.make_newest(id);
            self.rooms.reseat(id, seat, session);
            self.set_presence(id, seat, Presence::Here);
            self.keep_ended_room(id, ctx.now.plus_ms(ENDED_ROOM_LINGER_MS));
            self.spectators.remove(session);
        }
        if was_idle && let Some(coordinator) = self.assign_coordinator(id) {
            ctx.emit(Effect::CoordinatorMoved { room: id, coordinator });
        }
        if let Some((session, _)) = taker {
            ctx.emit(Effect::GameSeat { room: id, session: session.clone(), is_taken: true });
        }
    }

    /// Moves an idle room into memory, with all seats vacant. Returns whether it was idle.
    fn load_room(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId) -> bool {
        let Some(stored) = CorrespondenceWriter(ctx.records).take(id) else { return false };
        let StoredRoom { setup, inputs, mode, end, checkpoint } = stored;
        if let Some(Checkpoint { after, bytes }) = checkpoint {
            checkpoints::put(ctx.records, id, after, &bytes);
        }
        let seats = setup.players.each_ref().map(|it| SeatState::new(SessionKey::away(it.player)));
        let remove_at = ctx.now.plus_ms(ENDED_ROOM_LINGER_MS);
        let end = end.map(|(result, at)| RoomEnd { result, at, remove_at });
        if end.is_some() {
            self.due.add(remove_at, Due::RoomRemoval(id));
        }
        let vacant = seats.seats();
        let room = Room {
            order: 0,
            setup,
            inputs,
            coordinator: ctx.request.node,
            seats,
            end,
            step_bytes: 0,
        };
        self.rooms.insert(id, room, mode);
        for seat in vacant {
            self.keep_loaded(id, seat, ctx.now.plus_ms(CORRESPONDENCE_LINGER_MS));
        }
        true
    }

    /// Handles the deadline of a vacant seat: removes the room from memory, unless something still needs it there.
    pub(crate) fn expire_vacancy(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId, seat: Seat) {
        let Some(room) = self.rooms.get(id) else { return };
        let later = ctx.now.plus_ms(CORRESPONDENCE_LINGER_MS);
        let deadline = |other: Seat| room.seat(other).lost().map(|lost| lost.deadline);
        let decides = |other| deadline(other).is_none_or(|it| it > ctx.now && it != NEVER);
        if room.seats.others(seat).any(decides) {
            // Another seat decides: it is occupied, or has a later deadline.
            return self.keep_loaded(id, seat, NEVER);
        }
        let turn = CorrespondenceView::new(ctx.records)
            .get(id)
            .map(|battle| battle.turn)
            .unwrap_or_default();
        if turn.after != room.last_number()
            || turn.deadline.is_some_and(|deadline| deadline <= later)
            || self.spectators.watch(id)
        {
            return self.keep_loaded(id, seat, later);
        }
        for other in room.seats.others(seat) {
            deadline(other).into_iter().for_each(|at| self.due.cancel(at, Due::Grace(id, other)));
        }
        self.remove_room(ctx, id);
    }

    /// Writes a room that is leaving memory to the records.
    pub(crate) fn store_room(&self, ctx: &mut ApplyContext<'_>, id: RoomId) {
        let (Some(room), Some(battle)) =
            (self.rooms.get(id), CorrespondenceView::new(ctx.records).get(id))
        else {
            return;
        };
        let due = match &room.end {
            Some(end) => end.at.plus_ms(ENDED_CORRESPONDENCE_MS),
            None => battle.turn.deadline.unwrap_or_else(|| self.closes_at(&battle)),
        };
        let stored = StoredRoom {
            setup: Arc::clone(&room.setup),
            inputs: room.inputs.clone(),
            mode: self.rooms.modes.get(&id).cloned(),
            end: room.end.as_ref().map(|end| (end.result, end.at)),
            checkpoint: Checkpoint::load(ctx.records, id),
        };
        CorrespondenceWriter(ctx.records).store(id, battle, &stored, due);
    }

    /// Returns the time at which a battle without clocks is closed unless a player moves.
    fn closes_at(&self, battle: &CorrespondenceRow) -> LogTime {
        let since = battle.holidays.iter().copied().fold(battle.moved_at, LogTime::max);
        since.plus_ms(CORRESPONDENCE_IDLE_MAX_MS).max(self.restored_until.unwrap_or_default())
    }

    /// Returns the time by which this seat has to move, or else times out or has the battle closed. For a seat that is not
    /// on turn, it is the first such time of the others.
    pub fn correspondence_deadline(&self, battle: &CorrespondenceRow, seat: Seat) -> LogTime {
        let deadline = battle.turn.deadline_of(seat).unwrap_or_else(|| self.closes_at(battle));
        deadline.max(self.restored_until.unwrap_or_default())
    }

    /// Returns the time at which [`Self::wake_correspondence`] has work.
    pub(crate) fn next_game_due(&self, records: &dyn Records) -> Option<LogTime> {
        let (due, _) = CorrespondenceView::new(records).by_due().next()?;
        (self.rooms.len() < ROOMS_MAX).then(|| due.max(LogTime(records.counter(Counter::NextWake))))
    }

    /// Loads, closes or deletes a few idle battles that are due. The replica of a loaded one then handles its timeout.
    pub(crate) fn wake_correspondence(&mut self, ctx: &mut ApplyContext<'_>) {
        if self.next_game_due(ctx.records).is_none_or(|at| at > ctx.now) {
            return;
        }
        let mut loaded = 0;
        let due =
            CorrespondenceView::new(ctx.records).by_due().take_while(|(at, _)| *at <= ctx.now);
        for (_, id) in due.take(CORRESPONDENCE_WOKEN_MAX).collect::<Vec<_>>() {
            let Some(battle) = CorrespondenceView::new(ctx.records).get(id) else { continue };
            if battle.end.is_some() {
                CorrespondenceWriter(ctx.records).remove_ended(id);
            } else if battle.turn.deadline.is_none() && self.closes_at(&battle) <= ctx.now {
                self.load_room(ctx, id);
                self.abort_expired(ctx, id);
            } else {
                self.open_correspondence(ctx, id, None);
                loaded += 1;
            }
        }
        let next = ctx.now.plus_ms(loaded * WAKE_INTERVAL_MS);
        ctx.records.set(counter_key(Counter::NextWake), Some(number(next.0)));
    }

    /// Makes a player lose all their running correspondence battles.
    pub(crate) fn forfeit_correspondence(&mut self, ctx: &mut ApplyContext<'_>, player: PlayerId) {
        for id in CorrespondenceView::new(ctx.records).running_of(player) {
            self.open_correspondence(ctx, id, None);
            let room = self.rooms.get(id);
            if let Some(seat) = room.and_then(|room| room.seat_of(&SessionKey::away(player))) {
                self.leave_battle(ctx, id, seat, LeaveReason::Disconnected);
            }
        }
    }
}
