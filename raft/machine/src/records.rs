//! Records: the data that outlives sessions. The state machine accesses them through a trait that the caller provides,
//! so they can be in memory or on disk. Reads are deterministic either way.
//!
//! Records form one ordered key space. The first byte of a key is its *kind* ([`KeyKind`]). All keys of a kind have the
//! same length, so a range within a kind has the same order in memory and in every storage engine. Each kind is
//! interpreted by the module for its subject. This module defines the key space, its counters, and the keys of *blobs*:
//! values too large for one record, which are split into chunks.

mod counter;
mod memory;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

pub(crate) use self::counter::Counter;
pub use self::memory::MemoryRecords;
use crate::clock::WallTime;
use crate::codec::{self, CodecError};
use crate::ids::{Email, FAMILY_ID_LEN, PlayerId};

/// Format version of a stored account.
const PLAYER_FORMAT: u8 = 1;

/// A record's value, shared between storage layers and readers.
pub type Value = Arc<[u8]>;

/// A key and its value.
pub type KeyValue = (Vec<u8>, Value);

/// Iterator over records in ascending or descending key order.
pub type RecordIter<'a> = Box<dyn Iterator<Item = KeyValue> + 'a>;

/// A kind of key: its first byte and the number of bytes that follow. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyKind {
    tag: u8,
    suffix_len: usize,
}

impl KeyKind {
    /// Guests who need a token, by id.
    pub(crate) const PROTECTED_GUEST: Self = Self::new(b'G', PLAYER_KEY);
    /// Accounts, by id.
    pub(crate) const PLAYER: Self = Self::new(b'p', PLAYER_KEY);
    /// The owner of an email address. Keyed by the address's hash, because keys have a fixed length.
    pub(crate) const EMAIL: Self = Self::new(b'e', EMAIL_KEY);
    /// Counters, by [`Counter`].
    pub(crate) const COUNTER: Self = Self::new(b'c', 1);
    /// Battle reports, by number.
    pub(crate) const REPORT: Self = Self::new(b'r', NUMBER_KEY);
    /// Report numbers, by public id.
    pub(crate) const REPORT_ID: Self = Self::new(b'i', 16);
    /// A report's messages, as a blob.
    pub(crate) const REPORT_CHUNK: Self = Self::new(b'a', BLOB_KEY);
    /// Report numbers, by player and per-player sequence number.
    pub(crate) const PLAYER_REPORT: Self = Self::new(b'b', PLAYER_KEY + NUMBER_KEY);
    /// Each player's report index and statistics, by player id.
    pub(crate) const PLAYER_REPORT_INDEX: Self = Self::new(b's', PLAYER_KEY);
    /// Number of ended battles, by the day on which they started.
    pub(crate) const REPORT_DAY: Self = Self::new(b'd', 4);
    /// Numbers of the reports whose battles have not ended.
    pub(crate) const OPEN_REPORT: Self = Self::new(b'o', NUMBER_KEY);
    /// Reports whose messages have yet to be rendered, by number.
    pub(crate) const PENDING_REPORT: Self = Self::new(b'q', NUMBER_KEY);
    /// Reports whose messages are rendered when they are first read, by number.
    pub(crate) const DEFERRED_REPORT: Self = Self::new(b'Q', NUMBER_KEY);
    /// The number of a stored pack's newest deferred report, by the pack's number.
    pub(crate) const PACK_REPORT: Self = Self::new(b'K', NUMBER_KEY);
    /// The set-up and inputs of a pending or deferred report, as a blob.
    pub(crate) const PENDING_CHUNK: Self = Self::new(b'w', BLOB_KEY);
    /// Stored packs, by the hash of their reference.
    pub(crate) const PACK: Self = Self::new(b'k', PACK_KEY);
    /// A pack's bytes, as a blob in which each part starts a new chunk.
    pub(crate) const PACK_CHUNK: Self = Self::new(b'l', BLOB_KEY);
    /// Error messages of failed battles, by report number.
    pub(crate) const REPORT_FAILURE: Self = Self::new(b'f', NUMBER_KEY);

