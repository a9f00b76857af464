//! Which tickets still have to be checked for the active pack, from behaviour level 7 on.
//!
//! The machine can't judge a team. It only knows which pack a ticket was checked for, and holds the ticket back from
//! pairing while another pack is active, until a [`RecheckTicket`](crate::RecheckTicket) decides it. The ticket keeps its
//! place meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Machine;
use crate::ids::SessionKey;
use crate::input::PackRef;
use crate::levels::CHECKS_LEVEL;
use crate::lines::{Line, RuleSetChoice};

/// At most one entry of each kind per ticket. Stored beside the machine: older snapshot versions have no place for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checks {
    /// What the client asked for, which may mean another line under another pack.
    choices: BTreeMap<SessionKey, RuleSetChoice>,
    /// The places of the held tickets. None is suspended: such a ticket is replaced when its session joins again.
    held: BTreeSet<u64>,
}

impl Checks {
    pub(crate) fn is_empty(&self) -> bool {
        self.choices.is_empty() && self.held.is_empty()
    }

    pub(crate) fn is_held(&self, place: u64) -> bool {
        self.held.contains(&place)
    }

    /// The places of the held tickets, oldest first.
    pub(crate) fn held(&self) -> impl Iterator<Item = u64> {
        self.held.iter().copied()
    }

    /// Records a ticket's choice, and whether it is held.
    pub(crate) fn put(
        &mut self,
        session: &SessionKey,
        place: u64,
        choice: RuleSetChoice,
        is_held: bool,
    ) {
        self.choices.insert(session.clone(), choice);
        if is_held {
            self.held.insert(place);
        } else {
            self.held.remove(&place);
        }
    }

    pub(crate) fn forget(&mut self, session: &SessionKey, place: u64) {
        self.choices.remove(session);
        self.held.remove(&place);
    }
}

impl Machine {
    /// Makes this the pack of new battles, and holds every ticket if it is another one than before.
    pub(crate) fn set_active_pack(&mut self, pack: &PackRef) {
        let before = self.nodes.active_pack.replace(pack.clone());
        if self.level < CHECKS_LEVEL || before.as_ref() == Some(pack) {
            return;
        }
        let waiting = self.queue.iter().filter(|(_, ticket)| ticket.suspended.is_none());
        let tickets: Vec<_> = waiting.map(|(session, it)| (session.clone(), it.place)).collect();
        for (session, place) in tickets {
            self.queue.checks.held.insert(place);
            self.refresh_ticket(&session);
        }
    }

    /// Which rule set this session's client asked for. Where the join didn't say, the ticket's line stands for it.
    pub fn choice_of(&self, session: &SessionKey) -> RuleSetChoice {
        if let Some(choice) = self.queue.checks.choices.get(session) {
            return choice.clone();
        }
        match self.queue.lines.get(session).map(|stand| &stand.line.rule_set) {
            Some(id) if *id != Line::casual().rule_set => RuleSetChoice::Named(id.clone()),
            _ => RuleSetChoice::Legacy,
        }
    }
}
