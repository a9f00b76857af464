//! Views of private rooms and of a ticket's matchmaking status.

use std::sync::Arc;

use crate::clock::LogTime;
use crate::ids::{PartyCode, PlayerId, RoomId, SessionKey};
use crate::limits::ROOMS_MAX;
use crate::lines::{Found, Line, May, Pairing, Waiter};
use crate::parties::Party;
use crate::records::Records;
use crate::state::Machine;

/// Matchmaking status of a ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait<'a> {
    /// Configuration of the ticket's queue.
    pub line: &'a Line,
    /// The player's rating in that rule set.
    pub rating: u32,
    /// Log time at which the ticket started waiting.
    pub since: LogTime,
    /// Number of other pairable tickets in the queue.
    pub others: usize,
    /// The rating difference that the ticket accepts; `None` if it accepts any or the queue ignores ratings.
    pub accepts: Option<u32>,
    /// The reason why there is no match yet.
    pub why: WhyWaits,
}

/// Reason why a ticket has not been matched yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhyWaits {
    /// The ticket is suspended because its session's node was lost.
    Away,
    /// The session is playing in this room, or another session of the player is and the queue's battle limit is
    /// reached.
    Fights(RoomId),
    /// No pack is available, or the ticket has yet to be validated against it.
    NoPack,
    /// The cluster's room limit is reached.
    TooManyBattles,
    /// No other ticket in this queue is pairable.
    Alone,
    /// All other tickets are excluded by a block in either direction or belong to the same player.
    NobodyAllowed,
    /// The only eligible opponent was the player's last one, and other players are queued.
    FoughtJustNow {
        /// Time from which a rematch is allowed.
        until: LogTime,
    },
    /// The nearest rating is outside the accepted range.
    TooFarApart {
        /// The rating difference.
        difference: u32,
        /// Time from which both tickets accept it.
        until: LogTime,
    },
    /// An opponent is available, and pairing is imminent.
    Now,
}

impl Machine {
    /// Returns the private room with this code.
    pub fn party(&self, code: &PartyCode) -> Option<&Arc<Party>> {
        self.parties.get(code)
    }

    /// Returns the private room that this session is in.
    pub fn party_of(&self, session: &SessionKey) -> Option<&Arc<Party>> {
        self.parties.of(session)
    }

    /// Returns the private rooms that any session of this player is in.
    pub fn parties_of(&self, player: PlayerId) -> impl Iterator<Item = &Arc<Party>> {
        self.parties.of_player(player)
    }

    /// Returns all private rooms in code order.
    pub fn parties(&self) -> impl Iterator<Item = &Arc<Party>> {
        self.parties.iter()
    }

    /// Returns the matchmaking status of a session's ticket; `None` if it has no ticket or per-rule-set queues are not
    /// enabled yet.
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
