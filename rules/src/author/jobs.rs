//! Plays the battles of `rules test` on several threads, each with its own interpreter.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::engines::compare_engines;
use super::isolation::check_isolation;
use super::matchups::Matchups;
use super::play::{
    CheckedBattle, FailedBattle, FuzzPolicy, SeededRng, StepError, Strictness, opening,
};
use super::problem::BattleProblem;
use super::restored::check_restore;
use super::stats::TestStats;
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::Step;

/// Number of steps that are replayed to check that a battle does not depend on other battles.
const ISOLATION_CHECK_STEPS: usize = 60;
/// One battle in this many is replayed without views and from checkpoints.
const RESTORE_CHECK_EVERY: u64 = 7;
/// Number of battles that a thread may be ahead of the results that have been handled.
const AHEAD_MAX: usize = 16;
/// Maximum interval between two calls of the handler.
const TICK: Duration = Duration::from_secs(1);

/// The battles of one test.
pub(super) struct Jobs<'a> {
    pub(super) matchups: &'a Matchups,
    pub(super) seed: u64,
    /// Returns whether the battle with this number is beyond the end of the test.
    pub(super) is_done: &'a (dyn Fn(u64) -> bool + Sync),
    /// Returns whether a battle with this many steps is played no further, and goes on to its replays.
    pub(super) is_cut: &'a (dyn Fn(usize) -> bool + Sync),
    pub(super) strictness: Strictness,
    pub(super) stats: Mutex<TestStats>,
    /// The first misuse that has not failed its battle.
    pub(super) misuse: Mutex<Option<BattleProblem>>,
    /// The same rules in the engine to compare with.
    pub(super) other_engine: Option<&'a Pool>,
    /// What each battle that has begun is doing, and its step, by its number.
    pub(super) positions: Mutex<BTreeMap<u64, (&'static str, usize)>>,
}

impl Jobs<'_> {
    /// Deals the battles out to the pools, which cannot be used afterwards. `handle` gets the failures in the order of
    /// their numbers, so that a seed gives the same result each time. In between, it is called without one.
    pub(super) fn run<T>(
        &self,
        pools: &[Arc<Pool>],
        mut handle: impl FnMut(u64, Option<FailedBattle>) -> ControlFlow<T>,
    ) -> Option<T> {
        thread::scope(|scope| {
            let mut results = Vec::new();
            for (first, pool) in (0..).zip(pools) {
                let (sender, receiver) = sync_channel(AHEAD_MAX);
                let mut numbers =
                    (first..).step_by(pools.len()).take_while(|it| !(self.is_done)(*it));
                scope.spawn(move || {
                    numbers.all(|number| {
                        let failed = self.battle(pool, number, FuzzPolicy::step);
                        self.positions.lock().remove(&number);
                        sender.send(failed).is_ok()
                    })
                });
                results.push(receiver);
            }
            let (mut flow, mut finished) = (ControlFlow::Continue(()), 0);
            let mut turns = (0..).zip(results.iter().cycle()).peekable();
            while let Some(&(number, receiver)) = turns.peek()
                && flow.is_continue()
                && finished < pools.len()
            {
                let result = receiver.recv_timeout(TICK);
                if !matches!(result, Err(RecvTimeoutError::Timeout)) {
                    finished = if result.is_ok() { 0 } else { finished + 1 };
                    turns.next();
                }
                flow = handle(number, result.ok().flatten());
            }
            pools.iter().for_each(|pool| pool.set_deadline(Instant::now()));
            flow.break_value()
        })
    }

    /// Plays the first battle again with patient players, because a short test may have finished none by chance.
    pub(super) fn patient_battle(&self, pool: &Arc<Pool>) -> Option<FailedBattle> {
        self.battle(&pool.fresh_copy().ok()?, 0, FuzzPolicy::patient_step)
    }

    /// Plays one battle. Returns `None` if it passes.
    fn battle(
        &self,
        pool: &Arc<Pool>,
        number: u64,
        next_step: fn(&mut FuzzPolicy, &mut LocalBattle) -> Option<Step>,
    ) -> Option<FailedBattle> {
        let Self {
            matchups,
            seed,
            is_done,
            is_cut,
            strictness,
            stats,
            misuse,
            other_engine,
            positions,
        } = self;
        let set_position = |activity, step| _ = positions.lock().insert(number, (activity, step));
        let mut rng = SeededRng::new(*seed, number);
        let opening = opening(pool, matchups, &mut rng, number);
        let mut policy = FuzzPolicy::new(rng);
        let mut battle = match CheckedBattle::open(pool, &opening, *strictness) {
            Ok(battle) => battle,
            Err(failed) => return Some(*failed),
        };
        let note = |battle: &mut CheckedBattle| {
            stats.lock().record_call(battle);
            if let Some(problem) = battle.misuse.take() {
                misuse.lock().get_or_insert(problem);
            }
        };
        note(&mut battle);
        while !battle.is_over() && !is_cut(battle.local().record().steps.len()) {
            let step = next_step(&mut policy, battle.local_mut())?;
            match battle.apply(step) {
                Ok(()) => {}
                Err(StepError::FailedBattle(failed)) => return Some(*failed),
                Err(StepError::NotOffered) => return None,
            }
            note(&mut battle);
            stats.lock().steps += 1;
            set_position("played", battle.local().record().steps.len());
            if is_done(number) {
                // The time limit was reached in the middle of the battle.
                return None;
            }
        }
        stats.lock().record_end(&battle);
        stats.lock().coverage.add_searches(policy.searches);
        // Check the first battle, then exponentially fewer: with large rules the check takes seconds.
        let is_power_of_four =
            number > 1 && number.is_power_of_two() && number.trailing_zeros().is_multiple_of(2);
        let record = battle.local().record();
        let on_step = |step| set_position("replayed", step);
        if let Some(failed) =
            other_engine.and_then(|other| compare_engines([pool, other], record, on_step))
        {
            return Some(failed);
        }
        if number == 0 || is_power_of_four {
            let mut record = record.clone();
            record.steps.truncate(ISOLATION_CHECK_STEPS);
            if let Some(failed) = check_isolation(&pool.fresh_copy().ok()?, pool, &record, on_step)
            {
                return Some(failed);
            }
        }
        let check = || check_restore(pool, record, on_step);
        number.is_multiple_of(RESTORE_CHECK_EVERY).then(check).flatten()
    }
}
