//! Looking at those who play together: parties, and why somebody still waits for an opponent.

use std::sync::Arc;

use crate::clock::LogTime;
use crate::ids::{PartyCode, PlayerId, RoomId, SessionKey};
use crate::limits::ROOMS_MAX;
use crate::lines::{Found, Line, May, Pairing, Waiter};
use crate::parties::Party;
use crate::records::Records;
use crate::state::Machine;

/// How it stands with a ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait<'a> {
    /// The line it stands in.
    pub line: &'a Line,
    /// The player's rating there.
    pub rating: u32,
    /// Since when it waits.
    pub since: LogTime,
    /// How many others can be paired in that line.
    pub others: usize,
    /// Which difference of ratings it accepts; `None`: any, or the line does not look at ratings.
    pub accepts: Option<u32>,
    /// Why there is no match yet.
    pub why: WhyWaits,
}

/// Why there is no match yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhyWaits {
    /// The session is not connected: its node is gone, and the ticket kept aside.
    Away,
    /// It plays here; or, where that is too many battles for the line, another session of the player does.
    Fights(RoomId),
    /// There are no rules to play by, or the ticket has yet to be checked for them.
    NoPack,
    /// There are as many battles as there may be.
    TooManyBattles,
    /// Nobody else can be paired in this line.
    Alone,
    /// With none of the others: he has blocked them, or they him, or they are his own sessions.
    NobodyAllowed,
    /// The only one he may play with was his last opponent, and others wait, too.
    FoughtJustNow {
        /// When they may meet again.
        until: LogTime,
    },
    /// The nearest rating is too far away.
    TooFarApart {
        /// How far.
        difference: u32,
        /// When both accept that.
        until: LogTime,
    },
    /// There is a partner: it happens now.
    Now,
}

impl Machine {
    /// The party with this code.
    pub fn party(&self, code: &PartyCode) -> Option<&Arc<Party>> {
        self.parties.get(code)
    }

    /// The party that this session is in.
    pub fn party_of(&self, session: &SessionKey) -> Option<&Arc<Party>> {
        self.parties.of(session)
    }

    /// The parties that any session of this player is in.
    pub fn parties_of(&self, player: PlayerId) -> impl Iterator<Item = &Arc<Party>> {
        self.parties.of_player(player)
    }

    /// All parties, by their codes.
    pub fn parties(&self) -> impl Iterator<Item = &Arc<Party>> {
        self.parties.iter()
    }

    /// Why a session that has a ticket has no opponent yet. `None`: it has none, or there are no lines yet.
    pub fn wait_of(&self, records: &dyn Records, session: &SessionKey) -> Option<Wait<'_>> {
        let ticket = self.queue.get(session)?;
        let stand = self.queue.lines.get(session)?;
        let line = &stand.line;
        let waiting = self.queue.lines.waiting(&line.rule_set);
        let is_in = waiting.is_some_and(|waiting| waiting.contains(ticket.place));
        let waited_ms = self.now.ms_since(ticket.at);
        let accepts = match line.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => window.width_after_ms(waited_ms),
        };
        let others = waiting.map_or(0, |waiting| waiting.len() - usize::from(is_in));
        let why = if ticket.suspended.is_some() {
            WhyWaits::Away
        } else if let Some(room) = self.fight_in_the_way(session, line).filter(|_| !is_in) {
            WhyWaits::Fights(room)
        } else if self.playable_pack(records).is_none() || self.queue.checks.is_held(ticket.place) {
            WhyWaits::NoPack
        } else if self.rooms.len() >= ROOMS_MAX {
            WhyWaits::TooManyBattles
        } else if others == 0 {
            WhyWaits::Alone
        } else {
            self.why_nobody(records, session, ticket.place, line.pairing)
        };
        Some(Wait { line, rating: stand.rating, since: ticket.at, others, accepts, why })
    }

    fn fight_in_the_way(&self, session: &SessionKey, line: &Line) -> Option<RoomId> {
        let own = self.rooms.live_seat(session).map(|(room, _)| room);
        let any = || self.rooms.live_of_player(session.player).next().map(|(room, _)| room);
        own.or_else(|| any().filter(|_| line.battles_at_once > 0))
    }

    fn why_nobody(
        &self,
        records: &dyn Records,
        session: &SessionKey,
        place: u64,
        pairing: Pairing,
    ) -> WhyWaits {
        let until = match self.partner_of(records, session, place) {
            Found::Partner(_) => return WhyWaits::Now,
            Found::Later(until) => until,
            Found::Nobody => return WhyWaits::NobodyAllowed,
        };
        let stand = self.queue.lines.get(session);
        let waiting = stand.and_then(|stand| self.queue.lines.waiting(&stand.line.rule_set));
        let Some(waiting) = waiting else { return WhyWaits::Alone };
        let may = |one: &Waiter, other: &Waiter| self.may_meet(records, waiting, one, other);
        let is_free = |one: &Waiter, other: &Waiter| match may(one, other) {
            May::Now => May::Now,
            May::From(_) | May::Never => May::Never,
        };
        match pairing {
            Pairing::ByRating(_) => match waiting.nearest_to(place, is_free) {
                Some(difference) => WhyWaits::TooFarApart { difference, until },
                None => WhyWaits::FoughtJustNow { until },
            },
            Pairing::FirstCome => WhyWaits::FoughtJustNow { until },
        }
    }
}
