//! Process-wide counters of the resources that rules use, for metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_platform::process::Memory;

static CALLS: AtomicU64 = AtomicU64::new(0);
static CPU_MICROS: AtomicU64 = AtomicU64::new(0);
static RESTARTS: AtomicU64 = AtomicU64::new(0);
/// Process ids of the runners: the child processes that run the rules.
static PROCESSES: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// The counters of each pack, by its id. Its versions share them.
static PACKS: Mutex<BTreeMap<String, Arc<Mutex<PackUsage>>>> = Mutex::new(BTreeMap::new());
/// Number of packs from which those without a pool are forgotten.
const PACKS_MAX: usize = 1_024;

/// What the versions of one pack have done in this process.
#[derive(Clone, Copy, Debug, Default)]
pub struct PackUsage {
    /// CPU time of their calls.
    pub cpu: Duration,
    /// Battles that have ended because the rules failed.
    pub failed_battles: u64,
}

pub(crate) fn of_pack(id: &str) -> Arc<Mutex<PackUsage>> {
    let mut packs = PACKS.lock();
    if packs.len() >= PACKS_MAX {
        packs.retain(|_, it| Arc::strong_count(it) > 1);
    }
    packs.entry(id.to_owned()).or_default().clone()
}

/// Reads the counters of each pack, by its id.
pub fn usage_by_pack() -> Vec<(String, PackUsage)> {
    PACKS.lock().iter().map(|(id, it)| (id.clone(), *it.lock())).collect()
}

/// Resources used by all rules of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Calls completed so far, including replayed ones.
    pub calls: u64,
    /// CPU time of those calls.
    pub cpu: Duration,
    /// Runner processes that exist now.
    pub processes: u64,
    /// Their resident memory.
    pub resident_bytes: u64,
    /// Runners lost so far because they died, hung or ran out of memory.
    pub restarts: u64,
}

/// Reads the counters. Never waits for a runner.
pub fn usage() -> Usage {
    let processes = PROCESSES.lock().clone();
    Usage {
        calls: CALLS.load(Ordering::Relaxed),
        cpu: Duration::from_micros(CPU_MICROS.load(Ordering::Relaxed)),
        processes: processes.len() as u64,
        resident_bytes: processes.iter().filter_map(|id| Some(Memory::of(*id)?.resident)).sum(),
        restarts: RESTARTS.load(Ordering::Relaxed),
    }
}

pub(crate) fn count_call(cpu: Duration) {
    CALLS.fetch_add(1, Ordering::Relaxed);
    CPU_MICROS.fetch_add(cpu.as_micros().try_into().unwrap_or(0), Ordering::Relaxed);
}

pub(crate) fn count_restart() {
    RESTARTS.fetch_add(1, Ordering::Relaxed);
}

pub(crate) fn process_ids() -> BTreeSet<u32> {
    PROCESSES.lock().clone()
}

pub(crate) fn add_process(id: u32) {
    PROCESSES.lock().insert(id);
}

pub(crate) fn remove_process(id: u32) {
    PROCESSES.lock().remove(&id);
}
