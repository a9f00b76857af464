//! Erasures: the list of erased players, the unfinished erasures, and which nodes have scrubbed their files since.
//!
//! The list has one record per erased player and is never shortened, because any backup may be restored. It is keyed by
//! a hash, so that the id itself is stored only while its erasure is unfinished.

pub(crate) mod commands;
pub(crate) mod state;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clock::LogTime;
use crate::codec::{self, Added};
use crate::ids::{NodeId, PlayerId};
use crate::levels::TABLES_LEVEL;
use crate::limits::LEFT_ROOM_LINGER_MS;
use crate::ratings;
use crate::records::{
    Counter, KeyKind, KeyValue, Order, PLAYER_KEY, Records, counter_key, number, read_number,
};
use crate::reports::{ReportReader as _, ReportRow};

/// Format version of a stored [`PendingErasure`].
const PENDING_FORMAT: u8 = 1;

/// The SHA-256 hash of an erased player's id. Ids are random, so the hash does not reveal the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ErasedId([u8; 32]);

impl From<PlayerId> for ErasedId {
    fn from(player: PlayerId) -> Self {
        Self(Sha256::digest(player.as_str().as_bytes()).into())
    }
}

impl fmt::Display for ErasedId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Error returned when text is neither a hash nor a player id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected 64 hexadecimal digits or a player id")]
pub struct InvalidErasedId;

impl FromStr for ErasedId {
    type Err = InvalidErasedId;

    /// Parses a hash, or hashes a player id.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(player) = text.parse::<PlayerId>() {
            return Ok(player.into());
        }
        if text.len() != 64 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(InvalidErasedId);
        }
        let mut hash = [0; 32];
        for (at, byte) in hash.iter_mut().enumerate() {
            let digits = &text[2 * at..2 * at + 2];
            *byte = u8::from_str_radix(digits, 16).map_err(|_| InvalidErasedId)?;
        }
        Ok(Self(hash))
    }
}

/// An unfinished erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingErasure {
    /// The time at which it began.
    pub since: LogTime,
    /// The time at which the player's own data was gone from the cluster and the database.
    pub deleted: Option<LogTime>,
    /// Whether opponents' rating histories may contain battles that the player's own history no longer has.
    pub has_old_battles: bool,
    /// Whether all is done but for battles that other players have yet to finish. Each end clears it.
    pub waits_for_battles: Added<bool, TABLES_LEVEL>,
}

impl PendingErasure {
    /// Returns whether the opponent has had time to learn how the last battle ended, and proposals that were in flight
    /// have had time to arrive.
    pub fn can_finish(&self, now: LogTime) -> bool {
        !*self.waits_for_battles
            && self.deleted.is_some_and(|at| now.ms_since(at) >= LEFT_ROOM_LINGER_MS)
    }
}

/// A kind of record that contains player ids. Such a record is a *mention* of those players.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MentionKind {
    /// An account names its owner.
    Account,
    /// A protected guest's flag.
    Protection,
    /// A login names its owner.
    Login,
    /// A player's last visit.
    Visit,
    /// A rating names its owner.
    Rating,
    /// A block names both players.
    Block,
    /// A battle in a rating's history names the opponent.
    RatedBattle,
    /// A report names both players.
    Report,
    /// An event in the outbox of webhooks.
    Webhook,
    /// An event that was given up.
    FailedWebhook,
    /// The index of results names their players.
    Result,
}

/// A record and the players that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mention {
    /// The record's key.
    pub key: Vec<u8>,
    /// The players.
    pub players: Vec<PlayerId>,
}

fn erased_key(id: ErasedId) -> Vec<u8> {
    KeyKind::ERASED.key(&[&id.0])
}

fn pending_key(player: PlayerId) -> Vec<u8> {
    KeyKind::PENDING_ERASURE.key(&[player.as_str().as_bytes()])
}

fn scrubbed_key(node: NodeId) -> Vec<u8> {
    KeyKind::SCRUBBED.key(&[&node.0.to_be_bytes()])
}

/// Returns the player id at this position after a key's first byte.
pub(crate) fn player_in(key: &[u8], position: usize) -> Option<PlayerId> {
    let from = 1 + position * PLAYER_KEY;
    std::str::from_utf8(key.get(from..from + PLAYER_KEY)?).ok()?.parse().ok()
}

