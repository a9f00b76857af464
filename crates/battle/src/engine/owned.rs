//! The interface to a battle with an *owner*: the one node that runs its scripted rules.
//!
//! The owner *prepares* a step: it calls the rules, and changes nothing else until the step is committed. The rules'
//! replies are the step's [`Transcript`]. Replicas on other nodes read it instead of calling the rules, and keep only the
//! clocks, the offered choices and the views.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_machine::{Blob, Input, LogTime, NumberedInput, OwnedStep, Seat};
use serverv2_rules::fingerprint::{chain, of_bytes};
use serverv2_rules::{CallEnd, PendingCall, Round, RulesError};

use crate::engine::{CallContext, Selection, Viewer};

/// What the rules have replied for one input.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Transcript {
    /// Each call's reply as JSON, or its error. A step whose result has the reply has none.
    pub(crate) replies: Vec<Result<Blob, String>>,
    /// The views after the input that the last reply lacks. That of a step may be a patch of the viewer's last one.
    pub(crate) views: ViewTexts,
    /// Whether the spectators' view was requested.
    pub(crate) serves_spectators: bool,
}

/// Views as JSON, by the viewer's name.
pub(crate) type ViewTexts = BTreeMap<String, String>;

/// Identifies a transcript within its battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TranscriptKey {
    /// A hash of a step. Its transcript is sent before the commit, and only a committed step's is ever looked up.
    Step(u64),
    /// The number of an input that ends the battle by a forfeit, for which the rules are called after the commit.
    Forfeit(u32),
}

impl TranscriptKey {
    pub(crate) fn of_step(step: &OwnedStep) -> Self {
        let parts = step.fingerprint.views.iter().chain([&step.fingerprint.events]);
        Self::Step(parts.flatten().copied().fold(of_bytes(&step.result.0), chain))
    }
}

/// The views of one state of a battle.
#[derive(Debug, Serialize, Deserialize)]
pub struct CurrentViews {
    /// The seed's number and the time of the call that has led to that state.
    pub(crate) after: (u32, u64),
    pub(crate) views: ViewTexts,
}

/// A player's valid choice, and the time at which their node received it, unless it has a reading.
pub type ValidChoice = (Seat, Arc<str>, Option<LogTime>);

/// The step to prepare.
pub enum Intent {
    /// A [`ValidChoice`].
    Choice(Seat, Arc<str>, Option<LogTime>),
    /// The battle's failure, if this refusal of a choice, with its reason, shows that the player cannot move.
    Refused(Seat, Arc<str>, Arc<str>),
    /// The start, the timeout or the call of `leave` that is due.
    Due,
}

/// A step that can be proposed. A failure of the rules is such a step too, so that it is the same on every node.
pub struct PreparedStep {
    pub(crate) input: Input,
    pub(crate) step: OwnedStep,
    pub(crate) transcript: Transcript,
}

/// The reason why there is no step to propose.
#[derive(Debug, PartialEq, Eq)]
pub enum NoStep {
    /// The choice is refused, with this text for the player.
    Refused(String),
    /// Nothing is due that calls the rules.
    NotDue,
    /// See [`OwnedBattle::trouble`].
    Trouble,
}

/// The reason why this node cannot run a battle's rules now. Unlike a failure of the rules, it is never committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeTrouble {
    /// No rules process has completed the call.
    #[error("{0}")]
    NoProcess(String),
    /// A replay has not led to what the players saw.
    #[error("{0}")]
    Diverged(String),
}

impl NodeTrouble {
    /// Returns `None` if the error is a failure of the rules.
    pub(crate) fn of(error: &RulesError) -> Option<Self> {
        match error {
            RulesError::RunnerLost(_) => Some(Self::NoProcess(error.to_string())),
            RulesError::Diverged(_) => Some(Self::Diverged(error.to_string())),
            RulesError::Thrown { .. } | RulesError::TimedOut(_) => None,
        }
    }
}

