//! The workbench's battle. It keeps its steps when the rules change, and replays them with the new rules.

use std::fmt::Display;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::error::SceneError;
use super::problems::Problems;
use super::rng::WorkbenchRng;
use super::scene::{SceneStep, StepViews, StoppedStep};
use super::setup::BattleSetup;
use super::view_cache::ViewCache;
use crate::author::{Finding, check_replays, check_step, check_steps, seat_numbers, steps_max};
use crate::bundle::Bundle;
use crate::call::{RulesError, Views};
use crate::form::{is_form, is_optional, is_prompted};
use crate::local_battle::{LocalBattle, StepRejection};
use crate::pool::Pool;
use crate::record::{Record, Step, StepAction};

/// Time limit for a replay, because the page is waiting. The battle stops at the step that it has reached.
const REPLAY_TIME_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for the checks of a replay's steps, and for those of a whole battle. Later steps are checked only when the
/// battle is saved.
const CHECK_TIME_LIMIT: Duration = Duration::from_secs(4);
/// Time limit for playing random steps. The page requests more if needed.
const RANDOM_TIME_LIMIT: Duration = Duration::from_secs(2);
/// Maximum number of attempts to replay a battle up to its failure. One retry is enough unless the rules are
/// non-deterministic.
const ATTEMPTS_MAX: u32 = 3;
/// Number of steps before and after the requested one whose views are also cached, since they are likely to be
/// requested next.
const PREFETCH_STEPS: usize = 16;

/// Maximum total size of a battle's messages and console output, in MiB. Every scene includes all of them.
const OUTPUT_MIB_MAX: usize = 32;

/// Error message for a move after the end of the battle.
const OVER: &str = "The battle is over.";
/// Error message for an action on a battle that failed to start.
const NO_BATTLE: &str = "There is no battle: it failed to start.";

/// A move's choice exactly as it was offered, or the error of `validate`.
type CheckedChoice = Result<Option<Box<RawValue>>, RulesError>;

/// A battle whose steps can be undone, and replayed with other rules.
pub(super) struct WorkbenchBattle {
    pub(super) pool: Arc<Pool>,
    pub(super) setup: BattleSetup,
    /// The moves that have been played.
    moves: Vec<Step>,
    /// The moves that the current rules did not allow, kept for the next version.
    pending: Vec<Step>,
    /// `None` if the battle failed to start.
    live: Option<LocalBattle>,
    /// The live battle's steps, including the start, and the size of their output.
    shown: Vec<Arc<SceneStep>>,
    output_bytes: usize,
    view_cache: ViewCache,
    pub(super) error: Option<SceneError>,
    pub(super) stopped: Option<StoppedStep>,
    /// The problems of the live battle.
    pub(super) problems: Problems,
    /// Whether a replay had no time to check some steps.
    has_unchecked_steps: bool,
}

impl WorkbenchBattle {
    /// Starts a battle, or records why it cannot start.
    pub(super) fn start(pool: Arc<Pool>, setup: BattleSetup) -> Self {
        Self::replay(pool, setup, Vec::new())
    }

    /// Replays the battle with other rules, as far as they allow.
    pub(super) fn with_rules(self, pool: Arc<Pool>) -> Self {
        let setup = self.setup.for_rules(&pool);
        Self::replay(pool, setup, [self.moves, self.pending].concat())
    }

    fn replay(pool: Arc<Pool>, setup: BattleSetup, all: Vec<Step>) -> Self {
        let (moves, pending, live) = (Vec::new(), Vec::new(), None);
        let (view_cache, error, stopped) = (ViewCache::default(), None, None);
        let (shown, output_bytes) = (Vec::new(), 0);
        let mut battle = Self {
            pool,
            setup,
            moves,
            pending,
            live,
            shown,
            output_bytes,
            view_cache,
            error,
            stopped,
            problems: Problems::default(),
            has_unchecked_steps: false,
        };
        battle.play(all);
        battle.refresh_views();
        battle
    }

