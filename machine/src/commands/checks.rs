//! The command that validates a waiting ticket against a new pack. A battle never starts with a team that was validated
//! against a different pack. See [`crate::state::checks`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::Done;
use crate::effect::Effect;
use crate::ids::SessionKey;
use crate::input::{Clocks, PackRef};
use crate::levels::CHECKS_LEVEL;
use crate::limits::{REJECTION_BYTES_MAX, TEAM_BYTES_MAX};
use crate::queues::QueueConfig;
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Readmits or drops a ticket that is on hold. Does nothing if the ticket has been replaced, or the pack is no longer
/// active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecheckTicket {
    /// The ticket's session.
    pub session: SessionKey,
    /// The queue position of the ticket that was validated.
    #[serde(rename = "place")]
    pub position: u64,
    /// The pack against which it was validated.
    pub pack: PackRef,
    /// The ticket's new values, or the message for the player if it is dropped.
    pub result: Result<Readmission, Arc<str>>,
}

/// A ticket's values under a new pack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readmission {
    /// The team, in the form that the pack's engine accepts.
    pub team: Arc<str>,
    /// The clocks of its rule set in that pack.
    pub clocks: Clocks,
    /// The queue of that rule set.
    pub queue: QueueConfig,
    /// The player's rating from the external database. See [`crate::JoinChecked::known`].
    pub known: Option<Rating>,
}

impl RecheckTicket {
    /// Creates the command, truncating a rejection message to [`REJECTION_BYTES_MAX`].
    pub fn new(
        session: SessionKey,
        position: u64,
        pack: PackRef,
        result: Result<Readmission, String>,
    ) -> Self {
        let truncate = |mut text: String| {
            while text.len() > REJECTION_BYTES_MAX {
                text.pop();
            }
            text.into()
        };
        Self { session, position, pack, result: result.map_err(truncate) }
    }
}

impl CommandHandler for RecheckTicket {
    const POSITION: u32 = 52;
    const KIND: u8 = 53;
    const LEVEL: u32 = CHECKS_LEVEL;

    fn required_level(&self) -> u32 {
        let layout = |it: &Readmission| it.queue.seating.layout().max(it.clocks.grace.layout());
        self.result.as_ref().map_or(0, layout).max(Self::LEVEL)
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { session, position, pack, result } = self;
        let is_current = machine.queue.at_position(*position) == Some(session)
            && machine.queue.checks.is_held(*position)
            && machine.active_pack() == Some(pack);
        if !is_current {
            return Ok(Done);
        }
        match result {
            Ok(Readmission { team, .. }) if team.len() > TEAM_BYTES_MAX => {
                return Err(Rejection::TeamTooLarge);
            }
            Ok(Readmission { clocks, .. }) if clocks.is_correspondence() != session.is_away() => {
                return Err(Rejection::InputInvalid);
            }
            Ok(Readmission { team, clocks, queue, known }) => {
                let choice = machine.rule_set_choice(session);
                machine.queue.checks.put(session, *position, choice, false);
                machine.queue.replace_team(session, Arc::clone(team), *clocks);
                let known = known.as_ref().filter(|_| machine.uses_external_database());
                super::queue::import_rating(ctx.records, session.player, queue, known);
                let rating = machine.rating_in(ctx.records, session.player, queue);
                machine.enqueue(session, queue.clone(), rating);
            }
            Err(_) => machine.lose_ticket(ctx, session),
        }
        let rejection = result.as_ref().err().cloned();
        ctx.emit(Effect::TicketRechecked { session: session.clone(), rejection });
        Ok(Done)
    }
}

impl fmt::Display for RecheckTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "recheck-ticket {} for={} ", self.session, self.pack)?;
        match &self.result {
            Ok(Readmission { queue, .. }) => write!(f, "queue={}", queue.rule_set),
            Err(_) => f.write_str("refused"),
        }
    }
}
