//! The commands that end a battle. A replica proposes the shortest one that says all it knows, and each of them leads to
//! `record_end` in `state/battles.rs`.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::battles::battle_after;
use crate::applied::Done;
use crate::ids::RoomId;
use crate::input::Digest;
use crate::levels::{EPOCH_LEVEL, PACKS_LEVEL, RESULTS_LEVEL, SCRIPTED_LEVEL};
use crate::limits::{END_REASON_BYTES_MAX, FAILURE_BYTES_MAX, truncated};
use crate::outcome::{EndReason, Outcome};
use crate::rejection::Rejection;
use crate::reports::{RULES_FAILED, ReportId, ReportReader as _, ReportsWriter};
use crate::results::{ResultsWriter, SeatStatus};
use crate::seating::EndSides;
use crate::seats::PerSeat;
use crate::state::{ApplyContext, Machine};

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
