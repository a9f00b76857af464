//! A local battle that can be played step by step, rewound, and replayed with other rules. The author tools are built
//! on it.

use std::sync::Arc;

use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};

use crate::battle_handle::{BattleHandle, RulesContext as Wanted};
use crate::bundle::SeatCounts;
use crate::call::{BattleResult, Offers, RulesCommand, RulesError, RulesReply, Viewer};
use crate::form::{CHECK_MAX, Forms, is_form, is_optional, is_prompted};
use crate::pool::Pool;
use crate::record::{Player, RECORD_FORMAT, Record, Step, StepAction, StepTime};
use crate::result_codec;
use crate::rng::{BattleSeed, input_seed};

/// A battle with its record and the replies so far.
pub struct LocalBattle {
    pool: Arc<Pool>,
    battle_handle: BattleHandle,
    seed: BattleSeed,
    record: Record,
    /// The replies to the start and to each step.
    replies: Vec<RulesReply>,
    mode: Mode,
    /// The console output of `validate` for the last value that it refused.
    refusal_log: Vec<String>,
}

/// What a battle asks of the rules with each step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// All views, the state and the author's checks.
    Observed,
    /// Nothing, as in a replay.
    Unobserved,
    /// Nothing, but steps are taken as in `Observed`, to which the battle can return.
    Hurried,
}

/// Error returned when a step cannot be played.
#[derive(Debug, thiserror::Error)]
pub enum StepRejection {
    /// The choice is not currently offered to this player.
    #[error("player {seat} may not choose {choice} now")]
    NotOffered {
        /// The player's seat.
        seat: usize,
        /// The rejected choice.
        choice: Json,
    },
    /// The player's forms do not allow the value, for this reason.
    #[error("the value is refused: {0}")]
    Refused(String),
    /// The rules failed. The battle cannot continue, but can be rewound.
    #[error(transparent)]
    RulesFailed(#[from] RulesError),
}

/// The reason why a recorded battle could not be replayed to its last step.
#[derive(Debug)]
pub struct ReplayStop {
    /// Index in the record of the step that could not be played.
    pub step: usize,
    /// The error of that step.
    pub reason: StepRejection,
}

impl LocalBattle {
    /// Starts a battle for the workbench at time `at`.
    pub(crate) fn for_workbench(
        pool: Arc<Pool>,
        players: Vec<Player>,
        seed: [u8; 16],
        at: u64,
    ) -> Result<Self, RulesError> {
        let record = Record {
            format: RECORD_FORMAT,
            rules: pool.version(),
            seed: seed.iter().map(|byte| format!("{byte:02x}")).collect(),
            players,
            rule_set: pool.rule_sets().first().cloned(),
            start: StepTime { draw: 1, at },
            steps: Vec::new(),
            error: None,
        };
        Self::open(pool, record, Mode::Observed)
    }

    /// Sets whether the following replies have views and checks, which take most of a step's time.
    pub(crate) fn set_observed(&mut self, is_observed: bool) {
        self.mode = if is_observed { Mode::Observed } else { Mode::Hurried };
    }

    /// Starts the battle of a record that has no steps, without views or checks, as in a replay.
    pub(crate) fn unobserved(pool: Arc<Pool>, opening: &Record) -> Result<Self, RulesError> {
        Self::open(pool, opening.clone(), Mode::Unobserved)
    }

    /// Saves the battle and continues with a loaded copy, whose reply has all views. Returns false if the rules did not
    /// save.
    pub(crate) fn restore(&mut self) -> Result<bool, RulesError> {
        let last = self.last_moment();
        let seed = input_seed(&self.seed, last.draw);
        let seats = self.record.players.len();
        let context = Wanted {
            seed: &seed,
            now: last.at,
            views: &Viewer::all(seats),
            state: false,
            check: false,
            lazy: false,
        };
        let Some(saved) = self.battle_handle.save(&context)? else { return Ok(false) };
        let mut battle_handle = self.pool.battle_handle().with_seats(seats);
        self.replies = vec![battle_handle.load(&saved, &context)?];
        self.battle_handle = battle_handle;
        Ok(true)
    }

