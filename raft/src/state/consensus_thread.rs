//! Keeps the threads that send and answer heartbeats and votes from waiting for the replicated state.
//!
//! The state's lock is held while records are read from disk and while the state is copied. These threads therefore use
//! the [`Roster`](super::Roster) instead. Builds with debug assertions, which all tests use, panic if one does not.

use std::cell::Cell;

thread_local! {
    static IS_CONSENSUS_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// Marks the current thread as a worker of the consensus runtime.
pub(crate) fn mark() {
    IS_CONSENSUS_THREAD.set(true);
}

/// Declares that the caller may wait for the disk or for the state's lock.
#[track_caller]
pub(crate) fn assert_may_block() {
    debug_assert!(!IS_CONSENSUS_THREAD.get(), "this could block a consensus thread");
}
