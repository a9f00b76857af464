//! Prepares a step on the battle's owner, and decides whether it is proposed, refused or the rules' failure.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::value::RawValue;
use serverv2_machine::{Input, Seat};
use serverv2_rules::form::{EarlierChoices, Forms, is_form, too_long};
use serverv2_rules::result_codec::{RESULT_BYTES_MAX, too_large};
use serverv2_rules::{
    CallEnd, PendingCall, Round, RulesCommand, RulesError, Viewer as RulesViewer, Views,
};

use super::ScriptedBattle;
use super::attempts::{Called, Run, bare_step};
use super::forms::CANNOT_CHECK;
use super::owned::Given;
use super::results::{NoResult, StepHeader};
use crate::engine::forms::BattleForms as _;
use crate::engine::owned::{NoStep, PreparedStep, Transcript, TranscriptKey, ValidChoice};
use crate::engine::{CallContext, Selection};

/// The refusal of a choice after which a player would have no view.
const CANNOT_SHOW: &str = "The game cannot be shown after this choice. Try another one.";

/// The refusal of a choice after which JSON would lose data.
const CANNOT_STORE: &str = "The game cannot be stored after this choice. Try another one.";

/// Number of moves that are tried before a failure is blamed on the state.
const OTHER_MOVES_TRIED: u32 = 2;

/// The nesting from which a value is blamed for a missing view, if no other move can be tried.
const SUSPECT_DEPTH: usize = 32;

/// A choice whose step is about to be run.
pub(super) struct BegunChoice {
    seat: Seat,
    choice: Box<RawValue>,
    /// The same, as it is stored.
    text: Arc<str>,
    /// The forms that it has to match, unless it is listed.
    forms: Option<Forms>,
    header: StepHeader,
    call: CallContext,
    viewers: Vec<RulesViewer>,
    /// The rules' CPU time before the step.
    before: Duration,
    /// The outcome of the step's first call, if that has been read.
    called: Option<Result<Called, NoResult>>,
}

impl BegunChoice {
    fn command(&self) -> RulesCommand<'_> {
        RulesCommand::Choose { seat: self.seat.index(), choice: &self.choice }
    }
}

impl ScriptedBattle {
    /// Returns the JSON of a valid choice, and its forms unless it is listed.
    fn read_choice(
        &self,
        seat: Seat,
        choice: &str,
    ) -> Result<(Box<RawValue>, Option<Forms>), String> {
        if choice.len() > self.value_bytes_max() && self.results.is_some() {
            return Err(too_long(self.value_bytes_max()));
        }
        // The rules may make a key of any text in it.
        if choice.contains(serverv2_rules::RESERVED_KEY) {
            return Err("That text is reserved. Try another one.".into());
        }
        let raw = serde_json::from_str(choice).map_err(|error| error.to_string())?;
        let forms = self.as_value(seat, &Selection::Own(choice.into())).map(|(forms, _)| forms);
        Ok((raw, forms))
    }

    pub(super) fn begin_choice(
        &mut self,
        (seat, text, received): ValidChoice,
        call: CallContext,
        viewers: Vec<RulesViewer>,
    ) -> Result<BegunChoice, NoStep> {
        let (choice, forms) = self.read_choice(seat, &text).map_err(NoStep::Refused)?;
        let mut header =
            self.next_header(&RulesCommand::Choose { seat: seat.index(), choice: &choice }, call);
        header.received = received;
        let before = self.battle_handle.get_mut().cpu();
        Ok(BegunChoice { seat, choice, text, forms, header, call, viewers, before, called: None })
    }

    pub(super) fn add_to_round(
        &mut self,
        begun: &BegunChoice,
        round: &mut Round,
    ) -> Option<PendingCall> {
        let BegunChoice { header, forms, viewers, .. } = begun;
        self.begin_call(&begun.command(), header, forms.as_ref(), viewers, round)
    }

    /// Reads the reply from a round if that needs no call. The step is clean if nothing else is left to ask the rules.
    pub(super) fn take_from_round(&mut self, begun: &mut BegunChoice) -> CallEnd {
        let end = self.battle_handle.get_mut().end_call();
        if end != CallEnd::Clean {
            return end;
        }
        let BegunChoice { header, forms, viewers, .. } = &*begun;
        let called = self.call_step(&begun.command(), header, forms.as_ref(), viewers, false);
        let is_clean = called.as_ref().is_ok_and(Called::has_all_views);
        begun.called = Some(called);
        if is_clean { CallEnd::Clean } else { CallEnd::Unclean }
    }

