//! Makes a battle's next call ahead, in a [`Round`] with those of other battles.
//!
//! The caller then makes the same call in the usual way, and that takes the round's outcome as its first attempt. Retries
//! and blame (`retries.rs`) are thus the same as for a call that was made alone.

use std::sync::atomic::Ordering;

use serde::Serialize;

use super::{BattleHandle, RulesContext};
use crate::pool::line::Outcome;
use crate::pool::round::{PendingCall, Round};
use crate::runner::RunnerLoss;

/// How a call in a round has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallEnd {
    /// Its result can be taken without another call.
    Clean,
    /// Taking its result may call the rules again, and wait for them.
    Unclean,
    /// Its runner is gone, perhaps because of another call. It has no result, and has to be repeated outside a round.
    Lost,
}

impl BattleHandle {
    /// Whether the next call needs neither a new runner nor a replay, as far as is known.
    pub fn can_join_round(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| !slot.is_lost()) && !self.is_stale
    }

    /// Adds a command to a round, unless the battle [cannot join](Self::can_join_round). Once it [has ended](Self::end_call),
    /// the next call must be [`Self::execute`] with the same arguments. It has a time slice, so it must not be a start.
    pub fn begin(
        &mut self,
        command: &impl Serialize,
        context: &RulesContext<'_>,
        round: &mut Round,
    ) -> Option<PendingCall> {
        let slot = self.slot.as_ref().filter(|_| self.can_join_round())?;
        let time_limit = self.time_in(slot);
        let call = round.add(slot, self.request(command, context).ok()?, time_limit);
        self.begun = Some((call.clone(), time_limit));
        Some(call)
    }

    /// Looks at the call that has begun, after its round has run and it [has ended](PendingCall::has_ended).
    pub fn end_call(&mut self) -> CallEnd {
        let was_interrupted =
            self.slot.as_ref().is_none_or(|slot| slot.was_interrupted.load(Ordering::Relaxed));
        let judge = |outcome: &Outcome| match outcome {
            // After an interruption, even a reply that cannot be parsed is tried again.
            Ok(reply) if reply.is_success() && !was_interrupted => CallEnd::Clean,
            Err(RunnerLoss::Unattributed) => CallEnd::Lost,
            _ => CallEnd::Unclean,
        };
        let end = self.begun.as_ref().and_then(|(call, _)| call.inspect(judge));
        if end.is_none_or(|end| end == CallEnd::Lost) {
            self.release_slot();
        }
        end.unwrap_or(CallEnd::Lost)
    }
}
