//! The outbox of webhooks: events that the leader has yet to deliver. An event is written by the command that causes
//! it, so none is lost with a node.

use serde::{Deserialize, Serialize};

use crate::clock::{LogTime, WallTime};
use crate::codec;
use crate::ids::{PlayerId, RoomId, RuleSetId};
use crate::limits::WEBHOOKS_MAX;
use crate::outcome::BattleResult;
use crate::records::{self, Counter, KeyKind, Order, Records, read_number};
use crate::reports::ReportReader as _;
use crate::seats::{Seat, Seats};

/// Format version of an event.
const FORMAT: u8 = 1;

/// An event in the outbox. Fields never change once released.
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
}

/// The kinds of events. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookEvent {
    /// The battle was created.
    Started,
    /// A player of a correspondence battle has to choose, by this wall time if it has clocks.
    Turn(Seat, Option<WallTime>),
    /// The battle has ended.
    Ended(BattleResult),
}

fn key(number: u64) -> Vec<u8> {
    KeyKind::WEBHOOK.key(&[&number.to_be_bytes()])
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

    /// Returns the number of events that were never delivered: the outbox was full, or the sender gave up.
    pub fn dropped(self) -> u64 {
        self.0.counter(Counter::DroppedWebhooks)
    }

    /// Returns up to `limit` events with their numbers, in order, from this number on.
    pub fn list(self, from: u64, limit: usize) -> Vec<(u64, Webhook)> {
        let found = self.0.range(&key(from), &key(u64::MAX), Order::Ascending).take(limit);
        found.map(|(key, value)| (read_number(&key[1..]), decode(self.0, &value))).collect()
    }
}

pub(crate) fn decode(records: &dyn Records, value: &[u8]) -> Webhook {
    codec::decode_record(FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
}

pub(crate) fn push(records: &mut dyn Records, webhook: &Webhook) {
    if WebhooksView(records).pending() >= WEBHOOKS_MAX {
        return records::count(records, Counter::DroppedWebhooks, 1);
    }
    let number = records.counter(Counter::NextWebhook);
    records.set(key(number), Some(codec::encode(FORMAT, webhook).into()));
    records::count(records, Counter::NextWebhook, 1);
    records::count(records, Counter::PendingWebhooks, 1);
}

pub(crate) fn remove(records: &mut dyn Records, number: u64, was_delivered: bool) {
    if records.get(&key(number)).is_some() {
        records.set(key(number), None);
        records::count(records, Counter::PendingWebhooks, -1);
        records::count(records, Counter::DroppedWebhooks, (!was_delivered).into());
    }
}

/// Anonymises a player in the event with this key.
pub(crate) fn erase_player(records: &mut dyn Records, key: &[u8], player: PlayerId) {
    let Some(mut webhook) = records.get(key).map(|value| decode(records, &value)) else { return };
    if let Some(seat) = webhook.players.find(|it| *it == player) {
        webhook.players[seat] = PlayerId::erased(seat);
        records.set(key.to_vec(), Some(codec::encode(FORMAT, &webhook).into()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::MemoryRecords;

    #[test]
    fn full_outbox_drops_new_events_until_one_is_removed() {
        let mut records = MemoryRecords::default();
        let webhook = Webhook {
            room: "r".repeat(21).parse().unwrap(),
            players: [Seat::A, Seat::B].map(PlayerId::erased).into(),
            rule_set: None,
            is_correspondence: false,
            at: LogTime(0),
            wall: WallTime(0),
            event: WebhookEvent::Started,
        };
        records::count(&mut records, Counter::PendingWebhooks, WEBHOOKS_MAX.cast_signed() - 1);
        (0..2).for_each(|_| push(&mut records, &webhook));
        remove(&mut records, 0, true);
        push(&mut records, &webhook);
        let view = WebhooksView(&records);
        assert_eq!((view.pending(), view.dropped()), (WEBHOOKS_MAX, 1));
        assert_eq!(view.list(0, 9), [(1, webhook)]);
    }
}
