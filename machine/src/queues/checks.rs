//! Tickets that must be revalidated against the active pack. A battle never starts with a team that was validated
//! against a different pack.
//!
//! The state machine cannot validate a team. It only tracks which pack a ticket was validated against. While another
//! pack is active, it excludes the ticket from pairing until a [`RecheckTicket`] accepts or
//! rejects it. The ticket keeps its queue position meanwhile.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::tickets::Ticket;
use super::{QueueConfig, RuleSetChoice};
use crate::applied::Done;
use crate::battles::input::{Clocks, PackRef};
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::games::Game;
use crate::ids::{RuleSetId, SessionKey};
use crate::levels::{CHECKS_LEVEL, PRESENCE_LEVEL};
use crate::limits::{REJECTION_BYTES_MAX, TEAM_BYTES_MAX};
use crate::ratings::Rating;
use crate::rejection::Rejection;
use crate::starts::rules::{Origin, Start};
use crate::state::{ApplyContext, Machine};

/// Validation state of tickets, with at most one entry of each kind per ticket. Serialized separately because older
/// snapshot versions have no field for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TicketChecks {
    /// The rule set that each client requested, which may resolve to a different queue with another pack.
    #[serde(with = "crate::ord_map")]
    choices: OrdMap<SessionKey, RuleSetChoice>,
    /// Positions of the held tickets. Below feature level 8, suspended tickets are never held, because they are
    /// replaced when their session rejoins.
    held: BTreeSet<u64>,
}

impl TicketChecks {
    pub(crate) fn is_held(&self, position: u64) -> bool {
        self.held.contains(&position)
    }

    /// Returns the positions of the held tickets, oldest first.
    pub(crate) fn held(&self) -> impl Iterator<Item = u64> {
        self.held.iter().copied()
    }

    /// Records a ticket's rule set choice and whether the ticket is held.
    pub(crate) fn put(
        &mut self,
        session: &SessionKey,
        position: u64,
        choice: RuleSetChoice,
        is_held: bool,
    ) {
        self.choices.insert(session.clone(), choice);
        if is_held {
            self.held.insert(position);
        } else {
            self.held.remove(&position);
        }
    }

    pub(crate) fn remove(&mut self, session: &SessionKey, position: u64) {
        self.choices.remove(session);
        self.held.remove(&position);
    }
}

impl Machine {
    /// Sets the pack of the only game. If it differs from the previous one, puts all tickets on hold.
    pub(crate) fn set_active_pack(&mut self, pack: &PackRef) {
        let before = self.nodes.active_pack.replace(pack.clone());
        if self.level < CHECKS_LEVEL || before.as_ref() == Some(pack) {
            return;
        }
        let can_resume = self.level >= PRESENCE_LEVEL;
        self.hold_tickets(|ticket, _| can_resume || ticket.suspended.is_none());
    }

    /// Excludes the matching tickets from pairing until they are validated again.
    pub(crate) fn hold_tickets(&mut self, matches: impl Fn(&Ticket, Option<&RuleSetId>) -> bool) {
        let waiting = self.queue.iter().filter(|(key, it)| matches(it, self.ticket_rule_set(key)));
        let tickets: Vec<_> = waiting.map(|(session, it)| (session.clone(), it.position)).collect();
        for (session, position) in tickets {
            self.queue.checks.held.insert(position);
            self.refresh_ticket(&session);
        }
    }

    pub(crate) fn ticket_rule_set(&self, session: &SessionKey) -> Option<&RuleSetId> {
        self.queue.by_rule_set.get(session).map(|entry| &entry.config.rule_set)
    }

    /// Returns the game of a session's ticket, even if it is retired.
    pub fn ticket_game(&self, session: &SessionKey) -> Option<Game> {
        self.game_of(self.ticket_rule_set(session)?)
    }

    /// Returns the rule set that this session's client requested. If the join did not record it, it is inferred from
    /// the ticket's queue.
    pub fn rule_set_choice(&self, session: &SessionKey) -> RuleSetChoice {
        if let Some(choice) = self.queue.checks.choices.get(session) {
            return choice.clone();
        }
        match self.ticket_rule_set(session) {
            Some(id) if *id != QueueConfig::casual().rule_set => RuleSetChoice::Named(id.clone()),
            _ => RuleSetChoice::Legacy,
        }
    }
}

/// Readmits or drops a ticket that is on hold. Does nothing if the ticket has been replaced, or the pack is no longer
/// its game's. A ticket keeps its game, and that of a retired game can only be dropped.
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
        let is_checked = match (machine.ticket_game(session), result) {
            (Some(game), Ok(Readmission { queue, .. })) => {
                game.pack == *pack && !game.is_retired && game.owns(&queue.rule_set)
            }
            (game, result) => result.is_err() && game.is_none_or(|game| game.pack == *pack),
        };
        let is_current = machine.queue.at_position(*position) == Some(session)
            && machine.queue.checks.is_held(*position)
            && is_checked;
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
                let known = [(session.player, known.as_ref())];
                let start = Start::new(machine, Origin::Queue, queue, &known);
                machine.enqueue(session, queue.clone(), start.rating(ctx.records, session.player));
                start.import_ratings(ctx.records);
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
