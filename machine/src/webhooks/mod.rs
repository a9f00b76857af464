//! The outbox of webhooks: events that have yet to be delivered. An event is written by the command that causes it, so
//! none is lost with a node. One that is given up moves to the *failed* events, for an operator to resend or discard.

pub(crate) mod commands;
pub(crate) mod events;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::battles::input::Digest;
use crate::battles::outcome::BattleResult;
use crate::clock::{LogTime, WallTime};
use crate::codec::{self, Added, CodecError};
use crate::ids::{NodeId, PlayerId, RoomId, RuleSetId};
use crate::levels::{BACKEND_LEVEL, EPOCH_LEVEL};
use crate::limits::{FAILED_WEBHOOKS_MAX, WEBHOOKS_MAX};
use crate::matches::MatchWebhook;
use crate::records::{self, Counter, KeyKind, Order, Records, Single, Value, read_number};
use crate::reports::ReportReader as _;
use crate::results::ResultRecord;
use crate::seats::{Seat, Seats};

/// Format version of an entry that consists of a [`Webhook`] alone, and of any other.
const WEBHOOK_FORMAT: u8 = 1;

const ENTRY_FORMAT: u8 = 2;

/// An event about a battle. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// The battle's room.
    pub room: RoomId,
    /// The players.
    pub players: Seats<PlayerId>,
    /// The battle's rule set.
    pub rule_set: Option<RuleSetId>,
    /// Whether it is a correspondence battle.
    pub is_correspondence: bool,
    /// Log time of the event.
    pub at: LogTime,
    /// Wall time of the event, for display.
    pub wall: WallTime,
    /// What has happened.
    pub event: WebhookEvent,
    /// The studio's own name for the battle.
    pub reference: Added<Option<Arc<str>>, BACKEND_LEVEL>,
    /// The hash of the battle and of the event's content. Older events are identified by their number.
    pub id: Added<Option<EventId>, EPOCH_LEVEL>,
}

/// Identifies an event about a battle, in every epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventId(pub [u8; 16]);

impl EventId {
    pub(crate) fn new(room: RoomId, content: &impl Serialize) -> Self {
        let hash = Sha256::digest(codec::encode(WEBHOOK_FORMAT, &(room, content)));
        Self(std::array::from_fn(|at| hash[at]))
    }

    /// Returns the id of the event that tells this result. It has nothing that an erasure changes.
    pub fn of_result(record: &ResultRecord) -> Self {
        let end = WebhookEvent::Ended(BattleResult { outcome: record.outcome, reason: None });
        Self::new(record.room, &(end, record.ended))
    }
}

/// The kinds of events about a battle. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookEvent {
    /// The battle was created.
    Started,
    /// A player of a correspondence battle has to choose, by this wall time if it has clocks.
    Turn(Seat, Option<WallTime>),
    /// The battle has ended.
    Ended(BattleResult),
    /// Such a player has little time left before this wall time. Requires feature level 13.
    LowTime(Seat, WallTime),
    /// The rules have news with this name for such a player. Requires feature level 13.
    News(Seat, Arc<str>),
}

/// What an event is about. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// A battle.
    Battle(Webhook),
    /// The cluster was restored from a backup.
    Restore {
        /// Log time of the event.
        at: LogTime,
        /// Wall time of the event.
        wall: WallTime,
        /// Wall time until which no correspondence battle times out.
        grace_until: WallTime,
    },
    /// A match of a boardgame.io game.
    Match(MatchWebhook),
}

/// An event in the outbox, or a failed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxEntry {
    /// The event.
    pub subject: Subject,
    /// If an operator has resent it: its first number, which is part of its id, and the log time of resending.
    pub resent: Option<(u64, LogTime)>,
    /// The reason why it has failed.
    pub failure: Option<Arc<str>>,
}

impl From<Subject> for OutboxEntry {
    fn from(subject: Subject) -> Self {
        Self { subject, resent: None, failure: None }
    }
}

impl OutboxEntry {
    /// Returns the event, if it is about a battle.
    pub fn battle(&self) -> Option<&Webhook> {
        match &self.subject {
            Subject::Battle(webhook) => Some(webhook),
            Subject::Restore { .. } | Subject::Match(_) => None,
        }
    }

    /// Returns the log time at which it entered the outbox, and the wall time of the event.
    pub fn times(&self) -> (LogTime, WallTime) {
        let (Subject::Battle(Webhook { at, wall, .. })
        | Subject::Restore { at, wall, .. }
        | Subject::Match(MatchWebhook { at, wall, .. })) = &self.subject;
        (self.resent.map_or(*at, |(_, resent)| resent), *wall)
    }

