//! What the players of a correspondence battle may have missed while they were away: the messages since their own last
//! choice, and the news among them.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::limits::{NEWS_MAX, WEBHOOK_TEXT_BYTES_MAX};
use serverv2_machine::{Input, News, NumberedInput, Seat, Seats};
use utoipa::ToSchema;

use crate::message::{AnyEvent, Message};

/// Maximum number of messages that are kept for a player, and of bytes in them. The oldest is evicted.
pub const MISSED_MAX: usize = 200;
const MISSED_BYTES_MAX: usize = 64 * 1024;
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

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Missed {
    by_seat: Seats<VecDeque<MissedMessage>>,
    news: VecDeque<News>,
    /// Number of the input whose messages are being sent.
    input: u32,
}

impl Missed {
    pub(super) fn new<T>(seats: &Seats<T>) -> Self {
        Self { by_seat: seats.map_seats(|_| VecDeque::new()), news: VecDeque::new(), input: 0 }
    }

    /// A player who chooses has the battle open, and so has all earlier messages.
    pub(super) fn begin_input(&mut self, input: &NumberedInput) {
        self.input = input.number;
        if let Input::Select(seat, _) = input.input {
            self.by_seat[seat].clear();
        }
    }

    pub(super) fn add(&mut self, message: &Message) {
        let AnyEvent::Scripted { kind, data } = &message.event else { return };
        // The state says all that these do.
        if message.event.is_prompt() || message.event.ends_battle() || &**kind == "BATTLE_START" {
            return;
        }
        let Ok(data) = RawValue::from_string(data.to_string()) else { return };
        for seat in self.by_seat.seats() {
            let Some(sent) = message.for_seat(seat, None) else { continue };
            if &**kind == NEWS {
                self.add_news(seat, &data);
            }
            let (sequence_id, kept) = (sent.sequence_id(), &mut self.by_seat[seat]);
            kept.push_back(MissedMessage {
                kind: kind.to_string(),
                sequence_id,
                data: data.clone(),
            });
            let bytes = |it: &MissedMessage| it.kind.len() + it.data.get().len();
            while kept.len() > MISSED_MAX
                || kept.iter().map(bytes).sum::<usize>() > MISSED_BYTES_MAX
            {
                kept.pop_front();
            }
        }
    }

    fn add_news(&mut self, seat: Seat, data: &RawValue) {
        let data: Json = serde_json::from_str(data.get()).unwrap_or_default();
        let name = data["name"].as_str().or(data.as_str()).unwrap_or_default();
        let name = name[..name.floor_char_boundary(WEBHOOK_TEXT_BYTES_MAX)].into();
        if self.news.len() == NEWS_MAX {
            self.news.pop_front();
        }
        self.news.push_back(News { input: self.input, seat, name });
    }

    pub(super) fn messages(&self, seat: Seat) -> Vec<&MissedMessage> {
        self.by_seat[seat].iter().collect()
    }

    pub(super) fn news_after(&self, input: u32) -> Vec<News> {
        self.news.iter().filter(|it| it.input > input).cloned().collect()
    }
}
