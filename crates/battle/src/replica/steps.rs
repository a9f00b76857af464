//! A replica's part in the [steps](crate::engine::steps) of scripted rules: it compares their fingerprints with those in the Raft
//! log.

use serverv2_machine::{Fingerprint, Input, NumberedInput, Seat};
use serverv2_rules::RulesError;

use super::{InputGap, Replica};
use crate::engine::steps::ViewEffort;

/// The last step that a replica has taken.
#[derive(Default)]
pub(super) struct LastStep {
    /// Number of its input, or 0.
    number: u32,
    /// The parts of its fingerprint that this replica has computed.
    own: Fingerprint,
    /// Number of the last input that the replica has published without diverging.
    pub(super) published: u32,
}

impl Replica {
    /// Whether the rules have not reached what the players saw. Such a replica serves nobody.
    pub fn has_diverged(&self) -> bool {
        self.battle.has_diverged()
    }

    /// Returns the number of the last input whose messages this replica has sent.
    pub(crate) fn last_published(&self) -> u32 {
        self.last_step.published
    }

    /// Compares the input that the battle has just taken with its stored fingerprint, if it is a step without an owner.
    pub(super) fn check_step(&mut self, input: &NumberedInput) {
        let is_choice = matches!(input.input, Input::Select(..));
        if let Some(events) = self.battle.steps().and_then(|steps| steps.finish_input(is_choice)) {
            let step = &mut self.last_step;
            step.number = input.number;
            step.own = Fingerprint { events: Some(events), ..Fingerprint::default() };
            self.setup.players.seats().for_each(|seat| self.add_view(seat, ViewEffort::Cached));
            self.compare(input.fingerprint());
        }
    }

    /// Continues after a checkpoint, which has no fingerprint of its own.
    pub(super) fn note_checkpoint(&mut self) {
        self.last_step.number = self.battle.steps().map_or(0, |steps| steps.last_change());
        self.last_step.published = self.last_input();
    }

    /// Adds a player's view to the fingerprint of the last step.
    fn add_view(&mut self, seat: Seat, effort: ViewEffort) {
        let view = &mut self.last_step.own.views[seat];
        *view = view.or_else(|| self.battle.steps()?.view_fingerprint(seat, effort));
    }

    /// Returns the fingerprint of this input, if it is the last step.
    #[cfg(test)]
    pub(crate) fn fingerprint_of(&self, number: u32) -> Option<Fingerprint> {
        (self.last_step.number == number).then_some(self.last_step.own)
    }

    fn compare(&mut self, stored: Fingerprint) {
        let LastStep { number, own, .. } = self.last_step;
        let error = match own.events.zip(stored.events) {
            Some((own, stored)) if own != stored => RulesError::EVENTS_DIVERGED,
            _ => RulesError::VIEW_DIVERGED,
        };
        if let Some(steps) = self.battle.steps().filter(|_| own.merged(stored).is_none()) {
            steps.diverge(&error, number);
            self.progress = self.battle.progress();
        }
    }

    /// Consumes the battle's inputs from its first, or skips those before a checkpoint. It compares each step's events, and
    /// each view that a player has seen: a card may have been shown only once.
    pub fn replay(&mut self, inputs: &[NumberedInput]) -> Result<(), InputGap> {
        self.compare_checkpoint(inputs);
        self.continue_replay(inputs)
    }

    /// Like [`Self::replay`], for a replica that has replayed the first of these inputs.
    pub fn continue_replay(&mut self, inputs: &[NumberedInput]) -> Result<(), InputGap> {
        for input in inputs {
            self.consume(input)?;
            self.compare_views(input);
        }
        Ok(())
    }

    /// Computes and compares the views that were shown after this input, if the battle is still in that state.
    pub fn compare_views(&mut self, input: &NumberedInput) {
        if (self.last_step.number..=self.last_input()).contains(&input.number) {
            let views = input.fingerprint().views;
            for seat in self.setup.players.seats().filter(|seat| views[*seat].is_some()) {
                self.add_view(seat, ViewEffort::Always);
            }
            self.compare(Fingerprint { events: None, views });
        }
    }
}