    /// Returns whether the battle uses these rules and has neither failed nor stopped.
    pub(super) fn is_healthy_with(&self, bundle: &Arc<Bundle>) -> bool {
        self.error.is_none() && self.stopped.is_none() && self.pool.bundle() == bundle
    }

    /// Returns the steps so far, including the start. Empty if the battle failed to start.
    pub(super) fn steps(&self) -> &[Arc<SceneStep>] {
        if self.live.is_some() { &self.shown } else { &[] }
    }

    /// Returns the record of the steps so far, unless the battle failed to start.
    pub(super) fn record(&self) -> Option<&Record> {
        self.live.as_ref().map(LocalBattle::record)
    }

    /// Advances the battle through `all`, of which the moves already played must be a prefix.
    fn play(&mut self, mut all: Vec<Step>) {
        (self.error, self.stopped) = (None, None);
        let mut possible = all.len();
        for _ in 0..ATTEMPTS_MAX {
            let live = self.live.take().map_or_else(|| self.restart(), Ok);
            let taken = match live {
                Ok(live) => self.advance(live, &all[..possible]),
                Err(error) => {
                    self.error =
                        Some(SceneError::from_rules_error(error, self.pool.bundle(), Some(0)));
                    break;
                }
            };
            possible = taken;
            if self.live.is_some() {
                break;
            }
        }
        if self.live.is_none() {
            possible = 0;
        }
        self.pending = all.split_off(possible);
        self.moves = all;
        self.view_cache.invalidate_after(possible);
    }

    /// Starts the battle again from its set-up.
    fn restart(&mut self) -> Result<LocalBattle, RulesError> {
        (self.problems, self.has_unchecked_steps) = Default::default();
        let live = self.setup.start(&self.pool)?;
        self.note_problem(&live, Views::new());
        let mut start = SceneStep::new(None, None, live.last());
        start.log = [&self.pool.info().log[..], &start.log].concat();
        (self.output_bytes, self.shown) = (start.output_bytes(), vec![Arc::new(start)]);
        Ok(live)
    }

    /// Runs the checks of `rules test` on the start or the latest step. `before` has the views before it.
    fn note_problem(&mut self, live: &LocalBattle, before: Views) {
        let step = Some(live.record().steps.len());
        let finding = check_step(live, Some(before)).map(|problem| Finding::at(step, problem));
        self.problems.add(finding, self.pool.bundle());
    }

    /// Runs the checks of `rules test` that replay the whole battle.
    fn check_replays(&mut self) {
        let deadline = Instant::now() + CHECK_TIME_LIMIT;
        let finding = self.record().and_then(|it| check_replays(&self.pool, it, deadline));
        self.problems.add(finding, self.pool.bundle());
    }

    /// Runs all checks that the battle has not had yet.
    pub(super) fn complete_checks(&mut self) {
        if mem::take(&mut self.has_unchecked_steps) {
            let finding = self.record().and_then(|record| check_steps(&self.pool, record));
            self.problems.add(finding, self.pool.bundle());
        }
        self.check_replays();
    }

    /// Checks that a move is allowed now.
    fn check(&self, live: &mut LocalBattle, step: &Step) -> Result<CheckedChoice, String> {
        let seat = self.setup.players.get(step.seat).zip(live.offers().get(step.seat));
        let seats = self.setup.players.len();
        let (player, offers) =
            seat.ok_or_else(|| format!("The player must be {}.", seat_numbers(seats)))?;
        let (name, choices) = (&player.name, offers.len());
        if live.end().is_some() {
            Err(OVER.into())
        } else if self.shown.len() > steps_max(seats) {
            Err(format!("A battle has at most {} steps.", steps_max(seats)))
        } else if self.output_bytes > OUTPUT_MIB_MAX << 20 {
            Err(format!(
                "The rules have produced more than {OUTPUT_MIB_MAX} MiB of output in this battle."
            ))
        } else if choices == 0
            || (matches!(step.action, StepAction::Timeout(_)) && !is_prompted(offers))
        {
            Err(format!("{name} has no choices now."))
        } else {
            match live.check(step) {
                Ok(choice) => Ok(Ok(choice)),
                Err(StepRejection::RulesFailed(error)) => Ok(Err(error)),
                Err(StepRejection::Refused(reason)) => {
                    live.error_behind_refusal().map(Err).ok_or(reason)
                }
                Err(StepRejection::NotOffered { .. }) => {
                    Err(format!("It is not among {name}’s current choices ({choices})."))
                }
            }
        }
    }

