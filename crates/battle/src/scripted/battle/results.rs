//! Steps that are run before they are committed, and how every replica takes them.
//!
//! A step's result begins with a header. If the rules set `replicate: 'state'`, their reply and their state follow, and a
//! rebuild needs no call. Otherwise the reply comes from the step's transcript, or from running the step again.

use serde::{Deserialize, Serialize};

use serverv2_machine::limits::{FAILURE_BYTES_MAX, STEP_RESULT_BYTES_MAX, STEP_RESULTS_BYTES_MAX};
use serverv2_machine::{Blob, Input, LogTime, NumberedInput, PerSeat, Seat};
use serverv2_rules::form::Forms;
use serverv2_rules::record::StepTime;
use serverv2_rules::result_codec;
use serverv2_rules::rng::input_seed;
use serverv2_rules::{
    BattleHandle, ComputedStep, RulesCommand, RulesContext, RulesError, RulesOutput, RulesReply,
    StepResult, Viewer as RulesViewer,
};

use super::super::describe_error;
use super::calls::{NEXT_CALL, call_context, occasion};
use super::views::rules_viewer;
use super::{Lifecycle, ScriptedBattle};
use crate::engine::{Battle as _, CallContext, ChoiceResult, Sink};

/// Total size of the results of one player's steps from which their choices are rejected. This stops a player from
/// exhausting the battle's limit to avoid a defeat.
pub(super) const SEAT_RESULTS_BYTES_MAX: usize = 2 * 1024 * 1024;
const _: () = assert!(result_codec::RESULT_BYTES_MAX == STEP_RESULT_BYTES_MAX);
const _: () =
    assert!(2 * SEAT_RESULTS_BYTES_MAX + 3 * STEP_RESULT_BYTES_MAX <= STEP_RESULTS_BYTES_MAX);

/// What a battle knows of the results so far.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Results {
    /// The document of the last step that was taken (`result_codec.rs`).
    document: String,
    /// Total size of the results of each player's steps.
    bytes: PerSeat<usize>,
    /// Number of steps that this replica has computed. It varies their seeds, so that a refusal reveals nothing about the
    /// random numbers of the next attempt.
    computed: u16,
}

/// The first line of a result's document. It is stored in the Raft log.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StepHeader {
    #[serde(flatten)]
    pub(super) moment: StepTime,
    /// The player who chose, timed out or left.
    seat: Option<Seat>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_leave: bool,
    /// Whether the step only says that `validate` has crashed for the player.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_crash: bool,
    /// The time at which the player's node received their choice, if the step has no reading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) received: Option<LogTime>,
    /// Set if the rules have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The reason why a step has no result.
pub(super) enum NoResult {
    Refused(String),
    Failed(RulesError),
    /// The step would leave a player without a view.
    NoView(RulesError),
    /// JSON would lose some of the step's data.
    Lossy(RulesError),
    /// The state or its change is too large to store.
    TooLarge,
}

impl NoResult {
    /// Returns the error of the step's own call.
    pub(super) fn failure(&self) -> Option<&RulesError> {
        if let Self::Failed(error) = self { Some(error) } else { None }
    }
}

impl From<NoResult> for RulesError {
    fn from(no_result: NoResult) -> Self {
        match no_result {
            NoResult::Refused(message) => Self::thrown(message),
            NoResult::TooLarge => Self::thrown(result_codec::too_large()),
            NoResult::Failed(error) | NoResult::NoView(error) | NoResult::Lossy(error) => error,
        }
    }
}

/// Splits a document into its header, the rules' reply and their state.
fn parse(document: &str) -> Option<(StepHeader, &str, &str)> {
    let mut lines = document.splitn(3, '\n');
    Some((serde_json::from_str(lines.next()?).ok()?, lines.next()?, lines.next()?))
}

impl ScriptedBattle {
    /// Whether this player's steps have used up their share of the battle's results.
    pub(super) fn is_out_of_results(&self, seat: Seat) -> bool {
        self.result_bytes(seat) >= SEAT_RESULTS_BYTES_MAX
    }

    pub(super) fn result_bytes(&self, seat: Seat) -> usize {
        self.results.as_ref().map_or(0, |it| it.bytes[seat]) + self.long_value_bytes[seat]
    }

    /// Returns the time since which the battle waits for the result of its start.
    pub(super) fn start_due_at(&self) -> Option<LogTime> {
        let is_waiting = self.status == Lifecycle::Unstarted && self.error.is_none();
        self.ready_at.filter(|_| is_waiting)
    }

