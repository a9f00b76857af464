//! Battles that go on after a player has left or lost on time. The server plays that seat as if each of its turns had
//! timed out, unless the rules stop prompting it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use serde_json::json;
use serverv2_machine::{EndReason, Outcome, Seat};
use serverv2_rules::{ABSENT_STEPS_MAX, RulesCommand};

use super::places::Ranking;
use super::ties::Ties;
use super::{Lifecycle, ScriptedBattle};
use crate::engine::{CallContext, Sink};

/// The players who take no further part.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Departures {
    /// Those who have left without being eliminated, in order.
    pub(super) leavers: Vec<Seat>,
    /// Those of them who share their place with the one before.
    #[serde(default)]
    pub(super) tied: Vec<Seat>,
    #[serde(default, skip_serializing_if = "Ties::is_empty")]
    pub(super) ties: Ties,
    /// Those whom the rules have eliminated.
    pub(super) out: Vec<Seat>,
    /// The reason of the last one who has left.
    reason: String,
    /// Number of successive timeouts of those who have left.
    absent_steps: u32,
    /// Whether a call of `leave` has failed, so that the rules do not know of a leaver.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_failed: bool,
    /// The calls of `leave` that have yet to be computed.
    #[serde(skip)]
    pub(super) due: VecDeque<(Seat, &'static str)>,
}

impl ScriptedBattle {
    /// Returns the seats whose places are up to the rules. An eliminated player may have finished first.
    pub(super) fn remaining(&self) -> impl Iterator<Item = Seat> {
        self.players.seats().filter(|seat| !self.departures.leavers.contains(seat))
    }

    /// Returns the seats that can still win by playing.
    fn contenders(&self) -> impl Iterator<Item = Seat> {
        self.remaining()
            .filter(|seat| !self.departures.out.contains(seat) && !self.clocks.has_left(*seat))
    }

    fn is_cooperative(&self) -> bool {
        self.players.seats().all(|seat| self.sides.are_partners(seat, Seat::ALL[0]))
    }

    /// Whether these players can play on: as two sides, or as the only one that the battle has.
    fn are_enough(&self, mut seats: impl Iterator<Item = Seat>) -> bool {
        seats.next().is_some_and(|first| {
            self.is_cooperative() || seats.any(|it| !self.sides.are_partners(first, it))
        })
    }

    /// Whether the battle goes on if this player leaves now.
    pub(super) fn goes_on_without(&self, seat: Seat) -> bool {
        if self.players.count() <= 2 || self.status != Lifecycle::On || self.error.is_some() {
            return false;
        }
        self.departures.out.contains(&seat)
            || self.is_last_standing(seat)
            || !self.is_unplayed(|_| true)
                && self.are_enough(self.remaining().filter(|it| *it != seat))
    }

    /// Whether a player who can still win remains if these leave now.
    pub(super) fn has_contender_without(&self, seats: &[Seat]) -> bool {
        self.contenders().any(|it| !seats.contains(&it))
    }

    /// Whether the battle goes on if all of these players leave now.
    pub(super) fn goes_on_without_all(&self, seats: &[Seat]) -> bool {
        self.has_contender_without(seats)
            && !self.is_unplayed(|_| true)
            && self.are_enough(self.remaining().filter(|it| !seats.contains(it)))
    }

    /// Gives players one shared place, the last free one.
    pub(super) fn place_last_together(&mut self, seats: &[Seat]) {
        let seats: Vec<_> = self.contenders().filter(|it| seats.contains(it)).collect();
        self.departures.tied.extend(seats.iter().skip(1));
        self.departures.leavers.extend(seats);
    }

    /// Whether all of this player's opponents are eliminated or have left. Leaving then costs nothing: the server plays the
    /// rest, so that the rules can rank the eliminated.
    fn is_last_standing(&self, seat: Seat) -> bool {
        self.players.count() > 2
            && !self.is_cooperative()
            && !self.departures.out.is_empty()
            && self.contenders().all(|it| self.sides.are_partners(it, seat))
    }

