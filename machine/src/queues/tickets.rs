//! The tickets of all matchmaking queues. `queues/pairing.rs` pairs them.
//!
//! A ticket is pairable while its session is connected and has no seat in a live room, and it is neither suspended nor
//! held (`queues/checks.rs`). Pairing runs after every proposal, so pairable tickets have their own index. This avoids
//! scanning up to 100,000 tickets.
//!
//! The ticket of a session that may reconnect is suspended, and keeps its position (`sessions/absences.rs`). Reconnecting
//! resumes it.
//! The ticket of an away session is always suspended, and yet pairable (`correspondence/state.rs`).

use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::QueueConfig;
use super::checks::TicketChecks;
use super::pairing::RuleSetQueues;
use crate::battles::input::Clocks;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::correspondence::invitations::Invitation;
use crate::dedup::ScopedKey;
use crate::due::Due;
use crate::effect::Effect;
use crate::ids::{PlayerId, SessionKey};
use crate::levels::{PRESENCE_LEVEL, REMATCH_LEVEL, SEATING_LEVEL};
use crate::rematches::{Offers, Rematch};
use crate::state::{ApplyContext, Machine};

/// All tickets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queue {
    #[serde(with = "crate::ord_map")]
    tickets: OrdMap<SessionKey, Ticket>,
    /// Number of joins so far, used to assign positions.
    joins: u64,
    #[serde(skip)]
    order: OrdMap<u64, SessionKey>,
    /// Number of suspended tickets.
    #[serde(skip)]
    suspended: usize,
    /// The pairable subset of `order`, below feature level 5.
    #[serde(skip)]
    pub(crate) pairable: OrdMap<u64, SessionKey>,
    /// Replaces `pairable` from feature level 5 on. Serialized separately in snapshots.
    #[serde(skip)]
    pub(crate) by_rule_set: RuleSetQueues,
    /// Validation state, from feature level 7 on. Serialized separately in snapshots.
    #[serde(skip)]
    pub(crate) checks: TicketChecks,
    #[serde(skip)]
    pub(crate) offers: Offers,
}

/// A session's entry in the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub(crate) position: u64,
    pub(crate) at: LogTime,
    pub(crate) wall: WallTime,
    pub(crate) team: Arc<str>,
    pub(crate) clocks: Clocks,
    /// The join's client-chosen request id. It is removed from the deduplication cache when a lost connection undoes
    /// the join.
    pub(crate) key: Option<ScopedKey>,
    /// Time at which the ticket is dropped; set while it is suspended.
    pub(crate) suspended: Option<LogTime>,
    /// The rematch that it offers, in place of a battle against anyone.
    pub(crate) rematch: Added<Option<Rematch>, REMATCH_LEVEL>,
    pub(crate) invitation: Added<Invitation, SEATING_LEVEL>,
}

impl Queue {
    pub(crate) fn get(&self, session: &SessionKey) -> Option<&Ticket> {
        self.tickets.get(session)
    }

    pub(crate) fn get_key_value(&self, session: &SessionKey) -> Option<(&SessionKey, &Ticket)> {
        self.tickets.get_key_value(session)
    }

    pub(crate) fn len(&self) -> usize {
        self.tickets.len()
    }

    /// Returns the number of tickets that are not suspended.
    pub(crate) fn active(&self) -> usize {
        self.tickets.len().saturating_sub(self.suspended)
    }

