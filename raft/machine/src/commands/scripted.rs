//! Commands that only battles with scripted rules need: checkpoints, clock pauses during a rebuild, and the rules' own
//! end reason.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::battles::{EndBattle, live_battle};
use crate::applied::Done;
use crate::checkpoints;
use crate::codec::{Added, Blob};
use crate::ids::RoomId;
use crate::levels::{SCRIPTED_LEVEL, TABLES_LEVEL};
use crate::limits::{CHECKPOINT_BYTES_MAX, END_REASON_BYTES_MAX, truncated};
use crate::rejection::Rejection;
use crate::seating::Sides;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// [`EndBattle`] with the reason that the rules gave. The battle's report keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndBattleWithReason {
    /// The underlying command.
    pub end: EndBattle,
    /// The reason, truncated to [`END_REASON_BYTES_MAX`].
    pub reason: Arc<str>,
    /// The sides that the rules have drawn, which replace those of the rule set in the ratings.
    pub sides: Added<Sides, TABLES_LEVEL>,
}

impl CommandHandler for EndBattleWithReason {
    const POSITION: u32 = 48;
    const KIND: u8 = 49;
    const LEVEL: u32 = SCRIPTED_LEVEL;

    fn required_level(&self) -> u32 {
        self.sides.layout().max(Self::LEVEL)
    }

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
        if !self.sides.fit() {
            return Err(Rejection::InputInvalid);
        }
        if let Some(mode) = machine.rooms.modes.get_mut(&room) {
            mode.drawn_sides.clone_from(&self.sides);
        }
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

/// Stores a [`Checkpoint`](crate::Checkpoint) of a live battle, replacing the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveCheckpoint {
    /// The battle's room.
    pub room: RoomId,
    /// Number of the last input that the checkpoint includes.
    pub after: u32,
    /// The checkpoint's data: 1 to [`CHECKPOINT_BYTES_MAX`] bytes.
    pub bytes: Blob,
}

impl CommandHandler for SaveCheckpoint {
    const POSITION: u32 = 49;
    const KIND: u8 = 50;
    const LEVEL: u32 = SCRIPTED_LEVEL;
    const IS_LARGE: bool = true;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let room = live_battle(machine, self.room)?;
        let is_valid = room.setup.pack.is_scripted()
            && self.after <= room.last_number()
            && (1..=CHECKPOINT_BYTES_MAX).contains(&self.bytes.0.len());
        if !is_valid {
            return Err(Rejection::InputInvalid);
        }
        checkpoints::put(ctx.records, self.room, self.after, &self.bytes.0);
        Ok(Done)
    }
}

impl fmt::Display for SaveCheckpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { room, after, bytes } = self;
        write!(f, "save-checkpoint {room} after={after} bytes={}", bytes.0.len())
    }
}

/// Appends an [`Input::Pause`](crate::Input::Pause), which pauses the clocks while a player's node rebuilds the battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseClocks {
    /// The battle's room.
    pub room: RoomId,
    /// The seat of the waiting player.
    pub seat: Seat,
    /// Maximum duration in milliseconds. 0 ends the pause.
    pub ms: u32,
}

impl CommandHandler for PauseClocks {
    const POSITION: u32 = 50;
    const KIND: u8 = 51;
    const LEVEL: u32 = SCRIPTED_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.pause_clocks(ctx, (self.room, self.seat), self.ms).map(|()| Done)
    }
}

impl fmt::Display for PauseClocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pause-clocks {} {} {}ms", self.room, self.seat, self.ms)
    }
}
