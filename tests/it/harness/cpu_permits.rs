//! Limits how many CPU-heavy tests run at once, so that they do not observe a server that is starved of CPU.

use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum number of concurrent CPU-heavy tests. The other tests mostly wait.
const CONCURRENT_MAX: usize = 2;

static PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_MAX);

/// Waits for a permit to run a CPU-heavy test. It lasts until it is dropped.
pub(crate) async fn cpu_permit() -> SemaphorePermit<'static> {
    PERMITS.acquire().await.expect("the semaphore is never closed")
}