    pub(super) fn finish_choice(&mut self, mut begun: BegunChoice) -> Result<PreparedStep, NoStep> {
        let called = begun.called.take();
        let (command, choice) = (begun.command(), &*begun.text);
        let BegunChoice { seat, call, before, ref forms, ref header, ref viewers, .. } = begun;
        let run = self.run_step(&command, header, forms.as_ref(), viewers, called);
        self.log_step(&command, run.as_ref().err().and_then(NoResult::failure));
        let is_refused = match &run {
            Ok(_) | Err(NoResult::Failed(RulesError::Thrown { .. })) => false,
            _ if self.ownership.trouble.get().is_some() => false,
            Err(NoResult::NoView(_)) => {
                self.is_optional(choice)
                    || forms.is_some()
                        && self
                            .has_other_move(seat, header)
                            .unwrap_or_else(|| may_nest_deeply(choice))
            }
            // Otherwise a player could avoid a defeat with a value such as a text that is read as `NaN`.
            Err(NoResult::Lossy(_)) => {
                self.is_optional(choice)
                    || forms.is_some() && self.has_other_move(seat, header) == Some(true)
            }
            Err(NoResult::Failed(_)) if forms.is_some() && self.results.is_some() => {
                self.is_optional(choice) || self.has_other_move(seat, header) != Some(false)
            }
            Err(NoResult::TooLarge) => {
                self.is_optional(choice)
                    || forms.is_some() && self.has_other_move(seat, header) != Some(false)
            }
            Err(_) => forms.is_some() && self.results.is_some(),
        };
        let input = Input::Select(seat, begun.text.clone());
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
            run => self.conclude(run, (input, &command), header.clone(), call, viewers),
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
        let run = self.run_step(&command, &header, None, viewers, None);
        self.log_step(&command, run.as_ref().err().and_then(NoResult::failure));
        self.conclude(run, (input, &command), header, call, viewers)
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
            let Some(Ok((choice, forms))) = choice.map(|it| self.read_choice(seat, &it)) else {
                continue;
            };
            if forms.is_none() && draw >= OTHER_MOVES_TRIED {
                continue;
            }
            let command = RulesCommand::Choose { seat: seat.index(), choice: &choice };
            let run = self.run_step(&command, header, forms.as_ref(), &self.audience(&[]), None);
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
                self.log_warnings(vec![too_large()]);
                too_large()
            }
            NoResult::NoView(_) => CANNOT_SHOW.to_owned(),
            NoResult::Lossy(error) => {
                self.log_warnings(vec![error.to_string()]);
                CANNOT_STORE.to_owned()
            }
            NoResult::Failed(error) => {
                self.note_trouble(&error);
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
        self.log().failure("validate", &error);
        self.conclude(Err(NoResult::Failed(error)), (input, &RulesCommand::View), header, call, &[])
    }

    /// Prepares a step that has only its header.
    pub(super) fn conclude_empty(
        &mut self,
        header: StepHeader,
        call: CallContext,
    ) -> Result<PreparedStep, NoStep> {
        let step = bare_step(self.bare_result(&header));
        let run = Run { step, reply: None, views: Views::new() };
        self.conclude(Ok(run), (Input::Tick, &RulesCommand::View), header, call, &[])
    }

    /// Keeps a step or its failure until it is committed.
    fn conclude(
        &mut self,
        run: Result<Run, NoResult>,
        (input, command): (Input, &RulesCommand<'_>),
        header: StepHeader,
        call: CallContext,
        viewers: &[RulesViewer],
    ) -> Result<PreparedStep, NoStep> {
        if self.ownership.trouble.get().is_some() {
            return Err(NoStep::Trouble);
        }
        let Run { step, reply, views } = run.unwrap_or_else(|no_result| {
            let result = self.failure(&no_result.into(), command, header, call);
            Run { step: bare_step(result), reply: None, views: Views::new() }
        });
        let (reply, text) = reply.unzip();
        let serves_spectators = viewers.contains(&RulesViewer::Spectator);
        // A spectator's node may start to follow at any step.
        let has_patches = self.version.has_patches() && !serves_spectators;
        let base = |name| self.ownership.shared_views.get(name).filter(|_| has_patches);
        let updates =
            views.iter().filter_map(|(name, it)| Some((name.clone(), it.to_update(base(name))?)));
        let transcript = Transcript {
            replies: text.into_iter().map(Ok).collect(),
            views: updates.collect(),
            serves_spectators,
        };
        let given = Given { replies: reply.into_iter().map(Ok).collect(), views, is_own: true };
        self.ownership.prepared = Some((TranscriptKey::of_step(&step), given));
        Ok(PreparedStep { input, step, transcript })
    }
}

/// The rules may parse any part of a string as JSON, so only the number of opening brackets bounds a value's nesting.
fn may_nest_deeply(choice: &str) -> bool {
    choice.matches(['[', '{']).count() >= SUSPECT_DEPTH
}
