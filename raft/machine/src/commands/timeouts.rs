//! Ends a battle with what only a replica knows: who has lost on time, and which sides the rules have drawn.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::battles::battle_after;
use super::{AbortBattle, CommandHandler, EndBattle, EndBattleWithReason};
use crate::applied::Done;
use crate::levels::EPOCH_LEVEL;
use crate::rejection::Rejection;
use crate::results::{ResultsWriter, SeatStatus};
use crate::seating::Sides;
use crate::seats::PerSeat;
use crate::state::{ApplyContext, Machine};

/// The end of a battle, with details for its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndWithDetails {
    /// The underlying command.
    pub end: Result<EndBattle, AbortBattle>,
    /// The rules' own reason, as in [`EndBattleWithReason`].
    pub reason: Option<Arc<str>>,
    /// For each seat, whether its player has lost on time.
    pub timed_out: PerSeat<bool>,
    /// The sides that the rules have drawn, which replace those of the rule set in the ratings.
    pub sides: Sides,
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
        if !self.sides.fit() {
            return Err(Rejection::InputInvalid);
        }
        if let Some(mode) = machine.rooms.modes.get_mut(&room) {
            mode.drawn_sides.0.clone_from(&self.sides);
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