    /// Ratings, by player and the hash of the rule set's id.
    pub(crate) const RATING: Self = Self::new(b'g', PLAYER_KEY + RULE_SET_KEY);
    /// The leaderboard index: by rule set, rating, games played and player.
    pub(crate) const RATING_RANK: Self = Self::new(b'h', RULE_SET_KEY + 2 + 4 + PLAYER_KEY);
    /// Number of players with a rating or in a block of ratings, by rule set.
    pub(crate) const RATING_COUNT: Self = Self::new(b'j', RULE_SET_KEY + 1 + 2);
    /// Rating history, by player, rule set and per-player sequence number.
    pub(crate) const RATED_BATTLE: Self = Self::new(b'm', PLAYER_KEY + RULE_SET_KEY + 4);
    /// Blocks between players, by both player ids.
    pub(crate) const BLOCK: Self = Self::new(b'n', 2 * PLAYER_KEY);
    /// Ratings that have not been written to the external database yet.
    pub(crate) const UNSYNCED_RATING: Self = Self::new(b't', PLAYER_KEY + RULE_SET_KEY);
    /// Bans, by player or network.
    pub(crate) const BAN: Self = Self::new(b'u', BAN_KEY);
    /// Ban expiry index, by expiry time and player or network.
    pub(crate) const BAN_END: Self = Self::new(b'v', NUMBER_KEY + BAN_KEY);
    /// [`ReportDetails`](crate::ReportDetails), by report number.
    pub(crate) const REPORT_DETAILS: Self = Self::new(b'x', NUMBER_KEY);
    /// Chunks of checkpoints, by room, input number and chunk number.
    pub(crate) const CHECKPOINT: Self = Self::new(b'y', ROOM_KEY + 4 + 1);
    /// Erased players, by the hash of their id.
    pub(crate) const ERASED: Self = Self::new(b'E', 32);
    /// Unfinished erasures, by player id.
    pub(crate) const PENDING_ERASURE: Self = Self::new(b'P', PLAYER_KEY);
    /// The latest scrub request that a node has completed, by node id.
    pub(crate) const SCRUBBED: Self = Self::new(b'S', NUMBER_KEY);
    /// The log time of each player's last visit, by player id.
    pub(crate) const LAST_VISIT: Self = Self::new(b'L', PLAYER_KEY);
    /// Expired guests who may still have a row in the external database, by id.
    pub(crate) const EXPIRING_GUEST: Self = Self::new(b'X', PLAYER_KEY);
    /// Token families, by id.
    pub(crate) const LOGIN: Self = Self::new(b'F', FAMILY_ID_LEN);
    /// Each player's token families, by player and family.
    pub(crate) const PLAYER_LOGIN: Self = Self::new(b'O', PLAYER_KEY + FAMILY_ID_LEN);
    /// Revocations, by family.
    pub(crate) const REVOCATION: Self = Self::new(b'R', FAMILY_ID_LEN);
    /// Expiry index of token families and revocations, by log time and family.
    pub(crate) const LOGIN_END: Self = Self::new(b'D', NUMBER_KEY + FAMILY_ID_LEN);
    /// How long a persistent room waits for its host, by the code of its private room.
    pub(crate) const PERSISTENT_ROOM: Self = Self::new(b'I', crate::ids::PRIVATE_ROOM_CODE_LEN);
    /// Summaries of correspondence battles, by room.
    pub(crate) const CORRESPONDENCE: Self = Self::new(b'C', ROOM_KEY);
    /// Each player's correspondence battles, by player and room.
    pub(crate) const PLAYER_CORRESPONDENCE: Self = Self::new(b'B', PLAYER_KEY + ROOM_KEY);
    /// Idle correspondence battles, by the log time at which they are due and by room.
    pub(crate) const CORRESPONDENCE_DUE: Self = Self::new(b'T', NUMBER_KEY + ROOM_KEY);
    /// The rooms of idle correspondence battles, as blobs.
    pub(crate) const CORRESPONDENCE_CHUNK: Self = Self::new(b'H', ROOM_KEY + 2);
    /// The number of correspondence battles that use a stored pack, by the pack's number.
    pub(crate) const PACK_CORRESPONDENCE: Self = Self::new(b'J', NUMBER_KEY);
    /// The names of players in an external database who have left a ticket, by id.
    pub(crate) const AWAY_NAME: Self = Self::new(b'N', PLAYER_KEY);
    /// The outbox of webhooks, by number.
    pub(crate) const WEBHOOK: Self = Self::new(b'W', NUMBER_KEY);
    /// The player who has an external id, by the id's hash.
    pub(crate) const EXTERNAL_ID: Self = Self::new(b'U', 32);
    /// External ids, by player id.
    pub(crate) const PLAYER_LINK: Self = Self::new(b'V', PLAYER_KEY);
    /// Assets, by their hash.
    pub(crate) const ASSET: Self = Self::new(b'0', 32);
    /// The bytes of assets, by hash and chunk number.
    pub(crate) const ASSET_CHUNK: Self = Self::new(b'1', 32 + 2);
    /// The number of packs and uploads that use a list of assets, by the list's digest.
    pub(crate) const ASSET_LIST: Self = Self::new(b'2', 32);
    /// The entries of those lists, by the list's digest and the hash of the asset's name.
    pub(crate) const ASSET_ENTRY: Self = Self::new(b'3', 32 + 16);
    /// The digest of a stored pack's list of assets, by the pack's number.
    pub(crate) const PACK_ASSETS: Self = Self::new(b'4', NUMBER_KEY);
    /// The one record of all unfinished uploads.
    pub(crate) const UPLOADS: Self = Self::new(b'5', 0);

