//! Runs a step on the battle's owner, and decides whether it is proposed, refused or the rules' failure.

use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serverv2_machine::{Blob, Fingerprint, Input, LogTime, OwnedStep, Seat};
use serverv2_raft::log_limited;
use serverv2_rules::form::{EarlierChoices, Forms, is_form, too_long};
use serverv2_rules::record::StepTime;
use serverv2_rules::result_codec::{RESULT_BYTES_MAX, too_large};
use serverv2_rules::rng::input_seed;
use serverv2_rules::{RulesCommand, RulesError, RulesReply, Viewer as RulesViewer, Views};

use super::super::describe_error;
use super::ScriptedBattle;
use super::calls::call_context;
use super::forms::CANNOT_CHECK;
use super::owned::{Given, view_texts};
use super::results::{NoResult, StepHeader};
use super::views::empty_view;
use crate::engine::forms::BattleForms as _;
use crate::engine::owned::{NoStep, NodeTrouble, PreparedStep, Transcript, TranscriptKey};
use crate::engine::{CallContext, Selection};

/// The refusal of a choice after which a player would have no view.
const CANNOT_SHOW: &str = "The game cannot be shown after this choice. Try another one.";

/// The refusal of a choice after which JSON would lose data.
const CANNOT_STORE: &str = "The game cannot be stored after this choice. Try another one.";

/// Number of moves that are tried before a failure is blamed on the state.
const OTHER_MOVES_TRIED: u32 = 2;

/// The nesting from which a value is blamed for a missing view, if no other move can be tried.
const SUSPECT_DEPTH: usize = 32;

/// A step that the rules have run.
struct Run {
    step: OwnedStep,
    reply: Option<(RulesReply, Blob)>,
    /// The views that the reply lacks.
    views: Views,
}

/// The parts of a reply that say who still needs a view.
#[derive(Deserialize)]
struct Remaining {
    end: Option<IgnoredAny>,
    #[serde(default)]
    out: Vec<usize>,
}

