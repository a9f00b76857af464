//! The workbench's battle. It keeps its steps when the rules change, and replays them with the new rules.

use std::fmt::Display;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::live::{BattleSetup, LiveBattle, Move, OVER};
use super::rng::WorkbenchRng;
use super::scene::{SceneError, SceneStep, StepViews, StoppedStep};
use super::view_cache::ViewCache;
use crate::bundle::Bundle;
use crate::call::RulesError;
use crate::form::{is_form, is_optional, is_prompted};
use crate::pool::Pool;
use crate::record::StepTime;

/// Time limit for a replay, because the page is waiting. The battle stops at the step that it has reached.
const REPLAY_TIME_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for playing random steps. The page requests more if needed.
const RANDOM_TIME_LIMIT: Duration = Duration::from_secs(2);
/// Maximum number of attempts to replay a battle up to its failure. One retry is enough unless the rules are
/// non-deterministic.
const ATTEMPTS_MAX: u32 = 3;
/// Number of steps before and after the requested one whose views are also cached, since they are likely to be
/// requested next.
const PREFETCH_STEPS: usize = 16;

/// Error message for a stuck battle, which throws no exception.
const STUCK: &str = "Neither player has a choice, but the battle has not ended";
/// Error message for an action on a battle that failed to start.
const NO_BATTLE: &str = "There is no battle: it failed to start.";

/// A battle whose steps can be undone, and replayed with other rules.
pub(super) struct WorkbenchBattle {
    pub(super) pool: Arc<Pool>,
    pub(super) setup: BattleSetup,
    /// The moves that have been played.
    moves: Vec<Move>,
    /// The moves that the current rules did not allow, kept for the next version.
    pending: Vec<Move>,
    /// `None` if the battle failed to start.
    live: Option<LiveBattle>,
    view_cache: ViewCache,
    pub(super) error: Option<SceneError>,
    pub(super) stopped: Option<StoppedStep>,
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

    fn replay(pool: Arc<Pool>, setup: BattleSetup, all: Vec<Move>) -> Self {
        let (moves, pending, live) = (Vec::new(), Vec::new(), None);
        let (view_cache, error, stopped) = (ViewCache::default(), None, None);
        let mut battle = Self { pool, setup, moves, pending, live, view_cache, error, stopped };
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
        self.live.as_ref().map_or(&[], |live| &live.steps)
    }

    /// Advances the battle through `all`, of which the moves already played must be a prefix.
    fn play(&mut self, mut all: Vec<Move>) {
        (self.error, self.stopped) = (None, None);
        let mut possible = all.len();
        for _ in 0..ATTEMPTS_MAX {
            let live =
                self.live.take().map_or_else(|| LiveBattle::start(&self.pool, &self.setup), Ok);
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

    /// Plays the remaining moves and returns the total number played. After an error in the rules, the live battle is
    /// dropped.
    fn advance(&mut self, mut live: LiveBattle, all: &[Move]) -> usize {
        let deadline = Instant::now() + REPLAY_TIME_LIMIT;
        let mut taken = live.steps.len() - 1;
        while let Some(step) = all.get(taken) {
            let is_late = Instant::now() > deadline;
            let allowed = if is_late {
                Err("The replay took too long.".into())
            } else {
                live.check_move(step)
            };
            let number = taken + 1;
            match allowed.map(|choice| live.apply(step, choice)) {
                Ok(Ok(())) => taken = number,
                Ok(Err(error)) => {
                    self.error =
                        Some(SceneError::from_rules_error(error, self.pool.bundle(), Some(number)));
                    return taken;
                }
                Err(reason) => {
                    let choice = step.choice.clone().unwrap_or_default();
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
        let Some(live) = &mut self.live else { return Err(NO_BATTLE.into()) };
        let last = self.moves.last().map_or(self.setup.start, |step| step.moment);
        let moment = StepTime { draw: last.draw + 1, at: at.max(last.at) };
        let step = Move { moment, seat, choice };
        live.check_move(&step)?;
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
        if live.end.is_some() {
            return Err(OVER.into());
        }
        let active_seats =
            (0..).zip(&live.offers).filter(|(_, offers)| is_prompted(offers)).collect::<Vec<_>>();
        let (seat, offers) = rng.pick(&active_seats).ok_or("Neither player has a choice now.")?;
        let moves: Vec<_> = offers.iter().filter(|offer| !is_optional(offer.get())).collect();
        let (seat, offer) = (*seat, rng.pick(&moves).map_or("null", |offer| offer.get()));
        if !is_form(offer) {
            return Ok((seat, Some(serde_json::from_str(offer).unwrap_or_default())));
        }
        let [a, b, c, d, ..] = rng.seed();
        let draw = u32::from_le_bytes([a, b, c, d]);
        let found = live
            .query_forms(seat, |rules, forms, context| rules.random_value(forms, draw, context));
        let found = found.transpose().map_err(|error| format!("suggest() failed: {error}"))?;
        Ok((seat, found.flatten()))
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

    /// Computes and caches the current views, and records any problem with the current state. An earlier error takes
    /// precedence.
    fn refresh_views(&mut self) {
        let Some(live) = &mut self.live else { return };
        let last = self.moves.len();
        let is_stuck = live.end.is_none() && live.offers.iter().all(Vec::is_empty);
        match live.compute_views() {
            Ok(views) => self.view_cache.insert(last, Arc::new(views)),
            Err(error) => {
                let to_scene_error =
                    || SceneError::from_rules_error(error, self.pool.bundle(), Some(last));
                self.error.get_or_insert_with(to_scene_error);
            }
        }
        if is_stuck {
            self.error.get_or_insert_with(|| SceneError::from_message(STUCK.into(), Some(last)));
        }
    }

    /// Returns the current views, or only the result if the rules failed to compute them.
    pub(super) fn views(&self) -> Arc<StepViews> {
        let end = self.live.as_ref().and_then(|live| live.end.clone());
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
        let mut other = LiveBattle::start(&self.pool, &self.setup).map_err(failed)?;
        let mut wanted = None;
        for number in 0..=self.moves.len().min(step + PREFETCH_STEPS) {
            if let Some(taken) = number.checked_sub(1).and_then(|before| self.moves.get(before)) {
                let choice = other.check_move(taken).map_err(|reason| unavailable(&reason))?;
                other.apply(taken, choice).map_err(failed)?;
            }
            if number + PREFETCH_STEPS < step {
                continue;
            }
            let seen = other.compute_views().map(Arc::new);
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
