//! Matchmaking with one queue per rule set ([`crate::lines`]), from feature level 5 on.
//!
//! Each ticket stores the time of its next search for an opponent. This is replicated state, so all nodes run the same
//! searches at the same Raft log positions, even if some of them have restored a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::queue::Ticket;
use super::rooms::Side;
use super::{Machine, Turn};
use crate::blocks::BlocksView;
use crate::clock::LogTime;
use crate::ids::{PlayerId, RuleSetId, SessionKey};
use crate::input::PackRef;
use crate::levels::LINES_LEVEL;
use crate::limits::{REMATCH_MS, ROOMS_MAX};
use crate::lines::{Found, Line, May, Terms, Waiter, Waiting};
use crate::ratings::{RATING_START, RatingsView};
use crate::records::Records;

/// Per-rule-set queue state of all tickets. Serialized separately because snapshot version 1 has no field for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lines {
    stands: BTreeMap<SessionKey, Stand>,
    /// Tickets that can be paired, by rule set.
    #[serde(skip)]
    waiting: BTreeMap<RuleSetId, Waiting>,
    /// Scheduled searches, as (time, ticket position).
    #[serde(skip)]
    looks: BTreeSet<(LogTime, u64)>,
}

/// A ticket's entry in its rule set's queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stand {
    pub(crate) line: Line,
    pub(crate) rating: u32,
    /// Time of the next search; `None` if the ticket waits for another player to join.
    look_at: Option<LogTime>,
}

impl Lines {
    pub(crate) fn is_empty(&self) -> bool {
        self.stands.is_empty()
    }

    pub(crate) fn get(&self, session: &SessionKey) -> Option<&Stand> {
        self.stands.get(session)
    }

    pub(crate) fn waiting(&self, rule_set: &RuleSetId) -> Option<&Waiting> {
        self.waiting.get(rule_set)
    }

    pub(crate) fn put(&mut self, session: &SessionKey, line: Line, rating: u32) {
        self.stands.insert(session.clone(), Stand { line, rating, look_at: None });
    }

    /// Removes the entry of a ticket that has already been excluded from pairing.
    pub(crate) fn forget(&mut self, session: &SessionKey) {
        self.stands.remove(session);
    }

    /// Makes a ticket available for pairing. `news` is the time for a new search if the ticket has just become
    /// available; `None` keeps its scheduled search.
    fn admit(&mut self, session: &SessionKey, place: u64, since: LogTime, news: Option<LogTime>) {
        let Some(stand) = self.stands.get_mut(session) else { return };
        let waiting = self.waiting.entry(stand.line.rule_set.clone()).or_default();
        if waiting.contains(place) {
            return;
        }
        waiting.add(place, Waiter { player: session.player, rating: stand.rating, since });
        stand.look_at = news.or(stand.look_at);
        self.looks.extend(stand.look_at.map(|at| (at, place)));
    }

    /// Excludes a ticket from pairing. If that leaves exactly two players, returns the one who arrived first.
    fn hold(&mut self, session: &SessionKey, place: u64) -> Option<PlayerId> {
        let stand = self.stands.get_mut(session)?;
        if let Some(at) = stand.look_at.take() {
            self.looks.remove(&(at, place));
        }
        let waiting = self.waiting.get_mut(&stand.line.rule_set)?;
        let has_left = waiting.remove(place);
        let first = waiting.players().next();
        let are_two = waiting.players().len() == 2;
        if waiting.is_empty() {
            self.waiting.remove(&stand.line.rule_set);
        }
        first.filter(|_| has_left && are_two)
    }

    /// Sets or clears the time of a pairable ticket's next search.
    fn look_again(&mut self, session: &SessionKey, place: u64, at: Option<LogTime>) {
        let Some(stand) = self.stands.get_mut(session) else { return };
        if let Some(before) = std::mem::replace(&mut stand.look_at, at) {
            self.looks.remove(&(before, place));
        }
        self.looks.extend(at.map(|at| (at, place)));
    }

    fn is_due(&self, now: LogTime) -> bool {
        self.looks.first().is_some_and(|(at, _)| *at <= now)
    }

    /// Removes the earliest search and returns its ticket's position. Use [`Self::look_again`] to schedule the next
    /// one.
    fn take_due(&mut self) -> Option<u64> {
        self.looks.pop_first().map(|(_, place)| place)
    }

    /// Returns the time of the earliest future search. Searches that are already due are blocked by something other
    /// than time.
    pub(crate) fn next_look(&self, now: LogTime) -> Option<LogTime> {
        self.looks.range((now.plus_ms(1), 0)..).next().map(|(at, _)| *at)
    }
}

impl Machine {
    /// Migrates all tickets to per-rule-set queues.
    pub(crate) fn form_lines(&mut self) {
        self.leave_old_queue();
        let tickets: Vec<SessionKey> = self.queue.iter().map(|(key, _)| key.clone()).collect();
        for session in tickets {
            self.queue.lines.put(&session, Line::casual(), RATING_START);
            self.refresh_ticket(&session);
        }
    }

    /// Updates whether a ticket can be paired: it must be free and below its queue's limit on concurrent battles. If
    /// `news` is set, a ticket that becomes pairable searches immediately.
    pub(super) fn refresh_in_line(&mut self, session: &SessionKey, is_free: bool, news: bool) {
        let Some(Ticket { place, at, .. }) = self.queue.get(session) else { return };
        let (place, since) = (*place, *at);
        let at_once = self.queue.lines.get(session).map_or(0, |stand| stand.line.battles_at_once);
        let is_busy = || {
            let battles = self.rooms.live_of_player(session.player).take(at_once as usize);
            at_once > 0 && battles.count() >= at_once as usize
        };
        if is_free && !is_busy() {
            let news = news.then_some(self.now);
            self.queue.lines.admit(session, place, since, news);
        } else {
            self.hold_in_line(session, place);
        }
    }