    fn encode(&self) -> Value {
        match self.battle().filter(|_| self.resent.is_none() && self.failure.is_none()) {
            Some(webhook) => codec::encode(WEBHOOK_FORMAT, webhook).into(),
            None => codec::encode(ENTRY_FORMAT, self).into(),
        }
    }
}

fn key(kind: KeyKind, number: u64) -> Vec<u8> {
    kind.key(&[&number.to_be_bytes()])
}

/// A read-only view of the outbox.
#[derive(Clone, Copy)]
pub struct WebhooksView<'a>(&'a dyn Records);

impl<'a> WebhooksView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns whether events are written.
    pub fn is_enabled(self) -> bool {
        self.0.counter(Counter::WebhooksEnabled) > 0
    }

    /// Returns the number of events in the outbox.
    pub fn pending(self) -> u64 {
        self.0.counter(Counter::PendingWebhooks)
    }

    /// Returns how often an event was not delivered: the outbox was full, or the sender gave up.
    pub fn dropped(self) -> u64 {
        self.0.counter(Counter::DroppedWebhooks)
    }

    /// Returns the number of failed events that are kept.
    pub fn failed(self) -> u64 {
        self.0.counter(Counter::FailedWebhooks)
    }

    /// Returns up to `limit` events of the outbox with their numbers, in order, from this number on.
    pub fn list(self, from: u64, limit: usize) -> Vec<(u64, OutboxEntry)> {
        self.page(KeyKind::WEBHOOK, from, limit)
    }

    /// Like [`Self::list`], for the failed events.
    pub fn list_failed(self, from: u64, limit: usize) -> Vec<(u64, OutboxEntry)> {
        self.page(KeyKind::FAILED_WEBHOOK, from, limit)
    }

    /// Returns whether a node has a receiver, if it has said so.
    pub fn has_receiver(self, node: NodeId) -> Option<bool> {
        self.0.get(&key(KeyKind::WEBHOOK_NODE, node.0)).map(|value| read_number(&value) > 0)
    }

    /// Returns the hash of the URL whose receiver has said that it is gone.
    pub fn gone(self) -> Option<Digest> {
        self.0.get(&records::single_key(Single::GoneReceiver))?[..].try_into().ok().map(Digest)
    }

    fn page(self, kind: KeyKind, from: u64, limit: usize) -> Vec<(u64, OutboxEntry)> {
        let found = self.0.range(&key(kind, from), &key(kind, u64::MAX), Order::Ascending);
        let entry =
            |(key, value): (Vec<u8>, Value)| (read_number(&key[1..]), decode(self.0, &value));
        found.take(limit).map(entry).collect()
    }
}

pub(crate) fn decode(records: &dyn Records, value: &[u8]) -> OutboxEntry {
    let decoded = match codec::decode_record(WEBHOOK_FORMAT, value) {
        Err(CodecError::UnknownVersion(_)) => codec::decode_record(ENTRY_FORMAT, value),
        webhook => webhook.map(|it| Subject::Battle(it).into()),
    };
    decoded.unwrap_or_else(|error| records.unreadable(&error))
}

/// Writes events.
pub(crate) struct WebhooksWriter<'a>(pub(crate) &'a mut dyn Records);

