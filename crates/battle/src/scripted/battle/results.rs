//! Battles whose rules set `replicate: 'state'`. One node runs each step, and proposes it with its result. Every replica,
//! including that node's own, then applies the result and runs the rules only for views.
//!
//! The player's node computes a choice, and the coordinator computes the start, the timeouts and `leave`. The exception
//! is a `leave` that ends the battle whatever it does, so every replica runs it.

use std::time::Instant;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_machine::limits::{FAILURE_BYTES_MAX, STEP_RESULT_BYTES_MAX, STEP_RESULTS_BYTES_MAX};
use serverv2_machine::{Blob, Input, LogTime, PerSeat, Seat};
use serverv2_rules::form::{Forms, VALUE_BYTES_MAX, too_long};
use serverv2_rules::record::StepTime;
use serverv2_rules::result_codec;
use serverv2_rules::rng::input_seed;
use serverv2_rules::{ComputedStep, RulesCommand, RulesError, RulesReply, Viewer as RulesViewer};

use super::super::describe_error;
use super::calls::{NEXT_CALL, call_context, occasion};
use super::forms::CANNOT_CHECK;
use super::views::rules_viewer;
use super::{Lifecycle, ScriptedBattle};
use crate::engine::{Battle as _, CallContext, ChoiceResult, Selection, Sink};

/// Total size of the results of one player's steps from which their choices are rejected, and they lose when their time
/// runs out. This stops a player from exhausting the battle's limit to avoid a defeat.
const SEAT_RESULTS_BYTES_MAX: usize = 2 * 1024 * 1024;
const _: () = assert!(result_codec::RESULT_BYTES_MAX == STEP_RESULT_BYTES_MAX);
const _: () =
    assert!(2 * SEAT_RESULTS_BYTES_MAX + 3 * STEP_RESULT_BYTES_MAX <= STEP_RESULTS_BYTES_MAX);

/// What a battle knows of the results so far.
#[derive(Default)]
pub(super) struct Results {
    /// Log time at which all players were ready.
    pub(super) ready_at: Option<LogTime>,
    /// The document of the last step that was taken (`result_codec.rs`).
    document: String,
    /// Total size of the results of each player's steps.
    bytes: PerSeat<usize>,
    /// Number of steps that this replica has computed. It varies their seeds, so that a refusal reveals nothing about the
    /// random numbers of the next attempt.
    computed: u16,
}

/// The first line of a result's document. It is stored in the Raft log.
#[derive(Serialize, Deserialize)]
struct StepHeader<'a> {
    #[serde(flatten)]
    moment: StepTime,
    /// The player who chose, timed out or left.
    seat: Option<Seat>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_leave: bool,
    /// Set if the rules have failed.
    error: Option<String>,
    #[serde(skip)]
    reply: &'a str,
}

/// The reason why a step has no result.
enum NoResult {
    Refused(String),
    Failed(RulesError),
}

impl StepHeader<'_> {
    fn document(&self, state: &str) -> String {
        format!("{}\n{}\n{state}", serde_json::to_string(self).unwrap_or_default(), self.reply)
    }
}

/// Splits a document into its header and its state.
fn parse(document: &str) -> Option<(StepHeader<'_>, &str)> {
    let mut lines = document.splitn(3, '\n');
    let header = serde_json::from_str(lines.next()?).ok()?;
    Some((StepHeader { reply: lines.next()?, ..header }, lines.next()?))
}

impl ScriptedBattle {
    /// Whether this player's steps have used up their share of the battle's results.
    pub(super) fn is_out_of_results(&self, seat: Seat) -> bool {
        self.results.as_ref().is_some_and(|it| it.bytes[seat] >= SEAT_RESULTS_BYTES_MAX)
    }

    /// Returns the time since which the battle waits for the result of its start.
    pub(super) fn start_due_at(&self) -> Option<LogTime> {
        let is_waiting = self.status == Lifecycle::Unstarted && self.error.is_none();
        self.results.as_ref()?.ready_at.filter(|_| is_waiting)
    }

