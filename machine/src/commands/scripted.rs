//! Commands that only battles with scripted rules need: checkpoints, and clock pauses during a rebuild.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::battles::live_battle;
use crate::applied::Done;
use crate::checkpoints;
use crate::codec::Blob;
use crate::ids::RoomId;
use crate::levels::SCRIPTED_LEVEL;
use crate::limits::CHECKPOINT_BYTES_MAX;
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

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
