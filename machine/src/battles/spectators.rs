//! The battles that sessions have asked to watch, so that any node can restore them after a reconnect.
//!
//! An entry is removed when its session stops watching, takes a seat, does not reconnect in time, or disconnects after
//! the room was removed. The spectators of a private room need no entry.

use std::fmt;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::commands::live_battle;
use crate::applied::Done;
use crate::commands::CommandHandler;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::levels::PRESENCE_LEVEL;
use crate::limits::SESSIONS_MAX;
use crate::ord_map::Retain as _;
use crate::private_rooms::PrivateRoomRejection;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// The watched battle of each session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Spectators(#[serde(with = "crate::ord_map")] OrdMap<SessionKey, RoomId>);

impl Spectators {
    pub(crate) fn insert(&mut self, key: &SessionKey, room: RoomId) -> Result<(), Rejection> {
        if self.0.len() >= SESSIONS_MAX && !self.0.contains_key(key) {
            return Err(Rejection::SessionsFull);
        }
        self.0.insert(key.clone(), room);
        Ok(())
    }

    /// Returns whether any session watches this battle.
    pub(crate) fn watch(&self, room: RoomId) -> bool {
        self.0.values().any(|watched| *watched == room)
    }

    pub(crate) fn forget(&mut self, player: PlayerId) {
        self.0.retain(|key, _| key.player != player);
    }

    pub(crate) fn remove(&mut self, key: &SessionKey) {
        self.0.remove(key);
    }
}

impl Machine {
    /// Returns the battle that a session has asked to watch, even if it has ended.
    pub fn last_spectated_by(&self, key: &SessionKey) -> Option<RoomId> {
        self.spectators.0.get(key).copied()
    }

    /// Returns the live battle that a session has asked to watch.
    pub fn spectated_by(&self, key: &SessionKey) -> Option<RoomId> {
        let room = self.last_spectated_by(key)?;
        self.rooms.get(room)?.is_live().then_some(room)
    }
}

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
