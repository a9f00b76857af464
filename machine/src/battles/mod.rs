//! The replicated part of a battle: its inputs, numbered consecutively from 1, and one recorded end. With up to two
//! seats, a `Leave` or a `Surrender` is the last input, because engines end the battle there. With more, the engine decides
//! whether the others play on.

pub(crate) mod clocks;
pub(crate) mod commands;
pub(crate) mod coordinators;
pub(crate) mod input;
pub(crate) mod outcome;
pub(crate) mod presence;
pub(crate) mod rooms;
pub(crate) mod spectators;
pub(crate) mod version;
pub(crate) mod view;
pub(crate) mod witnesses;

use std::sync::Arc;

use self::input::{Digest, Input, LeaveReason, NumberedInput};
use self::outcome::{ABORTED, BattleResult, EXPIRED, Outcome};
use self::presence::Presence;
use self::rooms::{Room, RoomEnd};
use self::witnesses::AddedReading;
use crate::backend;
use crate::clock::LogTime;
use crate::codec::Added;
use crate::correspondence::CorrespondenceWriter;
use crate::due::Due;
use crate::effect::Effect;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::levels::{OWNER_LEVEL, PRESENCE_LEVEL, REMATCH_LEVEL, RESULTS_LEVEL, TABLES_LEVEL};
use crate::limits::{
    ENDED_ROOM_LINGER_MS, INPUTS_MAX, LEFT_ROOM_LINGER_MS, ROOM_AGE_MAX_MS, for_seats,
};
use crate::private_rooms::PrivateRoomChanged;
use crate::queues::BattleMode;
use crate::ratings::{self, EndedBattle};
use crate::rejection::Rejection;
use crate::results::ResultsView;
use crate::results::status::SeatStatus;
use crate::scripted::StepRecord;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};
use crate::webhooks::WebhookEvent;

impl Room {
    /// Returns whether the battle can go on after a player has left.
    pub(crate) fn outlasts_leavers(&self) -> bool {
        self.seats.count() > 2
    }

    pub(crate) fn inputs_max(&self) -> usize {
        for_seats(INPUTS_MAX as usize, self.seats.count())
    }

    fn has_leaver_ended_it(&self) -> bool {
        !self.outlasts_leavers() && self.seats.iter().any(|seat| seat.is_gone())
    }

    /// Returns whether this seat's player has left or surrendered. It reads all inputs.
    pub(crate) fn has_left(&self, seat: Seat) -> bool {
        let is_own = |input: &Input| matches!(input, Input::Leave(by, _) | Input::Surrender(by) if *by == seat);
        self.inputs.iter().any(|it| is_own(&it.input))
    }

    /// Returns whether a player has ended the battle by leaving, in which case it only waits for its end to be recorded.
    pub(crate) fn is_forfeited(&self) -> bool {
        match self.inputs.last().map(|last| &last.input) {
            Some(Input::Surrender(_)) if !self.outlasts_leavers() => true,
            Some(Input::Leave(_, LeaveReason::Erased) | Input::FinalResult { .. }) => true,
            _ => self.has_leaver_ended_it(),
        }
    }

    /// Returns whether the battle was restored after it had ended, and has been rated then.
    pub(crate) fn has_final_result(&self) -> bool {
        self.inputs.last().is_some_and(|last| matches!(last.input, Input::FinalResult { .. }))
    }

    pub(crate) fn is_ready(&self, seat: Seat) -> bool {
        self.inputs.iter().any(|numbered| numbered.input == Input::Ready(seat))
    }

    /// Returns whether the battle is aborted if this player leaves, because another one is not ready. One of two players
    /// who is not ready either loses.
    pub(crate) fn is_aborted_without(&self, seat: Seat) -> bool {
        let is_waiting = match self.outlasts_leavers() {
            true => self.seats.seats().any(|it| !self.is_ready(it)),
            false => self.is_ready(seat) && self.seats.others(seat).any(|it| !self.is_ready(it)),
        };
        is_waiting && !self.is_forfeited()
    }
}

impl Machine {
    /// Marks a player as having left permanently. No input is appended once the battle is forfeited.
    pub(crate) fn leave_battle(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        seat: Seat,
        reason: LeaveReason,
    ) {
        let Some(room) = self.rooms.get(id).filter(|room| room.is_live()) else { return };
        if room.seat(seat).is_gone() || room.outlasts_leavers() && room.has_left(seat) {
            return;
        }
        self.note_leaver(ctx, id, seat);
        // A ban or an erasure has another status, and forfeits the battle as usual.
        if self.awaits_return(room, seat)
            && ResultsView::new(ctx.records).statuses(id)[seat] == Some(SeatStatus::Left)
        {
            return self.finish(ctx, id, None);
        }
        if self.level >= PRESENCE_LEVEL && room.is_aborted_without(seat) {
            return self.finish(ctx, id, None);
        }
        let is_open = !room.is_forfeited();
        let left = self.give_up_seat(id, seat, reason);
        if is_open {
            // If the battle is at its input limit, this aborts it, so it ends either way.
            let _ = self.append(ctx, id, Input::Leave(seat, reason));
        }
        left.into_iter().for_each(|effect| ctx.emit(effect));
    }

