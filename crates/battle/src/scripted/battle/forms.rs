//! Checks the values that players enter in forms.
//!
//! The owner checks a value before it runs the step, so a refused value never reaches the Raft log. The check sees the
//! time and the seed of the battle's last step, unless the rules replicate their state (`results.rs`). A value that was
//! stored before its battle had an owner is checked in each replay, because the opponent's choice may have overtaken it.

use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};
use serverv2_machine::Seat;
use serverv2_rules::form::{CHECK_MAX, Forms, OPTIONAL};
use serverv2_rules::rng::input_seed;
use serverv2_rules::{BattleHandle, RulesContext, RulesError};

use super::ScriptedBattle;
use super::calls::call_context;
use super::offers::find;
use crate::engine::Selection;
use crate::engine::forms::BattleForms;
use crate::engine::owned::NodeTrouble;

/// A player's refused values may use one part in this many of a worker's time.
const REFUSAL_SHARE: u32 = 20;
/// How far a player may be ahead of that share.
const REFUSAL_BURST: Duration = Duration::from_secs(2);
/// The charge for an optional choice, which allows two per second after a burst of five.
const OPTIONAL_CHARGE: Duration = Duration::from_millis(25);

/// The refusal of a value for which the rules have failed. `contract.js` has the same text.
pub(super) const CANNOT_CHECK: &str = "The rules cannot check this choice. Try another one.";

const NOT_OFFERED: &str = "This choice is no longer offered.";

/// Limits a player's refused values, or their optional choices, on this node. It does not affect the battle's state.
#[derive(Default)]
pub(super) struct RateBudget {
    /// The time from which the values so far are within the player's share.
    repaid_at: Option<Instant>,
}

impl RateBudget {
    fn is_exhausted(&self, now: Instant) -> bool {
        self.repaid_at.is_some_and(|at| at > now + REFUSAL_BURST)
    }

    pub(super) fn charge(&mut self, cpu: Duration, now: Instant) {
        let from = self.repaid_at.map_or(now, |at| at.max(now));
        self.repaid_at = Some(from + cpu * REFUSAL_SHARE);
    }
}

impl ScriptedBattle {
    /// Returns the optional forms that this player may fill in now, or the others.
    pub(super) fn open_forms(&self, seat: Seat, optional: bool) -> Option<Forms> {
        let may_choose = self.pending().next().is_some() && self.is_within_limit(seat, optional);
        let offers = self.offers_of(seat, optional).map(|offer| &**offer);
        may_choose.then(|| Forms::among(seat.index(), offers)).flatten()
    }

    /// Returns the forms that a choice is meant for, and its JSON. `None` if it is listed or a surrender, or if the
    /// player has no form.
    pub(super) fn as_value<'a>(
        &self,
        seat: Seat,
        selection: &'a Selection,
    ) -> Option<(Forms, &'a str)> {
        let Selection::Own(value) = selection else { return None };
        let forms = self.open_forms(seat, self.is_optional(value))?;
        self.validate_choice(seat, selection).is_err().then_some((forms, &**value))
    }

    /// Runs a query about forms. Returns its result and the CPU time that it used.
    pub(super) fn query_forms<T>(
        &self,
        limit: Duration,
        query: impl FnOnce(&mut BattleHandle, &RulesContext<'_>) -> Result<T, RulesError>,
    ) -> (Result<T, RulesError>, Duration) {
        if !self.can_call_rules() {
            return (Err(RulesError::thrown("another node runs the battle")), Duration::ZERO);
        }
        let seed = input_seed(&self.seed, self.last.0);
        let mut battle_handle = self.battle_handle.lock();
        // A replay in a new process needs the usual limit.
        battle_handle.set_time_limit(self.limit(0));
        if let Err(error) = battle_handle.warm_up() {
            return (Err(error), limit);
        }
        let before = battle_handle.query_cpu();
        battle_handle.set_time_limit(limit);
        let result = query(&mut battle_handle, &call_context(&seed, self.last.1, &[]));
        battle_handle.set_time_limit(self.limit(0));
        self.log_warnings(battle_handle.take_query_warnings());
        let cpu = match &result {
            Err(RulesError::TimedOut(_) | RulesError::RunnerLost(_)) => limit,
            _ => battle_handle.query_cpu().saturating_sub(before),
        };
        (result, cpu)
    }

    /// Checks a value before it is proposed. Whatever the rules do with it, the battle continues.
    fn check_proposed_value(&self, seat: Seat, forms: &Forms, value: &str) -> Result<(), String> {
        if self.refusal_budgets.lock()[seat].is_exhausted(Instant::now()) {
            return Err("Too many invalid choices. Wait a few seconds and try again.".to_owned());
        }
        if self.results.is_some() {
            return Ok(());
        }
        let (checked, cpu) = self.query_forms(CHECK_MAX, |rules, context| {
            rules.check_value_logged(forms, value, context)
        });
        let checked = checked.map(|(refusal, output)| {
            self.log().output("validate", output);
            refusal
        });
        let refusal = match checked {
            Ok(None) => return Ok(()),
            Ok(Some(refusal)) => refusal,
            Err(error) if self.ownership.has_owner && NodeTrouble::of(&error).is_some() => {
                self.note_trouble(&error);
                return Err(CANNOT_CHECK.to_owned());
            }
            Err(error) => {
                self.log_form_error("validate", &error);
                CANNOT_CHECK.to_owned()
            }
        };
        self.refusal_budgets.lock()[seat].charge(cpu.min(CHECK_MAX), Instant::now());
        Err(refusal)
    }

    /// Checks a value from the Raft log, and returns whether to play it. An error fails the battle: a refusal would let
    /// a slow node diverge from the others.
    pub(super) fn admit_committed_value(&mut self, seat: Seat, forms: &Forms, value: &str) -> bool {
        let (checked, _) = self
            .query_forms(self.limit(0), |rules, context| rules.check_value(forms, value, context));
        match checked {
            Ok(None) => return true,
            Ok(refusal) => self.refusal = refusal,
            Err(error) => {
                self.fail(&error, &format!("when player {} entered {value}", seat.index()));
            }
        }
        false
    }

    fn log_form_error(&self, function: &str, error: &RulesError) {
        self.note_trouble(error);
        self.log().failure(function, error);
    }
}

