//! The interface to the steps of scripted rules. A step is an input that calls them, and they may be wrong in ways that
//! the built-in engine cannot: a variable outside their state makes a second run differ from the first.
//!
//! There are two remedies. By default, a replica that runs a step again compares its fingerprint with the one in the
//! Raft log. With `replicate: 'state'`, the Raft log holds its result.

use serverv2_machine::{NumberedInput, Seat};
use serverv2_rules::RulesError;

use crate::engine::{CallContext, ChoiceResult, Sink};

/// How much work a battle may do for the fingerprint of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewEffort {
    /// None: only a view that has been computed counts.
    Cached,
    /// Computes the view.
    Always,
}

/// The steps of a battle with scripted rules.
pub trait BattleSteps {
    /// Called after each input. Returns the fingerprint of its events if it was a step without an owner. A
    /// choice is one even if the rules refuse it.
    fn finish_input(&mut self, is_choice: bool) -> Option<u64>;

    /// Returns the number of the last input that has changed the rules' state, or 0.
    fn last_change(&self) -> u32;

    /// Returns the fingerprint of a player's current view, or `None` if there is none to compare.
    fn view_fingerprint(&mut self, seat: Seat, effort: ViewEffort) -> Option<u64>;

    /// Fails the battle, because it differs at this input from what its players saw.
    fn diverge(&mut self, error: &RulesError, input: u32);

    /// Takes a step with the result that is stored with it.
    fn apply_result(
        &mut self,
        step: &NumberedInput,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> ChoiceResult;
}
