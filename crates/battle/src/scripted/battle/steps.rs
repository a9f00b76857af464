//! The fingerprints of a scripted battle's steps.

use std::time::Duration;

use serverv2_machine::{Blob, Input, Seat};
use serverv2_rules::RulesError;
use serverv2_rules::fingerprint::{chain, of_text};

use super::ScriptedBattle;
use super::calls::NEXT_CALL;
use super::views::empty_view;
use crate::engine::{CallContext, ChoiceResult, Sink, Viewer, Visible as _};
use crate::steps::{BattleSteps, ViewEffort};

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
    fn is_verified(&self) -> bool {
        self.results.is_none() && !self.verification.is_forfeited && !self.verification.has_diverged
    }
}

impl BattleSteps for ScriptedBattle {
    fn finish_input(&mut self, is_choice: bool) -> Option<u64> {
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
        self.result_of_choice(seat, choice, call)
    }

    fn compute_due(&mut self, call: CallContext) -> Option<(Input, Blob)> {
        self.result_of_due_step(call)
    }

    fn apply_result(
        &mut self,
        (input, result): (&Input, &[u8]),
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> ChoiceResult {
        self.take_step(input, result, call, sink)
    }
}
