//! Fails a battle in which `validate` fails for every value, so that no player loses because they could not move.
//!
//! Only the owner knows of a player's refused values. It tries other values when the player's time is over after such a
//! failure, or after several if no clock would end the wait. An owner that has taken over during the prompt assumes one.

use std::time::Instant;

use serverv2_machine::{Input, PerSeat, Seat};
use serverv2_rules::{RulesCommand, RulesError};

use super::ScriptedBattle;
use super::forms::CANNOT_CHECK;
use crate::engine::CallContext;
use crate::engine::owned::{NoStep, PreparedStep};

/// Number of a player's values for which `validate` fails before the owner of a battle without clocks tries others.
const FAILURES_TOLERATED: u32 = 3;

/// What this node knows of the failures of `validate` since each player was prompted.
#[derive(Default)]
pub(super) struct ValidateFailures {
    counts: PerSeat<u32>,
    /// Whether this node has owned the battle since that prompt.
    is_complete: PerSeat<bool>,
}

impl ValidateFailures {
    pub(super) fn begin_prompt(&mut self, seat: Seat, is_own_step: bool) {
        (self.counts[seat], self.is_complete[seat]) = (0, is_own_step);
    }

    fn may_have_any(&self, seat: Seat) -> bool {
        self.counts[seat] > 0 || !self.is_complete[seat]
    }
}

impl ScriptedBattle {
    /// Notes a refusal. Returns the battle's failure if the player has no other value either, and would wait for ever.
    pub(super) fn prepare_after_refusal(
        &mut self,
        (seat, choice, reason): (Seat, &str, &str),
        call: CallContext,
    ) -> Result<PreparedStep, NoStep> {
        if reason != CANNOT_CHECK || self.is_optional(choice) {
            return Err(NoStep::NotDue);
        }
        let count = &mut self.ownership.validate_failures.counts[seat];
        *count += 1;
        let is_due =
            count.is_multiple_of(FAILURES_TOLERATED) && self.clocks.deadline(seat).is_none();
        is_due.then(|| self.fail_if_blocked(seat, call)).flatten().unwrap_or(Err(NoStep::NotDue))
    }

    /// Returns the battle's failure if a player's time is over, and they could not have moved.
    pub(super) fn prepare_before_timeout(
        &mut self,
        call: CallContext,
    ) -> Option<Result<PreparedStep, NoStep>> {
        let clocks = self.clocks.at_deadline(call.now);
        let is_late = |seat: Seat| clocks.is_turn_over(seat) || clocks.loser() == Some(seat);
        let suspects: Vec<Seat> = self
            .pending()
            .filter(|it| is_late(*it) && self.ownership.validate_failures.may_have_any(*it))
            .collect();
        suspects.into_iter().find_map(|seat| self.fail_if_blocked(seat, call))
    }

    fn fail_if_blocked(
        &mut self,
        seat: Seat,
        call: CallContext,
    ) -> Option<Result<PreparedStep, NoStep>> {
        let is_possible = self.version.is_strict() && self.can_call_rules();
        let forms = self.open_forms(seat, false).filter(|_| is_possible)?;
        let earlier = self.call_log.earlier_choices(seat.index());
        let (probed, cpu) = self.query_forms(self.limit(0), |rules, context| {
            rules.probe_validate(&forms, Some(&earlier), context)
        });
        self.refusal_budgets.get_mut()[seat].charge(cpu, Instant::now());
        let error = match probed.err()? {
            RulesError::TimedOut(call) => RulesError::Thrown {
                message: format!("validate() accepts or refuses no value within {} ms", call.ms),
                stack: call.stack,
                log: Vec::new(),
            },
            error => error,
        };
        self.note_trouble(&error);
        // It is stored like a timeout that has failed.
        let header = self.next_header(&RulesCommand::Timeout { seat: seat.index() }, call);
        Some(self.conclude_with_failure(error, Input::Tick, header, call))
    }
}