    /// All kinds, ordered by their first byte.
    pub(crate) const ALL: [Self; 53] = [
        Self::ASSET,
        Self::ASSET_CHUNK,
        Self::ASSET_LIST,
        Self::ASSET_ENTRY,
        Self::PACK_ASSETS,
        Self::UPLOADS,
        Self::PLAYER_CORRESPONDENCE,
        Self::CORRESPONDENCE,
        Self::LOGIN_END,
        Self::ERASED,
        Self::LOGIN,
        Self::PROTECTED_GUEST,
        Self::CORRESPONDENCE_CHUNK,
        Self::PERSISTENT_ROOM,
        Self::PACK_CORRESPONDENCE,
        Self::PACK_REPORT,
        Self::LAST_VISIT,
        Self::AWAY_NAME,
        Self::PLAYER_LOGIN,
        Self::PENDING_ERASURE,
        Self::DEFERRED_REPORT,
        Self::REVOCATION,
        Self::SCRUBBED,
        Self::CORRESPONDENCE_DUE,
        Self::EXTERNAL_ID,
        Self::PLAYER_LINK,
        Self::WEBHOOK,
        Self::EXPIRING_GUEST,
        Self::REPORT_CHUNK,
        Self::PLAYER_REPORT,
        Self::COUNTER,
        Self::REPORT_DAY,
        Self::EMAIL,
        Self::REPORT_FAILURE,
        Self::RATING,
        Self::RATING_RANK,
        Self::REPORT_ID,
        Self::RATING_COUNT,
        Self::PACK,
        Self::PACK_CHUNK,
        Self::RATED_BATTLE,
        Self::BLOCK,
        Self::OPEN_REPORT,
        Self::PLAYER,
        Self::PENDING_REPORT,
        Self::REPORT,
        Self::PLAYER_REPORT_INDEX,
        Self::UNSYNCED_RATING,
        Self::BAN,
        Self::BAN_END,
        Self::PENDING_CHUNK,
        Self::REPORT_DETAILS,
        Self::CHECKPOINT,
    ];

    pub(crate) const fn new(tag: u8, suffix_len: usize) -> Self {
        Self { tag, suffix_len }
    }

    /// Builds a key by concatenating these parts.
    pub(crate) fn key(self, parts: &[&[u8]]) -> Vec<u8> {
        let key = [&[&[self.tag][..]], parts].concat().concat();
        debug_assert_eq!(
            key.len(),
            1 + self.suffix_len,
            "all keys of a kind must have the same length"
        );
        key
    }

    /// Returns whether a key is of this kind.
    pub(crate) fn contains(self, key: &[u8]) -> bool {
        key.first() == Some(&self.tag) && key.len() == 1 + self.suffix_len
    }

    /// Returns the first and last possible keys with this prefix.
    pub(crate) fn span(self, parts: &[&[u8]]) -> (Vec<u8>, Vec<u8>) {
        let mut first = [&[&[self.tag][..]], parts].concat().concat();
        let mut last = first.clone();
        first.resize(1 + self.suffix_len, 0);
        last.resize(1 + self.suffix_len, u8::MAX);
        (first, last)
    }
}

/// Length of an email address's hash in a key.
const EMAIL_KEY: usize = 32;
/// Length of a pack reference's hash in a key.
const PACK_KEY: usize = 32;
/// Length of a rule set id's hash in a key.
const RULE_SET_KEY: usize = 8;
/// Length of a number in a key.
const NUMBER_KEY: usize = 8;
/// Length of a chunk's id in a key: the blob's number followed by the chunk's.
const BLOB_KEY: usize = NUMBER_KEY + 2;
/// Length of a room id in a key.
const ROOM_KEY: usize = crate::ids::NANO_ID_LEN;
/// Length of a player id in a key.
pub(crate) const PLAYER_KEY: usize = crate::ids::NANO_ID_LEN;
/// Length of a banned player or network in a key.
pub(crate) const BAN_KEY: usize = PLAYER_KEY;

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