    /// Continues a battle whose rules replicate their state in another pool, as a failover does.
    pub(crate) fn move_to(&mut self, pool: &Arc<Pool>) -> Result<(), RulesError> {
        let last = self.last_moment();
        let seed = input_seed(&self.seed, last.draw);
        let context = Wanted {
            seed: &seed,
            now: last.at,
            views: &[],
            state: false,
            check: false,
            lazy: false,
        };
        let stored = self.battle_handle.compute(&RulesCommand::View, None, &[], &context)?;
        let Some(stored) = stored.result else { return Ok(()) };
        let mut battle_handle = pool.battle_handle().with_seats(self.record.players.len());
        battle_handle.set_time_limit(self.battle_handle.time_limit());
        battle_handle.set_state((stored.reply.get(), &stored.state), &context)?;
        (self.pool, self.battle_handle) = (pool.clone(), battle_handle);
        // The next step needs to know the choices.
        self.battle_handle.execute(&RulesCommand::View, &context).map(drop)
    }

    /// Replays a record as far as these rules allow.
    pub fn replay(
        pool: Arc<Pool>,
        record: &Record,
    ) -> Result<(Self, Option<ReplayStop>), RulesError> {
        let opening =
            Record { rules: pool.version(), steps: Vec::new(), error: None, ..record.clone() };
        let mut battle = Self::open(pool, opening, Mode::Observed)?;
        for (index, step) in record.steps.iter().enumerate() {
            if let Err(reason) = battle.apply(step.clone()) {
                return Ok((battle, Some(ReplayStop { step: index, reason })));
            }
        }
        Ok((battle, None))
    }

    fn open(pool: Arc<Pool>, record: Record, mode: Mode) -> Result<Self, RulesError> {
        let seed = record.battle_seed();
        let unwritable = |error: serde_json::Error| RulesError::RunnerLost(error.to_string());
        let players = to_raw_value(&record.players).map_err(unwritable)?;
        let rule_set = record.rule_set.as_ref().or_else(|| pool.rule_sets().first());
        let rule_set = to_raw_value(&rule_set).map_err(unwritable)?;
        let start = record.start;
        let (seats, counts) =
            (record.players.len(), pool.bundle().seats.unwrap_or(SeatCounts { min: 2, max: 2 }));
        if !(counts.min..=counts.max).contains(&seats) {
            let message = format!(
                "the battle has {seats} players, which `seats` in pack.json does not allow"
            );
            return Err(RulesError::Thrown { message, stack: String::new(), log: Vec::new() });
        }
        let mut battle_handle = pool.battle_handle().with_seats(seats);
        battle_handle.set_time_limit(
            battle_handle.time_limit() * u32::try_from(seats.max(2)).unwrap_or(2) / 2,
        );
        let mut battle = Self {
            pool,
            battle_handle,
            seed,
            record,
            replies: Vec::new(),
            mode,
            refusal_log: Vec::new(),
        };
        let reply = battle
            .execute(&RulesCommand::Start { players: &players, rule_set: &rule_set }, start)?;
        battle.replies.push(reply);
        Ok(battle)
    }

    /// Calls the rules.
    fn execute(
        &mut self,
        command: &RulesCommand<'_>,
        StepTime { draw, at }: StepTime,
    ) -> Result<RulesReply, RulesError> {
        let seed = input_seed(&self.seed, draw);
        let (check, lazy) = (self.mode == Mode::Observed, self.mode == Mode::Unobserved);
        let all = Viewer::all(self.record.players.len());
        let views = if check { &all[..] } else { &[] };
        let context = Wanted { seed: &seed, now: at, views, state: check, check, lazy };
        let reply = self.battle_handle.execute(command, &context)?;
        if self.is_too_large(&reply) {
            let message = result_codec::too_large();
            return Err(RulesError::Thrown { message, stack: String::new(), log: reply.log });
        }
        Ok(reply)
    }

