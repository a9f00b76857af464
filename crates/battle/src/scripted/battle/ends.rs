//! Decides a scripted battle's one result, whatever ends it. Players, records, ratings and webhooks all get this result.

use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use serverv2_machine::{EndReason, EndSides, Outcome, PerSeat, Seat, Sides};
use serverv2_rules::{BattleResult, RulesCommand};

use super::ties::Verdict;
use super::{Lifecycle, SURRENDER, ScriptedBattle};
use crate::engine::{ActualEnd, CallContext, Sink, reason_on_wire};
use crate::rulesets::RuleSet;

/// What decides a result, besides the rules.
#[derive(Default)]
pub(super) struct Ending {
    pub(super) drawn_sides: Sides,
    aborts_unplayed: bool,
    pub(super) timeouts: Timeouts,
}

/// For each seat, whether the server has chosen for its player.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Timeouts(PerSeat<bool>);

/// Maps an end reason given by the rules to an `EndReason`.
fn parse_end_reason(reason: &str) -> EndReason {
    let known = [EndReason::AllPetFainted, EndReason::Surrender, EndReason::TotalTimeTimeout];
    known.into_iter().find(|it| reason_on_wire(*it) == reason).unwrap_or(EndReason::Rules)
}

impl ScriptedBattle {
    pub(super) fn apply_rule_set(&mut self, rule_set: &RuleSet) {
        let given = rule_set.for_rules_with(self.options.as_deref());
        let text = if self.version.keeps_order_of_tables() {
            to_raw_value(&given)
        } else {
            to_raw_value(&*given)
        };
        self.rule_set = text.unwrap_or_default();
        self.sides = rule_set.seating().sides.clone();
        self.clocks.rules = rule_set.clock_rules();
        self.clocks.rules.ignores_animations |=
            !self.has_battle_wire() && !rule_set.asks_for_animations();
        self.ending.aborts_unplayed =
            self.version.can_abort_unplayed() && rule_set.aborts_unplayed();
    }

    /// Notes the sides for the ratings: those that the rules name, or else the `winners` and the rest if the rule set has
    /// none.
    fn note_sides(&mut self, end: &BattleResult) {
        let seats = |side: &Vec<usize>| side.iter().map(|it| self.seat_at(*it)).collect::<Vec<_>>();
        let sides = match (&end.sides, end.winners.as_ref().map(seats)) {
            (Some(sides), _) => sides.iter().map(seats).collect(),
            (None, Some(winners))
                if self.sides.0.is_empty()
                    && (1..self.players.count()).contains(&winners.len()) =>
            {
                let (winners, rest) = self.players.seats().partition(|it| winners.contains(it));
                vec![winners, rest]
            }
            _ => return,
        };
        if self.version.has_sides_at_end() && self.players.count() > 2 {
            self.ending.drawn_sides = Sides(sides);
            if end.sides.is_some() {
                self.sides.clone_from(&self.ending.drawn_sides);
            }
        }
    }

    pub(super) fn sides_at_end(&self) -> EndSides {
        let drawn = self.ending.drawn_sides.clone();
        // Leaving is free only once the rules have eliminated somebody.
        let has_excuses = self.version.has_sides_at_end()
            && self.players.count() > 2
            && !self.departures.out.is_empty();
        EndSides {
            are_named: !drawn.0.is_empty() && drawn == self.sides,
            drawn,
            excused: self.remaining().filter(|_| has_excuses).collect(),
        }
    }

    /// Whether the battle would be aborted if it ended now, because of a player for whom `counts` is true. Two
    /// players' moves make it count, since the rules may never prompt some of the others.
    pub(super) fn is_unplayed(&self, counts: impl Fn(Seat) -> bool) -> bool {
        self.ending.aborts_unplayed
            && self.chosen.iter().filter(|it| **it > 0).count() < 2
            && self.players.seats().any(|it| self.chosen[it] == 0 && counts(it))
    }

    fn stop(&mut self, status: Lifecycle) {
        self.status = status;
        self.clocks.stop();
        self.offers = Default::default();
    }

    /// Notes a call of the rules, and ends the battle if they say so. `actor` is as in [`Self::play`].
    ///
    /// A player can win by a move before the opponent's first turn. An agreement, or play by timeouts alone, is aborted.
    pub(super) fn note_call(
        &mut self,
        command: &RulesCommand<'_>,
        actor: Option<(Seat, bool)>,
        end: Option<&mut BattleResult>,
    ) {
        let late = actor.filter(|(_, by_timeout)| *by_timeout).map(|(seat, _)| seat);
        late.into_iter().for_each(|seat| self.ending.timeouts.0[seat] = true);
        self.note_tie(late);
        let Some(end) = end else { return };
        let verdict = late.map_or(Verdict::Stands, |seat| self.judge_tie(seat, end));
        let is_optional = matches!(command, RulesCommand::Choose { .. }) && actor.is_none();
        if self.is_unplayed(|seat| is_optional || self.ending.timeouts.0[seat])
            || (end.undecided && !self.version.can_end_undecided())
            || matches!(verdict, Verdict::Aborted)
        {
            return self.stop(Lifecycle::Aborted);
        }
        if let RulesCommand::Leave { reason, .. } = command
            && self.version.lets_rules_decide_forfeits()
            && !self.has_battle_wire()
            && [SURRENDER, reason_on_wire(EndReason::Rules)].contains(&&*end.reason)
        {
            // These say no more than that the player has left.
            end.reason = (*reason).to_owned();
        }
        self.status = Lifecycle::Ended;
        self.clocks.stop();
        self.end_reason = Some(end.reason.clone());
        if let Verdict::Replaced(outcome) = verdict {
            self.outcome = Some(outcome);
            return;
        }
        self.note_sides(end);
        let standings =
            self.ranking(end).standings(&self.departures.leavers, &self.departures.tied);
        self.outcome = Some(match end.undecided {
            true => Outcome::new(self.players.count(), None, EndReason::Undecided),
            false => Outcome::with_standings(&standings, parse_end_reason(&end.reason)),
        });
    }

