//! Pairs the tickets of each rule set's queue.
//!
//! Each ticket stores the time of its next search for an opponent. This is replicated state, so all nodes run the same
//! searches at the same Raft log positions, even if some of them have restored a snapshot.

use std::cell::Cell;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::tickets::Ticket;
use super::{Candidate, CandidatePool, Eligibility, QueueConfig, SearchResult};
use crate::battles::input::PackRef;
use crate::clock::LogTime;
use crate::effect::Effect;
use crate::games::Game;
use crate::ids::{PlayerId, RuleSetId, SessionKey};
use crate::levels::QUEUES_LEVEL;
use crate::limits::{REMATCH_MS, SEATS_MAX};
use crate::nodes::capacity::StartKind;
use crate::records::Records;
use crate::seats::Seats;
use crate::starts::rules::{Origin, Start};
use crate::starts::{BattlePlan, PlannedSeat};
use crate::state::{ApplyContext, Machine};

/// Per-rule-set queue state of all tickets. Serialized separately because snapshot version 1 has no field for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RuleSetQueues {
    #[serde(rename = "stands")]
    #[serde(with = "crate::ord_map")]
    entries: OrdMap<SessionKey, QueueEntry>,
    /// Tickets that can be paired, by rule set.
    #[serde(skip)]
    candidates: OrdMap<RuleSetId, CandidatePool>,
    /// Scheduled searches, as (time, ticket position).
    #[serde(skip)]
    searches: OrdSet<(LogTime, u64)>,
}

/// A ticket's entry in its rule set's queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QueueEntry {
    pub(crate) config: QueueConfig,
    pub(crate) rating: u32,
    /// Time of the next search; `None` if the ticket waits for another player to join.
    #[serde(rename = "look_at")]
    search_at: Option<LogTime>,
}

/// The result of a search for a battle's players.
#[derive(Default)]
pub(crate) struct FoundPlayers {
    /// The positions of their tickets, the searching one first.
    pub(crate) positions: Vec<u64>,
    pub(crate) can_start: bool,
    /// The time at which they stop waiting for more, if they are enough.
    pub(crate) starts_at: Option<LogTime>,
    /// The time at which another waiting player may become eligible.
    pub(crate) next_at: Option<LogTime>,
    /// One of them with whom another player may not play.
    blocker: Option<PlayerId>,
}

impl FoundPlayers {
    fn retry_at(&self) -> Option<LogTime> {
        self.starts_at.into_iter().chain(self.next_at).min()
    }
}

impl RuleSetQueues {
    pub(crate) fn get(&self, session: &SessionKey) -> Option<&QueueEntry> {
        self.entries.get(session)
    }

    pub(crate) fn candidates(&self, rule_set: &RuleSetId) -> Option<&CandidatePool> {
        self.candidates.get(rule_set)
    }

    pub(crate) fn put(&mut self, session: &SessionKey, config: QueueConfig, rating: u32) {
        self.entries.insert(session.clone(), QueueEntry { config, rating, search_at: None });
    }

    /// Removes the entry of a ticket that has already been excluded from pairing.
    pub(crate) fn remove(&mut self, session: &SessionKey) {
        self.entries.remove(session);
    }

    /// Makes a ticket available for pairing. `search_at` is the time for a new search if the ticket has just become
    /// available; `None` keeps its scheduled search.
    fn admit(
        &mut self,
        session: &SessionKey,
        position: u64,
        since: LogTime,
        search_at: Option<LogTime>,
    ) {
        let Some(entry) = self.entries.get_mut(session) else { return };
        let pool = self.candidates.entry(entry.config.rule_set.clone()).or_default();
        if pool.contains(position) {
            return;
        }
        pool.add(position, Candidate { player: session.player, rating: entry.rating, since });
        entry.search_at = search_at.or(entry.search_at);
        self.searches.extend(entry.search_at.map(|at| (at, position)));
    }

    /// Excludes a ticket from pairing. Returns the player who arrived first, if exactly two remain or if the ticket may have
    /// kept others out of a larger battle.
    fn exclude(&mut self, session: &SessionKey, position: u64) -> Option<PlayerId> {
        let entry = self.entries.get_mut(session)?;
        if let Some(at) = entry.search_at.take() {
            self.searches.remove(&(at, position));
        }
        let pool = self.candidates.get_mut(&entry.config.rule_set)?;
        let was_removed = pool.remove(position);
        let first = pool.players().next();
        let may_start = pool.players().len() == 2 || entry.config.seating.range.max() > 2;
        if pool.is_empty() {
            self.candidates.remove(&entry.config.rule_set);
        }
        first.filter(|_| was_removed && may_start)
    }

    /// Sets or clears the time of a pairable ticket's next search.
    fn schedule_search(&mut self, session: &SessionKey, position: u64, at: Option<LogTime>) {
        let Some(entry) = self.entries.get_mut(session) else { return };
        if let Some(before) = std::mem::replace(&mut entry.search_at, at) {
            self.searches.remove(&(before, position));
        }
        self.searches.extend(at.map(|at| (at, position)));
    }

