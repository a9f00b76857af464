//! Commands that issue and lift bans. Storage is in [`crate::bans`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Ban, BanTarget, BansView};
use crate::applied::{Done, Ended};
use crate::bans;
use crate::clock::WallTime;
use crate::commands::CommandHandler;
use crate::ids::SessionKey;
use crate::levels::BANS_LEVEL;
use crate::limits::BAN_TEXT_BYTES_MAX;
use crate::rejection::Rejection;
use crate::sessions::Session;
use crate::sessions::commands::{end_all, expel, leave_private_rooms};
use crate::state::{ApplyContext, Machine};

/// Bans a player or a network, replacing any earlier ban of the same target. Affected players are disconnected and lose
/// their battles, since they cannot reconnect. Correspondence battles are lost only with a player's permanent ban.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutBan {
    /// The player or network to ban.
    #[serde(rename = "whom")]
    pub target: BanTarget,
    /// The expiry, or `None` if the ban lasts until it is lifted.
    pub until: Option<WallTime>,
    /// The reason.
    pub reason: Arc<str>,
    /// The operator who issued the ban.
    pub by: Arc<str>,
}

impl CommandHandler for PutBan {
    const POSITION: u32 = 45;
    const KIND: u8 = 46;
    const LEVEL: u32 = BANS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Ended, Rejection> {
        if self.reason.len() > BAN_TEXT_BYTES_MAX || self.by.len() > BAN_TEXT_BYTES_MAX {
            return Err(Rejection::InputInvalid);
        }
        let (reason, by) = (Arc::clone(&self.reason), Arc::clone(&self.by));
        let before = BansView::new(ctx.records).get(self.target, ctx.wall);
        let erased_id = before.map(|it| it.erased_id).unwrap_or_default();
        let ban = Ban { since: ctx.wall, until: self.until, reason, by, erased_id };
        if !bans::set(ctx.records, self.target, Some(&ban), ctx.wall) {
            return Err(Rejection::BansFull);
        }
        machine.archive_ban(ctx, self.target);
        let sessions = match self.target {
            BanTarget::Player(player) => {
                let sessions = expel(machine, ctx, player);
                if self.until.is_none() {
                    machine.forfeit_correspondence(ctx, player);
                }
                sessions
            }
            BanTarget::Network(network) => {
                let is_in_network = |socket: &Session| {
                    socket.address.parse().is_ok_and(|address| network.contains(address))
                };
                // Check older sockets too: one would take over the session as soon as the newest closes.
                let affected = |(key, newest): (SessionKey, &Session)| {
                    let older = machine.sessions.older.of_session(&key);
                    (is_in_network(newest) || older.iter().any(is_in_network)).then_some(key)
                };
                let keys: Vec<_> = machine.sessions.iter().filter_map(affected).collect();
                keys.iter().for_each(|key| machine.note_banned(ctx, key));
                let sessions = end_all(machine, ctx, keys.clone(), 0);
                leave_private_rooms(machine, ctx, &keys);
                sessions
            }
        };
        Ok(Ended { sessions })
    }
}

impl fmt::Display for PutBan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until {
            Some(until) => write!(f, "ban {} until={}", self.target, until.0),
            None => write!(f, "ban {}", self.target),
        }
    }
}

/// Lifts the ban of a player or a network. The reply is the same whether or not there was a ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiftBan {
    /// The player or network.
    #[serde(rename = "whom")]
    pub target: BanTarget,
}

impl CommandHandler for LiftBan {
    const POSITION: u32 = 46;
    const KIND: u8 = 47;
    const LEVEL: u32 = BANS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let was_banned = BansView::new(ctx.records).get(self.target, ctx.wall).is_some();
        bans::set(ctx.records, self.target, None, ctx.wall);
        if was_banned {
            machine.archive_ban(ctx, self.target);
        }
        Ok(Done)
    }
}

impl fmt::Display for LiftBan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lift-ban {}", self.target)
    }
}
