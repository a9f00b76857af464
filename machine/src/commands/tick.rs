//! The command that advances log time when there are no other proposals.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::Done;
use crate::rejection::Rejection;
use crate::results::ResultsWriter;
use crate::state::{ApplyContext, Machine};
use crate::uploads;

/// Advances log time so that due deadlines fire. The leader proposes it at [`crate::Machine::next_deadline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick;

impl CommandHandler for Tick {
    const POSITION: u32 = 15;
    const KIND: u8 = 15;
    const LEVEL: u32 = 1;

    /// Due deadlines fire before every command, so only background work is left.
    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.maintain_logins(ctx);
        machine.wake_correspondence(ctx);
        machine.fire_timers(ctx);
        ResultsWriter(ctx.records).expire(ctx.now);
        uploads::expire(ctx.records, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for Tick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("tick")
    }
}
