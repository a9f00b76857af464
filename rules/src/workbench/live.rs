//! A running battle and the results of its steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};

use super::scene::{SceneMessage, SceneStep as Shown, SeatView, StepKind, StepViews};
use crate::battle_handle::{BattleHandle, RulesContext as Wanted};
use crate::call::{BattleResult, Offers, RulesCommand, RulesError, Viewer};
use crate::form::{Forms, is_form};
use crate::pool::Pool;
use crate::record::{Player, StepTime};
use crate::rng::{BattleSeed, input_seed};

/// The players' ids and names.
const PLAYERS: [(&str, &str); 2] = [("ann", "Ann"), ("bob", "Bob")];
/// CPU time limit for each call.
const CALL_TIME_LIMIT: Duration = Duration::from_secs(1);
/// Maximum number of steps in a battle. The server ends a battle that exceeds it.
const STEPS_MAX: usize = 5_000;
/// Maximum total size of a battle's messages and console output, in bytes. Every scene includes all of them.
const OUTPUT_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Error message for a move after the end of the battle.
pub(super) const OVER: &str = "The battle is over.";

/// The initial conditions of a battle.
#[derive(Clone)]
pub(super) struct BattleSetup {
    pub(super) seed: [u8; 16],
    pub(super) players: [Player; 2],
    /// Indexes of the players' teams in the rules' teams.
    pub(super) teams: [usize; 2],
    pub(super) start: StepTime,
}

impl BattleSetup {
    /// Creates a setup with these teams. An index that is out of range selects the last team.
    pub(super) fn new(pool: &Pool, seed: [u8; 16], teams: [usize; 2], at: u64) -> Self {
        let known = &pool.info().teams;
        let teams = teams.map(|team| team.min(known.len().saturating_sub(1)));
        let player = |seat: usize| {
            let (id, name) = PLAYERS[seat];
            let team = known.get(teams[seat]).cloned().unwrap_or_default();
            Player { id: id.into(), name: name.into(), team }
        };
        Self { seed, players: [player(0), player(1)], teams, start: StepTime { draw: 1, at } }
    }

    /// Adapts the setup to other rules. Each player keeps their team if it still exists, and otherwise gets the team
    /// now at its index.
    pub(super) fn for_rules(&self, pool: &Pool) -> Self {
        let teams = [0, 1].map(|seat| {
            let is_same_team = |team: &Json| *team == self.players[seat].team;
            pool.info().teams.iter().position(is_same_team).unwrap_or(self.teams[seat])
        });
        Self::new(pool, self.seed, teams, self.start.at)
    }
}

/// A player's choice or timeout.
#[derive(Clone)]
pub(super) struct Move {
    pub(super) moment: StepTime,
    pub(super) seat: usize,
    /// `None` for a timeout.
    pub(super) choice: Option<Json>,
}

/// A battle in a runner, with the steps played so far.
pub(super) struct LiveBattle {
    battle_handle: BattleHandle,
    seed: BattleSeed,
    /// The RNG draw and time of the last step. Computing views changes neither.
    last: StepTime,
    pub(super) steps: Vec<Arc<Shown>>,
    output_bytes: usize,
    pub(super) offers: Offers,
    pub(super) end: Option<BattleResult>,
}

/// A reply from the rules. Views are kept as raw JSON, to preserve the author's key order.
#[derive(Deserialize)]
struct WorkbenchReply {
    messages: Vec<SceneMessage>,
    choices: Offers,
    end: Option<BattleResult>,
    views: BTreeMap<String, Box<RawValue>>,
    log: Vec<String>,
    warnings: Vec<String>,
}

/// Turns warnings into an error: the workbench stops at mistakes that a cluster would tolerate.
fn reject_warnings(warnings: &[String], log: &[String]) -> Result<(), RulesError> {
    if warnings.is_empty() {
        return Ok(());
    }
    Err(RulesError::Thrown {
        message: warnings.join("\n"),
        stack: String::new(),
        log: log.to_vec(),
    })
}

impl LiveBattle {
    /// Starts a battle.
    pub(super) fn start(pool: &Arc<Pool>, setup: &BattleSetup) -> Result<Self, RulesError> {
        reject_warnings(&pool.info().warnings, &pool.info().log)?;
        let unwritable = |error: serde_json::Error| RulesError::RunnerLost(error.to_string());
        let players = to_raw_value(&setup.players).map_err(unwritable)?;
        let rule_set = to_raw_value(&pool.rule_sets().first()).map_err(unwritable)?;
        let mut battle_handle = pool.battle_handle();
        battle_handle.set_time_limit(CALL_TIME_LIMIT);
        let mut live = Self {
            battle_handle,
            seed: BattleSeed::new(setup.seed),
            last: setup.start,
            steps: Vec::new(),
            output_bytes: 0,
            offers: Offers::default(),
            end: None,
        };
        let mut reply = live.execute(
            &RulesCommand::Start { players: &players, rule_set: &rule_set },
            setup.start,
            &[],
        )?;
        reply.log = [&pool.info().log[..], &reply.log].concat();
        live.record_step(StepKind::Start, None, None, reply);
        Ok(live)
    }

