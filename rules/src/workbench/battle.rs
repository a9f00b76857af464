//! The workbench's battle. It keeps its steps when the rules change, and replays them with the new rules.

use std::fmt::Display;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::chance::Chance;
use super::live::{Live, Move, OVER, Setup};
use super::scene::{Sight, Step, Stopped, Trouble};
use super::sights::Sights;
use crate::bundle::Bundle;
use crate::call::Fault;
use crate::pool::Pool;
use crate::record::Moment;

/// Time limit for a replay, because the page is waiting. The battle stops at the step that it has reached.
const AGAIN_MAX: Duration = Duration::from_secs(10);
/// Time limit for playing random steps. The page requests more if needed.
const RANDOM_MAX: Duration = Duration::from_secs(2);
/// Maximum number of attempts to replay a battle up to its failure. One retry is enough unless the rules are
/// non-deterministic.
const TRIES: u32 = 3;
/// Number of steps before and after the requested one whose views are also cached, since they are likely to be
/// requested next.
const AROUND: usize = 16;

/// Error message for a stuck battle, which throws no exception.
const STUCK: &str = "Neither player has a choice, but the battle has not ended";
/// Error message for an action on a battle that failed to start.
const NO_BATTLE: &str = "There is no battle: it failed to start.";

/// A battle whose steps can be undone, and replayed with other rules.
pub(super) struct Battle {
    pub(super) pool: Arc<Pool>,
    pub(super) setup: Setup,
    /// The moves that have been played.
    moves: Vec<Move>,
    /// The moves that the current rules did not allow, kept for the next version.
    later: Vec<Move>,
    /// `None` if the battle failed to start.
    live: Option<Live>,
    sights: Sights,
    pub(super) fault: Option<Trouble>,
    pub(super) stopped: Option<Stopped>,
}

impl Battle {
    /// Starts a battle, or records why it cannot start.
    pub(super) fn begin(pool: Arc<Pool>, setup: Setup) -> Self {
        Self::replay(pool, setup, Vec::new())
    }

    /// Replays the battle with other rules, as far as they allow.
    pub(super) fn by(self, pool: Arc<Pool>) -> Self {
        let setup = self.setup.by(&pool);
        Self::replay(pool, setup, [self.moves, self.later].concat())
    }

    fn replay(pool: Arc<Pool>, setup: Setup, all: Vec<Move>) -> Self {
        let (moves, later, live) = (Vec::new(), Vec::new(), None);
        let (sights, fault, stopped) = (Sights::default(), None, None);
        let mut battle = Self { pool, setup, moves, later, live, sights, fault, stopped };
        battle.play(all);
        battle.look();
        battle
    }

    /// Returns whether the battle uses these rules and has neither failed nor stopped.
    pub(super) fn is_fine_by(&self, bundle: &Arc<Bundle>) -> bool {
        self.fault.is_none() && self.stopped.is_none() && self.pool.bundle() == bundle
    }

    /// Returns the steps so far, including the start. Empty if the battle failed to start.
    pub(super) fn steps(&self) -> &[Arc<Step>] {
        self.live.as_ref().map_or(&[], |live| &live.steps)
    }

