//! Makes the calls of a step on the battle's owner: the step itself, the views that its reply lacks, and further attempts.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serverv2_machine::{Blob, Fingerprint, OwnedStep, Seat};
use serverv2_rules::form::Forms;
use serverv2_rules::record::StepTime;
use serverv2_rules::rng::input_seed;
use serverv2_rules::{
    BattleHandle, PendingCall, Round, RulesCommand, RulesContext, RulesError, RulesOutput,
    RulesReply, Viewer as RulesViewer, Views,
};

use super::ScriptedBattle;
use super::calls::call_context;
use super::results::{NoResult, StepHeader};
use super::views::empty_view;
use crate::engine::owned::NodeTrouble;

/// A step that the rules have run.
pub(super) struct Run {
    pub(super) step: OwnedStep,
    pub(super) reply: Option<(RulesReply, Blob)>,
    /// The views that the reply's text lacks.
    pub(super) views: Views,
}

/// A step after its first call.
pub(super) struct Called {
    reply: FirstReply,
    /// The viewers who still need a view.
    missing: Vec<RulesViewer>,
}

impl Called {
    pub(super) fn has_all_views(&self) -> bool {
        self.missing.is_empty()
    }
}

enum FirstReply {
    /// The encoded result, the reply in it, and the views of its state.
    WithState(Blob, Box<RawValue>, Views),
    /// The reply, and its text.
    WithFingerprint(Box<RulesReply>, Blob),
}

/// The parts of a reply that say who still needs a view.
#[derive(Deserialize)]
struct Remaining {
    end: Option<IgnoredAny>,
    #[serde(default)]
    out: Vec<usize>,
}

impl ScriptedBattle {
    /// Runs a step, and undoes it unless it succeeds. A step that exceeds its time limit gets a second try in a fresh
    /// process, where each view has a time limit of its own. A value that is merely refused for that stays in its process.
    /// `called` is the outcome of the first call, if that has been made.
    pub(super) fn run_step(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
        mut called: Option<Result<Called, NoResult>>,
    ) -> Result<Run, NoResult> {
        let mut attempt = |battle: &mut Self, is_retry: bool| {
            called
                .take()
                .unwrap_or_else(|| battle.call_step(command, header, forms, viewers, is_retry))
                .and_then(|called| battle.complete(called, header))
                .inspect_err(|_| battle.battle_handle.get_mut().undo_step())
        };
        let mut run = attempt(self, false);
        // A view can fail the call that it shares with the step, as by an unhandled rejection. Separate calls show which
        // of them is at fault.
        let is_unexplained = match &run {
            Err(NoResult::Failed(RulesError::Thrown { .. })) => true,
            Err(NoResult::Failed(RulesError::TimedOut(_))) => forms.is_some(),
            _ => false,
        };
        if is_unexplained && self.results.is_some() {
            run = attempt(self, true);
        }
        if let Err(
            NoResult::Failed(RulesError::TimedOut(_)) | NoResult::NoView(RulesError::TimedOut(_)),
        ) = run
            && !(forms.is_some() && self.results.is_some())
        {
            self.ownership.skips_spectators = true;
            self.battle_handle.get_mut().isolate();
            run = attempt(self, true);
        }
        if let Err(NoResult::Failed(error)) = &run {
            self.note_trouble(error);
        }
        run
    }

    /// Adds the first call of a step to a round, for [`Self::call_step`] to find.
    pub(super) fn begin_call(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
        round: &mut Round,
    ) -> Option<PendingCall> {
        match self.results {
            Some(_) => self.with_compute_context(header, |battle_handle, context| {
                battle_handle.begin_compute(command, forms, viewers, context, round)
            }),
            None => self.with_context(header.moment, viewers, |battle_handle, context| {
                battle_handle.begin(command, context, round)
            }),
        }
    }

    /// Makes the first call of an attempt. That of a retry has as few views as possible.
    pub(super) fn call_step(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
        is_retry: bool,
    ) -> Result<Called, NoResult> {
        self.battle_handle.get_mut().begin_step();
        self.ownership.output = RulesOutput::default();
        let lacking = |views: &Views| {
            viewers.iter().copied().filter(|it| !views.contains_key(it.name())).collect()
        };
        if self.results.is_some() {
            let in_call = if is_retry { &[] } else { viewers };
            let (encoded, result, restored) = self.compute(command, header, forms, in_call)?;
            self.set_state((result.reply.get(), &result.state), header.moment)
                .map_err(NoResult::Failed)?;
            let mut views = Views::new();
            if let Some(mut restored) = restored {
                self.battle_handle.get_mut().mark_restored();
                self.ownership.output.append(restored.take_output());
                self.log_warnings(restored.warnings);
                views = restored.views;
            }
            let missing = lacking(&views);
            return Ok(Called {
                missing,
                reply: FirstReply::WithState(encoded, result.reply, views),
            });
        }
        let in_call = match (is_retry, self.pool.info().views == "message") {
            (false, _) => viewers,
            (true, true) => &viewers[..self.players.count()],
            (true, false) => &[],
        };
        let (reply, text) =
            self.call_at(header.moment, command, in_call).map_err(NoResult::Failed)?;
        let is_shown = !self.has_battle_wire() || !reply.messages.is_empty() || reply.end.is_some();
        let missing = if is_shown { lacking(&reply.views) } else { Vec::new() };
        Ok(Called { missing, reply: FirstReply::WithFingerprint(Box::new(reply), text) })
    }