    /// Marks a seat as gone. If others may play on, its session is free at once, and the effect has to follow the input.
    /// The session in such a correspondence battle can leave anyway, and may come back to watch.
    pub(crate) fn give_up_seat(
        &mut self,
        id: RoomId,
        seat: Seat,
        reason: LeaveReason,
    ) -> Option<Effect> {
        let room =
            self.rooms.edit(id).filter(|it| !(it.outlasts_leavers() && it.is_correspondence()))?;
        let previous = std::mem::replace(&mut room.seat_mut(seat).presence, Presence::Gone(reason));
        if let Presence::LostSeat(lost) = previous {
            self.due.cancel(lost.deadline, Due::Grace(id, seat));
        }
        let session = room.outlasts_leavers().then(|| room.seat(seat).session.clone())?;
        self.rooms.reseat(id, seat, &SessionKey::away(session.player));
        self.refresh_tickets_of(session.player);
        Some(Effect::SeatLeft { room: id, seat, session })
    }

    /// Ends the battles that would go on without a player who is being erased.
    pub(crate) fn end_battles_naming(&mut self, ctx: &mut ApplyContext<'_>, player: PlayerId) {
        for id in self.rooms.ids_of_player(player) {
            let Some(room) = self.rooms.get(id).filter(|room| room.is_live()) else { continue };
            let seat = room.seats.find(|it| it.session.player == player);
            if let Some(seat) = seat.filter(|_| room.outlasts_leavers() && !room.is_forfeited()) {
                let _ = self.append(ctx, id, Input::Leave(seat, LeaveReason::Erased));
            }
        }
    }

    /// Records a battle's end and releases its players. `None` aborts the battle.
    pub(crate) fn finish(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        result: Option<(Outcome, Digest)>,
    ) {
        self.record_end(ctx, id, result, None);
    }

    /// Aborts a battle that has exceeded the maximum age.
    pub(crate) fn abort_expired(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId) {
        self.record_end(ctx, id, None, Some(EXPIRED.into()));
    }

    /// Postpones the removal of an ended room, so that a disconnected player can still learn the result.
    pub(crate) fn keep_ended_room(&mut self, id: RoomId, until: LogTime) {
        if self.level >= PRESENCE_LEVEL
            && let Some(end) = self.rooms.edit(id).and_then(|room| room.end.as_mut())
            && end.remove_at < until
        {
            self.due.cancel(end.remove_at, Due::RoomRemoval(id));
            end.remove_at = until;
            self.due.add(until, Due::RoomRemoval(id));
        }
    }

    /// Like `finish`, with the reason that players are told later if the outcome does not have it.
    pub(crate) fn record_end(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        result: Option<(Outcome, Digest)>,
        reason: Option<Arc<str>>,
    ) {
        let Some(room) = self.rooms.get(id).filter(|room| room.is_live()) else { return };
        for seat in room.seats.seats() {
            if let Some(lost) = room.seat(seat).lost() {
                self.due.cancel(lost.deadline, Due::Grace(id, seat));
            }
        }
        self.due.cancel(room.setup.at.plus_ms(ROOM_AGE_MAX_MS), Due::RoomAge(id));
        let ended_early = result.is_none() || room.has_leaver_ended_it();
        let linger_ms = if ended_early { LEFT_ROOM_LINGER_MS } else { ENDED_ROOM_LINGER_MS };
        let remove_at = ctx.now.plus_ms(linger_ms);
        let last_grace = room.seats.iter().filter_map(|seat| Some(seat.lost()?.deadline)).max();
        let outcome = result.map(|(outcome, _)| outcome);
        let too_old = outcome.is_none() && reason.as_deref() == Some(EXPIRED);
        let has_left = outcome.is_some_and(|outcome| outcome.is_disconnect(&room.inputs));
        let reason = reason.or_else(|| has_left.then(|| "disconnect".into()));
        let (setup, told) = (Arc::clone(&room.setup), BattleResult { outcome, reason });
        let sessions = room.sessions();
        let is_named = self.level >= RESULTS_LEVEL && setup.pack.is_scripted() && outcome.is_none();
        let abort_reason = is_named.then(|| told.reason.clone().unwrap_or_else(|| ABORTED.into()));
        self.rooms.end(id, RoomEnd { result, at: ctx.now, remove_at });
        self.due.add(remove_at, Due::RoomRemoval(id));
        let unrated = self.record_result(ctx, id, &told);
        self.push_webhook(ctx, id, WebhookEvent::Ended(told.clone()));
        if self.level >= RESULTS_LEVEL {
            backend::end(ctx.records, id, ctx.now);
        }
        if setup.reports_at_end() {
            self.open_report(ctx, id, &setup);
        }
        if setup.clocks.is_correspondence() {
            CorrespondenceWriter(ctx.records).end(id, (told, ctx.wall), ctx.now);
            ctx.emit(Effect::CorrespondenceChanged { players: setup.player_ids() });
        } else if let Some(until) = last_grace {
            self.keep_ended_room(id, until);
        }
        let private_room = self.apply_result(ctx, id, outcome);
        unrated.into_iter().for_each(|result| result.add_ratings(ctx));
        for session in &sessions {
            self.renew_tickets_of(ctx.records, session.player);
        }
        ctx.emit(Effect::BattleEnded {
            room: id,
            outcome,
            digest: result.map(|(_, digest)| digest),
            sessions,
            private_room,
        });
        self.close_report(ctx, id, result, too_old);
        if let Some(reason) = abort_reason {
            Self::set_report_reason(ctx, id, reason);
        }
        self.resume_erasures(ctx, &setup);
    }

