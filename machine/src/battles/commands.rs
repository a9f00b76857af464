//! Commands that players and replicas send about a battle.
//!
//! Only the engines, which run outside the state machine, interpret inputs. A command computed from a battle's state
//! therefore names the last input that it saw, and is rejected (`StaleInput`) if another has been appended since. The
//! first recorded end wins, whichever replica computed it.
//!
//! A `Leave` or a `Surrender` of one of two players is the last input. Later ones are rejected (`BattleOver`). Otherwise an opponent
//! could keep the battle open, by making every `EndBattle` stale with a new input.
//!
//! Of the commands that end a battle, a replica proposes the shortest one that says all it knows. Each of them leads to
//! [`Machine::record_end`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::input::{Digest, Input, LeaveReason};
use super::outcome::{EndReason, Outcome};
use super::rooms::Room;
use super::witnesses::{AddedReading, Reading};
use crate::applied::{Abandoned, Done, Numbered};
use crate::clock::LogTime;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::ids::{RoomId, SessionKey, SocketId};
use crate::levels::{EPOCH_LEVEL, PACKS_LEVEL, PRESENCE_LEVEL, RESULTS_LEVEL, SCRIPTED_LEVEL};
use crate::limits::{
    ANIMATION_TEXT_MAX, END_REASON_BYTES_MAX, FAILURE_BYTES_MAX, SELECTION_BYTES_MAX, truncated,
};
use crate::rejection::Rejection;
use crate::reports::{RULES_FAILED, ReportId, ReportReader as _, ReportsWriter};
use crate::results::ResultsWriter;
use crate::results::status::SeatStatus;
use crate::seats::{PerSeat, Seat};
use crate::starts::seating::EndSides;
use crate::state::{ApplyContext, Machine};

/// Forfeits the battle of a disconnected session of the same player, before this session queues (see `battles/presence.rs`).
/// This applies if the session took over the seat but has sent no input. For a client without its own session id, it
/// also applies to a seat that is in its grace period and had the same IP address. The reply names the battle, if there
/// is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonBattle {
    /// The session.
    pub session: SessionKey,
    /// The socket that sent the request.
    pub socket: SocketId,
}

impl CommandHandler for AbandonBattle {
    const POSITION: u32 = 10;
    const KIND: u8 = 10;
    const LEVEL: u32 = 1;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Abandoned, Rejection> {
        let older = || machine.sessions.older.find(&self.session, &self.socket);
        let current = machine.sessions.by_socket(&self.session, &self.socket);
        let session = current.or_else(older).ok_or(Rejection::NotConnected)?;
        let found = machine.inherited_seat(&self.session, session);
        if let Some((id, seat)) = found {
            machine.leave_battle(ctx, id, seat, LeaveReason::QueuedAgain);
        }
        Ok(Abandoned { room: found.map(|(id, _)| id) })
    }
}

impl fmt::Display for AbandonBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "abandon-battle {} socket={}", self.session, self.socket)
    }
}

/// Appends a player's input to their battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendInput {
    /// The sender. The seat in the input must be this session's.
    pub session: SessionKey,
    /// The battle's room.
    pub room: RoomId,
    /// `Ready`, `Select`, `Surrender`, `StartAnimation` or `EndAnimation`.
    pub input: Input,
    /// The sender's stopwatch, for a `Select`.
    pub reading: AddedReading,
}

impl CommandHandler for AppendInput {
    const POSITION: u32 = 11;
    const KIND: u8 = 11;
    const LEVEL: u32 = 1;

    /// Older builds cannot decode `Input::Surrender`.
    fn required_level(&self) -> u32 {
        let gives_up = matches!(self.input, Input::Surrender(_));
        Reading::level(self.reading, if gives_up { PRESENCE_LEVEL } else { Self::LEVEL })
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Numbered, Rejection> {
        let room = live_battle(machine, self.room)?;
        let seat = seat_of_sender(room, &self.session, &self.input)?;
        if room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        // A choice that was under way during the upgrade has to go to the owner.
        if matches!(self.input, Input::Select(..)) && machine.has_owner(&room.setup) {
            return Err(Rejection::StaleInput);
        }
        let gives_up = self.input == Input::Surrender(seat);
        let outlasts = gives_up && room.outlasts_leavers();
        if outlasts && room.has_left(seat) {
            return Err(Rejection::BattleOver);
        }
        if gives_up && room.is_aborted_without(seat) {
            machine.note_status(ctx, (self.room, seat), SeatStatus::Surrendered);
            machine.finish(ctx, self.room, None);
            return Ok(Numbered { room: self.room, number: 0 });
        }
        if let Some(room) = machine.rooms.edit(self.room) {
            room.seat_mut(seat).bound = false;
        }
        let number = machine.append_step(ctx, self.room, self.input.clone(), None, self.reading)?;
        if outlasts
            && let Some(left) = machine.give_up_seat(self.room, seat, LeaveReason::Disconnected)
        {
            ctx.emit(left);
        }
        Ok(Numbered { room: self.room, number })
    }
}

impl fmt::Display for AppendInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "append-input {} room={} {}", self.session, self.room, self.input)?;
        self.reading.iter().try_for_each(|it| write!(f, " {it}"))
    }
}