    pub(crate) fn is_due(&self, now: LogTime) -> bool {
        self.searches.get_min().is_some_and(|(at, _)| *at <= now)
    }

    /// Removes the earliest search and returns its ticket's position. Use [`Self::schedule_search`] to schedule the
    /// next one.
    fn take_due(&mut self) -> Option<u64> {
        self.searches.remove_min().map(|(_, position)| position)
    }

    /// Returns the time of the earliest future search. Searches that are already due are blocked by something other
    /// than time.
    pub(crate) fn next_search(&self, now: LogTime) -> Option<LogTime> {
        self.searches.range((now.plus_ms(1), 0)..).next().map(|(at, _)| *at)
    }
}

impl Machine {
    /// Updates whether a ticket can be paired: it must be free and below its queue's limit on concurrent battles. If
    /// `search_now` is set, a ticket that becomes pairable searches immediately.
    pub(super) fn refresh_pairable(
        &mut self,
        session: &SessionKey,
        is_free: bool,
        search_now: bool,
    ) {
        let Some(Ticket { position, at, rematch, .. }) = self.queue.get(session) else { return };
        let (position, since, rematch) = (*position, *at, rematch.0.clone());
        let max_battles =
            self.queue.by_rule_set.get(session).map_or(0, |entry| entry.config.battles_at_once);
        let is_free = is_free && !self.has_battles(session.player, max_battles);
        if let Some(rematch) = rematch {
            self.queue.offers.set_free(&rematch, (session.player, position), is_free);
        } else if is_free {
            let search_now = search_now.then_some(self.now);
            self.queue.by_rule_set.admit(session, position, since, search_now);
        } else {
            self.exclude_from_pairing(session, position);
        }
    }

    /// Excludes a ticket from pairing. If only two players remain, searches again, because their rematch may have been
    /// delayed in favour of other opponents.
    pub(super) fn exclude_from_pairing(&mut self, session: &SessionKey, position: u64) {
        if let Some(remaining) = self.queue.by_rule_set.exclude(session, position) {
            self.search_again(remaining);
        }
    }

    /// Updates a player's other tickets after a battle ends. They get the new rating and search again, because the
    /// player's last opponent has changed.
    pub(crate) fn renew_tickets_of(&mut self, records: &dyn Records, player: PlayerId) {
        let tickets = self.positions_of(player);
        for (session, position) in &tickets {
            let Some(entry) = self.queue.by_rule_set.get(session) else { continue };
            let config = entry.config.clone();
            let rating = Start::new(self, Origin::Queue, &config, &[]).rating(records, player);
            self.exclude_from_pairing(session, *position);
            self.queue.by_rule_set.put(session, config, rating);
        }
        self.refresh_tickets_of(player);
    }

    fn positions_of(&self, player: PlayerId) -> Vec<(SessionKey, u64)> {
        self.queue.of_player(player).map(|(key, ticket)| (key.clone(), ticket.position)).collect()
    }

    /// Schedules an immediate search for a player's pairable tickets, because a previously excluded opponent may now be
    /// allowed.
    pub(crate) fn search_again(&mut self, player: PlayerId) {
        let now = self.now;
        for (session, position) in self.positions_of(player) {
            let entry = self.queue.by_rule_set.get(&session);
            let pool =
                entry.and_then(|entry| self.queue.by_rule_set.candidates(&entry.config.rule_set));
            if pool.is_some_and(|pool| pool.contains(position)) {
                self.queue.by_rule_set.schedule_search(&session, position, Some(now));
            }
        }
    }

    /// Runs the searches that are due and creates rooms, until none is due or the cluster is full.
    pub(super) fn pair_by_rule_set(&mut self, ctx: &mut ApplyContext<'_>) {
        while self.queue.by_rule_set.is_due(ctx.now)
            && self.check_capacity(StartKind::Queued).is_ok()
            && !self.awaits_pack(ctx.records)
            && let Some(position) = self.queue.by_rule_set.take_due()
        {
            let Some(session) = self.queue.at_position(position).cloned() else { continue };
            let found = self.find_players(ctx.records, &session, position);
            if found.can_start
                && let Some(Game { pack, .. }) = self.ticket_game(&session)
            {
                let sessions = found.positions.iter().filter_map(|it| self.queue.at_position(*it));
                self.start_tickets(ctx, Origin::Queue, pack, sessions.cloned().collect());
                continue;
            }
            let retry_at = found.retry_at().map(|at| at.max(ctx.now.plus_ms(1)));
            // Never reschedule for the current time, even if log time has saturated; that would loop forever.
            self.queue.by_rule_set.schedule_search(
                &session,
                position,
                retry_at.filter(|at| *at > ctx.now),
            );
        }
    }

    /// Starts the battle of these tickets, in the order of their age. The oldest one's rule set and clocks apply.
    pub(crate) fn start_tickets(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        origin: Origin,
        pack: PackRef,
        mut sessions: Vec<SessionKey>,
    ) {
        sessions.sort_by_key(|session| self.queue.get(session).map(|ticket| ticket.position));
        if let Some(plan) = self.take_tickets(ctx, origin, pack, sessions) {
            self.start(ctx, plan);
        }
    }

