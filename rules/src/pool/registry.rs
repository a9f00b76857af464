//! All pools of this process, whose runners share one [`budget`].

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Pool;
use crate::budget::{self, Resources, bytes_of, measure};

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

/// Sets the bounds and measures the runners. If they have too much memory, ends the idle ones and then the largest. Call
/// this periodically. Blocks briefly.
pub fn enforce_budget(bounds: Resources) {
    budget::set_bounds(bounds);
    let mut used = measure();
    if (used.bytes > bounds.bytes || used.processes > bounds.processes) && end_idle_runners() {
        used = measure();
    }
    while used.bytes > bounds.bytes {
        let all = pools().into_iter().flat_map(|pool| pool.processes());
        let Some(largest) = all.max_by_key(|it| it.id().and_then(bytes_of)) else { return };
        budget::note_kill();
        largest.discard();
        used = measure();
    }
}