    /// Returns all tickets, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&SessionKey, &Ticket)> {
        self.order.values().filter_map(|session| self.tickets.get_key_value(session))
    }

    /// Returns a player's tickets, in session id order.
    pub(crate) fn of_player(
        &self,
        player: PlayerId,
    ) -> impl Iterator<Item = (&SessionKey, &Ticket)> {
        let from = SessionKey::lower_bound(player);
        self.tickets.range(from..).take_while(move |(key, _)| key.player == player)
    }

    /// Returns the players with a ticket, starting after this one. A player appears once per ticket.
    pub(crate) fn players_after(&self, after: Option<PlayerId>) -> impl Iterator<Item = PlayerId> {
        let from = after
            .map_or(Bound::Unbounded, |player| Bound::Included(SessionKey::lower_bound(player)));
        let keys = self.tickets.range((from, Bound::Unbounded)).map(|(key, _)| key.player);
        keys.skip_while(move |player| Some(*player) == after)
    }

    pub(crate) fn suspended(&self) -> impl Iterator<Item = (SessionKey, LogTime)> {
        self.tickets.iter().filter_map(|(key, ticket)| Some((key.clone(), ticket.suspended?)))
    }

    pub(crate) fn take(&mut self, session: &SessionKey) -> Option<Ticket> {
        let ticket = self.tickets.remove(session)?;
        self.suspended -= usize::from(ticket.suspended.is_some());
        self.order.remove(&ticket.position);
        self.pairable.remove(&ticket.position);
        self.by_rule_set.remove(session);
        self.checks.remove(session, ticket.position);
        self.offers.remove(session.player, &ticket);
        if let Some(host) = ticket.invitation.host.as_ref().and_then(|it| self.tickets.get_mut(it))
        {
            host.invitation.guests.retain(|guest| guest != session);
        }
        Some(ticket)
    }

    /// Adds the ticket of a session that has none.
    pub(crate) fn put(&mut self, session: &SessionKey, ticket: Ticket) {
        self.suspended += usize::from(ticket.suspended.is_some());
        self.order.insert(ticket.position, session.clone());
        self.offers.add(&ticket);
        if let Some(host) = ticket.invitation.host.as_ref().and_then(|it| self.tickets.get_mut(it))
        {
            host.invitation.guests.push(session.clone());
        }
        self.tickets.insert(session.clone(), ticket);
    }

    pub(crate) fn replace_team(&mut self, session: &SessionKey, team: Arc<str>, clocks: Clocks) {
        if let Some(ticket) = self.tickets.get_mut(session) {
            (ticket.team, ticket.clocks) = (team, clocks);
        }
    }

    pub(crate) fn at_position(&self, position: u64) -> Option<&SessionKey> {
        self.order.get(&position)
    }

    pub(crate) fn next_position(&mut self) -> u64 {
        self.joins = self.joins.saturating_add(1);
        self.joins
    }

    pub(crate) fn reindex(&mut self) {
        self.order =
            self.tickets.iter().map(|(key, ticket)| (ticket.position, key.clone())).collect();
        self.pairable = OrdMap::new();
        self.offers = Offers::of(self.tickets.values());
        self.suspended = self.suspended().count();
    }

    /// Sets or clears the deadline of a ticket's suspension, and returns the previous one.
    fn set_suspended(&mut self, session: &SessionKey, until: Option<LogTime>) -> Option<LogTime> {
        let before = std::mem::replace(&mut self.tickets.get_mut(session)?.suspended, until);
        self.suspended =
            self.suspended + usize::from(until.is_some()) - usize::from(before.is_some());
        before
    }
}

impl Machine {
    /// Creates rooms until no pair is left or the room limit is reached.
    pub(crate) fn pair(&mut self, ctx: &mut ApplyContext<'_>) {
        if !self.has_rule_set_queues() {
            return self.pair_single_queue(ctx);
        }
        self.open_rematches(ctx);
        self.pair_by_rule_set(ctx);
    }

    /// Removes the ticket of a disconnected session. A retry of the join with the same client-chosen id must then count
    /// as a new join, or the client would wait forever.
    pub(crate) fn lose_ticket(&mut self, ctx: &mut ApplyContext<'_>, session: &SessionKey) {
        self.remove_join_key(session);
        self.drop_ticket(ctx, session);
    }

