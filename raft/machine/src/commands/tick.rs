//! The command that advances log time when there are no other proposals.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::{Done, Rejection};
use crate::state::{ApplyContext, Machine};

/// Advances log time so that due deadlines fire. The leader proposes it at [`crate::Machine::next_deadline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick;

impl CommandHandler for Tick {
    const POSITION: u32 = 15;
    const KIND: u8 = 15;
    const LEVEL: u32 = 1;

    /// Does nothing, because due deadlines fire before every command.
    fn apply(
        &self,
        _machine: &mut Machine,
        _ctx: &mut ApplyContext<'_>,
    ) -> Result<Done, Rejection> {
        Ok(Done)
    }
}

impl fmt::Display for Tick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("tick")
    }
}
