//! The bounds on the number and the memory of the runners of all pools. There are none until
//! [`crate::enforce_budget`] is called.
//!
//! At a bound, idle runners end first. If that is not enough, a battle that needs a new runner gets
//! [`RulesError::RunnerLost`], which is this node's trouble and no failure of the rules.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_platform::process::Memory;
use serverv2_platform::tasks;

use crate::call::RulesError;

/// This fraction of each bound is reserved for calls that are repeated alone, and for the growth of running battles.
const RESERVE_DIVISOR: u64 = 8;
/// The threads that a new runner is assumed to need. One in Node.js has seven, and another while it ends a call.
const THREADS_PER_RUNNER: u64 = 8;
/// Time for which a shortage is reported. After a runner was ended for its memory, its pool starts none for as long, so that
/// its battles move to other nodes.
pub(crate) const SHORTAGE_PERIOD: Duration = Duration::from_secs(2);

/// Never held while a pool is called.
static BUDGET: Mutex<Budget> = Mutex::new(Budget {
    bounds: Resources { processes: u64::MAX, bytes: u64::MAX },
    used: Resources { processes: 0, bytes: 0 },
    shortage: None,
});

/// An amount of what runners use.
#[derive(Clone, Copy, Debug)]
pub struct Resources {
    /// Runners, including those that are starting.
    pub processes: u64,
    /// Their resident memory, without the executables, which they share.
    pub bytes: u64,
}

/// The bound that has been reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// The number of runners.
    #[error("RULES_PROCESSES_MAX")]
    Processes,
    /// Their memory.
    #[error("RULES_MEMORY_MIB_MAX")]
    Memory,
}

impl From<Shortage> for RulesError {
    fn from(shortage: Shortage) -> Self {
        Self::RunnerLost(format!("cannot start, because this node has reached {shortage}"))
    }
}

struct Budget {
    bounds: Resources,
    used: Resources,
    shortage: Option<(Shortage, Instant)>,
}

/// Counts as one runner until it is dropped.
pub(crate) struct Permit(());

impl Drop for Permit {
    fn drop(&mut self) {
        BUDGET.lock().used.processes -= 1;
    }
}

impl Permit {
    /// Returns a permit whatever the bounds are.
    pub(crate) fn regardless() -> Self {
        BUDGET.lock().used.processes += 1;
        Self(())
    }

    /// Returns a permit if there is room now.
    pub(crate) fn if_free(may_use_reserve: bool) -> Result<Self, Shortage> {
        let usable =
            |bound: u64| bound - if may_use_reserve { 0 } else { bound.div_ceil(RESERVE_DIVISOR) };
        let mut budget = BUDGET.lock();
        if budget.used.bytes >= usable(budget.bounds.bytes) {
            return Err(Shortage::Memory);
        }
        if budget.used.processes >= usable(budget.bounds.processes) {
            return Err(Shortage::Processes);
        }
        budget.used.processes += 1;
        Ok(Self(()))
    }

    /// Like [`Self::if_free`], but ends the idle runners if necessary.
    pub(crate) fn acquire(
        may_use_reserve: bool,
        end_idle_runners: fn() -> bool,
    ) -> Result<Self, Shortage> {
        Self::if_free(may_use_reserve).or_else(|_| {
            if end_idle_runners() {
                measure();
            }
            Self::if_free(may_use_reserve)
        })
    }
}

pub(crate) fn bytes_of(process: u32) -> Option<u64> {
    Memory::of(process).map(|it| it.anonymous.unwrap_or(it.resident))
}

pub(crate) fn measure() -> Resources {
    let bytes = crate::usage::process_ids().into_iter().filter_map(bytes_of).sum();
    let used = &mut BUDGET.lock().used;
    used.bytes = bytes;
    *used
}

/// Sets the bounds. That on the runners is lowered to what the limit on processes and threads leaves room for.
pub(crate) fn set_bounds(mut bounds: Resources) {
    if let Some(tasks) = tasks::limit() {
        // The reserve is for the threads of this process.
        let room = tasks.free.saturating_sub(tasks.max / RESERVE_DIVISOR) / THREADS_PER_RUNNER;
        let running = crate::usage::process_ids().len() as u64;
        // With fewer than two, all would be reserved.
        bounds.processes = bounds.processes.min((running + room).max(2));
    }
    BUDGET.lock().bounds = bounds;
}

/// Returns whether a process that has just ended may have been refused a thread.
pub(crate) fn are_threads_scarce() -> bool {
    tasks::limit().is_some_and(|it| it.free < 2 * THREADS_PER_RUNNER)
}

/// Notes that a battle has lost its runner, or got none.
pub(crate) fn note_shortage(shortage: Shortage) {
    BUDGET.lock().shortage = Some((shortage, Instant::now()));
}

/// Returns whether the rest of the memory is needed for the growth of running battles.
pub fn is_memory_scarce() -> bool {
    let budget = BUDGET.lock();
    budget.used.bytes >= budget.bounds.bytes / 4 * 3
}

/// Returns the bound because of which a battle has just lost its runner, or got none.
pub fn shortage() -> Option<Shortage> {
    BUDGET.lock().shortage.filter(|(_, at)| at.elapsed() < SHORTAGE_PERIOD).map(|(it, _)| it)
}
