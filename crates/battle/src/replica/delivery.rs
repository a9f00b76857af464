//! What one input gives a player's socket: its messages, the player's choices and the clocks.
//!
//! A client that takes steps gets all of that together. For any other, the same value is sent as one event per message and
//! one for the clocks, and the client asks for its choices.

use std::sync::Arc;

use serde::{Serialize, Serializer};
use serverv2_machine::Seat;

use super::{BattleSubscriber, SeatChoices};
use crate::engine::ClockSnapshot;
use crate::engine::delta::Delta;
use crate::engine::message::{Message, WireMessage};
use crate::engine::view::View;

/// Maximum number of messages in a [`Step`]. An input with more is sent as several, and the last has its choices and clocks.
pub const STEP_MESSAGES_MAX: usize = 256;

/// Maximum size of the choices in a [`Step`], with the optional ones, in bytes of JSON. A client has to ask for more.
pub const STEP_CHOICES_BYTES_MAX: usize = 64 * 1024;

/// A step of a scripted battle, as one player gets it.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    /// The messages for this player, in order.
    pub messages: &'a [SeatMessage],
    /// The player's choices after the step, if one of its messages is a prompt.
    pub choices: Option<&'a SeatChoices>,
    /// All players' clocks, unless the client's countdown matches them.
    pub clocks: Option<&'a [ClockSnapshot]>,
}

/// A message with the views between which its delta leads. It is serialised as a [`WireMessage`].
#[derive(Debug)]
pub struct SeatMessage {
    pub(super) message: Message,
    pub(super) seat: Seat,
    pub(super) before: Option<View>,
    pub(super) after: View,
}

/// Calls `send` with a message as a seat gets it, unless it is for another.
pub(super) fn render<T>(
    (message, seat): (&Message, Seat),
    (before, after): (Option<&View>, &View),
    send: impl FnOnce(&WireMessage<'_>) -> T,
) -> Option<T> {
    message.for_seat(seat, Delta::between_views(before, after).as_ref()).map(|it| send(&it))
}

impl SeatMessage {
    fn render<T>(&self, send: impl FnOnce(&WireMessage<'_>) -> T) -> Option<T> {
        render((&self.message, self.seat), (self.before.as_ref(), &self.after), send)
    }
}

impl Serialize for SeatMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.render(|it| it.serialize(serializer)).expect("a seat holds only its own messages")
    }
}

/// What is left to send to one socket at the end of an input.
pub(super) struct Delivery {
    pub(super) seat: Seat,
    pub(super) subscriber: Arc<dyn BattleSubscriber>,
    pub(super) is_step: bool,
    pub(super) messages: Vec<SeatMessage>,
    pub(super) clocks: Option<Vec<ClockSnapshot>>,
}

impl Delivery {
    /// Sends what precedes the input's ack, so that a client has the outcome of its choice by then.
    pub(super) fn send_before_ack(&self, choices: impl FnOnce(Seat) -> Option<SeatChoices>) {
        let Self { seat, subscriber, is_step, messages, clocks } = self;
        if !is_step {
            for message in messages {
                message.render(|it| subscriber.battle_event(it));
            }
            return;
        }
        let has_prompt = messages.iter().any(|it| it.message.event.is_prompt());
        let choices = has_prompt.then(|| choices(*seat)).flatten();
        let mut parts = messages.chunks(STEP_MESSAGES_MAX);
        let last = parts.next_back().unwrap_or_default();
        parts.for_each(|messages| subscriber.step(Step { messages, choices: None, clocks: None }));
        subscriber.step(Step {
            messages: last,
            choices: choices.as_ref(),
            clocks: clocks.as_deref(),
        });
    }

    /// Sends what follows the ack. Arcadia Eternity's page needs that before its clocks.
    pub(super) fn send_after_ack(&self) {
        if let Some(clocks) = self.clocks.as_ref().filter(|_| !self.is_step) {
            self.subscriber.clocks(clocks);
        }
    }
}