/// Returns the session's seat, if it may send this input.
pub(crate) fn seat_of_sender(
    room: &Room,
    session: &SessionKey,
    input: &Input,
) -> Result<Seat, Rejection> {
    let seat = room.seat_of(session).ok_or(Rejection::NotSeated)?;
    if matches!(input, Input::StartAnimation { owner, .. } if room.seats.get(*owner).is_none()) {
        return Err(Rejection::InputInvalid);
    }
    if sender(input)? == seat { Ok(seat) } else { Err(Rejection::NotSeated) }
}

/// Returns the sender's seat, or rejects an input that a player may not send.
fn sender(input: &Input) -> Result<Seat, Rejection> {
    match input {
        Input::Ready(by) | Input::Surrender(by) | Input::EndAnimation { by, .. } => Ok(*by),
        Input::Select(by, selection) if selection.len() <= SELECTION_BYTES_MAX => Ok(*by),
        Input::StartAnimation { by, source, .. } if source.len() <= ANIMATION_TEXT_MAX => Ok(*by),
        _ => Err(Rejection::InputInvalid),
    }
}

/// Appends a tick because the engine's next deadline (`wake_at`) has passed. Applied only if `after` is still the last
/// input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TickBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
    /// Set once the witnesses have confirmed the deadline.
    pub reading: AddedReading,
}

impl CommandHandler for TickBattle {
    const POSITION: u32 = 12;
    const KIND: u8 = 12;
    const LEVEL: u32 = 1;

    fn required_level(&self) -> u32 {
        Reading::level(self.reading, Self::LEVEL)
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = battle_after(machine, self.room, self.after)?;
        if room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        match extension_after_restore(machine, room, ctx.now) {
            Some(extension) => machine.append(ctx, self.room, extension)?,
            None => machine.append_step(ctx, self.room, Input::Tick, None, self.reading)?,
        };
        Ok(Done)
    }
}

/// Returns the input that replaces a timeout while a restore has suspended them.
pub(crate) fn extension_after_restore(
    machine: &Machine,
    room: &Room,
    now: LogTime,
) -> Option<Input> {
    let until = machine.restored_until.filter(|_| room.is_correspondence())?;
    let ms = u32::try_from(until.ms_since(now)).unwrap_or(u32::MAX);
    Some(Input::ExtendClocks { ms })
}

impl fmt::Display for TickBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tick-battle {} after={}", self.room, self.after)?;
        self.reading.iter().try_for_each(|it| write!(f, " {it}"))
    }
}

/// Publishes a replica's digest of a battle up to one input, for the other replicas to compare with their own. Changes
/// no state, because the state machine cannot tell which replica is correct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the input.
    pub number: u32,
    /// Digest of all events up to that input.
    pub digest: Digest,
    /// Whether the replica was rebuilt from the inputs after a mismatch.
    pub rebuilt: bool,
}

impl CommandHandler for StateDigest {
    const POSITION: u32 = 34;
    const KIND: u8 = 36;
    const LEVEL: u32 = 2;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if live_battle(machine, self.room)?.last_number() < self.number {
            return Err(Rejection::InputInvalid);
        }
        ctx.emit(Effect::DigestReported {
            room: self.room,
            by: ctx.request.node,
            number: self.number,
            digest: self.digest,
            rebuilt: self.rebuilt,
        });
        Ok(Done)
    }
}

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, number, digest, rebuilt } = self;
        write!(f, "state-digest {room} #{number} {digest} rebuilt={rebuilt}")
    }
}

pub(crate) fn live_battle(machine: &Machine, id: RoomId) -> Result<&Room, Rejection> {
    let room = machine.rooms.get(id).ok_or(Rejection::RoomUnknown)?;
    if room.is_live() { Ok(room) } else { Err(Rejection::BattleOver) }
}

/// Returns the battle, if `after` is still its last input.
pub(crate) fn battle_after(machine: &Machine, id: RoomId, after: u32) -> Result<&Room, Rejection> {
    let room = live_battle(machine, id)?;
    if room.last_number() == after { Ok(room) } else { Err(Rejection::StaleInput) }
}

/// Ends a battle with the result that a replica computed. Applied only if `after` is still the last input. The first
/// one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
    /// The standings and the reason.
    pub outcome: Outcome,
    /// Digest of all events of the battle.
    pub digest: Digest,
}

impl CommandHandler for EndBattle {
    const POSITION: u32 = 13;
    const KIND: u8 = 13;
    const LEVEL: u32 = 1;

    /// Older builds cannot decode the newer reasons.
    fn required_level(&self) -> u32 {
        match self.outcome.reason {
            EndReason::Rules => PACKS_LEVEL,
            EndReason::Undecided => RESULTS_LEVEL,
            _ => Self::LEVEL,
        }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        self.check(machine)?;
        machine.finish(ctx, self.room, Some((self.outcome, self.digest)));
        Ok(Done)
    }
}

