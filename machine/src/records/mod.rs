//! Records: the data that outlives sessions. The state machine accesses them through a trait that the caller provides,
//! so they can be in memory or on disk. Reads are deterministic either way.
//!
//! Records form one ordered key space. The first byte of a key is its *kind* ([`KeyKind`]). All keys of a kind have the
//! same length, so a range within a kind has the same order in memory and in every storage engine. Each kind is
//! interpreted by the module for its subject. This module defines the key space, its counters, and the keys of *blobs*:
//! values too large for one record, which are split into chunks.

mod counter;
mod kind;
mod memory;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

pub(crate) use self::counter::{Counter, Single};
pub use self::kind::KeyKind;
pub(crate) use self::kind::{BAN_KEY, PLAYER_KEY};
pub use self::memory::MemoryRecords;
use crate::clock::WallTime;
use crate::codec;
use crate::codec::CodecError;
use crate::ids::{Email, PlayerId};

/// Format version of a stored account.
const PLAYER_FORMAT: u8 = 1;

/// A record's value, shared between storage layers and readers.
pub type Value = Arc<[u8]>;

/// A key and its value.
pub type KeyValue = (Vec<u8>, Value);

/// Iterator over records in ascending or descending key order.
pub type RecordIter<'a> = Box<dyn Iterator<Item = KeyValue> + 'a>;

/// Direction of a range scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Smallest key first.
    Ascending,
    /// Largest key first.
    Descending,
}

/// Storage for records. On every node, reads return the state at exactly the position being applied.
///
/// An implementation provides the first four methods; the others are built on them.
pub trait Records {
    /// Returns a record's value.
    fn get(&self, key: &[u8]) -> Option<Value>;

    /// Inserts or updates a record. `None` removes it if it exists.
    fn set(&mut self, key: Vec<u8>, value: Option<Value>);

    /// Iterates lazily over an inclusive range of keys. Both bounds must be of the same kind.
    fn range(&self, from: &[u8], to: &[u8], order: Order) -> RecordIter<'_>;

    /// Handles a stored value that no version of this program wrote. This is fatal.
    fn unreadable(&self, error: &CodecError) -> !;

    /// Iterates over all records. This is a full scan, meant for digests and other callers that can afford it.
    fn all(&self) -> RecordIter<'_> {
        Box::new(KeyKind::ALL.into_iter().flat_map(|kind| {
            let (from, to) = kind.span(&[]);
            self.range(&from, &to, Order::Ascending)
        }))
    }

    /// Returns the account with this id.
    fn player(&self, id: PlayerId) -> Option<Player> {
        let value = self.get(&player_key(id))?;
        Some(Player::decode(&value).unwrap_or_else(|error| self.unreadable(&error)))
    }

    /// Inserts or updates an account and its email index entry. The caller must ensure that the email address belongs
    /// to no other account.
    fn put_player(&mut self, player: &Player) {
        let before = self.player(player.id);
        if before.is_none() {
            let count = self.player_count().saturating_add(1);
            self.set(counter_key(Counter::Players), Some(number(count)));
        }
        let old_email = before.and_then(|before| before.email);
        if old_email != player.email {
            if let Some(old) = &old_email {
                self.set(email_key(old), None);
            }
            if let Some(new) = &player.email {
                self.set(email_key(new), Some(player.id.as_str().as_bytes().into()));
            }
        }
        self.set(player_key(player.id), Some(player.encode().into()));
    }

    /// Removes an account and releases its email address.
    fn remove_player(&mut self, id: PlayerId) {
        let Some(player) = self.player(id) else { return };
        if let Some(email) = &player.email {
            self.set(email_key(email), None);
        }
        self.set(player_key(id), None);
        let count = self.player_count().saturating_sub(1);
        self.set(counter_key(Counter::Players), (count > 0).then(|| number(count)));
    }

    /// Returns the account that this email address is bound to.
    fn player_by_email(&self, email: &Email) -> Option<Player> {
        let value = self.get(&email_key(email.as_str()))?;
        let id = std::str::from_utf8(&value).ok()?.parse().ok()?;
        self.player(id).filter(|player| player.email.as_deref() == Some(email.as_str()))
    }

    /// Returns the number of accounts.
    fn player_count(&self) -> u64 {
        let value = self.get(&counter_key(Counter::Players));
        value.map_or(0, |value| read_number(&value))
    }

    /// Iterates over all accounts in id order. This is a full scan.
    fn players(&self) -> Box<dyn Iterator<Item = Player> + '_> {
        let (from, to) = KeyKind::PLAYER.span(&[]);
        let decode = |(_, value): KeyValue| {
            Player::decode(&value).unwrap_or_else(|error| self.unreadable(&error))
        };
        Box::new(self.range(&from, &to, Order::Ascending).map(decode))
    }
}

/// An account. Fields never change; a new version is added as a separate type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Player {
    /// The player's id.
    pub id: PlayerId,
    /// Display name, 1 to 50 characters.
    pub name: Arc<str>,
    /// Wall time of creation.
    pub created: WallTime,
    /// Wall time of the last login.
    pub last_login: WallTime,
    /// The bound email address. An account with one is registered and requires a token.
    pub email: Option<Arc<str>>,
    /// Wall time at which the email address was bound.
    pub email_bound: Option<WallTime>,
}

impl Player {
    /// Encodes the account as a record value.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(PLAYER_FORMAT, self)
    }

    /// Decodes an account from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode_record(PLAYER_FORMAT, bytes)
    }

    /// Returns whether a token is required to act as this player.
    pub fn is_registered(&self) -> bool {
        self.email.is_some()
    }
}

fn player_key(id: PlayerId) -> Vec<u8> {
    KeyKind::PLAYER.key(&[id.as_str().as_bytes()])
}

fn email_key(email: &str) -> Vec<u8> {
    KeyKind::EMAIL.key(&[&Sha256::digest(email)])
}

pub(crate) fn counter_key(counter: Counter) -> Vec<u8> {
    KeyKind::COUNTER.key(&[&[counter as u8]])
}

pub(crate) fn single_key(single: Single) -> Vec<u8> {
    KeyKind::SINGLE.key(&[&[single as u8]])
}

/// Removes a record that usually does not exist, without writing a tombstone in that case.
pub(crate) fn remove_if_present(records: &mut dyn Records, key: Vec<u8>) {
    if records.get(&key).is_some() {
        records.set(key, None);
    }
}

pub(crate) fn count(records: &mut dyn Records, counter: Counter, delta: i64) {
    adjust(records, counter_key(counter), delta);
}

/// Adjusts a stored number, and removes its record when it reaches 0.
pub(crate) fn adjust(records: &mut dyn Records, key: Vec<u8>, delta: i64) {
    let before = records.get(&key).map_or(0, |value| read_number(&value));
    let after = before.saturating_add_signed(delta);
    if before != after {
        records.set(key, (after > 0).then(|| number(after)));
    }
}

/// Encodes a number as a record value.
pub(crate) fn number(number: u64) -> Value {
    number.to_be_bytes()[..].into()
}

/// Decodes a stored number. Malformed bytes decode as 0; only numbers are ever stored under such keys.
pub(crate) fn read_number(value: &[u8]) -> u64 {
    value.try_into().map_or(0, u64::from_be_bytes)
}