    /// Gives a player the last free place, unless they have been eliminated, are the last standing or have a place already.
    pub(super) fn place_last(&mut self, seat: Seat) {
        if self.contenders().any(|it| it == seat) && !self.is_last_standing(seat) {
            self.departures.leavers.push(seat);
        }
    }

    /// Lets the battle go on without this player.
    pub(super) fn remove_player(
        &mut self,
        seat: Seat,
        reason: &'static str,
        call: CallContext,
        sink: &mut dyn Sink,
    ) {
        self.place_last(seat);
        self.clocks.remove(seat);
        reason.clone_into(&mut self.departures.reason);
        self.emit("PLAYER_LEFT", &json!({"player": self.players[seat], "reason": reason}), sink);
        if !self.pool.info().leave || !self.departures.leavers.contains(&seat) {
            return;
        }
        if self.runs_before_commit() {
            return self.departures.due.push_back((seat, reason));
        }
        self.play(&RulesCommand::Leave { seat: seat.index(), reason }, call, None, sink);
        self.end_if_failed(sink);
    }

    /// Runs the calls of `leave` that have yet to be computed, because the battle is about to end.
    pub(super) fn run_due_leaves(&mut self, call: CallContext, sink: &mut dyn Sink) {
        while let Some((seat, reason)) = self.departures.due.pop_front()
            && self.status == Lifecycle::On
            && self.error.is_none()
        {
            self.play(&RulesCommand::Leave { seat: seat.index(), reason }, call, None, sink);
        }
    }

    /// Goes on after a call of `leave` has failed, as if the rules had none.
    pub(super) fn skip_leave(&mut self, seat: Option<Seat>) {
        self.departures.due.pop_front_if(|it| Some(it.0) == seat);
        self.departures.has_failed = true;
    }

    /// Ends a battle from before empty steps if the rules' `leave` has failed.
    pub(super) fn end_if_failed(&mut self, sink: &mut dyn Sink) {
        if self.error.is_some() && !self.verification.has_diverged {
            tracing::warn!(
                fault = self.error.take().as_deref().map(crate::rules_log::loggable),
                "the rules were in a failed state when a player lost"
            );
            self.end_for_remaining(sink);
        }
    }

    /// Notes who has acted in a step. Returns whether the battle has to end because only leavers have played for too long.
    pub(super) fn is_deserted_after(&mut self, actor: Option<(Seat, bool)>) -> bool {
        if let Some((seat, _)) = actor {
            let steps = &mut self.departures.absent_steps;
            *steps = if self.clocks.has_left(seat) { *steps + 1 } else { 0 };
        }
        !self.verification.is_forfeited && self.departures.absent_steps >= ABSENT_STEPS_MAX
    }

    /// Returns the outcome of a battle that the rules have not decided. The sides that remain win, unless it had only one.
    pub(super) fn outcome_by_forfeit(&self, reason: EndReason) -> Outcome {
        let mut best: Vec<Seat> =
            self.remaining().filter(|it| !self.departures.out.contains(it)).collect();
        if best.is_empty() {
            best.extend(self.remaining());
        }
        let remains = |seat: &Seat| best.iter().any(|it| self.sides.are_partners(*it, *seat));
        let has_opponents = !self.is_cooperative();
        let ranking = Ranking {
            ranks: self.players.map_seats(|seat| usize::from(!remains(&seat))),
            winners: Some(self.players.seats().filter(|it| has_opponents && remains(it)).collect()),
        };
        Outcome::with_standings(
            &ranking.standings(&self.departures.leavers, &self.departures.tied),
            reason,
        )
    }

    /// Ends a battle that cannot go on without those who have left, with the reason of the last one. It has no winner if a
    /// broken `leave` may be to blame.
    pub(super) fn end_for_remaining(&mut self, sink: &mut dyn Sink) {
        if self.departures.has_failed {
            let outcome = Outcome::new(self.players.count(), None, EndReason::Undecided);
            return self.adopt_result(outcome, EndReason::Undecided.name(), sink);
        }
        let (outcome, reason) =
            (self.outcome_by_forfeit(EndReason::Rules), self.departures.reason.clone());
        self.adopt_result(outcome, &reason, sink);
    }
}