impl EndBattle {
    /// Checks that the command is not stale, and that its outcome has the battle's seats.
    fn check(&self, machine: &Machine) -> Result<(), Rejection> {
        let seats = battle_after(machine, self.room, self.after)?.setup.players.count();
        if self.outcome.standings().count() == seats {
            Ok(())
        } else {
            Err(Rejection::InputInvalid)
        }
    }
}

impl fmt::Display for EndBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, after, outcome, digest } = self;
        write!(f, "end-battle {room} after={after} {outcome} digest={digest}")
    }
}

/// [`EndBattle`] with the reason that the rules gave. The battle's report keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndBattleWithReason {
    /// The underlying command.
    pub end: EndBattle,
    /// The reason, truncated to [`END_REASON_BYTES_MAX`].
    pub reason: Arc<str>,
}

impl CommandHandler for EndBattleWithReason {
    const POSITION: u32 = 48;
    const KIND: u8 = 49;
    const LEVEL: u32 = SCRIPTED_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let EndBattle { room, outcome, digest, .. } = self.end;
        self.end.check(machine)?;
        let names_nobody = machine
            .rooms
            .get(room)
            .is_none_or(|it| machine.erased_in(ctx.records, &it.setup).is_empty());
        // The reason is free text, which may have the name of an erased player.
        let reason = if names_nobody {
            truncated(&self.reason, END_REASON_BYTES_MAX)
        } else {
            "finished".into()
        };
        machine.record_end(ctx, room, Some((outcome, digest)), Some(Arc::clone(&reason)));
        Machine::set_report_reason(ctx, room, reason);
        Ok(Done)
    }
}

impl fmt::Display for EndBattleWithReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} because {:?}", self.end, truncated(&self.reason, END_REASON_BYTES_MAX))
    }
}

/// Aborts a battle because its setup or an input makes the engine fail. Applied only if `after` is still the last
/// input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
}

impl CommandHandler for AbortBattle {
    const POSITION: u32 = 14;
    const KIND: u8 = 14;
    const LEVEL: u32 = 1;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        battle_after(machine, self.room, self.after)?;
        machine.finish(ctx, self.room, None);
        Ok(Done)
    }
}

impl fmt::Display for AbortBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "abort-battle {} after={}", self.room, self.after)
    }
}

/// Like [`AbortBattle`], for an error in scripted rules. The error is stored in the battle's report, for the rules'
/// author.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailBattle {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the replica had applied.
    pub after: u32,
    /// The error text. It is truncated to [`FAILURE_BYTES_MAX`], and ignored if empty.
    pub why: Arc<str>,
}

impl CommandHandler for FailBattle {
    const POSITION: u32 = 37;
    const KIND: u8 = 38;
    const LEVEL: u32 = PACKS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        battle_after(machine, self.room, self.after)?;
        machine.record_end(ctx, self.room, None, Some(RULES_FAILED.into()));
        if let Some(report) = ctx.records.report_number(ReportId::for_room(self.room)) {
            ReportsWriter(ctx.records)
                .put_failure(report, &truncated(&self.why, FAILURE_BYTES_MAX));
        }
        Ok(Done)
    }
}

impl fmt::Display for FailBattle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = truncated(&self.why, FAILURE_BYTES_MAX);
        write!(f, "fail-battle {} after={} {why:?}", self.room, self.after)
    }
}

/// The end of a battle, with what only a replica knows: who has lost on time, and which sides the rules have drawn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndWithDetails {
    /// The underlying command.
    pub end: Result<EndBattle, AbortBattle>,
    /// The rules' own reason, as in [`EndBattleWithReason`].
    pub reason: Option<Arc<str>>,
    /// For each seat, whether its player has lost on time.
    pub timed_out: PerSeat<bool>,
    /// The sides.
    pub sides: EndSides,
}

impl CommandHandler for EndWithDetails {
    const POSITION: u32 = 94;
    const KIND: u8 = 107;
    const LEVEL: u32 = EPOCH_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = match &self.end {
            Ok(it) => it.check(machine).map(|()| it.room)?,
            Err(it) => battle_after(machine, it.room, it.after).map(|_| it.room)?,
        };
        if !self.sides.drawn.fit() || self.sides.excused.len() > crate::limits::SEATS_MAX {
            return Err(Rejection::InputInvalid);
        }
        if let Some(mode) = machine.rooms.modes.get_mut(&room) {
            mode.end_sides.0.clone_from(&self.sides);
        }
        for (seat, _) in self.timed_out.entries().filter(|(_, it)| **it) {
            ResultsWriter(ctx.records).set_status(room, seat, SeatStatus::TimedOut);
        }
        match (self.end, self.reason.clone()) {
            (Ok(end), Some(reason)) => EndBattleWithReason { end, reason }.apply(machine, ctx),
            (Ok(end), None) => end.apply(machine, ctx),
            (Err(abort), _) => abort.apply(machine, ctx),
        }
    }
}

impl fmt::Display for EndWithDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.end {
            Ok(end) => end.fmt(f)?,
            Err(abort) => abort.fmt(f)?,
        }
        let mut seats = self.timed_out.entries().filter(|(_, it)| **it);
        seats.try_for_each(|(seat, _)| write!(f, " timed-out={seat}"))
    }
}
