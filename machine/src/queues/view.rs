//! Views of tickets, and the reason why each still waits.

use std::sync::Arc;

use super::tickets::Ticket;
use super::{Candidate, Eligibility, Pairing, QueueConfig};
use crate::battles::input::Clocks;
use crate::clock::{LogTime, WallTime};
use crate::correspondence::invitations::Invitation;
use crate::ids::{PlayerId, RoomId, SessionKey};
use crate::nodes::capacity::StartKind;
use crate::records::Records;
use crate::rematches::Rematch;
use crate::state::Machine;

/// A ticket in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TicketView<'a> {
    /// The session that owns the ticket.
    pub session: &'a SessionKey,
    /// Position in join order.
    pub position: u64,
    /// Log time of the join.
    pub at: LogTime,
    /// Wall time of the join, for display.
    pub wall: WallTime,
    /// The ticket's team.
    pub team: &'a Arc<str>,
    /// The ticket's clock limits.
    pub clocks: Clocks,
    /// Whether the ticket is suspended until its session returns.
    pub suspended: bool,
    /// The ticket's queue configuration and the player's rating in that rule set, from feature level 5 on.
    pub queue: Option<(&'a QueueConfig, u32)>,
    /// The rematch that the ticket offers.
    pub rematch: Option<&'a Rematch>,
    /// The invitation that the ticket is, or has accepted.
    pub invitation: &'a Invitation,
}

/// Matchmaking status of a ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitStatus<'a> {
    /// Configuration of the ticket's queue.
    pub queue: &'a QueueConfig,
    /// The player's rating in that rule set.
    pub rating: u32,
    /// Log time at which the ticket started waiting.
    pub since: LogTime,
    /// Number of other pairable tickets in the queue.
    pub others: usize,
    /// The rating difference that the ticket accepts; `None` if it accepts any or the queue ignores ratings.
    pub accepted_difference: Option<u32>,
    /// The reason why there is no match yet.
    pub reason: WaitReason,
}

/// Reason why a ticket has not been matched yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitReason {
    /// The ticket is suspended because its session is disconnected.
    Suspended,
    /// The session is playing in this room, or another session of the player is and the queue's battle limit is
    /// reached.
    InBattle(RoomId),
    /// No pack is available, or the ticket has yet to be validated against it.
    NoPack,
    /// The cluster's room limit or the nodes' battle limits are reached.
    TooManyBattles,
    /// The ticket offers a rematch, which has yet to be accepted.
    OffersRematch,
    /// No other ticket in this queue is pairable.
    Alone,
    /// All other tickets belong to the same player, or are excluded by a rule between two players, such as a block.
    NoEligibleOpponent,
    /// The only eligible opponent was the player's last one, and other players are queued.
    RematchDelayed {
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
    /// Some players are available, but fewer than the battle needs.
    TooFewPlayers {
        /// The number that is missing.
        missing: usize,
    },
    /// Enough players are available, and they wait for more.
    Filling {
        /// Time at which they start anyway.
        until: LogTime,
    },
    /// An opponent is available, and pairing is imminent.
    OpponentFound,
}

impl TicketView<'_> {
    /// Returns whether whoever has the ticket's code may accept it.
    pub fn is_invitation(&self) -> bool {
        self.session.is_invitation() && self.rematch.is_none() && self.invitation.host.is_none()
    }
}