impl BattleForms for ScriptedBattle {
    fn is_offered(&self, seat: Seat) -> bool {
        self.open_forms(seat, false).is_some()
    }

    fn value_bytes_max(&self) -> usize {
        self.pool.info().value_bytes
    }

    fn check_value(&self, seat: Seat, selection: &Selection) -> Option<Result<(), String>> {
        if self.pending().any(|it| it == seat)
            && let Some(refusal) = self.refusal_at_limit(seat, false)
        {
            return Some(Err(refusal));
        }
        let (forms, value) = self.as_value(seat, selection)?;
        // Legacy clients have other ways to write a listed choice.
        let is_listed = self.resolve_choice(seat, selection.clone()).is_ok();
        (!is_listed).then(|| self.check_proposed_value(seat, &forms, value))
    }

    fn random_value(&self, seat: Seat, draw: u32) -> Option<Json> {
        let forms = self.open_forms(seat, false)?;
        let (found, _) =
            self.query_forms(CHECK_MAX, |rules, context| rules.random_value(&forms, draw, context));
        found.inspect_err(|error| self.log_form_error("suggest", error)).ok()?
    }

    fn offered_bytes(&self, seat: Seat) -> usize {
        self.offers[seat].iter().map(|offer| offer.len() + ",".len()).sum()
    }

    fn optional(&self, seat: Seat) -> Option<Vec<Json>> {
        let may_choose = self.pending().next().is_some() && self.is_within_limit(seat, true);
        let offers = self.offers_of(seat, true).filter(|_| may_choose);
        let unwrapped = offers.filter_map(|offer| {
            let mut offer: Json = serde_json::from_str(offer).ok()?;
            Some(match offer.get_mut("$form") {
                Some(form) => json!({"$form": form["properties"][OPTIONAL].take()}),
                None => offer[OPTIONAL].take(),
            })
        });
        self.pool.info().optional.then(|| unwrapped.collect())
    }

    fn check_optional(
        &self,
        seat: Seat,
        selection: &Selection,
    ) -> Option<Result<Selection, String>> {
        let Selection::Own(text) = selection else { return None };
        let offers = &self.offers[seat];
        let listed = match self.is_optional(text) {
            true => find(offers, text),
            // A listed choice needs no wrapper, unless it is also a move.
            false if self.pool.info().optional && find(offers, text).is_none() => {
                Some(find(offers, &format!(r#"{{"{OPTIONAL}":{text}}}"#))?)
            }
            false => return None,
        };
        let (now, mut budgets) = (Instant::now(), self.optional_budgets.lock());
        if self.clocks.has_left(seat) {
            return Some(Err(NOT_OFFERED.to_owned()));
        }
        if let Some(refusal) = self.refusal_at_limit(seat, true) {
            return Some(Err(refusal));
        }
        if budgets[seat].is_exhausted(now) {
            return Some(Err("That was too fast. Wait a moment and try again.".to_owned()));
        }
        budgets[seat].charge(OPTIONAL_CHARGE, now);
        Some(match (listed, self.open_forms(seat, true)) {
            (Some(offer), _) => Ok(Selection::Own(offer)),
            (None, Some(forms)) => {
                self.check_proposed_value(seat, &forms, text).map(|()| selection.clone())
            }
            (None, None) => Err(NOT_OFFERED.to_owned()),
        })
    }

    fn last_refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_values_use_a_bounded_share_of_the_time() {
        let (start, mut budget) = (Instant::now(), RateBudget::default());
        let mut used = Duration::ZERO;
        for ms in 0..100_000 {
            let now = start + Duration::from_millis(ms);
            if !budget.is_exhausted(now) {
                budget.charge(CHECK_MAX, now);
                used += CHECK_MAX;
            }
        }
        assert!((4_750..=5_500).contains(&used.as_millis()), "{used:?}");
        assert!(!budget.is_exhausted(start + Duration::from_secs(110)));
    }
}
