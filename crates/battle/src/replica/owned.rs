//! A replica's part in a battle with an [owner](crate::engine::owned).

use std::time::Duration;

use serverv2_machine::{Checkpoint, LogTime, NumberedInput, WallTime};

use super::Replica;
use crate::engine::owned::{CurrentViews, NodeTrouble, OwnedBattle, TranscriptKey};
use crate::engine::{Sink as _, Viewer};

impl Replica {
    pub(crate) fn owned_mut(&mut self) -> Option<&mut dyn OwnedBattle> {
        self.battle.owned_mut()
    }

    /// See [`OwnedBattle::trouble`].
    pub fn trouble(&self) -> Option<&NodeTrouble> {
        self.battle.owned()?.trouble()
    }

    /// Whether the replica's state is not the battle's, so that it serves nobody and has to be replaced.
    pub(crate) fn is_damaged(&self) -> bool {
        self.has_diverged()
            || self.is_incomplete && self.battle.owned().is_some_and(OwnedBattle::has_owner)
    }

    /// Whether every input has had its full effect.
    pub(crate) fn is_sound(&self) -> bool {
        !self.has_diverged() && !self.is_incomplete
    }

    pub(crate) fn has_rules(&self) -> bool {
        self.battle.owned().is_none_or(OwnedBattle::has_rules)
    }

    pub(crate) fn drop_rules(&mut self) {
        self.owned_mut().into_iter().for_each(OwnedBattle::drop_rules);
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.battle.owned().is_some_and(OwnedBattle::is_suspended)
    }

    pub(crate) fn owes_step(&self) -> bool {
        self.battle.owned().is_some_and(OwnedBattle::owes_step)
    }

    /// See [`OwnedBattle::last_call_cpu`].
    pub(crate) fn last_call_cpu(&self) -> Duration {
        self.battle.owned().map_or(Duration::ZERO, OwnedBattle::last_call_cpu)
    }

    /// Returns the key of the step that this node has run, and that is not committed yet.
    pub(crate) fn prepared(&self) -> Option<TranscriptKey> {
        self.battle.owned()?.prepared()
    }

    pub(crate) fn discard(&mut self) {
        self.owned_mut().into_iter().for_each(OwnedBattle::discard);
    }

    pub(crate) fn transcript_for(&self, input: &NumberedInput) -> Option<TranscriptKey> {
        self.battle.owned()?.transcript_for(input)
    }

    /// Returns the viewers on this replica.
    pub(crate) fn viewers(&self) -> Vec<Viewer> {
        self.fanout.viewers()
    }

    /// Whether this viewer's view needs no call of scripted rules.
    pub fn has_view(&self, viewer: Viewer) -> bool {
        self.battle.owned().is_none_or(|it| it.has_view(viewer))
    }

    /// See [`OwnedBattle::add_views`].
    pub(crate) fn add_views(&mut self, views: &CurrentViews) {
        self.owned_mut().into_iter().for_each(|it| it.add_views(views));
    }

    /// Returns this replica without its rules' state, in the format of a checkpoint.
    pub(crate) fn copy(&self) -> Option<Checkpoint> {
        self.checkpoint_with(self.battle.owned()?.copy()?, usize::MAX)
    }

    /// Compares a replica that has just loaded a checkpoint with what the players saw there.
    pub(super) fn compare_checkpoint(&mut self, inputs: &[NumberedInput]) {
        let last_step =
            inputs.iter().take(self.results.len()).rfind(|it| it.owned_step().is_some());
        // A replicated state has no fingerprint.
        let last_step = last_step.and_then(|it| it.owned_step()?.fingerprint.events.and(Some(it)));
        if let Some((step, owned)) = last_step.zip(self.battle.owned_mut()) {
            owned.compare_views(step);
        }
    }

    /// Replaces another replica of the battle, at its input or a later one. Its sockets get the whole state if they would
    /// miss messages. Returns whether its observer continues.
    pub(crate) fn succeed(&mut self, other: &mut Self, now: (LogTime, WallTime)) -> bool {
        self.fanout.take_over_from(&mut other.fanout);
        let lagging = if self.is_damaged() { Vec::new() } else { self.fanout.take_lagging() };
        for (seat, subscriber, next) in lagging {
            let cursor = subscriber.take_cursor(self.room).map(|_| next);
            self.attach_at(seat, subscriber, Some(now), cursor);
        }
        for (number, waiters) in std::mem::take(&mut other.waiting) {
            waiters.into_iter().for_each(|waiter| self.on_input(number, waiter));
        }
        let is_seamless = self.last_published() == other.last_published();
        if is_seamless {
            self.fanout.take_observer_from(&mut other.fanout);
        }
        is_seamless
    }
}