    /// Returns the header for a new step.
    pub(super) fn next_header(
        &mut self,
        command: &RulesCommand<'_>,
        call: CallContext,
    ) -> StepHeader {
        let computed = self.results.as_mut().map_or(0, |results| {
            results.computed = results.computed.wrapping_add(1);
            results.computed
        });
        // The start has the seed of its preview.
        let draw = match self.status {
            Lifecycle::Unstarted => call.input - 1,
            _ => call.input + u32::from(computed) * NEXT_CALL,
        };
        let seat = match *command {
            RulesCommand::Choose { seat, .. }
            | RulesCommand::Timeout { seat }
            | RulesCommand::Leave { seat, .. } => Some(self.seat_at(seat)),
            _ => None,
        };
        StepHeader {
            moment: StepTime { draw, at: self.rules_time(call.now).max(self.last.1) },
            seat,
            is_leave: matches!(command, RulesCommand::Leave { .. }),
            is_crash: false,
            received: None,
            error: None,
        }
    }

    /// Runs a step of rules that replicate their state. Returns its encoded result, that result's parts, and
    /// [`ComputedStep::restored`] for these viewers.
    pub(super) fn compute(
        &mut self,
        command: &RulesCommand<'_>,
        header: &StepHeader,
        forms: Option<&Forms>,
        viewers: &[RulesViewer],
    ) -> Result<(Blob, StepResult, Option<RulesReply>), NoResult> {
        let computed = self.with_compute_context(header, |battle_handle, context| {
            battle_handle.compute(command, forms, viewers, context)
        });
        let ComputedStep { result, restored, refused, lost, log, caught, warnings } =
            computed.map_err(NoResult::Failed)?;
        self.ownership.output.append(RulesOutput { log, caught });
        self.log_warnings(warnings);
        lost.map_or(Ok(()), |text| Err(NoResult::Lossy(RulesError::thrown(text))))?;
        let result = result.ok_or_else(|| NoResult::Refused(refused.unwrap_or_default()))?;
        let patch = result.patch.as_deref().filter(|_| self.version.has_patches());
        let encoded = self.encode(header, result.reply.get(), &result.state, patch);
        Ok((encoded.ok_or(NoResult::TooLarge)?, result, restored))
    }