    /// Whether a cluster could not store the state of this reply.
    fn is_too_large(&self, reply: &RulesReply) -> bool {
        fn state(reply: &RulesReply) -> &str {
            reply.state.as_deref().map_or("", RawValue::get)
        }
        let before = self.replies.last().map_or("", state);
        self.pool.info().replicates_state
            && state(reply).len() > result_codec::RESULT_BYTES_MAX
            && result_codec::encode(before, state(reply)).is_none()
    }

    /// Computes the current views, and observes the battle from now on. An error does not affect the battle.
    pub(crate) fn views(&mut self) -> Result<RulesReply, RulesError> {
        self.set_observed(true);
        self.execute(&RulesCommand::View, self.last_moment())
    }

    /// Plays a recorded step. After an error in the rules, the record is unchanged, but the battle can only be rewound.
    pub fn apply(&mut self, step: Step) -> Result<(), StepRejection> {
        let choice = self.check(&step)?;
        Ok(self.apply_checked(step, choice.as_deref())?)
    }

    /// Checks that a step is allowed now, and returns its choice as the rules get it. An error does not affect the
    /// battle.
    pub(crate) fn check(&mut self, step: &Step) -> Result<Option<Box<RawValue>>, StepRejection> {
        let seat = step.seat;
        match &step.action {
            StepAction::Choose(choice) => match self.offered(seat, choice) {
                Some(offered) => Ok(Some(offered)),
                None => self.checked_value(seat, choice).map(Some),
            },
            StepAction::Timeout(_)
                if self.offers().get(seat).is_some_and(|it| !it.is_empty() && !is_prompted(it)) =>
            {
                Err(StepRejection::NotOffered { seat, choice: "timeout".into() })
            }
            StepAction::Timeout(_) | StepAction::Leave(_) => Ok(None),
        }
    }

    /// Plays a step with the choice that [`Self::check`] has returned for it.
    pub(crate) fn apply_checked(
        &mut self,
        step: Step,
        choice: Option<&RawValue>,
    ) -> Result<(), RulesError> {
        let (seat, reason) = (step.seat, step.reason.as_deref().unwrap_or("surrender"));
        let command = match (choice, &step.action) {
            (Some(choice), _) => RulesCommand::Choose { seat, choice },
            (None, StepAction::Leave(_)) => RulesCommand::Leave { seat, reason },
            (None, _) => RulesCommand::Timeout { seat },
        };
        let reply = self.execute(&command, step.moment)?;
        self.replies.push(reply);
        self.record.steps.push(step);
        Ok(())
    }

    /// Plays a new step at time `at`.
    pub fn play(&mut self, seat: usize, action: StepAction, at: u64) -> Result<(), StepRejection> {
        self.apply(self.next_step(seat, action, at))
    }

    /// Returns the step that follows the last one, at time `at`.
    pub(crate) fn next_step(&self, seat: usize, action: StepAction, at: u64) -> Step {
        let last = self.last_moment();
        let moment = StepTime { draw: last.draw.wrapping_add(1), at: at.max(last.at) };
        Step { moment, seat, action, reason: None }
    }

    fn last_moment(&self) -> StepTime {
        self.record.steps.last().map_or(self.record.start, |step| step.moment)
    }

    /// Returns the offered choice that equals `choice`, if any.
    fn offered(&self, seat: usize, choice: &Json) -> Option<Box<RawValue>> {
        let offers = self.offers().get(seat)?;
        let read = |offer: &RawValue| serde_json::from_str::<Json>(offer.get());
        let mut listed = offers.iter().filter(|offer| !is_form(offer.get()));
        listed.find(|offer| read(offer).is_ok_and(|offer| offer == *choice)).cloned()
    }

