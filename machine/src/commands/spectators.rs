//! The command that records which battle a session watches.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::battles::live_battle;
use crate::applied::Done;
use crate::ids::{RoomId, SessionKey};
use crate::levels::PRESENCE_LEVEL;
use crate::private_rooms::PrivateRoomRejection;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Starts or stops watching a battle. The node that holds the session's socket decides what it may see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spectate {
    /// The spectator's session.
    pub session: SessionKey,
    /// The battle to watch, or `None` to stop.
    pub room: Option<RoomId>,
}

impl CommandHandler for Spectate {
    const POSITION: u32 = 54;
    const KIND: u8 = 55;
    const LEVEL: u32 = PRESENCE_LEVEL;

    fn apply(&self, machine: &mut Machine, _: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Some(room) = self.room else {
            machine.spectators.remove(&self.session);
            return Ok(Done);
        };
        machine.sessions.get(&self.session).ok_or(Rejection::NotConnected)?;
        live_battle(machine, room)?;
        if machine.rooms.live_seat(&self.session).is_some() {
            return Err(PrivateRoomRejection::InBattle.into());
        }
        machine.spectators.insert(&self.session, room)?;
        Ok(Done)
    }
}

impl fmt::Display for Spectate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.room {
            Some(room) => write!(f, "spectate {} room={room}", self.session),
            None => write!(f, "stop-spectating {}", self.session),
        }
    }
}
