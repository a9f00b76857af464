//! Runs the calls into scripted rules that belong to no battle, such as `checkTeam`, on blocking threads. Each pack gets only a
//! few of those, so rules that loop leave the others to the rest of the node.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::PackRef;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Maximum number of calls that run at once for one pack.
pub const CALLS_PER_PACK_MAX: usize = 8;
/// Time for which the check of a team or of options waits for its turn.
pub const CHECK_WAIT_MAX: Duration = Duration::from_secs(2);

/// The permits of each pack that has a running or waiting call.
#[derive(Default)]
pub(crate) struct RulesCalls(Mutex<BTreeMap<PackRef, Weak<Semaphore>>>);

impl RulesCalls {
    /// Runs a call that blocks. Returns `None` if its turn has not come after `wait`, or if it panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        pack: &PackRef,
        wait: Duration,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = timeout(wait, self.permits(pack).acquire_owned()).await.ok()?.ok()?;
        // The thread keeps the permit, because it goes on if the request is dropped.
        let running = spawn_blocking(move || {
            let _permit = permit;
            call()
        });
        running.await.ok()
    }

    fn permits(&self, pack: &PackRef) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        all.get(pack).and_then(Weak::upgrade).unwrap_or_else(|| {
            let permits = Arc::new(Semaphore::new(CALLS_PER_PACK_MAX));
            all.retain(|_, it| it.strong_count() > 0);
            all.insert(pack.clone(), Arc::downgrade(&permits));
            permits
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use serverv2_machine::Digest;

    use super::*;

    #[test]
    fn stuck_calls_of_one_pack_leave_threads_for_another() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime =
            runtime.enable_time().max_blocking_threads(CALLS_PER_PACK_MAX + 1).build().unwrap();
        let [stuck, other] =
            [1, 2].map(|it| PackRef { engine: "js".into(), digest: Digest([it; 32]) });
        let (calls, end_of_loop) = (RulesCalls::default(), Arc::new(Mutex::new(())));
        let looping = end_of_loop.lock();
        let _context = runtime.enter();
        for _ in 0..2 * CALLS_PER_PACK_MAX {
            let end = end_of_loop.clone();
            // The request is dropped, as when its client disconnects.
            let _ = calls.run(&stuck, Duration::MAX, move || drop(end.lock())).now_or_never();
        }
        let call = |pack, wait| {
            runtime.block_on(timeout(Duration::from_secs(30), calls.run(pack, wait, || 7)))
        };
        assert_eq!(call(&stuck, Duration::ZERO), Ok(None));
        assert_eq!(call(&other, Duration::ZERO), Ok(Some(7)));
        drop(looping);
        assert_eq!(call(&stuck, Duration::MAX), Ok(Some(7)));
    }
}