impl ScriptedBattle {
    /// Returns the command for a valid choice, and its forms unless it is listed.
    fn command_for_choice<'a>(
        &self,
        seat: Seat,
        choice: &'a str,
    ) -> Result<(RulesCommand<'a>, Option<Forms>), String> {
        if choice.len() > self.value_bytes_max() && self.results.is_some() {
            return Err(too_long(self.value_bytes_max()));
        }
        let raw = serde_json::from_str(choice).map_err(|error| error.to_string())?;
        let forms = self.as_value(seat, &Selection::Own(choice.into())).map(|(forms, _)| forms);
        Ok((RulesCommand::Choose { seat: seat.index(), choice: raw }, forms))
    }

    pub(super) fn prepare_choice(
        &mut self,
        (seat, choice, received): (Seat, &str, Option<LogTime>),
        call: CallContext,
        viewers: &[RulesViewer],
    ) -> Result<PreparedStep, NoStep> {
        let (command, forms) = self.command_for_choice(seat, choice).map_err(NoStep::Refused)?;
        let (before, mut header) =
            (self.battle_handle.get_mut().cpu(), self.next_header(&command, call));
        header.received = received;
        let run = self.run_step(&command, &header, forms.as_ref(), viewers);
        let is_refused = match &run {
            Ok(_) | Err(NoResult::Failed(RulesError::Thrown { .. })) => false,
            _ if self.ownership.trouble.get().is_some() => false,
            Err(NoResult::NoView(_)) => {
                self.is_optional(choice)
                    || forms.is_some()
                        && self
                            .has_other_move(seat, &header)
                            .unwrap_or_else(|| may_nest_deeply(choice))
            }
            // Otherwise a player could avoid a defeat with a value such as a text that is read as `NaN`.
            Err(NoResult::Lossy(_)) => {
                self.is_optional(choice)
                    || forms.is_some() && self.has_other_move(seat, &header) == Some(true)
            }
            Err(NoResult::Failed(_)) if forms.is_some() && self.results.is_some() => {
                self.is_optional(choice) || self.has_other_move(seat, &header) != Some(false)
            }
            Err(NoResult::TooLarge) => {
                self.is_optional(choice)
                    || forms.is_some() && self.has_other_move(seat, &header) != Some(false)
            }
            Err(_) => forms.is_some() && self.results.is_some(),
        };
        let input = Input::Select(seat, choice.into());
        let excess = run.as_ref().ok().and_then(|run| match input.step_bytes(&run.step.result.0) {
            bytes if bytes > RESULT_BYTES_MAX => Some(NoResult::TooLarge),
            bytes => self.refusal_of_step(seat, choice, bytes).map(NoResult::Refused),
        });
        match run {
            Ok(_) if let Some(excess) = excess => {
                self.battle_handle.get_mut().undo_step();
                Err(NoStep::Refused(self.refuse(seat, excess, before)))
            }
            Err(no_result) if is_refused => {
                // The player pays for undoing the step too.
                _ = self.battle_handle.get_mut().warm_up();
                Err(NoStep::Refused(self.refuse(seat, no_result, before)))
            }
            run => self.conclude(run, (input, &command), header, call),
        }
    }

    /// Prepares the start, the call of `leave` or the timeout that is due.
    pub(super) fn prepare_due(
        &mut self,
        call: CallContext,
        viewers: &[RulesViewer],
    ) -> Result<PreparedStep, NoStep> {
        let start = self.start_due_at().map(|_| (self.setup.clone(), self.rule_set.clone()));
        let (input, command) = if let Some((players, rule_set)) = &start {
            (Input::Start, RulesCommand::Start { players, rule_set })
        } else if let Some(&(seat, reason)) = self.departures.due.front() {
            (Input::Tick, RulesCommand::Leave { seat: seat.index(), reason })
        } else {
            let clocks = self.clocks.at_deadline(call.now);
            let seat = self.players.seats().find(|seat| self.has_timed_out(*seat, &clocks));
            let seat = seat.filter(|_| self.loser(&clocks).is_none()).ok_or(NoStep::NotDue)?;
            (Input::Tick, RulesCommand::Timeout { seat: seat.index() })
        };
        let header = self.next_header(&command, call);
        let run = self.run_step(&command, &header, None, viewers);
        self.conclude(run, (input, &command), header, call)
    }

    /// Tries random values, or else a listed choice, and then the battle's latest choices. If they fail too, the state is to blame and not the player's value, and
    /// refusing every value would let their time run out. Returns `None` if the rules accept nothing to try.
    fn has_other_move(&mut self, seat: Seat, header: &StepHeader) -> Option<bool> {
        let listed = self.offers_of(seat, false).find(|it| !is_form(it)).map(ToString::to_string);
        let EarlierChoices { own, others } = self.call_log.earlier_choices(seat.index());
        let mut earlier = own.into_iter().chain(others).map(|it| it.to_string());
        let mut found = None;
        for draw in 0.. {
            let choice = if draw < OTHER_MOVES_TRIED {
                self.random_value(seat, draw).map(|it| it.to_string()).or_else(|| listed.clone())
            } else if let Some(choice) = earlier.next().filter(|_| found.is_none()) {
                Some(choice)
            } else {
                break;
            };
            // An earlier choice may belong to another question.
            let Some(Ok((command, forms))) =
                choice.as_ref().map(|it| self.command_for_choice(seat, it))
            else {
                continue;
            };
            if forms.is_none() && draw >= OTHER_MOVES_TRIED {
                continue;
            }
            let run = self.run_step(&command, header, forms.as_ref(), &self.audience(&[]));
            self.battle_handle.get_mut().undo_step();
            match run {
                Ok(_) => return Some(true),
                Err(NoResult::Refused(_)) => {}
                Err(_) => found = Some(false),
            }
        }
        found
    }

    /// Charges a player for the CPU time since `before`, and returns the text of their refusal.
    fn refuse(&mut self, seat: Seat, no_result: NoResult, before: Duration) -> String {
        let cpu = self.battle_handle.get_mut().cpu().saturating_sub(before);
        self.refusal_budgets.get_mut()[seat].charge(cpu, Instant::now());
        match no_result {
            NoResult::Refused(refusal) => refusal,
            NoResult::TooLarge => {
                self.log_output(vec![too_large()], Vec::new());
                too_large()
            }
            NoResult::NoView(_) => CANNOT_SHOW.to_owned(),
            NoResult::Lossy(error) => {
                self.log_output(vec![error.to_string()], Vec::new());
                CANNOT_STORE.to_owned()
            }
            NoResult::Failed(error) => {
                self.log_form_error(&error);
                CANNOT_CHECK.to_owned()
            }
        }
    }

    /// Prepares a failure that no single command has caused.
    pub(super) fn conclude_with_failure(
        &mut self,
        error: RulesError,
        input: Input,
        header: StepHeader,
        call: CallContext,
    ) -> Result<PreparedStep, NoStep> {
        self.conclude(Err(NoResult::Failed(error)), (input, &RulesCommand::View), header, call)
    }

    /// Keeps a step or its failure until it is committed.
    fn conclude(
        &mut self,
        run: Result<Run, NoResult>,
        (input, command): (Input, &RulesCommand<'_>),
        header: StepHeader,
        call: CallContext,
    ) -> Result<PreparedStep, NoStep> {
        if self.ownership.trouble.get().is_some() {
            return Err(NoStep::Trouble);
        }
        let Run { step, reply, views } = run.unwrap_or_else(|no_result| {
            let result = self.failure(&no_result.into(), command, header, call);
            Run { step: bare_step(result), reply: None, views: Views::new() }
        });
        let (reply, text) = reply.unzip();
        let transcript = Transcript {
            replies: text.into_iter().map(Ok).collect(),
            views: view_texts(&views),
            serves_spectators: false,
        };
        let given = Given { replies: reply.into_iter().map(Ok).collect(), views, is_own: true };
        self.ownership.prepared = Some((TranscriptKey::of_step(&step), given));
        Ok(PreparedStep { input, step, transcript })
    }

    /// Runs a step, and undoes it unless it succeeds. A step that exceeds its time limit gets a second try in a fresh
    /// process, where each view has a time limit of its own. A value that is merely refused for that stays in its process.
    fn run_step(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
    ) -> Result<Run, NoResult> {
        let attempt = |battle: &mut Self, is_retry: bool| {
            battle.battle_handle.get_mut().begin_step();
            let run = match battle.results {
                Some(_) => battle.run_with_state(command, header, forms, viewers, is_retry),
                None => battle.run_with_fingerprint(command, header, viewers, is_retry),
            };
            run.inspect_err(|_| battle.battle_handle.get_mut().undo_step())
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

    fn run_with_state(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
        is_retry: bool,
    ) -> Result<Run, NoResult> {
        let in_call = if is_retry { &[] } else { viewers };
        let (encoded, result, restored) = self.compute(command, header, forms, in_call)?;
        self.set_state(result.state.get(), header.moment).map_err(NoResult::Failed)?;
        let mut views = Views::new();
        if let Some(restored) = restored {
            self.battle_handle.get_mut().mark_restored();
            self.log_output(restored.warnings, restored.log);
            views = restored.views;
        }
        let missing: Vec<_> =
            viewers.iter().copied().filter(|it| !views.contains_key(it.name())).collect();
        let remaining = || serde_json::from_str(result.reply.get()).ok();
        views.extend(self.views_after_step(header.moment, &missing, remaining)?);
        Ok(Run { step: bare_step(encoded), reply: None, views })
    }

    fn run_with_fingerprint(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        viewers: &[RulesViewer],
        is_retry: bool,
    ) -> Result<Run, NoResult> {
        let in_call = match (is_retry, self.pool.info().views == "message") {
            (false, _) => viewers,
            (true, true) => &viewers[..self.players.count()],
            (true, false) => &[],
        };
        let (reply, text) =
            self.call_at(header.moment, command, in_call).map_err(NoResult::Failed)?;
        let is_shown = !self.has_battle_wire() || !reply.messages.is_empty() || reply.end.is_some();
        let missing = viewers.iter().filter(|it| is_shown && !reply.views.contains_key(it.name()));
        let remaining = || {
            Some(Remaining { end: reply.end.as_ref().map(|_| IgnoredAny), out: reply.out.clone() })
        };
        let views =
            self.views_after_step(header.moment, &missing.copied().collect::<Vec<_>>(), remaining)?;
        let view_of = |seat: Seat| {
            let name = RulesViewer::Seat(seat.index()).name();
            // A view that has failed is empty, and it may only have been too slow on this node.
            let view =
                reply.views.get(name).or_else(|| views.get(name).filter(|it| **it != empty_view()));
            Some(view?.fingerprint())
        };
        let fingerprint = Fingerprint {
            events: Some(reply.fingerprint()),
            views: self.players.seats().map(view_of).collect(),
        };
        let step = OwnedStep { fingerprint, ..bare_step(self.bare_result(header)) };
        Ok(Run { step, reply: Some((reply, text)), views })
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
            let fault = describe_error(&error, self.pool.bundle());
            log_limited!(warn, viewer.name(); fault, viewer = viewer.name(), "the rules' view() failed");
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

    /// Makes one call, and logs its output. Returns the reply, and its text.
    pub(super) fn call_at(
        &mut self,
        StepTime { draw, at }: StepTime,
        command: &RulesCommand<'_>,
        views: &[RulesViewer],
    ) -> Result<(RulesReply, Blob), RulesError> {
        let (seed, limit) = (input_seed(&self.seed, draw), self.limit(views.len()));
        let battle_handle = self.battle_handle.get_mut();
        battle_handle.set_time_limit(limit);
        let mut reply = battle_handle.execute(command, &call_context(&seed, at, views))?;
        let text = Blob(battle_handle.take_reply().into());
        self.log_output(std::mem::take(&mut reply.warnings), std::mem::take(&mut reply.log));
        Ok((reply, text))
    }
}

/// The rules may parse any part of a string as JSON, so only the number of opening brackets bounds a value's nesting.
fn may_nest_deeply(choice: &str) -> bool {
    choice.matches(['[', '{']).count() >= SUSPECT_DEPTH
}

fn bare_step(result: Blob) -> OwnedStep {
    OwnedStep { origin: None, fingerprint: Fingerprint::default(), result }
}