/// A read-only view of the erasures in the records.
#[derive(Clone, Copy)]
pub struct ErasuresView<'a>(&'a dyn Records);

impl<'a> ErasuresView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns whether this player has been erased or is being erased.
    pub fn contains(self, id: impl Into<ErasedId>) -> bool {
        self.0.get(&erased_key(id.into())).is_some()
    }

    /// Returns whether a rating's history may name an opponent whose own history names another player.
    pub fn has_large_rated_battles(self) -> bool {
        self.0.counter(Counter::LargeRatedBattles) > 0
    }

    /// Returns the number of erased players.
    pub fn count(self) -> u64 {
        self.0.counter(Counter::Erasures)
    }

    /// Returns a page of the erased players, in hash order.
    pub fn list(self, after: Option<ErasedId>, limit: usize) -> Vec<ErasedId> {
        let page = self.page(KeyKind::ERASED, after.map(erased_key), limit);
        page.iter().filter_map(|(key, _)| key[1..].try_into().ok().map(ErasedId)).collect()
    }

    /// Returns this player's unfinished erasure.
    pub fn pending_of(self, player: PlayerId) -> Option<PendingErasure> {
        self.0.get(&pending_key(player)).map(|value| self.decode(&value))
    }

    /// Returns a page of the unfinished erasures, in id order.
    pub fn pending(self, after: Option<PlayerId>, limit: usize) -> Vec<(PlayerId, PendingErasure)> {
        let page = self.page(KeyKind::PENDING_ERASURE, after.map(pending_key), limit);
        let decode = |(key, value): KeyValue| Some((player_in(&key, 0)?, self.decode(&value)));
        page.into_iter().filter_map(decode).collect()
    }

    /// Returns the number of the latest scrub request, which asks all nodes to remove deleted data from their files.
    /// Each finished erasure makes one.
    pub fn scrub_requested(self) -> u64 {
        self.0.counter(Counter::ScrubRequested)
    }

    /// Returns the number of the latest request that must not be postponed.
    pub fn scrub_urgent(self) -> u64 {
        self.0.counter(Counter::ScrubUrgent)
    }

    /// Returns the number of the latest request that a node has carried out.
    pub fn scrubbed(self, node: NodeId) -> u64 {
        self.0.get(&scrubbed_key(node)).map_or(0, |value| read_number(&value))
    }

    /// Returns a page of all records of one kind, starting after this key. No index leads from a player to the records
    /// of others, so callers scan them outside the state machine.
    pub fn mentions(self, kind: MentionKind, after: Option<Vec<u8>>, limit: usize) -> Vec<Mention> {
        let keys = match kind {
            MentionKind::Account => KeyKind::PLAYER,
            MentionKind::Protection => KeyKind::PROTECTED_GUEST,
            MentionKind::Login => KeyKind::PLAYER_LOGIN,
            MentionKind::Visit => KeyKind::LAST_VISIT,
            MentionKind::Rating => KeyKind::RATING,
            MentionKind::Block => KeyKind::BLOCK,
            MentionKind::RatedBattle => KeyKind::RATED_BATTLE,
            MentionKind::Report => KeyKind::REPORT,
            MentionKind::Result => KeyKind::PLAYER_RESULT,
            MentionKind::Webhook => KeyKind::WEBHOOK,
            MentionKind::FailedWebhook => KeyKind::FAILED_WEBHOOK,
        };
        let mention = |(key, value): KeyValue| {
            let players = match kind {
                MentionKind::Account
                | MentionKind::Protection
                | MentionKind::Login
                | MentionKind::Visit
                | MentionKind::Result
                | MentionKind::Rating => Vec::from_iter(player_in(&key, 0)),
                MentionKind::Block => (0..2).filter_map(|at| player_in(&key, at)).collect(),
                MentionKind::RatedBattle => {
                    vec![ratings::read_rated_battle(self.0, &value).opponent]
                }
                MentionKind::Report => {
                    self.0.decode_row::<ReportRow>(&value).players.into_iter().collect()
                }
                MentionKind::Webhook | MentionKind::FailedWebhook => {
                    let entry = crate::webhooks::decode(self.0, &value);
                    entry.battle().into_iter().flat_map(|it| &it.players).copied().collect()
                }
            };
            Mention { key, players }
        };
        self.page(keys, after, limit).into_iter().map(mention).collect()
    }

    fn page(self, kind: KeyKind, after: Option<Vec<u8>>, limit: usize) -> Vec<KeyValue> {
        let (first, last) = kind.span(&[]);
        let after = after.filter(|key| kind.contains(key));
        let found = self.0.range(after.as_ref().unwrap_or(&first), &last, Order::Ascending);
        found.filter(|(key, _)| Some(key) != after.as_ref()).take(limit).collect()
    }

    fn decode(self, value: &[u8]) -> PendingErasure {
        let decoded = codec::decode_record(PENDING_FORMAT, value);
        decoded.unwrap_or_else(|error| self.0.unreadable(&error))
    }
}

