//! Commands that enable webhooks, and remove delivered and failed ones. Storage is in [`crate::webhooks`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{OutboxEntry, WebhooksView, WebhooksWriter};
use crate::applied::{Done, Swept};
use crate::battles::input::Digest;
use crate::commands::CommandHandler;
use crate::levels::{BACKEND_LEVEL, WEBHOOKS_LEVEL};
use crate::limits::{WEBHOOK_TEXT_BYTES_MAX, WEBHOOKS_MAX, WEBHOOKS_REMOVED_MAX, truncated};
use crate::records::{Counter, Single, counter_key, number, single_key};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Sets whether events are written to the outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetWebhooks {
    /// Whether they are.
    pub enabled: bool,
}

impl CommandHandler for SetWebhooks {
    const POSITION: u32 = 66;
    const KIND: u8 = 79;
    const LEVEL: u32 = WEBHOOKS_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        ctx.records.set(counter_key(Counter::WebhooksEnabled), self.enabled.then(|| number(1)));
        Ok(Done)
    }
}

impl fmt::Display for SetWebhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.enabled { "set-webhooks on" } else { "set-webhooks off" })
    }
}

/// Removes events from the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveWebhooks {
    /// The number of each event, and whether it was delivered. At most [`WEBHOOKS_REMOVED_MAX`].
    pub events: Vec<(u64, bool)>,
}

impl CommandHandler for RemoveWebhooks {
    const POSITION: u32 = 67;
    const KIND: u8 = 80;
    const LEVEL: u32 = WEBHOOKS_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if self.events.len() > WEBHOOKS_REMOVED_MAX {
            return Err(Rejection::InputInvalid);
        }
        for (number, was_delivered) in &self.events {
            WebhooksWriter(ctx.records).remove(*number, *was_delivered);
        }
        Ok(Done)
    }
}

impl fmt::Display for RemoveWebhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "remove-webhooks {}", self.events.len())
    }
}

/// Changes the failed events, or what the cluster knows about the receiver. The reply counts the events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeWebhooks {
    /// The change.
    pub change: WebhookChange,
}

/// A change of [`ChangeWebhooks`]. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebhookChange {
    /// Records whether the proposing node has a receiver.
    HasReceiver(bool),
    /// Records the hash of the URL whose receiver has said that it is gone. `None` resumes the delivery.
    Gone(Option<Digest>),
    /// Moves these events from the outbox to the failed ones, each with its reason. At most [`WEBHOOKS_REMOVED_MAX`].
    GiveUp(Vec<(u64, Arc<str>)>),
    /// Moves the failed events in this inclusive range of numbers to the end of the outbox, as far as it has room. The
    /// caller repeats it from the reply's `next`.
    Resend(u64, u64),
    /// Deletes the failed events in such a range, in the same way.
    Discard(u64, u64),
}

impl CommandHandler for ChangeWebhooks {
    const POSITION: u32 = 81;
    const KIND: u8 = 94;
    const LEVEL: u32 = BACKEND_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let mut swept = Swept { affected: 0, next: None };
        match &self.change {
            WebhookChange::HasReceiver(has_one) => {
                let known: Vec<_> = machine.nodes().map(|node| node.id).collect();
                WebhooksWriter(ctx.records).set_receiver(ctx.request.node, *has_one, &known);
            }
            WebhookChange::Gone(url) => {
                ctx.records.set(single_key(Single::GoneReceiver), url.map(|it| it.0[..].into()));
            }
            WebhookChange::GiveUp(events) if events.len() > WEBHOOKS_REMOVED_MAX => {
                return Err(Rejection::InputInvalid);
            }
            WebhookChange::GiveUp(events) => {
                for (number, failure) in events {
                    let failure = truncated(failure, WEBHOOK_TEXT_BYTES_MAX);
                    WebhooksWriter(ctx.records).give_up(*number, failure);
                }
            }
            WebhookChange::Resend(from, to) | WebhookChange::Discard(from, to) => {
                let resends = matches!(self.change, WebhookChange::Resend(..));
                let page = WebhooksView::new(ctx.records).list_failed(*from, WEBHOOKS_REMOVED_MAX);
                for (number, entry) in page.into_iter().take_while(|(number, _)| number <= to) {
                    if resends && WebhooksView::new(ctx.records).pending() >= WEBHOOKS_MAX {
                        return Ok(Swept { next: None, ..swept });
                    }
                    let mut writer = WebhooksWriter(ctx.records);
                    writer.discard(number);
                    if resends {
                        let resent = Some((entry.resent.map_or(number, |it| it.0), ctx.now));
                        writer.push(&OutboxEntry { resent, failure: None, ..entry }, machine.level);
                    }
                    swept = Swept { affected: swept.affected + 1, next: number.checked_add(1) };
                }
            }
        }
        Ok(swept)
    }
}

impl fmt::Display for ChangeWebhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.change {
            WebhookChange::HasReceiver(has_one) => write!(f, "webhooks has-receiver {has_one}"),
            WebhookChange::Gone(url) => write!(f, "webhooks gone {}", url.is_some()),
            WebhookChange::GiveUp(events) => write!(f, "webhooks give-up {}", events.len()),
            WebhookChange::Resend(from, to) => write!(f, "webhooks resend {from}..={to}"),
            WebhookChange::Discard(from, to) => write!(f, "webhooks discard {from}..={to}"),
        }
    }
}