    /// Plays a move that is allowed. After an error, the battle cannot continue.
    fn apply(
        &mut self,
        live: &mut LocalBattle,
        step: &Step,
        choice: Option<Box<RawValue>>,
        is_checked: bool,
    ) -> Result<(), RulesError> {
        let before = live.last().views.clone();
        live.set_observed(is_checked);
        live.apply_checked(step.clone(), choice.as_deref())?;
        live.drop_history();
        if is_checked {
            self.note_problem(live, before);
        }
        self.has_unchecked_steps |= !is_checked;
        let shown = SceneStep::new(Some(step.seat), choice, live.last());
        self.output_bytes += shown.output_bytes();
        self.shown.push(Arc::new(shown));
        Ok(())
    }

    /// Plays the remaining moves and returns the total number played. After an error in the rules, the live battle is
    /// dropped.
    fn advance(&mut self, mut live: LocalBattle, all: &[Step]) -> usize {
        let started = Instant::now();
        let mut taken = live.record().steps.len();
        while let Some(step) = all.get(taken) {
            let allowed = if started.elapsed() > REPLAY_TIME_LIMIT {
                Err("The replay took too long.".into())
            } else {
                self.check(&mut live, step)
            };
            let number = taken + 1;
            let is_checked = number == all.len() || started.elapsed() < CHECK_TIME_LIMIT;
            match allowed.map(|choice| self.apply(&mut live, step, choice?, is_checked)) {
                Ok(Ok(())) => taken = number,
                Ok(Err(error)) => {
                    self.error =
                        Some(SceneError::from_rules_error(error, self.pool.bundle(), Some(number)));
                    return taken;
                }
                Err(reason) => {
                    let choice = match &step.action {
                        StepAction::Choose(choice) => choice.clone(),
                        _ => Json::Null,
                    };
                    self.stopped =
                        Some(StoppedStep { step: number, seat: step.seat, choice, why: reason });
                    break;
                }
            }
        }
        self.live = Some(live);
        taken
    }

    /// Plays a choice or, with `None`, a timeout. A rejected move changes nothing.
    pub(super) fn play_move(
        &mut self,
        seat: usize,
        choice: Option<Json>,
        at: u64,
    ) -> Result<(), String> {
        self.step(seat, choice, at)?;
        self.refresh_views();
        Ok(())
    }

    fn step(&mut self, seat: usize, choice: Option<Json>, at: u64) -> Result<(), String> {
        let mut live = self.live.take().ok_or(NO_BATTLE)?;
        let action = choice.map_or(StepAction::Timeout(true), StepAction::Choose);
        let step = live.next_step(seat, action, at);
        let checked = self.check(&mut live, &step);
        self.live = Some(live);
        // If `validate` has failed, the move is played and kept like any other that fails.
        _ = checked?;
        let mut all = mem::take(&mut self.moves);
        all.push(step);
        self.play(all);
        Ok(())
    }

    /// Plays up to `steps` random choices, or until the battle ends.
    pub(super) fn random(
        &mut self,
        steps: usize,
        at: u64,
        rng: &mut WorkbenchRng,
    ) -> Result<(), String> {
        let deadline = Instant::now() + RANDOM_TIME_LIMIT;
        for taken in 0..steps {
            let chosen =
                self.random_choice(rng).and_then(|(seat, choice)| self.step(seat, choice, at));
            match chosen {
                Err(reason) if taken == 0 => return Err(reason),
                Err(_) => break,
                Ok(()) if self.error.is_some() || Instant::now() > deadline => break,
                Ok(()) => {}
            }
        }
        self.refresh_views();
        Ok(())
    }

