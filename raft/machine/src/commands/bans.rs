//! Bans: they are said, and lifted. What they are stands in [`crate::bans`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Rule;
use super::sessions::{end_all, expel, leave_parties};
use crate::applied::{Done, Ended, Rejection};
use crate::bans::{self, Ban, Banned};
use crate::clock::WallTime;
use crate::ids::SessionKey;
use crate::levels::BANS_LEVEL;
use crate::limits::BAN_TEXT_BYTES_MAX;
use crate::state::sessions::Session;
use crate::state::{Machine, Turn};

/// Let a player play no more, or nobody from a network. Whoever it is about is disconnected, and loses his battle: he can't come
/// back to it. An earlier ban of the same is replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutBan {
    /// Who.
    pub whom: Banned,
    /// Until when; `None`: until somebody lifts it.
    pub until: Option<WallTime>,
    /// Why.
    pub reason: Arc<str>,
    /// Who says so.
    pub by: Arc<str>,
}

impl Rule for PutBan {
    const POSITION: u32 = 45;
    const KIND: u8 = 46;
    const LEVEL: u32 = BANS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Ended, Rejection> {
        if self.reason.len() > BAN_TEXT_BYTES_MAX || self.by.len() > BAN_TEXT_BYTES_MAX {
            return Err(Rejection::InputInvalid);
        }
        let (reason, by) = (Arc::clone(&self.reason), Arc::clone(&self.by));
        let ban = Ban { since: turn.wall, until: self.until, reason, by };
        if !bans::set(turn.records, self.whom, Some(&ban), turn.wall) {
            return Err(Rejection::BansFull);
        }
        let sessions = match self.whom {
            Banned::Player(player) => expel(machine, turn, player),
            Banned::Network(network) => {
                let is_there = |socket: &Session| {
                    socket.address.parse().is_ok_and(|address| network.contains(address))
                };
                // An older socket would have the session again as soon as the newer one closes.
                let from_there = |(key, newest): (SessionKey, &Session)| {
                    let older = machine.sessions.older.of(&key);
                    (is_there(newest) || older.iter().any(is_there)).then_some(key)
                };
                let keys: Vec<_> = machine.sessions.iter().filter_map(from_there).collect();
                let sessions = end_all(machine, turn, keys.clone(), 0);
                leave_parties(machine, turn, &keys);
                sessions
            }
        };
        Ok(Ended { sessions })
    }
}

impl fmt::Display for PutBan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until {
            Some(until) => write!(f, "ban {} until={}", self.whom, until.0),
            None => write!(f, "ban {}", self.whom),
        }
    }
}

/// Let a player or a network play again. Says nothing of whether there was a ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiftBan {
    /// Who.
    pub whom: Banned,
}

impl Rule for LiftBan {
    const POSITION: u32 = 46;
    const KIND: u8 = 47;
    const LEVEL: u32 = BANS_LEVEL;

    fn apply(&self, _machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        bans::set(turn.records, self.whom, None, turn.wall);
        Ok(Done)
    }
}

impl fmt::Display for LiftBan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lift-ban {}", self.whom)
    }
}