    /// Removes these tickets, and returns the plan of their battle.
    pub(crate) fn take_tickets(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        origin: Origin,
        pack: PackRef,
        sessions: Vec<SessionKey>,
    ) -> Option<BattlePlan> {
        let entry = self.queue.by_rule_set.get(sessions.first()?);
        let rule_set = entry.map_or_else(QueueConfig::casual, |entry| entry.config.clone());
        let take = |session: SessionKey| Some((self.take_ticket(&session)?, session));
        let tickets = Seats::new(sessions.into_iter().filter_map(take).collect())?;
        let away = || tickets.iter().filter(|(_, session)| session.is_away());
        let (first, _) = away().chain(&tickets).next()?;
        let (clocks, options) = (first.clocks, first.invitation.terms.options.clone());
        for (_, session) in away() {
            ctx.emit(Effect::TicketRemoved { session: session.clone() });
        }
        let seats = tickets.map(|(ticket, session)| PlannedSeat { session, team: ticket.team });
        Some(BattlePlan { origin, pack, rule_set, clocks, options, audience: None, seats })
    }

    /// Searches for the other players of a pairable ticket's battle. If a rule about one of them keeps the battle from
    /// starting, the search is repeated without that player.
    pub(crate) fn find_players(
        &self,
        records: &dyn Records,
        session: &SessionKey,
        position: u64,
    ) -> FoundPlayers {
        let mut skipped = Vec::new();
        let mut best = self.gather_players(records, session, position, &skipped);
        let mut blocker = best.blocker;
        while !best.can_start
            && skipped.len() < SEATS_MAX
            && let Some(player) = blocker
        {
            skipped.push(player);
            let found = self.gather_players(records, session, position, &skipped);
            blocker = found.blocker;
            if found.positions.len() > best.positions.len() {
                best = found;
            }
        }
        best
    }

    /// Takes one player after another. Each must be eligible for all that were found before.
    fn gather_players(
        &self,
        records: &dyn Records,
        session: &SessionKey,
        position: u64,
        skipped: &[PlayerId],
    ) -> FoundPlayers {
        let mut found = FoundPlayers { positions: vec![position], ..FoundPlayers::default() };
        let Some(QueueEntry { config, .. }) = self.queue.by_rule_set.get(session) else {
            return found;
        };
        let Some(pool) = self.queue.by_rule_set.candidates(&config.rule_set) else { return found };
        let range = config.seating.range;
        let start = Start::new(self, Origin::Queue, config, &[]);
        let blocker = Cell::new(None);
        while found.positions.len() < range.max() {
            let eligibility = |own: &Candidate, other: &Candidate| {
                let partners =
                    || found.positions[1..].iter().filter_map(|it| Some(pool.get(*it)?.player));
                if skipped.contains(&other.player) || partners().any(|it| it == other.player) {
                    return Eligibility::Never;
                }
                let is_refused =
                    |it: &PlayerId| self.check_pair(records, start, (other.player, *it)).is_err();
                if let Some(partner) = partners().find(is_refused) {
                    blocker.set(Some(partner));
                    return Eligibility::Never;
                }
                self.eligibility(records, (pool, config), own, other)
            };
            match pool.find_opponent(position, config.pairing, self.now, eligibility) {
                SearchResult::Opponent(other) => found.positions.push(other),
                SearchResult::RetryAt(at) => {
                    found.next_at = Some(at);
                    break;
                }
                SearchResult::NoOpponent => break,
            }
        }
        found.blocker = blocker.get();
        let oldest = found.positions.iter().filter_map(|it| Some(pool.get(*it)?.since)).min();
        let wait_ms = u64::from(config.seating.fill_after_s) * 1_000;
        found.starts_at = oldest
            .filter(|_| found.positions.len() >= range.queue_min())
            .map(|it| it.plus_ms(wait_ms));
        found.can_start = found
            .starts_at
            .is_some_and(|at| at <= self.now || found.positions.len() == range.max());
        found
    }

    /// Returns whether two players may be paired, ignoring their ratings.
    pub(crate) fn eligibility(
        &self,
        records: &dyn Records,
        (pool, config): (&CandidatePool, &QueueConfig),
        one: &Candidate,
        other: &Candidate,
    ) -> Eligibility {
        let (a, b) = (one.player, other.player);
        let start = Start::new(self, Origin::Queue, config, &[]);
        if self.check_pair(records, start, (a, b)).is_err() {
            return Eligibility::Never;
        }
        if config.seating.range.max() > 2 {
            return Eligibility::Now;
        }
        let rematch_at = one.since.max(other.since).plus_ms(REMATCH_MS);
        let allowed_at = self.last_opponents.until(a, b).map(|until| until.min(rematch_at));
        match allowed_at.filter(|allowed_at| *allowed_at > self.now && pool.players().len() > 2) {
            Some(allowed_at) => Eligibility::From(allowed_at),
            None => Eligibility::Now,
        }
    }

    /// Returns whether per-rule-set queues are enabled.
    pub(crate) fn has_rule_set_queues(&self) -> bool {
        self.level >= QUEUES_LEVEL
    }
}

#[cfg(test)]
mod tests;