    pub(crate) fn drop_ticket(&mut self, ctx: &mut ApplyContext<'_>, session: &SessionKey) {
        if let Some(ticket) = self.take_ticket(session) {
            self.record_queue_departure(session);
            ctx.emit(Effect::TicketRemoved { session: session.clone() });
            self.leave_invitation(ctx, &ticket.invitation);
        }
    }

    /// Removes a suspended ticket whose session has not returned in time.
    pub(crate) fn expire_ticket(&mut self, ctx: &mut ApplyContext<'_>, session: &SessionKey) {
        if self.level >= PRESENCE_LEVEL {
            self.remove_join_key(session);
        }
        self.drop_ticket(ctx, session);
    }

    /// Suspends a ticket until its session returns, at most until `drop_at`.
    pub(crate) fn suspend_ticket(&mut self, drop_at: LogTime, session: &SessionKey) {
        if self.level < PRESENCE_LEVEL {
            return self.suspend_until_next_join(drop_at, session);
        }
        if self.queue.get(session).is_some_and(|ticket| ticket.suspended.is_none()) {
            self.queue.set_suspended(session, Some(drop_at));
            self.due.add(drop_at, Due::TicketDrop(session.clone()));
            self.refresh_ticket(session);
        }
    }

    /// Makes a suspended ticket pairable again.
    pub(crate) fn resume_ticket(&mut self, session: &SessionKey) {
        if let Some(drop_at) = self.queue.set_suspended(session, None) {
            self.due.cancel(drop_at, Due::TicketDrop(session.clone()));
            self.refresh_ticket(session);
        }
    }

    /// Updates whether a ticket is pairable. Call this whenever one of the conditions changes.
    pub(crate) fn refresh_ticket(&mut self, session: &SessionKey) {
        self.index_ticket(session, true);
    }

    /// Refreshes all of a player's tickets, because pairability can depend on their number of battles.
    pub(crate) fn refresh_tickets_of(&mut self, player: PlayerId) {
        let sessions: Vec<_> = self.queue.of_player(player).map(|(key, _)| key.clone()).collect();
        sessions.iter().for_each(|session| self.index_ticket(session, true));
    }

    /// Rebuilds the pairing indexes after a restore, without scheduling new searches.
    pub(crate) fn index_all_tickets(&mut self) {
        let sessions: Vec<SessionKey> = self.queue.tickets.keys().cloned().collect();
        sessions.iter().for_each(|session| self.index_ticket(session, false));
    }

    fn index_ticket(&mut self, session: &SessionKey, search_now: bool) {
        let Some(ticket) = self.queue.get(session) else { return };
        let (position, suspended) = (ticket.position, ticket.suspended.is_some());
        let connected = self.sessions.get(session).is_some();
        let is_present = match session.is_away() {
            true => !session.is_invitation() || ticket.rematch.is_some(),
            false => connected && !suspended && self.rooms.live_seat(session).is_none(),
        };
        let is_free = is_present && !self.queue.checks.is_held(position);
        if self.has_rule_set_queues() {
            self.refresh_pairable(session, is_free, search_now);
        } else {
            self.index_in_single_queue(session, position, is_free);
        }
    }

    /// Adds a session's ticket to a rule set's queue.
    pub(crate) fn enqueue(&mut self, session: &SessionKey, config: QueueConfig, rating: u32) {
        self.queue.by_rule_set.put(session, config, rating);
        self.refresh_ticket(session);
    }

    pub(crate) fn remove_join_key(&mut self, session: &SessionKey) {
        if let Some(key) = self.queue.get(session).and_then(|ticket| ticket.key.as_ref()) {
            self.keys.remove(key);
        }
    }

    pub(crate) fn take_ticket(&mut self, session: &SessionKey) -> Option<Ticket> {
        let position = self.queue.get(session)?.position;
        self.exclude_from_pairing(session, position);
        let ticket = self.queue.take(session)?;
        if let Some(drop_at) = ticket.suspended {
            self.due.cancel(drop_at, Due::TicketDrop(session.clone()));
        }
        Some(ticket)
    }
}