/// Adds a player to the list of erased players.
pub(crate) fn add(records: &mut dyn Records, id: ErasedId) {
    let view = ErasuresView::new(records);
    if !view.contains(id) {
        let count = view.count().saturating_add(1);
        records.set(erased_key(id), Some([1][..].into()));
        records.set(counter_key(Counter::Erasures), Some(number(count)));
    }
}

/// Stores an unfinished erasure, or removes it with `None`.
pub(crate) fn set_pending(records: &mut dyn Records, player: PlayerId, to: Option<PendingErasure>) {
    let value = to.map(|pending| codec::encode(PENDING_FORMAT, &pending).into());
    records.set(pending_key(player), value);
}

/// Removes a player from one record of another player. Ignores a key whose record does not name them.
pub(crate) fn remove_mention(records: &mut dyn Records, player: PlayerId, key: &[u8]) {
    if KeyKind::BLOCK.contains(key) && player_in(key, 1) == Some(player) {
        records.set(key.to_vec(), None);
    } else if KeyKind::RATED_BATTLE.contains(key) {
        ratings::RatingsWriter(records).erase_opponent(key, player);
    } else if KeyKind::WEBHOOK.contains(key) || KeyKind::FAILED_WEBHOOK.contains(key) {
        crate::webhooks::WebhooksWriter(records).erase_player(key, player);
    }
}

/// Asks all nodes to scrub their files.
pub(crate) fn request_scrub(records: &mut dyn Records, is_urgent: bool) {
    let request = ErasuresView::new(records).scrub_requested().saturating_add(1);
    records.set(counter_key(Counter::ScrubRequested), Some(number(request)));
    if is_urgent {
        records.set(counter_key(Counter::ScrubUrgent), Some(number(request)));
    }
}

/// Records that a node has carried out all requests up to this one.
pub(crate) fn set_scrubbed(records: &mut dyn Records, node: NodeId, request: u64) {
    let view = ErasuresView::new(records);
    let request = request.min(view.scrub_requested());
    if request > view.scrubbed(node) {
        records.set(scrubbed_key(node), Some(number(request)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::MemoryRecords;
    use crate::starts::blocks;
    use crate::starts::blocks::BlocksView;

    fn player(name: &str) -> PlayerId {
        format!("{name:_<21}").parse().unwrap()
    }

    #[test]
    fn hash_round_trips_and_other_text_is_rejected() {
        let id = ErasedId::from(player("ann"));
        assert_eq!(id.to_string().parse::<ErasedId>(), Ok(id));
        assert_eq!(player("ann").as_str().parse::<ErasedId>(), Ok(id));
        for text in [String::new(), "g".repeat(64), "é".repeat(32), "+1".repeat(32)] {
            assert_eq!(text.parse::<ErasedId>(), Err(InvalidErasedId), "{text}");
        }
    }

    #[test]
    fn only_mentions_of_the_erased_player_are_removed() {
        let [ann, bob, cat] = ["ann", "bob", "cat"].map(player);
        let mut records = MemoryRecords::default();
        blocks::set(&mut records, bob, ann, true);
        blocks::set(&mut records, bob, cat, true);
        let view = ErasuresView::new(&records);
        let first = view.mentions(MentionKind::Block, None, 1).remove(0);
        let second = view.mentions(MentionKind::Block, Some(first.key.clone()), 9).remove(0);
        assert_eq!((first.players, second.players), (vec![bob, ann], vec![bob, cat]));
        for key in [first.key, second.key, Vec::new(), b"m".to_vec()] {
            remove_mention(&mut records, ann, &key);
        }
        assert_eq!(BlocksView::new(&records).list(bob), [cat]);
    }
}
