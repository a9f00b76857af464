//! Tracks the tickets that must be revalidated against the active pack, from feature level 7 on.
//!
//! The state machine cannot validate a team. It only tracks which pack a ticket was validated against. While another
//! pack is active, it excludes the ticket from pairing until a [`RecheckTicket`](crate::RecheckTicket) accepts or
//! rejects it. The ticket keeps its queue position meanwhile.

use std::collections::BTreeSet;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Machine;
use super::queue::Ticket;
use crate::ids::SessionKey;
use crate::input::PackRef;
use crate::levels::{CHECKS_LEVEL, PRESENCE_LEVEL};
use crate::queues::{QueueConfig, RuleSetChoice};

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
    /// Sets the pack for new battles. If it differs from the previous one, puts all tickets on hold.
    pub(crate) fn set_active_pack(&mut self, pack: &PackRef) {
        let before = self.nodes.active_pack.replace(pack.clone());
        if self.level < CHECKS_LEVEL || before.as_ref() == Some(pack) {
            return;
        }
        let can_resume = self.level >= PRESENCE_LEVEL;
        self.hold_tickets(|ticket| can_resume || ticket.suspended.is_none());
    }

    /// Excludes the matching tickets from pairing until they are validated again.
    pub(crate) fn hold_tickets(&mut self, matches: impl Fn(&Ticket) -> bool) {
        let waiting = self.queue.iter().filter(|(_, ticket)| matches(ticket));
        let tickets: Vec<_> = waiting.map(|(session, it)| (session.clone(), it.position)).collect();
        for (session, position) in tickets {
            self.queue.checks.held.insert(position);
            self.refresh_ticket(&session);
        }
    }

    /// Returns the rule set that this session's client requested. If the join did not record it, it is inferred from
    /// the ticket's queue.
    pub fn rule_set_choice(&self, session: &SessionKey) -> RuleSetChoice {
        if let Some(choice) = self.queue.checks.choices.get(session) {
            return choice.clone();
        }
        match self.queue.by_rule_set.get(session).map(|entry| &entry.config.rule_set) {
            Some(id) if *id != QueueConfig::casual().rule_set => RuleSetChoice::Named(id.clone()),
            _ => RuleSetChoice::Legacy,
        }
    }
}