    fn execute(
        &mut self,
        command: &RulesCommand<'_>,
        at: StepTime,
        views: &[Viewer],
    ) -> Result<WorkbenchReply, RulesError> {
        let seed = input_seed(&self.seed, at.draw);
        let context =
            Wanted { seed: &seed, now: at.at, views, state: false, check: false, lazy: false };
        let reply: WorkbenchReply = self.battle_handle.execute_as(command, &context)?;
        reject_warnings(&reply.warnings, &reply.log)?;
        Ok(reply)
    }

    fn record_step(
        &mut self,
        kind: StepKind,
        seat: Option<usize>,
        choice: Option<Box<RawValue>>,
        reply: WorkbenchReply,
    ) {
        let WorkbenchReply { messages, choices, end, log, .. } = reply;
        self.output_bytes +=
            messages.iter().map(|it| it.kind.len() + it.data.get().len()).sum::<usize>()
                + log.iter().map(String::len).sum::<usize>();
        (self.offers, self.end) = (choices, end);
        self.steps.push(Arc::new(Shown { kind, seat, choice, messages, log }));
    }

    /// Checks that a move is allowed now, and returns its choice exactly as it was offered.
    pub(super) fn check_move(&mut self, step: &Move) -> Result<Option<Box<RawValue>>, String> {
        let (Some((_, name)), Some(offers)) = (PLAYERS.get(step.seat), self.offers.get(step.seat))
        else {
            return Err("The player must be 0 or 1.".into());
        };
        let choices = offers.len();
        if self.end.is_some() {
            Err(OVER.into())
        } else if self.steps.len() > STEPS_MAX {
            Err(format!("A battle has at most {STEPS_MAX} steps."))
        } else if self.output_bytes > OUTPUT_BYTES_MAX {
            Err(format!(
                "The rules have produced more than {} MiB of output in this battle.",
                OUTPUT_BYTES_MAX / 1024 / 1024
            ))
        } else if choices == 0 {
            Err(format!("{name} has no choices now."))
        } else if let Some(choice) = &step.choice {
            let read = |offer: &RawValue| serde_json::from_str::<Json>(offer.get());
            let mut listed = offers.iter().filter(|offer| !is_form(offer.get()));
            if let Some(found) = listed.find(|offer| read(offer).is_ok_and(|it| it == *choice)) {
                return Ok(Some(found.clone()));
            }
            let value = to_raw_value(choice).map_err(|error| error.to_string())?;
            let checked = self.query_forms(step.seat, |rules, forms, context| {
                rules.check_value(forms, value.get(), context)
            });
            match checked {
                None => Err(format!("It is not among {name}’s current choices ({choices}).")),
                Some(Ok(None)) => Ok(Some(value)),
                Some(Ok(Some(refusal))) => Err(refusal),
                Some(Err(error)) => Err(format!("validate() failed: {error}")),
            }
        } else {
            Ok(None)
        }
    }

    /// Runs a query about a player's forms. Returns `None` if they have no form.
    pub(super) fn query_forms<T>(
        &mut self,
        seat: usize,
        query: impl FnOnce(&mut BattleHandle, &Forms, &Wanted<'_>) -> T,
    ) -> Option<T> {
        let forms = Forms::among(seat, self.offers.get(seat)?.iter().map(|offer| offer.get()))?;
        let (seed, now) = (input_seed(&self.seed, self.last.draw), self.last.at);
        let context =
            Wanted { seed: &seed, now, views: &[], state: false, check: false, lazy: false };
        Some(query(&mut self.battle_handle, &forms, &context))
    }

    /// Plays a move that is [allowed](Self::check_move). After an error, the battle cannot continue.
    pub(super) fn apply(
        &mut self,
        step: &Move,
        choice: Option<Box<RawValue>>,
    ) -> Result<(), RulesError> {
        let seat = step.seat;
        let (kind, command) = match &choice {
            Some(choice) => (StepKind::Choose, RulesCommand::Choose { seat, choice }),
            None => (StepKind::Timeout, RulesCommand::Timeout { seat }),
        };
        let reply = self.execute(&command, step.moment, &[])?;
        self.last = step.moment;
        self.record_step(kind, Some(seat), choice, reply);
        Ok(())
    }

    /// Computes the current views. An error does not affect the battle.
    pub(super) fn compute_views(&mut self) -> Result<StepViews, RulesError> {
        let viewers = [Viewer::Seat(0), Viewer::Seat(1), Viewer::Report];
        let WorkbenchReply { choices, end, mut views, .. } =
            self.execute(&RulesCommand::View, self.last, &viewers)?;
        let [first, second, report] = viewers.map(|viewer| views.remove(viewer.name()));
        let seats = [first, second].into_iter().zip(choices);
        let seats = seats.filter_map(|(view, choices)| Some(SeatView { view: view?, choices }));
        Ok(StepViews { seats: seats.collect(), report, end })
    }
}
