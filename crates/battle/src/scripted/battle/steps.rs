//! The fingerprints of the steps that a stored battle has taken before it had an owner.

use serverv2_machine::{NumberedInput, Seat};
use serverv2_rules::RulesError;
use serverv2_rules::fingerprint::{chain, of_text};

use super::ScriptedBattle;
use super::calls::NEXT_CALL;
use super::views::empty_view;
use crate::engine::steps::{BattleSteps, ViewEffort};
use crate::engine::{CallContext, ChoiceResult, Sink, Viewer, Visible as _};

/// The state of the comparison between this battle and what its players saw.
#[derive(Default)]
pub(super) struct Verification {
    /// Fingerprint of the calls of the current input.
    events: Option<u64>,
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
        let viewer = Viewer::Player(seat);
        if effort == ViewEffort::Always && self.cached_view(viewer).is_none() {
            self.view(viewer);
        }
        // A view that has failed is empty, and it may only have been too slow on this node.
        let fingerprint = self.cached_view(viewer)?.fingerprint();
        (fingerprint != empty_view().fingerprint()).then_some(fingerprint)
    }

    fn diverge(&mut self, error: &RulesError, input: u32) {
        self.outcome = None;
        self.fail(error, &format!("at input {input}"));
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
