//! Fails a battle in place of a timeout if `validate` has crashed for that player, and accepts no value that the server knows.
//!
//! A refused value is not in the Raft log. So the first crash in each prompt is committed as an empty step, from which a later
//! owner knows of it.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serverv2_machine::{Input, PerSeat, Seat};
use serverv2_rules::form::{CHECK_MAX, EarlierChoices};
use serverv2_rules::{BattleHandle, RulesCommand, RulesContext, RulesError};

use super::ScriptedBattle;
use super::forms::CANNOT_CHECK;
use crate::engine::CallContext;
use crate::engine::forms::BattleForms as _;
use crate::engine::owned::{NoStep, PreparedStep};

/// Number of crashes in one prompt that fail a battle without clocks.
const CRASHES_MAX: u32 = 3;

/// The crashes of `validate` since each player was prompted.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct ValidateCrashes {
    /// Whether the Raft log has one.
    pub(super) is_stored: PerSeat<bool>,
    /// The number that this node has seen.
    #[serde(skip)]
    counts: PerSeat<u32>,
}

impl ValidateCrashes {
    pub(super) fn begin_prompt(&mut self, seat: Seat) {
        (self.counts[seat], self.is_stored[seat]) = (0, false);
    }

    pub(super) fn has_none_stored(&self) -> bool {
        self.is_stored.iter().all(|it| !it)
    }

    fn has_any(&self, seat: Seat) -> bool {
        self.counts[seat] > 0 || self.is_stored[seat]
    }
}

impl ScriptedBattle {
    /// Notes a refusal. Returns the step that stores a crash, or the battle's failure if the player would wait for ever.
    pub(super) fn prepare_after_refusal(
        &mut self,
        (seat, choice, reason): (Seat, &str, &str),
        call: CallContext,
    ) -> Result<PreparedStep, NoStep> {
        if reason != CANNOT_CHECK || self.is_optional(choice) || !self.version.is_strict() {
            return Err(NoStep::NotDue);
        }
        let crashes = &mut self.validate_crashes;
        crashes.counts[seat] += 1;
        let (is_due, is_stored) =
            (crashes.counts[seat].is_multiple_of(CRASHES_MAX), crashes.is_stored[seat]);
        if is_due && self.clocks.deadline(seat).is_none() && !self.knows_valid_value(seat) {
            return self.fail_for_crash(seat, call);
        }
        if is_stored || !self.version.has_empty_steps() {
            return Err(NoStep::NotDue);
        }
        let mut header = self.next_header(&RulesCommand::Timeout { seat: seat.index() }, call);
        header.is_crash = true;
        self.conclude_empty(header, call)
    }

    /// Returns the battle's failure if a player's time is over after a crash, and they may have had no move.
    pub(super) fn prepare_before_timeout(
        &mut self,
        call: CallContext,
    ) -> Option<Result<PreparedStep, NoStep>> {
        let clocks = self.clocks.at_deadline(call.now);
        let is_late = |seat: Seat| clocks.is_turn_over(seat) || clocks.loser() == Some(seat);
        let is_blocked = |seat: &Seat| {
            is_late(*seat) && self.validate_crashes.has_any(*seat) && !self.clocks.has_left(*seat)
        };
        let seat = self.pending().filter(is_blocked).find(|it| !self.knows_valid_value(*it))?;
        Some(self.fail_for_crash(seat, call))
    }

    /// Returns whether `validate` accepts a suggested or random value, or one of the battle's latest. The player then had a
    /// move, and must not avoid a defeat by crashing it.
    fn knows_valid_value(&self, seat: Seat) -> bool {
        let Some(forms) = self.open_forms(seat, false) else { return false };
        let is_valid = |value: &Json| {
            let check = |rules: &mut BattleHandle, context: &RulesContext<'_>| {
                rules.check_value(&forms, &value.to_string(), context)
            };
            matches!(self.query_forms(CHECK_MAX, check).0, Ok(None))
        };
        let EarlierChoices { own, others } = self.call_log.earlier_choices(seat.index());
        self.random_value(seat, 0).iter().chain(&own).chain(&others).any(is_valid)
    }

    fn fail_for_crash(&mut self, seat: Seat, call: CallContext) -> Result<PreparedStep, NoStep> {
        let error = RulesError::thrown(format!(
            "validate() has crashed for a value of player {}, who has found no move since. The log of the battle's owner has the place",
            seat.index()
        ));
        // It is stored like a timeout that has failed.
        let header = self.next_header(&RulesCommand::Timeout { seat: seat.index() }, call);
        self.conclude_with_failure(error, Input::Tick, header, call)
    }
}
