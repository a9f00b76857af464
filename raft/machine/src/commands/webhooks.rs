//! Commands that enable webhooks and remove delivered ones. Storage is in [`crate::webhooks`].

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::{Done, Rejection};
use crate::levels::WEBHOOKS_LEVEL;
use crate::limits::WEBHOOKS_REMOVED_MAX;
use crate::records::{Counter, counter_key, number};
use crate::state::{ApplyContext, Machine};
use crate::webhooks;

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
            webhooks::remove(ctx.records, *number, *was_delivered);
        }
        Ok(Done)
    }
}

impl fmt::Display for RemoveWebhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "remove-webhooks {}", self.events.len())
    }
}
