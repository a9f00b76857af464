//! Verifies the records in the background, so that corruption is also found in those that nobody reads.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use serverv2_storage::StorageError;
use tokio::time::sleep;

use super::stores::Stores;
use crate::state::records::ReadFailure;

/// Duration of one batch of verification. A shutdown waits for the current batch.
const WORK_TIME: Duration = Duration::from_millis(10);
/// Pause after each batch, which limits the share of disk and CPU time that verification uses.
const PAUSE: Duration = Duration::from_millis(40);
/// Interval between checks for new work, such as the records of an installed snapshot.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the data directory is closed. Corruption stops the node, whichever reader has found it.
pub(crate) async fn run(stores: Weak<Stores>, failure: Arc<ReadFailure>) {
    let mut pause = IDLE_INTERVAL;
    loop {
        sleep(pause).await;
        let Some(stores) = stores.upgrade() else { return };
        pause = match tokio::task::spawn_blocking(move || verify_some(&stores)).await {
            Ok(Ok(true)) => PAUSE,
            Ok(Ok(false)) => IDLE_INTERVAL,
            Ok(Err(error)) => {
                failure.report(error);
                return;
            }
            // The runtime is shutting down.
            Err(_) => return,
        };
    }
}

/// Returns whether there may be more to verify.
fn verify_some(stores: &Stores) -> Result<bool, StorageError> {
    let started = Instant::now();
    while stores.records.verify_next()? {
        if started.elapsed() >= WORK_TIME {
            return Ok(true);
        }
    }
    Ok(false)
}
