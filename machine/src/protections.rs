//! Changes that protect players, which a restore must not undo. They wait here until the external database has them.

use serde::{Deserialize, Serialize};

use crate::bans::{Ban, BanTarget};
use crate::clock::WallTime;
use crate::codec::{self, CodecError};
use crate::guests::GuestAccess;
use crate::ids::{PlayerId, TokenId};
use crate::limits::PROTECTIONS_WAITING_MAX;
use crate::records::{self, Counter, KeyKind, Order, Records, counter_key, number, read_number};
use crate::reports::ReportReader as _;

/// Format version of a protection, in the records and in an external database.
const FORMAT: u8 = 1;

/// The new state of something that protects players. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protection {
    /// A ban, or `None` once it is lifted. That of an erased player has the key for the hash of their external id.
    Ban(BanTarget, Option<Ban>, Option<[u8; 32]>),
    /// Whether the first player blocks the second.
    Block(PlayerId, PlayerId, bool),
    /// This guest needs a token.
    Guest(PlayerId),
    /// This token's family is revoked until this time.
    Logout(TokenId, WallTime),
    /// All logins of this player were ended at this time.
    LoginsEnded(PlayerId, WallTime),
    /// This player's secret ids. Requires feature level 15.
    Access(PlayerId, GuestAccess),
}

impl Protection {
    /// Returns what it is about. A later change with the same subject replaces it.
    pub fn subject(&self) -> String {
        match self {
            Self::Ban(target, ..) => format!("ban {target}"),
            Self::Block(by, target, _) => format!("block {by} {target}"),
            Self::Guest(player) => format!("guest {player}"),
            Self::Logout(token, _) => format!("logout {}", token.family()),
            Self::LoginsEnded(player, _) => format!("logins {player}"),
            Self::Access(player, _) => format!("access {player}"),
        }
    }

    /// Returns the players whose erasure deletes it. A ban outlives an erasure.
    pub fn players(&self) -> Vec<PlayerId> {
        match *self {
            Self::Block(by, target, _) => vec![by, target],
            Self::Guest(player) | Self::LoginsEnded(player, _) | Self::Access(player, _) => {
                vec![player]
            }
            Self::Ban(..) | Self::Logout(..) => Vec::new(),
        }
    }

    /// Encodes it for an external database.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(FORMAT, self)
    }

    /// Decodes it from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode_record(FORMAT, bytes)
    }

    /// Returns the versions of the last change that no longer waits, and of the last one of all.
    pub fn versions(records: &dyn Records) -> (u64, u64) {
        (records.counter(Counter::StoredProtection), records.counter(Counter::LastProtection))
    }

    /// Returns the oldest changes that the database may lack, each with its version. Versions rise, also across epochs.
    pub fn waiting(records: &dyn Records, limit: usize) -> Vec<(u64, Self)> {
        if records.counter(Counter::WaitingProtections) == 0 {
            return Vec::new();
        }
        let from = key(records.counter(Counter::StoredProtection));
        let found = records.range(&from, &key(u64::MAX), Order::Ascending).take(limit);
        let decode =
            |it: &[u8]| Self::decode(it).unwrap_or_else(|error| records.unreadable(&error));
        found.map(|(key, value)| (read_number(&key[1..]), decode(&value))).collect()
    }
}

fn key(version: u64) -> Vec<u8> {
    KeyKind::PROTECTION.key(&[&version.to_be_bytes()])
}

pub(crate) fn push(records: &mut dyn Records, protection: &Protection, wall: WallTime) {
    if records.counter(Counter::WaitingProtections) >= PROTECTIONS_WAITING_MAX {
        mark_stored(records, u64::MAX, 1);
    }
    let last = records.counter(Counter::LastProtection);
    let version = last.saturating_add(1).max(wall.0.saturating_mul(1_000));
    records.set(counter_key(Counter::LastProtection), Some(number(version)));
    records.set(key(version), Some(protection.encode().into()));
    records::count(records, Counter::WaitingProtections, 1);
}

/// Removes the oldest changes, up to this version.
pub(crate) fn mark_stored(records: &mut dyn Records, last: u64, at_most: usize) {
    for (version, _) in Protection::waiting(records, at_most).iter().filter(|it| it.0 <= last) {
        remove(records, *version);
        records.set(counter_key(Counter::StoredProtection), Some(number(*version)));
    }
}

/// Removes the changes about a player who is erased.
pub(crate) fn forget(records: &mut dyn Records, player: PlayerId) {
    for (version, protection) in Protection::waiting(records, usize::MAX) {
        if protection.players().contains(&player) {
            remove(records, version);
        }
    }
}

fn remove(records: &mut dyn Records, version: u64) {
    records.set(key(version), None);
    records::count(records, Counter::WaitingProtections, -1);
}
