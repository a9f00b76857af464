//! The memory that request bodies may take while they are read.

use std::sync::Arc;

use tokio::sync::Semaphore;

/// Memory budget for all bodies being read, in addition to each body's free allowance.
pub const BODIES_KIB_MAX: usize = 128 * 1024;
/// Number of bodies decompressed concurrently. Each needs a window of up to 16 MiB.
const DECOMPRESS_CONCURRENCY: usize = 2;

/// The shared limits for bodies that are being read.
pub struct BodyBudget {
    pub(crate) kib: Arc<Semaphore>,
    pub(crate) decompressing: Arc<Semaphore>,
}

impl Default for BodyBudget {
    fn default() -> Self {
        let kib = Arc::new(Semaphore::new(BODIES_KIB_MAX));
        Self { kib, decompressing: Arc::new(Semaphore::new(DECOMPRESS_CONCURRENCY)) }
    }
}
