//! The steps of a battle without an owner, below feature level 14: their fingerprints, and their results.

use std::time::Duration;

use serverv2_machine::{Blob, Input, NumberedInput, Seat};
use serverv2_rules::fingerprint::{chain, of_text};
use serverv2_rules::{RulesCommand, RulesError};

use super::ScriptedBattle;
use super::calls::NEXT_CALL;
use super::results::NoResult;
use super::views::empty_view;
use crate::engine::steps::{BattleSteps, ViewEffort};
use crate::engine::{CallContext, ChoiceResult, Sink, Viewer, Visible as _};

/// CPU time up to which a view is always cheap.
const CHEAP_VIEW: Duration = Duration::from_millis(1);
/// A dearer view is cheap once the rules have used this multiple of its cost, so that such views add at most 2 %.
const INTERVAL_PER_VIEW: u32 = 50;

/// The state of the comparison between this battle and what its players saw.
#[derive(Default)]
pub(super) struct Verification {
    /// Fingerprint of the calls of the current input.
    events: Option<u64>,
    /// The rules' total CPU time from which a view is cheap again.
    view_due_at: Duration,
    /// Whether a player has lost for a reason outside the rules. No difference may undo that result.
    pub(super) is_forfeited: bool,
    pub(super) has_diverged: bool,
}

impl Verification {
    pub(super) fn add_events(&mut self, fingerprint: u64) {
        self.events = Some(chain(self.events.unwrap_or_default(), fingerprint));
    }
}

impl ScriptedBattle {
    /// Computes a step that the rules cannot refuse.
    fn result_or_failure(&mut self, command: &RulesCommand<'_>, call: CallContext) -> Blob {
        let header = self.next_header(command, call);
        match self.compute(command, &header, None) {
            Ok((result, _)) => result,
            Err(no_result) => self.failure(&no_result.into(), command, header, call),
        }
    }

    fn is_verified(&self) -> bool {
        !self.runs_before_commit()
            && !self.verification.is_forfeited
            && !self.verification.has_diverged
    }
}

impl BattleSteps for ScriptedBattle {
    fn finish_input(&mut self, is_choice: bool) -> Option<u64> {
        self.ownership.given = None;
        let is_refusal = is_choice && self.pending().next().is_some();
        let events = self.verification.events.take();
        events.or_else(|| is_refusal.then(|| of_text("refused"))).filter(|_| self.is_verified())
    }

    fn last_change(&self) -> u32 {
        self.last.0 % NEXT_CALL
    }

    fn view_fingerprint(&mut self, seat: Seat, effort: ViewEffort) -> Option<u64> {
        if !self.is_verified() || self.error.is_some() || self.last_change() == 0 {
            return None;
        }
        let (viewer, before) = (Viewer::Player(seat), self.battle_handle.get_mut().cpu());
        let is_cheap = effort == ViewEffort::IfCheap && before >= self.verification.view_due_at;
        if (is_cheap || effort == ViewEffort::Always) && self.cached_view(viewer).is_none() {
            self.view(viewer);
            let cost = self.battle_handle.get_mut().cpu().saturating_sub(before);
            if cost > CHEAP_VIEW {
                self.verification.view_due_at = before + cost * INTERVAL_PER_VIEW;
            }
        }
        // A view that has failed is empty, and it may only have been too slow on this node.
        let fingerprint = self.cached_view(viewer)?.fingerprint();
        (fingerprint != empty_view().fingerprint()).then_some(fingerprint)
    }

    fn diverge(&mut self, error: &RulesError, input: u32) {
        self.outcome = None;
        self.fail(error, &format!("at input {input}"));
    }

    fn compute_choice(
        &mut self,
        seat: Seat,
        choice: &str,
        call: CallContext,
    ) -> Result<Blob, String> {
        let (command, forms) = self.command_for_choice(seat, choice)?;
        let Some(forms) = forms else { return Ok(self.result_or_failure(&command, call)) };
        let (before, header) =
            (self.battle_handle.get_mut().cpu(), self.next_header(&command, call));
        match self.compute(&command, &header, Some(&forms)) {
            Ok((result, _)) => Ok(result),
            Err(NoResult::Failed(error @ RulesError::Thrown { .. })) => {
                Ok(self.failure(&error, &command, header, call))
            }
            Err(no_result) => Err(self.refuse(seat, no_result, before)),
        }
    }

    fn compute_due(&mut self, call: CallContext) -> Option<(Input, Blob)> {
        self.with_due_step(call.now, |battle, input, command| {
            (input, battle.result_or_failure(command, call))
        })
    }

    fn apply_result(
        &mut self,
        step: &NumberedInput,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> ChoiceResult {
        self.take_step(step, call, sink)
    }
}