    /// Advances the battle through `all`, of which the moves already played must be a prefix.
    fn play(&mut self, mut all: Vec<Move>) {
        (self.fault, self.stopped) = (None, None);
        let mut possible = all.len();
        for _ in 0..TRIES {
            let live = self.live.take().map_or_else(|| Live::begin(&self.pool, &self.setup), Ok);
            let taken = match live {
                Ok(live) => self.go_on(live, &all[..possible]),
                Err(fault) => {
                    self.fault = Some(Trouble::of(fault, self.pool.bundle(), Some(0)));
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
        self.later = all.split_off(possible);
        self.moves = all;
        self.sights.forget_after(possible);
    }

    /// Plays the remaining moves and returns the total number played. After an error in the rules, the live battle is
    /// dropped.
    fn go_on(&mut self, mut live: Live, all: &[Move]) -> usize {
        let until = Instant::now() + AGAIN_MAX;
        let mut taken = live.steps.len() - 1;
        while let Some(step) = all.get(taken) {
            let is_late = Instant::now() > until;
            let allowed = if is_late {
                Err("The replay took too long.".into())
            } else {
                live.allows(step)
            };
            let number = taken + 1;
            match allowed.map(|choice| live.take(step, choice)) {
                Ok(Ok(())) => taken = number,
                Ok(Err(fault)) => {
                    self.fault = Some(Trouble::of(fault, self.pool.bundle(), Some(number)));
                    return taken;
                }
                Err(why) => {
                    let choice = step.choice.clone().unwrap_or_default();
                    self.stopped = Some(Stopped { step: number, seat: step.seat, choice, why });
                    break;
                }
            }
        }
        self.live = Some(live);
        taken
    }

    /// Plays a choice or, with `None`, a timeout. A rejected move changes nothing.
    pub(super) fn take(
        &mut self,
        seat: usize,
        choice: Option<Json>,
        at: u64,
    ) -> Result<(), String> {
        self.step(seat, choice, at)?;
        self.look();
        Ok(())
    }

    fn step(&mut self, seat: usize, choice: Option<Json>, at: u64) -> Result<(), String> {
        let Some(live) = &self.live else { return Err(NO_BATTLE.into()) };
        let last = self.moves.last().map_or(self.setup.start, |step| step.moment);
        let moment = Moment { draw: last.draw + 1, at: at.max(last.at) };
        let step = Move { moment, seat, choice };
        live.allows(&step)?;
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
        chance: &mut Chance,
    ) -> Result<(), String> {
        let until = Instant::now() + RANDOM_MAX;
        for taken in 0..steps {
            let chosen =
                self.choice_by(chance).and_then(|(seat, choice)| self.step(seat, Some(choice), at));
            match chosen {
                Err(why) if taken == 0 => return Err(why),
                Err(_) => break,
                Ok(()) if self.fault.is_some() || Instant::now() > until => break,
                Ok(()) => {}
            }
        }
        self.look();
        Ok(())
    }

    fn choice_by(&self, chance: &mut Chance) -> Result<(usize, Json), String> {
        let live = self.live.as_ref().ok_or(NO_BATTLE)?;
        if live.end.is_some() {
            return Err(OVER.into());
        }
        let asked =
            (0..).zip(&live.offers).filter(|(_, offers)| !offers.is_empty()).collect::<Vec<_>>();
        let (seat, offers) = chance.one_of(&asked).ok_or("Neither player has a choice now.")?;
        let choice = chance.one_of(offers).map(|choice| serde_json::from_str(choice.get()));
        Ok((*seat, choice.and_then(Result::ok).unwrap_or_default()))
    }

    /// Undoes this step and all later ones.
    pub(super) fn back(&mut self, step: usize) -> Result<(), String> {
        let kept =
            step.checked_sub(1).ok_or("The start cannot be undone: start a new battle.")?;
        if self.live.is_none() {
            return Err(NO_BATTLE.into());
        }
        let mut all = mem::take(&mut self.moves);
        if kept < all.len() {
            all.truncate(kept);
            self.live = None;
        }
        self.play(all);
        self.look();
        Ok(())
    }

    /// Computes and caches the current views, and records any problem with the current state. An earlier error takes
    /// precedence.
    fn look(&mut self) {
        let Some(live) = &mut self.live else { return };
        let last = self.moves.len();
        let is_stuck = live.end.is_none() && live.offers.iter().all(Vec::is_empty);
        match live.look() {
            Ok(sight) => self.sights.keep(last, Arc::new(sight)),
            Err(fault) => {
                let trouble = || Trouble::of(fault, self.pool.bundle(), Some(last));
                self.fault.get_or_insert_with(trouble);
            }
        }
        if is_stuck {
            self.fault.get_or_insert_with(|| Trouble::said(STUCK.into(), Some(last)));
        }
    }

    /// Returns the current views, or only the result if the rules failed to compute them.
    pub(super) fn sight(&self) -> Arc<Sight> {
        let end = self.live.as_ref().and_then(|live| live.end.clone());
        let unseen = || Arc::new(Sight { end, ..Sight::default() });
        self.sights.get(self.moves.len()).unwrap_or_else(unseen)
    }

    /// Returns the views after this step. On a cache miss, replays a copy of the battle, so this one is unchanged.
    pub(super) fn moment(&mut self, step: usize) -> Result<Arc<Sight>, String> {
        if let Some(known) = self.sights.get(step) {
            return Ok(known);
        }
        if self.live.is_none() || step > self.moves.len() {
            return Err(format!("There is no step {step}."));
        }
        let until = Instant::now() + AGAIN_MAX;
        let unseen = |why: &dyn Display| format!("Step {step} cannot be shown. {why}");
        let failed = |fault: Fault| unseen(&fault);
        let mut other = Live::begin(&self.pool, &self.setup).map_err(failed)?;
        let mut wanted = None;
        for number in 0..=self.moves.len().min(step + AROUND) {
            if let Some(taken) = number.checked_sub(1).and_then(|before| self.moves.get(before)) {
                let choice = other.allows(taken).map_err(|why| unseen(&why))?;
                other.take(taken, choice).map_err(failed)?;
            }
            if number + AROUND < step {
                continue;
            }
            let seen = other.look().map(Arc::new);
            if let Ok(sight) = &seen {
                self.sights.keep(number, sight.clone());
            }
            if number == step {
                wanted = Some(seen.map_err(failed)?);
            }
            if Instant::now() > until {
                break;
            }
        }
        wanted.ok_or_else(|| format!("Replaying to step {step} took too long."))
    }
}
