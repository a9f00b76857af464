//! Views of private rooms and of a ticket's matchmaking status.

use std::sync::Arc;

use super::{RoomView, TicketView};
use crate::clock::LogTime;
use crate::ids::{PlayerId, PrivateRoomCode, RoomId, SessionKey};
use crate::origins::Audience;
use crate::private_rooms::PrivateRoom;
use crate::queues::{Candidate, Eligibility, Pairing, QueueConfig};
use crate::records::Records;
use crate::state::Machine;
use crate::state::capacity::StartKind;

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
    /// All other tickets are excluded by a block in either direction or belong to the same player.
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
    /// Returns the running battles that strangers may find, in id order.
    pub fn listed_rooms(&self, records: &dyn Records) -> impl Iterator<Item = RoomView<'_>> {
        self.rooms()
            .filter(|it| it.is_live() && self.audience(records, it.id) == Some(Audience::Listed))
    }

    /// Returns the private room with this code.
    pub fn private_room(&self, code: &PrivateRoomCode) -> Option<&Arc<PrivateRoom>> {
        self.private_rooms.get(code)
    }

    /// Returns the private room that this session is in.
    pub fn private_room_of(&self, session: &SessionKey) -> Option<&Arc<PrivateRoom>> {
        self.private_rooms.of_session(session)
    }

    /// Returns the private rooms that any session of this player is in.
    pub fn private_rooms_of(&self, player: PlayerId) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        self.private_rooms.of_player(player)
    }

    /// Returns all private rooms in code order.
    pub fn private_rooms(&self) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        self.private_rooms.iter()
    }

    /// Returns the number of private rooms.
    pub fn private_room_count(&self) -> usize {
        self.private_rooms.len()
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
        } else if self.playable_pack(records).is_none()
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