    /// See [`BattleSteps::compute_choice`](crate::steps::BattleSteps::compute_choice). Whatever the rules do with the
    /// value of a form, the battle continues.
    pub(super) fn result_of_choice(
        &mut self,
        seat: Seat,
        choice: &str,
        call: CallContext,
    ) -> Result<Blob, String> {
        if choice.len() > VALUE_BYTES_MAX {
            return Err(too_long());
        }
        let raw: &RawValue = serde_json::from_str(choice).map_err(|error| error.to_string())?;
        let command = RulesCommand::Choose { seat: seat.index(), choice: raw };
        let Some((forms, _)) = self.as_value(seat, &Selection::Own(choice.into())) else {
            return Ok(self.result_or_failure(&command, Some(seat), call));
        };
        let (before, moment) = (self.battle_handle.get_mut().cpu(), self.next_moment(call));
        let refusal = match self.compute(&command, (Some(seat), moment), Some(&forms)) {
            Ok(result) => return Ok(result),
            Err(NoResult::Refused(refusal)) => refusal,
            Err(NoResult::Failed(error @ RulesError::Thrown { .. })) => {
                return Ok(self.failure(&error, &command, (Some(seat), moment), call));
            }
            Err(NoResult::Failed(error)) => {
                self.log_form_error(&error);
                CANNOT_CHECK.to_owned()
            }
        };
        let cpu = self.battle_handle.get_mut().cpu().saturating_sub(before);
        self.refusal_budgets.get_mut()[seat].charge(cpu, Instant::now());
        Err(refusal)
    }

    /// See [`BattleSteps::compute_due`](crate::steps::BattleSteps::compute_due).
    pub(super) fn result_of_due_step(&mut self, call: CallContext) -> Option<(Input, Blob)> {
        if self.start_due_at().is_some() {
            let (players, rule_set) = (self.setup.clone(), self.rule_set.clone());
            let command = RulesCommand::Start { players: &players, rule_set: &rule_set };
            return Some((Input::Start, self.result_or_failure(&command, None, call)));
        }
        if let Some(&(seat, reason)) = self.departures.due.front() {
            let command = RulesCommand::Leave { seat: seat.index(), reason };
            return Some((Input::Tick, self.result_or_failure(&command, Some(seat), call)));
        }
        let mut clocks = self.clocks.clone();
        clocks.settle(call.now);
        let seat = self.players.seats().find(|seat| self.has_timed_out(*seat, &clocks));
        let seat = seat.filter(|_| self.loser(&clocks).is_none())?;
        let command = RulesCommand::Timeout { seat: seat.index() };
        Some((Input::Tick, self.result_or_failure(&command, Some(seat), call)))
    }

    fn next_moment(&mut self, call: CallContext) -> StepTime {
        let computed = self.results.as_mut().map_or(0, |results| {
            results.computed = results.computed.wrapping_add(1);
            results.computed
        });
        // The start has the seed of its preview.
        let draw = match self.status {
            Lifecycle::Unstarted => call.input - 1,
            _ => call.input + u32::from(computed) * NEXT_CALL,
        };
        StepTime { draw, at: self.rules_time(call.now).max(self.last.1) }
    }

    /// Computes a step that the rules cannot refuse.
    fn result_or_failure(
        &mut self,
        command: &RulesCommand<'_>,
        seat: Option<Seat>,
        call: CallContext,
    ) -> Blob {
        let step = (seat, self.next_moment(call));
        self.compute(command, step, None).unwrap_or_else(|no_result| {
            let error = match no_result {
                NoResult::Failed(error) => error,
                NoResult::Refused(message) => {
                    RulesError::Thrown { message, stack: String::new(), log: Vec::new() }
                }
            };
            self.failure(&error, command, step, call)
        })
    }

    fn compute(
        &mut self,
        command: &RulesCommand<'_>,
        (seat, moment): (Option<Seat>, StepTime),
        forms: Option<&Forms>,
    ) -> Result<Blob, NoResult> {
        // Other nodes cannot compute the views that belong to single messages from the state.
        let all =
            (self.pool.info().views == "message").then(|| RulesViewer::all(self.players.count()));
        let (views, is_leave) =
            (all.as_deref().unwrap_or_default(), matches!(command, RulesCommand::Leave { .. }));
        let (seed, limit) =
            (input_seed(&self.seed, moment.draw), self.limit(views.len()) / self.cpu_factor);
        let battle_handle = self.battle_handle.get_mut();
        battle_handle.set_time_limit(limit);
        let computed =
            battle_handle.compute(command, forms, &call_context(&seed, moment.at, views));
        let ComputedStep { result, refused, log, warnings } = computed.map_err(NoResult::Failed)?;
        self.log_output(warnings, log);
        let result = result.ok_or_else(|| NoResult::Refused(refused.unwrap_or_default()))?;
        let header = StepHeader { moment, seat, is_leave, error: None, reply: result.reply.get() };
        let encoded = self.encode(&header.document(result.state.get()));
        encoded.ok_or_else(|| NoResult::Refused(result_codec::too_large()))
    }