    /// Computes the views that the first call has left out.
    fn complete(&mut self, called: Called, header: &StepHeader) -> Result<Run, NoResult> {
        let Called { reply, missing } = called;
        match reply {
            FirstReply::WithState(encoded, reply, mut views) => {
                let remaining = || serde_json::from_str(reply.get()).ok();
                views.extend(self.views_after_step(header.moment, &missing, remaining)?);
                Ok(Run { step: bare_step(encoded), reply: None, views })
            }
            FirstReply::WithFingerprint(mut reply, text) => {
                let remaining = || {
                    let end = reply.end.as_ref().map(|_| IgnoredAny);
                    Some(Remaining { end, out: reply.out.clone() })
                };
                let mut views = self.views_after_step(header.moment, &missing, remaining)?;
                let fingerprint = self.fingerprint_of(&reply, &views);
                views.append(&mut reply.attached);
                let step = OwnedStep { fingerprint, ..bare_step(self.bare_result(header)) };
                Ok(Run { step, reply: Some((*reply, text)), views })
            }
        }
    }

    fn fingerprint_of(&self, reply: &RulesReply, views: &Views) -> Fingerprint {
        let view_of = |seat: Seat| {
            let name = RulesViewer::Seat(seat.index()).name();
            // A view that has failed is empty, and it may only have been too slow on this node.
            let view =
                reply.views.get(name).or_else(|| views.get(name).filter(|it| **it != empty_view()));
            Some(view?.fingerprint())
        };
        Fingerprint {
            events: Some(reply.fingerprint()),
            views: self.players.seats().map(view_of).collect(),
        }
    }

    /// Computes views of the rules' state. One that fails is empty, unless its player is still in the battle.
    fn views_after_step(
        &mut self,
        moment: StepTime,
        viewers: &[RulesViewer],
        remaining: impl Fn() -> Option<Remaining>,
    ) -> Result<Views, NoResult> {
        if viewers.len() > 1
            && let Ok((reply, _)) = self.call_at(moment, &RulesCommand::View, viewers)
        {
            return Ok(reply.views);
        }
        let mut views = Views::new();
        for &viewer in viewers {
            let error = match self.call_at(moment, &RulesCommand::View, &[viewer]) {
                Ok((reply, _)) => {
                    views.extend(reply.views);
                    continue;
                }
                Err(error) if NodeTrouble::of(&error).is_some() => {
                    return Err(NoResult::Failed(error));
                }
                Err(error) => error,
            };
            self.log().failure("view", &error);
            let is_in =
                |seat| remaining().is_none_or(|it| it.end.is_none() && !it.out.contains(&seat));
            match viewer {
                RulesViewer::Seat(seat)
                    if is_in(seat) && !self.clocks.has_left(self.seat_at(seat)) =>
                {
                    return Err(NoResult::NoView(error));
                }
                RulesViewer::Spectator => self.ownership.skips_spectators = true,
                _ => {}
            }
            views.insert(viewer.name().to_owned(), empty_view());
        }
        Ok(views)
    }

    /// Makes one call, and keeps its output. Returns the reply, and its text.
    pub(super) fn call_at(
        &mut self,
        moment: StepTime,
        command: &RulesCommand<'_>,
        views: &[RulesViewer],
    ) -> Result<(RulesReply, Blob), RulesError> {
        let mut reply =
            self.with_context(moment, views, |it, context| it.execute(command, context))?;
        let text = Blob(self.battle_handle.get_mut().take_reply().into());
        self.ownership.output.append(reply.take_output());
        self.log_warnings(std::mem::take(&mut reply.warnings));
        Ok((reply, text))
    }

    /// Passes the context of a call to `call`, and sets its time limit.
    fn with_context<T>(
        &mut self,
        StepTime { draw, at }: StepTime,
        views: &[RulesViewer],
        call: impl FnOnce(&mut BattleHandle, &RulesContext<'_>) -> T,
    ) -> T {
        let (seed, limit) = (input_seed(&self.seed, draw), self.limit(views.len()));
        let battle_handle = self.battle_handle.get_mut();
        battle_handle.set_time_limit(limit);
        call(battle_handle, &call_context(&seed, at, views))
    }
}

pub(super) fn bare_step(result: Blob) -> OwnedStep {
    OwnedStep { origin: None, fingerprint: Fingerprint::default(), result }
}
