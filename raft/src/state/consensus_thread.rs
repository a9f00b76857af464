//! Keeps the threads that send and answer heartbeats and votes from waiting for the replicated state.
//!
//! The state's lock is held while records are read from disk. These threads therefore use
//! the [`Roster`](super::Roster) instead. Builds with debug assertions, which all tests use, panic if one does not.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Runtime};

/// Up to this number of cores, openraft's dedicated runtime has one thread instead of two. Two threads wake each other for
/// nearly every message, which only pays if the sockets and the rules leave them a core each.
const ONE_WORKER_CORES_MAX: f64 = 2.0;

thread_local! {
    static IS_CONSENSUS_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// Builds the consensus runtime.
pub(crate) fn runtime() -> std::io::Result<Runtime> {
    let workers = if serverv2_platform::cores() > ONE_WORKER_CORES_MAX { 2 } else { 1 };
    // The workers start first. All later threads belong to the blocking pool.
    let started = AtomicUsize::new(0);
    let name = move || match started.fetch_add(1, Ordering::Relaxed) < workers {
        true => "raft".to_owned(),
        false => "storage".to_owned(),
    };
    Builder::new_multi_thread()
        .worker_threads(workers)
        .thread_name_fn(name)
        // Only workers park. The blocking pool's threads may block.
        .on_thread_park(|| IS_CONSENSUS_THREAD.set(true))
        .enable_all()
        .build()
}

/// Declares that the caller may wait for the disk or for the state's lock.
#[track_caller]
pub(crate) fn assert_may_block() {
    debug_assert!(!IS_CONSENSUS_THREAD.get(), "this could block a consensus thread");
}