    /// Passes the context of a step that [`Self::compute`] runs to `call`, and sets its time limit.
    pub(super) fn with_compute_context<T>(
        &mut self,
        header: &StepHeader,
        call: impl FnOnce(&mut BattleHandle, &RulesContext<'_>) -> T,
    ) -> T {
        // A rebuild cannot compute the views that belong to single messages from the state.
        let all =
            (self.pool.info().views == "message").then(|| RulesViewer::all(self.players.count()));
        let (views, StepTime { draw, at }) = (all.as_deref().unwrap_or_default(), header.moment);
        let (seed, limit) =
            (input_seed(&self.seed, draw), self.limit(views.len()) / self.cpu_factor);
        let battle_handle = self.battle_handle.get_mut();
        battle_handle.set_time_limit(limit);
        call(battle_handle, &call_context(&seed, at, views))
    }

    /// Returns the result that makes every replica fail with this error.
    pub(super) fn failure(
        &self,
        error: &RulesError,
        command: &RulesCommand<'_>,
        mut header: StepHeader,
        call: CallContext,
    ) -> Blob {
        let mut error = describe_error(error, self.pool.bundle());
        error.truncate(error.floor_char_boundary(FAILURE_BYTES_MAX));
        header.error = Some(format!("{error}\n{}", occasion(command, call.input)));
        self.bare_result(&header)
    }

    /// Returns a result that has only its header.
    pub(super) fn bare_result(&self, header: &StepHeader) -> Blob {
        // A result that cannot be decoded fails the battle.
        self.encode(header, "", "", None).unwrap_or_else(|| Blob([0].into()))
    }

    fn encode(
        &self,
        header: &StepHeader,
        reply: &str,
        state: &str,
        patch: Option<&str>,
    ) -> Option<Blob> {
        let document = [&serde_json::to_string(header).ok()?, reply, state].join("\n");
        let encoded = match (&self.results, patch) {
            (Some(it), Some(patch)) => {
                result_codec::encode_with_patch(&it.document, &document, patch)?
            }
            (Some(it), None) => result_codec::encode(&it.document, &document)?,
            (None, _) => document.into_bytes(),
        };
        Some(Blob(encoded.into()))
    }

    /// See [`BattleSteps::apply_result`](crate::engine::steps::BattleSteps::apply_result).
    pub(super) fn take_step(
        &mut self,
        step: &NumberedInput,
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> ChoiceResult {
        let (input, result, is_owned) =
            (&step.input, step.result().unwrap_or_default(), step.has_owner());
        self.clocks.settle(call.now);
        if *input == Input::Tick && !is_owned {
            self.tick(call, sink);
        }
        if self.error.is_some()
            || self.outcome.is_some()
            || self.is_aborted()
            || !self.runs_before_commit()
        {
            return ChoiceResult::NotLegal;
        }
        let document = match &self.results {
            Some(results) => result_codec::decode(&results.document, result).unwrap_or_default(),
            None => String::from_utf8_lossy(result).into_owned(),
        };
        let Some((header, reply, state)) = parse(&document) else {
            self.error = Some(format!("the result of input {} cannot be decoded", call.input));
            return ChoiceResult::NotLegal;
        };
        let StepHeader { moment, seat, is_leave, is_crash, received, error } = header;
        if let Some((results, seat)) = self.results.as_mut().zip(seat) {
            results.bytes[seat] += result.len();
        }
        if let Some(seat) = seat {
            self.long_value_bytes[seat] += input.step_bytes(&[]);
        }
        // These steps leave the rules' state as it was, and with it the document.
        if let Some(seat) = seat.filter(|_| is_crash) {
            self.validate_crashes.is_stored[seat] = true;
            return ChoiceResult::Accepted;
        }
        if is_leave && error.is_some() && self.version.has_empty_steps() {
            self.skip_leave(seat);
            return ChoiceResult::Accepted;
        }
        let (players, rule_set) = (self.setup.clone(), self.rule_set.clone());
        let (command, actor) = match (input, seat) {
            (Input::Tick, Some(seat)) if is_leave => {
                match self.departures.due.pop_front_if(|it| it.0 == seat) {
                    Some((_, reason)) => (RulesCommand::Leave { seat: seat.index(), reason }, None),
                    None => return ChoiceResult::NotLegal,
                }
            }
            (Input::Start, _) if self.start_due_at().is_some() => {
                self.status = Lifecycle::On;
                (RulesCommand::Start { players: &players, rule_set: &rule_set }, None)
            }
            // The node that computed the timeout may have been a little ahead of log time. An owner's step counts anyway.
            (Input::Tick, Some(seat)) if is_owned || self.has_timed_out(seat, &self.clocks) => {
                self.ownership.timed_out = Some(seat);
                (RulesCommand::Timeout { seat: seat.index() }, Some((seat, true)))
            }
            (Input::Select(seat, text), _) if let Ok(choice) = serde_json::from_str(text) => (
                RulesCommand::Choose { seat: seat.index(), choice },
                self.count_choice(*seat, text),
            ),
            _ => return ChoiceResult::NotLegal,
        };
        if let Some(((seat, _), received)) = actor.zip(received) {
            self.clocks.refund_since(seat, received);
        }
        self.last = (moment.draw, moment.at);
        self.call_log.append(moment, &command);
        let viewers: Vec<_> = sink.viewers().into_iter().map(rules_viewer).collect();
        let reply = match error {
            Some(error) => Err(error),
            None if self.results.is_some() => self.enter_state(reply, state, moment),
            None => self.reply_to_step(step, &command, &viewers),
        };
        match reply {
            Ok(reply) => self.apply_reply(reply, &command, actor, &viewers, sink),
            Err(error) => self.stop_with(error),
        }
        if is_leave && !self.version.has_empty_steps() {
            self.end_if_failed(sink);
        }
        if is_owned && let Some(error) = self.outgrown_limit() {
            self.stop_with(error);
        }
        if let Some(results) = &mut self.results {
            results.document = document;
        }
        ChoiceResult::Accepted
    }

    /// Continues the rules from the state after a step, and returns their reply to that step.
    fn enter_state(
        &mut self,
        reply: &str,
        state: &str,
        moment: StepTime,
    ) -> Result<RulesReply, String> {
        let given = self.ownership.given.take().unwrap_or_default();
        if !given.is_own {
            self.set_state((reply, state), moment).map_err(|error| error.to_string())?;
        }
        let reply = serde_json::from_str(reply).map_err(|error| error.to_string())?;
        Ok(RulesReply { views: given.views, ..reply })
    }

    /// Continues the rules from the state after the last step.
    pub(super) fn load_state(&mut self, moment: StepTime) -> Result<(), String> {
        let document = self.results.as_ref().map(|it| it.document.clone()).unwrap_or_default();
        let (_, reply, state) = parse(&document).ok_or("the checkpoint has no state")?;
        self.set_state((reply, state), moment).map_err(|error| error.to_string())
    }

    /// Takes a step's reply and its state.
    pub(super) fn set_state(
        &mut self,
        result: (&str, &str),
        moment: StepTime,
    ) -> Result<(), RulesError> {
        let seed = input_seed(&self.seed, moment.draw);
        let context = call_context(&seed, moment.at, &[]);
        self.battle_handle.get_mut().set_state(result, &context)
    }
}
