//! The command that synchronises ratings with the external database.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Rating, RatingsWriter};
use crate::applied::Done;
use crate::commands::CommandHandler;
use crate::ids::{PlayerId, RuleSetId};
use crate::levels::QUEUES_LEVEL;
use crate::limits::RATINGS_SYNCED_MAX;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Records that the external database has stored these ratings. A rating that has changed since then stays pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkRatingsStored {
    /// The stored ratings, as player, rule set and number of games. At most [`RATINGS_SYNCED_MAX`].
    #[serde(rename = "kept")]
    pub stored: Vec<(PlayerId, RuleSetId, u32)>,
    /// Ratings found in the database for players who had none here when they first played, with the same limit. Their
    /// battles in this cluster are applied on top.
    pub found: Vec<(PlayerId, RuleSetId, Rating)>,
}

impl CommandHandler for MarkRatingsStored {
    const POSITION: u32 = 40;
    const KIND: u8 = 41;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if self.stored.len().max(self.found.len()) > RATINGS_SYNCED_MAX {
            return Err(Rejection::InputInvalid);
        }
        for (player, rule_set, games) in &self.stored {
            RatingsWriter(ctx.records).mark_synced(*player, rule_set, *games);
        }
        for (player, rule_set, rating) in &self.found {
            RatingsWriter(ctx.records).merge_imported(*player, rule_set, rating);
        }
        Ok(Done)
    }
}

impl fmt::Display for MarkRatingsStored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "keep-ratings {}", self.stored.len())?;
        if self.found.is_empty() { Ok(()) } else { write!(f, " found={}", self.found.len()) }
    }
}