impl WebhooksWriter<'_> {
    /// Adds an event to the outbox, at this feature level.
    pub(crate) fn push(&mut self, entry: &OutboxEntry, level: u32) {
        let is_full = WebhooksView(self.0).pending() >= WEBHOOKS_MAX;
        if is_full && level < BACKEND_LEVEL {
            return records::count(self.0, Counter::DroppedWebhooks, 1);
        }
        let number = self.0.counter(Counter::NextWebhook);
        self.0.set(key(KeyKind::WEBHOOK, number), Some(entry.encode()));
        records::count(self.0, Counter::NextWebhook, 1);
        records::count(self.0, Counter::PendingWebhooks, 1);
        if is_full {
            self.give_up(number, "the backlog was full".into());
        }
    }

    /// Removes an event from the outbox, and returns its bytes.
    pub(crate) fn remove(&mut self, number: u64, was_delivered: bool) -> Option<Value> {
        let value = self.0.get(&key(KeyKind::WEBHOOK, number))?;
        self.0.set(key(KeyKind::WEBHOOK, number), None);
        records::count(self.0, Counter::PendingWebhooks, -1);
        records::count(self.0, Counter::DroppedWebhooks, (!was_delivered).into());
        Some(value)
    }

    /// Moves an event from the outbox to the failed ones.
    pub(crate) fn give_up(&mut self, number: u64, failure: Arc<str>) {
        let Some(value) = self.remove(number, false) else { return };
        if WebhooksView(self.0).failed() >= FAILED_WEBHOOKS_MAX
            && let Some((oldest, _)) = WebhooksView(self.0).list_failed(0, 1).pop()
        {
            self.discard(oldest);
        }
        let entry = OutboxEntry { failure: Some(failure), ..decode(self.0, &value) };
        self.0.set(key(KeyKind::FAILED_WEBHOOK, number), Some(entry.encode()));
        records::count(self.0, Counter::FailedWebhooks, 1);
    }

    /// Deletes a failed event that exists.
    pub(crate) fn discard(&mut self, number: u64) {
        self.0.set(key(KeyKind::FAILED_WEBHOOK, number), None);
        records::count(self.0, Counter::FailedWebhooks, -1);
    }

    /// Records whether a node has a receiver, and forgets the nodes that are not `known`.
    pub(crate) fn set_receiver(&mut self, node: NodeId, has_one: bool, known: &[NodeId]) {
        let (from, to) = KeyKind::WEBHOOK_NODE.span(&[]);
        for (key, _) in self.0.range(&from, &to, Order::Ascending).collect::<Vec<_>>() {
            if !known.contains(&NodeId(read_number(&key[1..]))) {
                self.0.set(key, None);
            }
        }
        self.0.set(key(KeyKind::WEBHOOK_NODE, node.0), Some(records::number(has_one.into())));
    }

    /// Anonymises a player in the event with this key.
    pub(crate) fn erase_player(&mut self, key: &[u8], player: PlayerId) {
        let Some(mut entry) = self.0.get(key).map(|value| decode(self.0, &value)) else { return };
        if let Subject::Battle(webhook) = &mut entry.subject
            && let Some(seat) = webhook.players.find(|it| *it == player)
        {
            webhook.players[seat] = PlayerId::erased(seat);
            self.0.set(key.to_vec(), Some(entry.encode()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::levels::WEBHOOKS_LEVEL;
    use crate::records::MemoryRecords;

    fn entry() -> OutboxEntry {
        OutboxEntry::from(Subject::Battle(Webhook {
            room: "r".repeat(21).parse().unwrap(),
            players: [Seat::A, Seat::B].map(PlayerId::erased).into(),
            rule_set: None,
            is_correspondence: false,
            at: LogTime(0),
            wall: WallTime(0),
            event: WebhookEvent::Started,
            reference: Added(None),
            id: Added(None),
        }))
    }

    #[test]
    fn full_outbox_drops_new_events_until_one_is_removed() {
        let mut records = MemoryRecords::default();
        records::count(&mut records, Counter::PendingWebhooks, WEBHOOKS_MAX.cast_signed() - 1);
        let mut writer = WebhooksWriter(&mut records);
        (0..2).for_each(|_| writer.push(&entry(), WEBHOOKS_LEVEL));
        writer.remove(0, true);
        writer.push(&entry(), WEBHOOKS_LEVEL);
        let view = WebhooksView(&records);
        assert_eq!((view.pending(), view.dropped()), (WEBHOOKS_MAX, 1));
        assert_eq!(view.list(0, 9), [(1, entry())]);
    }

    #[test]
    fn events_past_a_full_outbox_fail_and_evict_the_oldest_failed_ones() {
        let mut records = MemoryRecords::default();
        records::count(&mut records, Counter::PendingWebhooks, WEBHOOKS_MAX.cast_signed());
        records::count(
            &mut records,
            Counter::FailedWebhooks,
            FAILED_WEBHOOKS_MAX.cast_signed() - 2,
        );
        (0..3).for_each(|_| WebhooksWriter(&mut records).push(&entry(), BACKEND_LEVEL));
        let view = WebhooksView(&records);
        assert_eq!((view.pending(), view.failed()), (WEBHOOKS_MAX, FAILED_WEBHOOKS_MAX));
        let failed = OutboxEntry { failure: Some("the backlog was full".into()), ..entry() };
        assert_eq!(view.list_failed(0, 9), [(1, failed.clone()), (2, failed)]);
    }
}
