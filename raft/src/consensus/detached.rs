//! Runs openraft calls to completion, so that they are never cancelled.

use std::future::Future;

/// Spawns a call on the consensus runtime, so that it completes even if the caller stops waiting. Returns `None` if it
/// panicked or the runtime is shutting down.
///
/// A call made just as openraft's core task ends joins that task on behalf of all other callers. If that call is
/// dropped, the task's end is never recorded, and every later call panics, from the second on because of a poisoned
/// lock (`RaftInner::join_core_task` in openraft 0.10.0-alpha.37).
pub(crate) async fn run_detached<T: Send + 'static>(
    call: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    tokio::spawn(call).await.ok()
}
