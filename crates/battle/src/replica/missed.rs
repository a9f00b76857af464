//! What the viewers of a scripted battle may have missed: the last messages of each, and the news of a correspondence
//! battle.
//!
//! Each viewer has their own queue, so that messages to one seat neither evict another's nor show in what it has lost.

mod saved;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::limits::{NEWS_MAX, WEBHOOK_TEXT_BYTES_MAX};
use serverv2_machine::{Input, News, NumberedInput, PerSeat, Seat, Seats};
use utoipa::ToSchema;

pub(super) use self::saved::{SavedCorrespondence, SavedHistory};
use crate::engine::Viewer;
use crate::engine::message::{AnyEvent, Message};

/// Maximum number of messages that are kept for a viewer, and of bytes in their types and data. The oldest is evicted.
const KEPT_MAX: usize = 400;
const KEPT_BYTES_MAX: usize = 80 * 1024;
/// Maximum number of messages since their last choice that the player of a correspondence battle is sent.
const SINCE_CHOICE_MAX: usize = 200;
/// The type of a message that the backend also gets.
const NEWS: &str = "$news";

/// A message from the rules, without a delta.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MissedMessage {
    #[serde(rename = "type")]
    kind: String,
    sequence_id: u64,
    #[schema(value_type = Value)]
    data: Box<RawValue>,
}

/// Where a client that resumes a battle continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumed {
    /// Sequence id of the message that follows the missed ones.
    pub next: u64,
    /// Number of missed messages that are no longer kept.
    pub lost: u64,
}

/// A message, which its recipients' queues share.
struct Kept {
    /// Orders the messages of all viewers. `None` if it is from a [`SavedCorrespondence`], which has gaps.
    order: Option<u64>,
    kind: Arc<str>,
    data: Arc<str>,
}

impl Kept {
    fn bytes(&self) -> usize {
        self.kind.len() + self.data.len()
    }

    /// Whether the state says all that this message does.
    fn is_redundant(&self) -> bool {
        let event = AnyEvent::Scripted { kind: self.kind.clone(), data: self.data.clone() };
        event.is_prompt() || event.ends_battle() || &*self.kind == "BATTLE_START"
    }

    fn on_wire(&self, sequence_id: u64) -> Option<MissedMessage> {
        let data = RawValue::from_string(self.data.to_string()).ok()?;
        Some(MissedMessage { kind: self.kind.to_string(), sequence_id, data })
    }
}

/// One viewer's last messages, with the sequence ids that this viewer sees.
#[derive(Default)]
struct Queue {
    messages: VecDeque<(u64, Arc<Kept>)>,
    bytes: usize,
}

impl Queue {
    fn push(&mut self, sequence_id: u64, kept: Arc<Kept>) {
        self.bytes += kept.bytes();
        self.messages.push_back((sequence_id, kept));
        while (self.messages.len() > KEPT_MAX || self.bytes > KEPT_BYTES_MAX)
            && let Some((_, oldest)) = self.messages.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

pub(super) struct Missed {
    by_seat: Seats<Queue>,
    spectators: Queue,
    is_correspondence: bool,
    /// In a correspondence battle, the sequence id of the first message after each player's last choice.
    after_choice: PerSeat<Option<u64>>,
    news: VecDeque<News>,
    /// Number of the input whose messages are being sent.
    input: u32,
}

impl Missed {
    pub(super) fn new<T>(seats: &Seats<T>, is_correspondence: bool) -> Self {
        let (spectators, after_choice, news, input) = Default::default();
        let by_seat = seats.map_seats(|_| Queue::default());
        Self { by_seat, spectators, is_correspondence, after_choice, news, input }
    }

    /// A player who chooses has the battle open, and so has all earlier messages.
    pub(super) fn begin_input(&mut self, input: &NumberedInput) {
        self.input = input.number;
        if let Input::Select(seat, _) = input.input {
            self.after_choice[seat] = None;
        }
    }

    pub(super) fn add(&mut self, message: &Message) {
        let AnyEvent::Scripted { kind, data } = &message.event else { return };
        let order = Some(message.sequence_id);
        let kept = Arc::new(Kept { order, kind: kind.clone(), data: data.clone() });
        for seat in self.by_seat.seats() {
            let Some(sent) = message.for_seat(seat, None) else { continue };
            self.by_seat[seat].push(sent.sequence_id(), kept.clone());
            if self.is_correspondence {
                self.after_choice[seat].get_or_insert_with(|| sent.sequence_id());
                if &**kind == NEWS {
                    self.add_news(seat, data);
                }
            }
        }
        if let Some(sent) = message.for_viewer(Viewer::Spectator, None) {
            self.spectators.push(sent.sequence_id(), kept);
        }
    }

    fn add_news(&mut self, seat: Seat, data: &str) {
        let data: Json = serde_json::from_str(data).unwrap_or_default();
        let name = data["name"].as_str().or(data.as_str()).unwrap_or_default();
        let name = name[..name.floor_char_boundary(WEBHOOK_TEXT_BYTES_MAX)].into();
        if self.news.len() == NEWS_MAX {
            self.news.pop_front();
        }
        self.news.push_back(News { input: self.input, seat, name });
    }

    /// Returns a viewer's messages from the sequence id `from` until before `next`.
    pub(super) fn between(
        &self,
        viewer: Viewer,
        from: u64,
        next: u64,
    ) -> (Vec<MissedMessage>, Resumed) {
        let queue = match viewer {
            Viewer::Player(seat) => &self.by_seat[seat],
            Viewer::Spectator | Viewer::Unrestricted => &self.spectators,
        };
        let wanted = queue.messages.iter().filter(|(id, _)| (from..next).contains(id));
        let messages: Vec<_> = wanted.filter_map(|(id, it)| it.on_wire(*id)).collect();
        let lost = next.saturating_sub(from).saturating_sub(messages.len() as u64);
        (messages, Resumed { next, lost })
    }

    /// Returns the rules' messages since a player's last choice, in a correspondence battle.
    pub(super) fn since_choice(&self, seat: Seat) -> Vec<MissedMessage> {
        let Some(from) = self.after_choice[seat] else { return Vec::new() };
        let newest = self.by_seat[seat].messages.iter().rev().take_while(|(id, _)| *id >= from);
        let wanted = newest.filter(|(_, it)| !it.is_redundant()).take(SINCE_CHOICE_MAX);
        let mut messages: Vec<_> = wanted.filter_map(|(id, it)| it.on_wire(*id)).collect();
        messages.reverse();
        messages
    }

    pub(super) fn news_after(&self, input: u32) -> Vec<News> {
        self.news.iter().filter(|it| it.input > input).cloned().collect()
    }
}