    /// Applies a battle's end to its players: updates their ratings and last opponents, or returns their private room
    /// to the waiting stage.
    fn apply_result(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        outcome: Option<Outcome>,
    ) -> Option<PrivateRoomChanged> {
        let BattleMode { rule_set, rating, private_room, sides, end_sides, audience, .. } =
            self.rooms.modes.get(&id).cloned()?;
        if let Some(code) = private_room {
            return self.end_private_battle(ctx, &code, id, outcome);
        }
        let room = self.rooms.get(id).filter(|it| !it.has_final_result())?;
        let players = room.setup.player_ids();
        // A correspondence battle may end at any time, and must not replace the live one that can still have a rematch.
        let has_rematches = self.level >= REMATCH_LEVEL;
        // One who has left may be in another battle by now.
        let is_complete = !room.outlasts_leavers() || !room.seats.iter().any(|it| it.is_gone());
        if is_complete && !(has_rematches && room.is_correspondence()) {
            let rematch = has_rematches.then(|| {
                self.again(ctx.records, id, (&players, &sides), rule_set.clone(), false)
                    .with_options(&room.setup)
            });
            self.last_opponents.record(&players, ctx.now, rematch.as_ref());
        }
        if let (Some(outcome), Some(system)) = (outcome.filter(Outcome::is_decided), rating) {
            let (at, has_external_database) = (ctx.wall, self.uses_external_database());
            let record = ResultsView::new(ctx.records).get(id);
            let status = |seat: Seat| record.as_ref()?.seats.get(seat)?.status;
            let ended = EndedBattle {
                has_stayed: players.map_seats(|seat| {
                    status(seat) == Some(SeatStatus::Played) || end_sides.excused.contains(&seat)
                }),
                room: id,
                rule_set: &rule_set,
                system,
                players,
                sides: if end_sides.drawn.0.is_empty() { &sides } else { &end_sides.drawn },
                is_unlisted: audience.is_some_and(|it| !it.lists_report()),
                rates_against_sides: self.level >= TABLES_LEVEL,
                outcome,
                at,
                has_external_database,
            };
            ratings::RatingsWriter(ctx.records).rate(&ended);
        }
        None
    }

    /// Appends an input and returns its number. Exceeding the input limit aborts the battle.
    pub(crate) fn append(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        input: Input,
    ) -> Result<u32, Rejection> {
        self.append_step(ctx, id, input, None, Added(None))
    }

    /// Like `append`, with what is stored with the input.
    pub(crate) fn append_step(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        input: Input,
        record: Option<StepRecord>,
        reading: AddedReading,
    ) -> Result<u32, Rejection> {
        let room = self.rooms.edit(id).ok_or(Rejection::RoomUnknown)?;
        if room.inputs.len() >= room.inputs_max() {
            self.finish(ctx, id, None);
            return Err(Rejection::InputsFull);
        }
        let number = room.last_number() + 1;
        let is_upgraded = room.setup.pack.is_scripted()
            && self.level >= OWNER_LEVEL
            && *room.setup.level < OWNER_LEVEL;
        let step =
            Added(record.or_else(|| is_upgraded.then_some(StepRecord::NoStep)).map(Arc::new));
        let input = NumberedInput { number, at: ctx.now, wall: ctx.wall, input, step, reading };
        room.push(input.clone());
        ctx.emit(Effect::InputAppended { room: id, input });
        Ok(number)
    }
}
