//! All pools of this process, whose runners share one [`budget`].

use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::Mutex;

use super::Pool;
use crate::budget::{self, Resources, Shortage, bytes_of, measure};

/// Never held while a pool is called.
static POOLS: Mutex<Vec<Weak<Pool>>> = Mutex::new(Vec::new());

pub(super) fn register(pool: &Arc<Pool>) {
    let mut pools = POOLS.lock();
    pools.retain(|it| it.strong_count() > 0);
    pools.push(Arc::downgrade(pool));
}

fn pools() -> Vec<Arc<Pool>> {
    POOLS.lock().iter().filter_map(Weak::upgrade).collect()
}

/// Returns whether there were any.
pub(super) fn end_idle_runners() -> bool {
    pools().iter().filter(|pool| pool.end_all_idle_runners()).count() > 0
}

fn bytes_in(pool: &Pool) -> u64 {
    pool.process_ids().into_iter().filter_map(bytes_of).sum()
}

/// Returns whether a pool has several runners, or most of their memory.
pub(super) fn has_hoarder(shortage: Shortage) -> bool {
    match shortage {
        Shortage::Processes => pools().iter().any(|pool| pool.processes().len() > 1),
        Shortage::Memory => {
            let all: Vec<u64> = pools().iter().map(|pool| bytes_in(pool)).collect();
            all.iter().max().is_some_and(|most| 2 * most > all.iter().sum())
        }
    }
}

/// Sets the bounds and measures the runners. If they have too much memory, ends the idle ones, and then the largest of the
/// pool that has most. Call this periodically. Blocks briefly.
pub fn enforce_budget(bounds: Resources) {
    budget::set_bounds(bounds);
    let mut used = measure();
    if (used.bytes > bounds.bytes || used.processes > bounds.processes) && end_idle_runners() {
        used = measure();
    }
    while used.bytes > bounds.bytes {
        let Some(pool) = pools().into_iter().max_by_key(|pool| bytes_in(pool)) else { return };
        let all = pool.processes().into_iter();
        let Some(largest) = all.max_by_key(|it| it.id().and_then(bytes_of)) else { return };
        *pool.killed_at.lock() = Some(Instant::now());
        budget::note_shortage(Shortage::Memory);
        largest.discard();
        used = measure();
    }
}
