//! Limits how many CPU-heavy tests run at once, so that they do not observe a server that is starved of CPU.

use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum number of concurrent CPU-heavy tests. The other tests mostly wait.
const AT_ONCE: usize = 2;

static TURNS: Semaphore = Semaphore::const_new(AT_ONCE);

/// Waits for a permit to run a CPU-heavy test. It lasts until it is dropped.
pub(crate) async fn turn() -> SemaphorePermit<'static> {
    TURNS.acquire().await.expect("the semaphore is never closed")
}