    /// Takes a player out of the battle, for a reason outside the rules. The pair holds the outcome's reason and the actual
    /// one.
    pub(super) fn forfeit(
        &mut self,
        seat: Seat,
        reasons: (EndReason, &'static str),
        call: CallContext,
        sink: &mut dyn Sink,
    ) {
        match self.outcome.is_some() || self.clocks.has_left(seat) {
            true => {}
            false if self.goes_on_without(seat) => self.remove_player(seat, reasons.1, call, sink),
            false => self.end_without(seat, reasons, call, sink),
        }
    }

    /// Takes several players out of the battle, with one place for all. If nobody remains to win, it is aborted.
    pub(super) fn forfeit_together(
        &mut self,
        seats: &[Seat],
        reasons: (EndReason, &'static str),
        call: CallContext,
        sink: &mut dyn Sink,
    ) {
        if !self.has_contender_without(seats) || self.is_unplayed(|_| true) {
            self.verification.is_forfeited = true;
            return self.stop(Lifecycle::Aborted);
        }
        let goes_on = self.goes_on_without_all(seats);
        self.place_last_together(seats);
        seats.iter().for_each(|seat| self.remove_player(*seat, reasons.1, call, sink));
        if let Some(&last) = seats.last().filter(|_| !goes_on) {
            self.end_without(last, reasons, call, sink);
        }
    }

    /// Ends the battle because a player is being erased. It has no result if the others would have played on.
    pub(super) fn end_for_erasure(
        &mut self,
        seat: Seat,
        reasons: (EndReason, &'static str),
        call: CallContext,
        sink: &mut dyn Sink,
    ) {
        if self.outcome.is_none() && (self.clocks.has_left(seat) || self.goes_on_without(seat)) {
            self.verification.is_forfeited = true;
            self.run_due_leaves(call, sink);
            if self.outcome.is_none() {
                self.stop(Lifecycle::Aborted);
            }
            return;
        }
        self.end_without(seat, reasons, call, sink);
    }

    /// Ends the battle because of `seat`. That player loses, unless the rules' `leave` declares another result in a pack
    /// that does not declare seats.
    pub(super) fn end_without(
        &mut self,
        seat: Seat,
        (reason, actual_reason): (EndReason, &'static str),
        call: CallContext,
        sink: &mut dyn Sink,
    ) {
        if self.outcome.is_some() || self.status == Lifecycle::Aborted {
            return;
        }
        self.verification.is_forfeited = true;
        if self.is_unplayed(|_| true) {
            return self.stop(Lifecycle::Aborted);
        }
        self.run_due_leaves(call, sink);
        if self.outcome.is_some() {
            return;
        }
        self.place_last(seat);
        let loss = self.outcome_by_forfeit(reason);
        if self.pool.bundle().seats.is_none() {
            self.departures.leavers.clear();
        }
        let protocol_reasons_only = self.has_battle_wire();
        sink.ending(ActualEnd { reason: actual_reason, protocol_reasons_only });
        if self.status != Lifecycle::On {
            self.clear_previews();
        } else if self.pool.info().leave && self.error.is_none() && !self.clocks.has_left(seat) {
            let command = RulesCommand::Leave { seat: seat.index(), reason: actual_reason };
            self.play(&command, call, None, sink);
        }
        // A failure of the rules, now or earlier, does not save the player.
        if let Some(error) = self.error.take() {
            tracing::warn!(
                fault = crate::rules_log::loggable(&error),
                "the rules were in a failed state when a player lost"
            );
        }
        self.stop(Lifecycle::Ended);
        let has_own_reason =
            !protocol_reasons_only && self.end_reason.as_deref() != Some(actual_reason);
        let is_overruled = |declared: &Outcome| {
            self.version.lets_rules_decide_forfeits()
                && (has_own_reason || !declared.standings().eq(loss.standings()))
        };
        if let Some(mut declared) = self.outcome.filter(is_overruled) {
            if declared.is_decided() {
                declared.reason = EndReason::Rules;
            }
            self.outcome = Some(declared);
            return;
        }
        self.end_reason = Some(actual_reason.to_owned());
        // The rules may already have ended the battle and emitted the message.
        if self.outcome.replace(loss).is_none() {
            self.emit_end(reason_on_wire(reason), sink);
        }
    }

    /// See [`Battle::end_as`](super::Battle::end_as).
    pub(super) fn adopt_result(&mut self, outcome: Outcome, reason: &str, sink: &mut dyn Sink) {
        if self.outcome.is_some() {
            return;
        }
        (self.verification.is_forfeited, self.error) = (true, None);
        if self.status == Lifecycle::Unstarted {
            self.clear_previews();
        }
        self.stop(Lifecycle::Ended);
        self.outcome = Some(outcome);
        self.end_reason = Some(reason.to_owned());
        self.emit_end(reason, sink);
    }
}