    /// Returns the result that makes every replica fail with this error.
    fn failure(
        &self,
        error: &RulesError,
        command: &RulesCommand<'_>,
        (seat, moment): (Option<Seat>, StepTime),
        call: CallContext,
    ) -> Blob {
        let mut error = describe_error(error, self.pool.bundle());
        error.truncate(error.floor_char_boundary(FAILURE_BYTES_MAX));
        let error = Some(format!("{error}\n{}", occasion(command, call.input)));
        let is_leave = matches!(command, RulesCommand::Leave { .. });
        let document = StepHeader { moment, seat, is_leave, error, reply: "" }.document("");
        // Any other result that cannot be decoded fails the battle too.
        self.encode(&document).unwrap_or_else(|| Blob([0].into()))
    }

    fn encode(&self, document: &str) -> Option<Blob> {
        let result = result_codec::encode(&self.results.as_ref()?.document, document)?;
        Some(Blob(result.into()))
    }

    /// See [`BattleSteps::apply_result`](crate::steps::BattleSteps::apply_result).
    pub(super) fn take_step(
        &mut self,
        input: &Input,
        result: &[u8],
        call: CallContext,
        sink: &mut dyn Sink,
    ) -> ChoiceResult {
        self.clocks.settle(call.now);
        if *input == Input::Tick {
            self.tick(call, sink);
        }
        let is_open = self.error.is_none() && self.outcome.is_none() && !self.is_aborted();
        let Some(results) = self.results.as_mut().filter(|_| is_open) else {
            return ChoiceResult::NotLegal;
        };
        let document = result_codec::decode(&results.document, result).unwrap_or_default();
        let Some((header, state)) = parse(&document) else {
            self.error = Some(format!("the result of input {} cannot be decoded", call.input));
            return ChoiceResult::NotLegal;
        };
        header.seat.iter().for_each(|seat| results.bytes[*seat] += result.len());
        let (players, rule_set) = (self.setup.clone(), self.rule_set.clone());
        let is_leave = header.is_leave;
        let (command, actor) = match (input, header.seat) {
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
            // The node that computed the timeout may have been ahead of log time.
            (Input::Tick, Some(seat)) if self.has_timed_out(seat, &self.clocks) => {
                (RulesCommand::Timeout { seat: seat.index() }, Some((seat, true)))
            }
            (Input::Select(seat, text), _) if let Ok(choice) = serde_json::from_str(text) => (
                RulesCommand::Choose { seat: seat.index(), choice },
                self.count_choice(*seat, text),
            ),
            _ => return ChoiceResult::NotLegal,
        };
        self.last = (header.moment.draw, header.moment.at);
        self.call_log.append(header.moment, &command);
        match self.enter_state(header, state) {
            Ok(reply) => {
                let viewers: Vec<_> = sink.viewers().into_iter().map(rules_viewer).collect();
                self.apply_reply(reply, &command, actor, &viewers, sink);
            }
            Err(error) => {
                self.error = Some(error);
                self.clocks.stop();
            }
        }
        if is_leave {
            self.end_if_failed(sink);
        }
        if let Some(results) = &mut self.results {
            results.document = document;
        }
        ChoiceResult::Accepted
    }

    /// Continues the rules from the state after a step, and returns their reply to that step.
    fn enter_state(&mut self, header: StepHeader<'_>, state: &str) -> Result<RulesReply, String> {
        let StepHeader { moment, error, reply, .. } = header;
        error.map_or(Ok(()), Err)?;
        let seed = input_seed(&self.seed, moment.draw);
        let set =
            self.battle_handle.get_mut().set_state(state, &call_context(&seed, moment.at, &[]));
        set.map_err(|error| error.to_string())?;
        serde_json::from_str(reply).map_err(|error| error.to_string())
    }
}