/// A scripted battle. A stored one may have begun without an owner.
pub trait OwnedBattle {
    /// Whether the battle had an owner at its last input.
    fn has_owner(&self) -> bool;

    /// Whether the clocks wait for the owner.
    fn is_suspended(&self) -> bool;

    /// Whether this replica can call the rules. One that has followed a transcript may have to be rebuilt for that.
    fn has_rules(&self) -> bool;

    /// Frees the rules' state, and clears the trouble.
    fn drop_rules(&mut self);

    /// Replays the battle in another rules process, if its own is gone.
    fn restart_rules(&mut self);

    /// Returns the first trouble that a call has met.
    fn trouble(&self) -> Option<&NodeTrouble>;

    /// Whether an input has made the start or a call of `leave` due. Choices and queries wait for it.
    fn owes_step(&self) -> bool;

    /// Runs a step with the views of all seats and of these viewers. No other call is made until it is taken or discarded.
    fn prepare(
        &mut self,
        intent: Intent,
        call: CallContext,
        viewers: &[Viewer],
    ) -> Result<PreparedStep, NoStep>;

    /// Whether a choice can be checked without calling the rules, and its step can [begin](Self::begin) in a round.
    fn can_begin(&self, seat: Seat, choice: &Selection) -> bool;

    /// Returns the CPU time of the rules' last call, which is an estimate of the next one's.
    fn last_call_cpu(&self) -> Duration;

    /// Does the first half of [`Self::prepare`], and adds the step's call to a round. Nothing else may be done with the battle
    /// until that has ended. Returns `None` if the choice has to be prepared alone.
    fn begin(
        &mut self,
        choice: ValidChoice,
        call: CallContext,
        viewers: &[Viewer],
        round: &mut Round,
    ) -> Option<PendingCall>;

    /// Reads the outcome of that call, without waiting. Unless it is lost, [`Self::finish`] must follow.
    fn end_call(&mut self) -> CallEnd;

    /// Does the second half. After a [clean](CallEnd::Clean) call, it does not call the rules.
    fn finish(&mut self) -> Result<PreparedStep, NoStep>;

    /// Returns the key of the prepared step.
    fn prepared(&self) -> Option<TranscriptKey>;

    /// Undoes the prepared step.
    fn discard(&mut self);

    /// Returns the key of the next input's transcript, if that input calls the rules and has not been prepared here.
    fn transcript_for(&self, input: &NumberedInput) -> Option<TranscriptKey>;

    /// Uses a transcript for the next input. Returns `false` if it cannot be parsed, or has a patch of an unknown view.
    fn follow(&mut self, transcript: &Transcript) -> bool;

    /// Makes the next input write a transcript, with the views of all seats and of these viewers.
    fn begin_transcript(&mut self, viewers: &[Viewer]);

    /// Takes the transcript of the last input.
    fn take_transcript(&mut self) -> Option<Transcript>;

    /// Called before each input.
    fn begin_input(&mut self, input: &NumberedInput);

    /// Returns the seat for which the last input was a timeout.
    fn timed_out(&self) -> Option<Seat>;

    /// Compares the current views with those of the last step.
    fn compare_views(&mut self, last_step: &NumberedInput);

    /// Whether this viewer's current view has been computed.
    fn has_view(&self, viewer: Viewer) -> bool;

    /// Whether a checkpoint needs a call of the rules.
    fn saves_by_call(&self) -> bool;

    /// Whether steps leave out the spectators' view, because it has failed or may be slow.
    fn skips_spectators(&self) -> bool;

    /// Returns the current views of all seats and of these viewers.
    fn current_views(&self, viewers: &[Viewer]) -> CurrentViews;

    /// Adds another replica's views, if they are of the current state.
    fn add_views(&mut self, views: &CurrentViews);

    /// Returns a running battle without its rules' state, for [`Battle::load`](crate::engine::Battle::load).
    fn copy(&self) -> Option<Box<RawValue>>;
}
