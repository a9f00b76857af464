//! Replaces damaged files of the Raft log and a damaged snapshot file, from the state in memory.
//!
//! A new snapshot makes both unnecessary. The log is then purged up to the end of the damaged files, and a follower that
//! still needed them receives that snapshot. A repair needs no leader and no quorum.

use std::sync::Weak;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Raft;
use crate::disk::stores::Stores;
use crate::environment::next_poll;
use crate::log_limit::OngoingCondition;
use crate::types::TypeConfig;
use crate::types::error::StopReason;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Longest time for which a repair delays a shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(
    raft: Raft,
    stores: Weak<Stores>,
    stop: watch::Receiver<Option<StopReason>>,
) {
    let condition = OngoingCondition::new();
    while stop.borrow().is_none() {
        let Some(open) = stores.upgrade() else { return };
        let (log, snapshot) = (open.log.damage(), open.snapshot_damage());
        if log.is_some() {
            // This moves on to a new file, and removes those that are purged. A failure stops the node.
            let _ = open.log.flush_purges(Box::new(drop));
        }
        drop(open);
        match log.as_ref().map(|(error, _)| error).or(snapshot.as_ref()) {
            Some(error) => {
                if condition.occurred(error).is_some() {
                    tracing::warn!(%error, "found a damaged file; replacing it with a new snapshot");
                }
                let last = log.and_then(|(_, end)| end.checked_sub(1));
                if repair(&raft, last, snapshot.is_some()).await.is_err() {
                    return;
                }
            }
            None if condition.resolve() => {
                tracing::info!("replaced the damaged file; no data was lost");
            }
            None => {}
        }
        next_poll(CHECK_INTERVAL).await;
    }
}

/// Verifies the files from which the next start reads the state, and waits for [`run`] to replace damaged ones.
pub(crate) async fn before_shutdown(
    stores: Weak<Stores>,
    stop: watch::Receiver<Option<StopReason>>,
) {
    let Some(stores) = stores.upgrade() else { return };
    let verifying = tokio::task::spawn_blocking(move || {
        stores.find_snapshot();
        stores.verify_snapshot();
        stores.repair_small_files();
        // The next start reports a file that cannot be read.
        let _ = stores.log.verify_from(stores.snapshots.position() + 1);
        stores
    });
    let Ok(stores) = verifying.await else { return };
    let replacing = async {
        while stop.borrow().is_none()
            && (stores.snapshot_damage().is_some() || stores.log.damage().is_some())
        {
            sleep(CHECK_INTERVAL).await;
        }
    };
    // Otherwise the next start reports the damage.
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, replacing).await;
}

/// Takes the next step. `last` is the last entry in a damaged file, which may not be committed yet.
async fn repair(
    raft: &Raft,
    last: Option<u64>,
    is_snapshot_damaged: bool,
) -> Result<(), Fatal<TypeConfig>> {
    let [applied, covered] = {
        let receiver = raft.metrics();
        let metrics = receiver.borrow_watched();
        [metrics.last_applied, metrics.snapshot].map(|at| at.map(|at| at.index))
    };
    if is_snapshot_damaged || covered < last.min(applied) {
        // Ignored while a snapshot is being built.
        raft.trigger().snapshot().await
    } else if let Some(index) = last.min(covered) {
        raft.trigger().purge_log(index).await
    } else {
        Ok(())
    }
}