    /// Excludes a ticket from pairing. If only two players remain, searches again, because their rematch may have been
    /// delayed in favour of other opponents.
    pub(super) fn hold_in_line(&mut self, session: &SessionKey, place: u64) {
        if let Some(left) = self.queue.lines.hold(session, place) {
            self.look_anew(left);
        }
    }

    /// Updates a player's other tickets after a battle ends. They get the new rating and search again, because the
    /// player's last opponent has changed.
    pub(super) fn renew_tickets_of(&mut self, records: &dyn Records, player: PlayerId) {
        let tickets = self.places_of(player);
        for (session, place) in &tickets {
            let Some(stand) = self.queue.lines.get(session) else { continue };
            let (line, rating) = (stand.line.clone(), self.rating_in(records, player, &stand.line));
            self.hold_in_line(session, *place);
            self.queue.lines.put(session, line, rating);
        }
        self.refresh_tickets_of(player);
    }

    fn places_of(&self, player: PlayerId) -> Vec<(SessionKey, u64)> {
        self.queue.of_player(player).map(|(key, ticket)| (key.clone(), ticket.place)).collect()
    }

    /// Schedules an immediate search for a player's pairable tickets, because a previously excluded opponent may now be
    /// allowed.
    pub(crate) fn look_anew(&mut self, player: PlayerId) {
        let now = self.now;
        for (session, place) in self.places_of(player) {
            let stand = self.queue.lines.get(&session);
            let waiting = stand.and_then(|stand| self.queue.lines.waiting(&stand.line.rule_set));
            if waiting.is_some_and(|waiting| waiting.contains(place)) {
                self.queue.lines.look_again(&session, place, Some(now));
            }
        }
    }

    /// Runs the searches that are due and creates rooms, until none is due or the room limit is reached.
    pub(super) fn pair_in_lines(&mut self, turn: &mut Turn<'_>) {
        while self.rooms.len() < ROOMS_MAX
            && self.queue.lines.is_due(turn.now)
            && let Some(pack) = self.playable_pack(turn.records).cloned()
            && let Some(place) = self.queue.lines.take_due()
        {
            let Some(session) = self.queue.at_place(place).cloned() else { continue };
            let found = self.partner_of(turn.records, &session, place);
            if let Found::Partner(other) = found
                && let Some(partner) = self.queue.at_place(other).cloned()
            {
                self.open_matched_room(turn, pack, session, partner);
                continue;
            }
            let later = match found {
                Found::Later(at) => Some(at.max(turn.now.plus_ms(1))),
                Found::Partner(_) | Found::Nobody => None,
            };
            // Never reschedule for the current time, even if log time has saturated; that would loop forever.
            self.queue.lines.look_again(&session, place, later.filter(|at| *at > turn.now));
        }
    }

    /// Opens a room for two matched tickets. The older ticket gets seat A, and its queue configuration and clocks
    /// apply.
    fn open_matched_room(
        &mut self,
        turn: &mut Turn<'_>,
        pack: PackRef,
        one: SessionKey,
        other: SessionKey,
    ) {
        let place = |session: &SessionKey| self.queue.get(session).map(|ticket| ticket.place);
        let keys = if place(&one) <= place(&other) { [one, other] } else { [other, one] };
        let line = self.queue.lines.get(&keys[0]).map(|stand| stand.line.clone());
        let line = line.unwrap_or_else(Line::casual);
        let terms = Terms { rule_set: line.rule_set, rating: line.rating, party: None };
        let [a, b] = keys;
        if let (Some(first), Some(second)) = (self.take_ticket(&a), self.take_ticket(&b)) {
            let clocks = first.clocks;
            let sides =
                [Side { session: a, team: first.team }, Side { session: b, team: second.team }];
            self.open_room(turn, pack, sides, clocks, Some(terms));
        }
    }

    /// Searches for an opponent for a pairable ticket.
    pub(crate) fn partner_of(
        &self,
        records: &dyn Records,
        session: &SessionKey,
        place: u64,
    ) -> Found {
        let Some(stand) = self.queue.lines.get(session) else { return Found::Nobody };
        let Some(waiting) = self.queue.lines.waiting(&stand.line.rule_set) else {
            return Found::Nobody;
        };
        waiting.partner_of(place, stand.line.pairing, self.now, |one, other| {
            self.may_meet(records, waiting, one, other)
        })
    }

    /// Returns whether two players may be paired, ignoring their ratings.
    pub(crate) fn may_meet(
        &self,
        records: &dyn Records,
        waiting: &Waiting,
        one: &Waiter,
        other: &Waiter,
    ) -> May {
        let (a, b) = (one.player, other.player);
        if BlocksView::of(records).are_apart(a, b) {
            return May::Never;
        }
        let rested = one.since.max(other.since).plus_ms(REMATCH_MS);
        let again = self.met.until(a, b).map(|until| until.min(rested));
        match again.filter(|again| *again > self.now && waiting.players().len() > 2) {
            Some(again) => May::From(again),
            None => May::Now,
        }
    }

    /// Returns a player's rating in this queue's rule set.
    pub(crate) fn rating_in(&self, records: &dyn Records, player: PlayerId, line: &Line) -> u32 {
        let known = RatingsView::of(records).rating(player, &line.rule_set);
        known.map_or(RATING_START, |rating| rating.value)
    }

    /// Returns whether per-rule-set queues are enabled.
    pub(crate) fn has_lines(&self) -> bool {
        self.level >= LINES_LEVEL
    }
}

#[cfg(test)]
mod tests;