    /// Runs a query about a player's forms, at the time of the last step. Returns `None` if they have no form.
    fn query_forms<T>(
        &mut self,
        seat: usize,
        is_wanted: impl Fn(&&str) -> bool,
        query: impl FnOnce(&mut BattleHandle, &Forms, &Wanted<'_>) -> T,
    ) -> Option<T> {
        let offers = self.offers().get(seat)?.iter().map(|offer| offer.get());
        let forms = Forms::among(seat, offers.filter(is_wanted))?;
        let last = self.last_moment();
        let (seed, lazy) = (input_seed(&self.seed, last.draw), self.mode == Mode::Unobserved);
        let context =
            Wanted { seed: &seed, now: last.at, views: &[], state: false, check: true, lazy };
        Some(query(&mut self.battle_handle, &forms, &context))
    }

    /// Returns `value` as the rules get it, if one of the player's forms allows it.
    fn checked_value(&mut self, seat: usize, value: &Json) -> Result<Box<RawValue>, StepRejection> {
        let not_offered = || StepRejection::NotOffered { seat, choice: value.clone() };
        let raw = to_raw_value(value).map_err(|_| not_offered())?;
        let has_own_limit = !self.pool.info().replicates_state;
        let checked = self.query_forms(
            seat,
            |_| true,
            |rules, forms, context| {
                // A replay in a new process needs the usual limit.
                rules.warm_up()?;
                let usual = rules.time_limit();
                rules.set_time_limit(if has_own_limit { CHECK_MAX } else { usual });
                let checked = rules.check_value_logged(forms, raw.get(), context);
                rules.set_time_limit(usual);
                checked
            },
        );
        match checked.ok_or_else(not_offered)?? {
            (Some(reason), crate::RulesOutput { log, .. }) => {
                self.refusal_log = log;
                Err(StepRejection::Refused(reason))
            }
            (None, _) => Ok(raw),
        }
    }

    /// Returns an exception that `validate` has logged for the last value that it refused. The boardgame.io adapter does
    /// that if a move throws.
    pub(crate) fn error_behind_refusal(&self) -> Option<RulesError> {
        let (last, log) = self.refusal_log.split_last()?;
        let (message, stack) = last.split_once('\n').filter(|_| last.contains("\n    at "))?;
        Some(RulesError::Thrown { message: message.into(), stack: stack.into(), log: log.to_vec() })
    }

    /// See [`BattleHandle::random_value`]. The value is for an optional form, or for another.
    pub(crate) fn random_value(
        &mut self,
        (seat, optional): (usize, bool),
        draw: u32,
    ) -> Result<Option<Json>, RulesError> {
        let is_wanted = |offer: &&str| is_optional(offer) == optional;
        self.query_forms(seat, is_wanted, |rules, forms, context| {
            rules.random_value(forms, draw, context)
        })
        .unwrap_or(Ok(None))
    }

    /// Returns the CPU time that the battle's calls have taken.
    pub(crate) fn cpu(&self) -> std::time::Duration {
        self.battle_handle.cpu()
    }

    /// Returns the record so far.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the pool that runs the battle's rules.
    pub fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    /// Drops all replies but the last, for callers that do not need the history.
    pub fn drop_history(&mut self) {
        self.replies.drain(..self.replies.len() - 1);
    }

    /// Returns the replies to the start and to each step, except those that were [dropped](Self::drop_history).
    pub fn replies(&self) -> &[RulesReply] {
        &self.replies
    }

    /// Returns the latest reply.
    pub fn last(&self) -> &RulesReply {
        // There is always at least one reply.
        &self.replies[self.replies.len() - 1]
    }

    /// Returns the choices now offered to each player.
    pub fn offers(&self) -> &Offers {
        &self.last().choices
    }

    /// Returns the result, if the battle has ended.
    pub fn end(&self) -> Option<&BattleResult> {
        self.last().end.as_ref()
    }
}
