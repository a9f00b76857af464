//! Background work on the data directory: merges the records, and verifies all files, so that corruption is also found
//! in those that nobody reads.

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
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// Interval at which one file of the Raft log is verified.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which the snapshot's file is verified.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(60);
/// Delay before a failed merge is tried again.
const MERGE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Starts the tasks, which run until the data directory is closed. Corrupt records stop the node, whichever reader has
/// found them. Other damage is left to `consensus/repair.rs`.
pub(crate) fn spawn(stores: &Weak<Stores>, failure: &Arc<ReadFailure>) {
    let tasks: [(Duration, Work); 4] = [
        (IDLE_INTERVAL, merge_records),
        (2 * IDLE_INTERVAL, verify_state),
        (LOG_INTERVAL, verify_log),
        (SNAPSHOT_INTERVAL, |stores| {
            stores.verify_snapshot();
            Ok(None)
        }),
    ];
    for (interval, work) in tasks.into_iter().filter(|_| stores.strong_count() > 0) {
        tokio::spawn(repeat(Weak::clone(stores), Arc::clone(failure), interval, work));
    }
}

/// Does a little blocking work. Returns the pause after it, if that differs from the usual interval.
type Work = fn(&Stores) -> Result<Option<Duration>, StorageError>;

async fn repeat(stores: Weak<Stores>, failure: Arc<ReadFailure>, interval: Duration, work: Work) {
    let mut pause = interval;
    loop {
        sleep(pause).await;
        let Some(stores) = stores.upgrade() else { return };
        pause = match tokio::task::spawn_blocking(move || work(&stores)).await {
            Ok(Ok(pause)) => pause.unwrap_or(interval),
            Ok(Err(error)) => return failure.report(error),
            // The runtime is shutting down.
            Err(_) => return,
        };
    }
}

/// Takes one step of a merge, and then pauses for as long as it took.
fn merge_records(stores: &Stores) -> Result<Option<Duration>, StorageError> {
    let started = Instant::now();
    match stores.records.merge_next() {
        Ok(has_merged) => Ok(has_merged.then(|| started.elapsed())),
        Err(error) if stores.records.failed().is_some() => Err(error),
        Err(error) => {
            crate::log_limited!(warn, ""; %error, "failed to merge the records' files; retrying");
            Ok(Some(MERGE_RETRY_DELAY))
        }
    }
}

fn verify_state(stores: &Stores) -> Result<Option<Duration>, StorageError> {
    stores.find_snapshot();
    let started = Instant::now();
    while stores.records.verify_next()? {
        if started.elapsed() >= WORK_TIME {
            return Ok(Some(PAUSE));
        }
    }
    Ok(None)
}

fn verify_log(stores: &Stores) -> Result<Option<Duration>, StorageError> {
    if let Some(path) = stores.records.active().removed_table() {
        let path = path.display();
        crate::log_limited!(warn, ""; %path, "a file of the records has been removed; take a backup before this node stops");
    }
    stores.repair_small_files();
    if let Err(error) = stores.log.verify_next() {
        super::log::log_unreadable(&error);
    }
    Ok(None)
}
