//! The battles that sessions have asked to watch, so that any node can restore them after a reconnect.
//!
//! An entry is removed when its session stops watching, takes a seat, does not reconnect in time, or disconnects after
//! the room was removed. The spectators of a private room need no entry.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Machine;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::limits::SESSIONS_MAX;
use crate::ord_map::Retain as _;
use crate::rejection::Rejection;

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