impl Machine {
    /// Returns a session's ticket.
    pub fn ticket(&self, key: &SessionKey) -> Option<TicketView<'_>> {
        self.queue.get_key_value(key).map(|ticket| self.ticket_view(ticket))
    }

    /// Returns the tickets for live battles, oldest first.
    pub fn queue(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.all_tickets().filter(|ticket| !ticket.session.is_away())
    }

    /// Returns all tickets, including those for correspondence battles, oldest first.
    pub fn all_tickets(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.queue.iter().map(|ticket| self.ticket_view(ticket))
    }

    /// Returns the tickets that await validation against the active pack, oldest first.
    pub fn held_tickets(&self) -> impl Iterator<Item = TicketView<'_>> {
        self.queue
            .checks
            .held()
            .filter_map(|position| self.ticket(self.queue.at_position(position)?))
    }

    /// Returns the players with a ticket in id order, starting after this one. A player appears once per ticket.
    pub fn queued_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        self.queue.players_after(after)
    }

    /// Returns a player's tickets for live battles.
    pub fn tickets_of(&self, player: PlayerId) -> impl Iterator<Item = TicketView<'_>> {
        self.all_tickets_of(player).filter(|ticket| !ticket.session.is_away())
    }

    /// Returns a player's tickets, including those for correspondence battles.
    pub fn all_tickets_of(&self, player: PlayerId) -> impl Iterator<Item = TicketView<'_>> {
        self.queue.of_player(player).map(|ticket| self.ticket_view(ticket))
    }

    fn ticket_view<'a>(
        &'a self,
        (session, ticket): (&'a SessionKey, &'a Ticket),
    ) -> TicketView<'a> {
        let entry = self.queue.by_rule_set.get(session);
        TicketView {
            session,
            position: ticket.position,
            at: ticket.at,
            wall: ticket.wall,
            team: &ticket.team,
            clocks: ticket.clocks,
            suspended: ticket.suspended.is_some(),
            queue: entry.map(|entry| (&entry.config, entry.rating)),
            rematch: ticket.rematch.as_ref(),
            invitation: &ticket.invitation,
        }
    }

    /// Returns the matchmaking status of a session's ticket; `None` if it has no ticket or per-rule-set queues are not
    /// enabled yet.
    pub fn wait_status(
        &self,
        records: &dyn Records,
        session: &SessionKey,
    ) -> Option<WaitStatus<'_>> {
        let ticket = self.queue.get(session)?;
        let entry = self.queue.by_rule_set.get(session)?;
        let queue = &entry.config;
        let pool = self.queue.by_rule_set.candidates(&queue.rule_set);
        let is_pairable = pool.is_some_and(|pool| pool.contains(ticket.position));
        let waited_ms = self.now.ms_since(ticket.at);
        let accepted_difference = match queue.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => window.width_after_ms(waited_ms),
        };
        let others = pool.map_or(0, |pool| pool.len() - usize::from(is_pairable));
        let reason = if ticket.suspended.is_some() {
            WaitReason::Suspended
        } else if let Some(room) = self.blocking_battle(session, queue).filter(|_| !is_pairable) {
            WaitReason::InBattle(room)
        } else if self.playable_pack(records, &queue.rule_set).is_none()
            || self.queue.checks.is_held(ticket.position)
        {
            WaitReason::NoPack
        } else if self.check_capacity(StartKind::Queued).is_err() {
            WaitReason::TooManyBattles
        } else if ticket.rematch.is_some() {
            WaitReason::OffersRematch
        } else if others == 0 {
            WaitReason::Alone
        } else {
            self.no_match_reason(records, session, ticket.position, queue)
        };
        Some(WaitStatus {
            queue,
            rating: entry.rating,
            since: ticket.at,
            others,
            accepted_difference,
            reason,
        })
    }

    fn blocking_battle(&self, session: &SessionKey, queue: &QueueConfig) -> Option<RoomId> {
        let own = self.rooms.live_seat(session).map(|(room, _)| room);
        let any = || self.rooms.live_of_player(session.player).next().map(|(room, _)| room);
        own.or_else(|| any().filter(|_| queue.battles_at_once > 0))
    }

    fn no_match_reason(
        &self,
        records: &dyn Records,
        session: &SessionKey,
        position: u64,
        queue: &QueueConfig,
    ) -> WaitReason {
        let found = self.find_players(records, session, position);
        let until = match (found.starts_at, found.next_at, found.positions.len()) {
            _ if found.can_start => return WaitReason::OpponentFound,
            (Some(until), ..) => return WaitReason::Filling { until },
            (None, Some(until), 1) => until,
            (None, None, 1) => return WaitReason::NoEligibleOpponent,
            (None, _, count) => {
                return WaitReason::TooFewPlayers {
                    missing: queue.seating.range.queue_min() - count,
                };
            }
        };
        let entry = self.queue.by_rule_set.get(session);
        let pool =
            entry.and_then(|entry| self.queue.by_rule_set.candidates(&entry.config.rule_set));
        let Some(pool) = pool else { return WaitReason::Alone };
        let eligibility = |one: &Candidate, other: &Candidate| {
            self.eligibility(records, (pool, queue), one, other)
        };
        let eligible_now = |one: &Candidate, other: &Candidate| match eligibility(one, other) {
            Eligibility::Now => Eligibility::Now,
            Eligibility::From(_) | Eligibility::Never => Eligibility::Never,
        };
        match queue.pairing {
            Pairing::ByRating(_) => match pool.nearest_difference(position, eligible_now) {
                Some(difference) => WaitReason::TooFarApart { difference, until },
                None => WaitReason::RematchDelayed { until },
            },
            Pairing::FirstCome => WaitReason::RematchDelayed { until },
        }
    }
}