    /// Picks a seat and its choice. The choice is `None`, a timeout, if no valid value is found for a form.
    fn random_choice(&mut self, rng: &mut WorkbenchRng) -> Result<(usize, Option<Json>), String> {
        let live = self.live.as_mut().ok_or(NO_BATTLE)?;
        if live.end().is_some() {
            return Err(OVER.into());
        }
        let active_seats =
            (0..).zip(live.offers()).filter(|(_, offers)| is_prompted(offers)).collect::<Vec<_>>();
        let (seat, offers) = rng.pick(&active_seats).ok_or("Neither player has a choice now.")?;
        let moves: Vec<_> = offers.iter().filter(|offer| !is_optional(offer.get())).collect();
        let (seat, offer) = (*seat, rng.pick(&moves).map_or("null", |offer| offer.get()));
        if !is_form(offer) {
            return Ok((seat, Some(serde_json::from_str(offer).unwrap_or_default())));
        }
        let [a, b, c, d, ..] = rng.seed();
        let found = live.random_value((seat, false), u32::from_le_bytes([a, b, c, d]));
        Ok((seat, found.map_err(|error| format!("suggest() failed: {error}"))?))
    }

    /// Undoes this step and all later ones.
    pub(super) fn undo(&mut self, step: usize) -> Result<(), String> {
        let kept = step.checked_sub(1).ok_or("The start cannot be undone: start a new battle.")?;
        if self.live.is_none() {
            return Err(NO_BATTLE.into());
        }
        let mut all = mem::take(&mut self.moves);
        if kept < all.len() {
            all.truncate(kept);
            self.live = None;
        }
        self.play(all);
        self.refresh_views();
        Ok(())
    }

    /// Computes and caches the current views, and checks a battle that has ended. An earlier error takes precedence.
    fn refresh_views(&mut self) {
        let Some(live) = &mut self.live else { return };
        let last = self.moves.len();
        let has_ended = live.end().is_some();
        match StepViews::of(live) {
            Ok(views) => self.view_cache.insert(last, Arc::new(views)),
            Err(error) => {
                let to_scene_error =
                    || SceneError::from_rules_error(error, self.pool.bundle(), Some(last));
                self.error.get_or_insert_with(to_scene_error);
            }
        }
        if has_ended {
            self.check_replays();
        }
    }

    /// Returns the current views, or only the result if the rules failed to compute them.
    pub(super) fn views(&self) -> Arc<StepViews> {
        let end = self.live.as_ref().and_then(|live| live.end().cloned());
        let unavailable = || Arc::new(StepViews { end, ..StepViews::default() });
        self.view_cache.get(self.moves.len()).unwrap_or_else(unavailable)
    }

    /// Returns the views after this step. On a cache miss, replays a copy of the battle, so this one is unchanged.
    pub(super) fn views_at(&mut self, step: usize) -> Result<Arc<StepViews>, String> {
        if let Some(cached) = self.view_cache.get(step) {
            return Ok(cached);
        }
        if self.live.is_none() || step > self.moves.len() {
            return Err(format!("There is no step {step}."));
        }
        let deadline = Instant::now() + REPLAY_TIME_LIMIT;
        let unavailable = |reason: &dyn Display| format!("Step {step} cannot be shown. {reason}");
        let failed = |error: RulesError| unavailable(&error);
        let mut other = self.setup.start(&self.pool).map_err(failed)?;
        let mut wanted = None;
        for number in 0..=self.moves.len().min(step + PREFETCH_STEPS) {
            if let Some(taken) = number.checked_sub(1).and_then(|before| self.moves.get(before)) {
                other.set_observed(false);
                other.apply(taken.clone()).map_err(|reason| unavailable(&reason))?;
                other.drop_history();
            }
            if number + PREFETCH_STEPS < step {
                continue;
            }
            let seen = StepViews::of(&mut other).map(Arc::new);
            if let Ok(views) = &seen {
                self.view_cache.insert(number, views.clone());
            }
            if number == step {
                wanted = Some(seen.map_err(failed)?);
            }
            if Instant::now() > deadline {
                break;
            }
        }
        wanted.ok_or_else(|| format!("Replaying to step {step} took too long."))
    }
}
