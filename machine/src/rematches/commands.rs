//! The command that declines a rematch. An offer is a [`JoinChecked`](crate::JoinChecked) or a
//! [`PostTicket`](crate::PostTicket). See [`crate::rematches`].

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::applied::Done;
use crate::commands::CommandHandler;
use crate::ids::{PlayerId, RoomId};
use crate::levels::REMATCH_LEVEL;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Removes all offers of a battle's rematch. The author of a live one cannot repeat it. Succeeds even if there are none,
/// or if the battle is not the player's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclineRematch {
    /// The player who declines.
    pub player: PlayerId,
    /// The battle that has ended.
    pub of: RoomId,
}

impl CommandHandler for DeclineRematch {
    const POSITION: u32 = 83;
    const KIND: u8 = 96;
    const LEVEL: u32 = REMATCH_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let offers = machine.rematch_offers(self.player).filter(|(_, it)| it.of == self.of);
        let authors: Vec<_> = offers.map(|(session, _)| session.player).collect();
        for author in authors.into_iter().filter(|it| *it != self.player) {
            machine.last_opponents.close_rematch(author, self.of);
        }
        machine.decline_rematches(ctx, self.player, |it| it.of == self.of);
        Ok(Done)
    }
}

impl fmt::Display for DeclineRematch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "decline-rematch {} by {}", self.of, self.player)
    }
}
