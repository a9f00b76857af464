//! Schedules snapshots: after a number of entries, when enough records have changed, and before a shutdown.
//!
//! Building a snapshot purges the Raft log before it. A leader therefore postpones it while another node receives a
//! snapshot and the entries after it. If those entries were purged, that node would need another snapshot, and a node
//! that is slower than the log grows would never catch up. The delay is bounded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::Raft;
use crate::environment;
use crate::state::SharedState;
use crate::state::records::SMALL_LAYER_BYTES;
use crate::types::LogId;
use crate::types::error::StopReason;

/// Minimum and maximum interval between checks for a due snapshot.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest time that a shutdown waits for its snapshot.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time for which a snapshot is postponed while a node is receiving one.
const SENDING_MAX: Duration = Duration::from_secs(600);
/// Maximum additional time for that node to catch up with the Raft log.
const CATCHING_UP_MAX: Duration = Duration::from_secs(60);
/// Once the Raft log has grown by this multiple of the snapshot interval, memory is at risk and snapshots are no longer
/// postponed.
const POSTPONE_FACTOR_MAX: u64 = 100;

/// The nodes that are receiving a snapshot from this node, or are catching up after one.
#[derive(Default)]
pub(crate) struct SnapshotReceivers(Mutex<BTreeMap<u64, Instant>>);

impl SnapshotReceivers {
    /// Records that a transfer to this node has started.
    pub(crate) fn on_started(&self, node: u64) {
        self.0.lock().insert(node, environment::now() + SENDING_MAX);
    }

    /// Records that the node has received the snapshot.
    pub(crate) fn on_received(&self, node: u64) {
        self.0.lock().insert(node, environment::now() + CATCHING_UP_MAX);
    }

    /// Records that the transfer failed.
    pub(crate) fn on_failed(&self, node: u64) {
        self.0.lock().remove(&node);
    }

    /// Returns whether any receiver still needs entries that a purge would remove. `progress` is each node's
    /// replication progress, or `None` if this node is not the leader.
    fn need_log(
        &self,
        progress: Option<&BTreeMap<u64, Option<LogId>>>,
        last: u64,
        max_lag: u64,
        now: Instant,
    ) -> bool {
        let mut receivers = self.0.lock();
        let Some(progress) = progress else {
            receivers.clear();
            return false;
        };
        receivers.retain(|node, until| {
            let known = progress.get(node).copied().flatten().map_or(0, |known| known.index);
            now < *until && known.saturating_add(max_lag) < last
        });
        !receivers.is_empty()
    }
}

/// Takes a snapshot if many records have changed. The next start would otherwise replay those changes, and first verify
/// every range of records that they touch. A failure or a timeout only makes that start slower.
pub(crate) async fn snapshot_before_shutdown(raft: &Raft, shared_state: &SharedState) {
    let (changed_bytes, applied) = {
        let state = shared_state.read();
        (state.records.changed_bytes(), state.applied)
    };
    let deadline = environment::now() + SHUTDOWN_TIMEOUT;
    let is_taken = || raft.metrics().borrow_watched().snapshot >= applied;
    // The trigger is ignored while a snapshot is being built, so it is repeated.
    while changed_bytes > SMALL_LAYER_BYTES
        && !is_taken()
        && environment::now() < deadline
        && raft.trigger().snapshot().await.is_ok()
    {
        sleep(CHECK_INTERVAL).await;
    }
}

/// The task that triggers snapshots.
pub(crate) struct SnapshotScheduler {
    pub(crate) raft: Raft,
    pub(crate) shared_state: SharedState,
    /// Number of entries between snapshots.
    pub(crate) entries: u64,
    /// Number of entries kept behind a snapshot.
    pub(crate) keep: u64,
    pub(crate) receivers: Arc<SnapshotReceivers>,
    /// Notified when the records use too much memory.
    pub(crate) requested: Arc<Notify>,
}

impl SnapshotScheduler {
    /// Triggers snapshots until the node stops.
    pub(crate) async fn run(self, mut stop: watch::Receiver<Option<StopReason>>) {
        let mut metrics = self.raft.metrics();
        // Index of the newest snapshot at the time of the last trigger.
        let mut requested_at = None;
        let mut triggered_at = environment::now();
        loop {
            let since_last = environment::now().saturating_duration_since(triggered_at);
            let is_worthwhile = self.shared_state.read().records.is_snapshot_worthwhile(since_last);
            let due = {
                let metrics = metrics.borrow_watched();
                let newest = metrics.snapshot.map(|at| at.index);
                let applied = metrics.last_applied.map_or(0, |at| at.index);
                let grown = applied.saturating_sub(newest.unwrap_or(0));
                let is_triggered = requested_at.is_some_and(|at| at == newest);
                let is_postponed = || {
                    let (last, max_lag) = (metrics.last_log_index.unwrap_or(0), self.keep / 2);
                    let progress = metrics.replication.as_ref();
                    grown < self.entries.saturating_mul(POSTPONE_FACTOR_MAX)
                        && self.receivers.need_log(progress, last, max_lag, environment::now())
                };
                let is_due = grown >= self.entries || (is_worthwhile && grown > 0);
                (is_due && !is_triggered && !is_postponed()).then_some(newest)
            };
            if let Some(newest) = due {
                (requested_at, triggered_at) = (Some(newest), environment::now());
                if self.raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            // Rate-limit the checks: the metrics change with every entry, and snapshots are thousands of entries apart.
            let changed = async {
                sleep(CHECK_INTERVAL).await;
                timeout(IDLE_CHECK_INTERVAL, metrics.changed()).await.unwrap_or(Ok(()))
            };
            let is_requested = tokio::select! {
                changed = changed => match changed {
                    Ok(()) => false,
                    Err(_) => return,
                },
                () = self.requested.notified() => true,
                _ = stop.wait_for(Option::is_some) => return,
            };
            if is_requested && self.raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;

    fn at(index: u64) -> Option<LogId> {
        Some(LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index })
    }

    #[test]
    fn log_is_needed_until_receiver_catches_up_or_times_out() {
        let receivers = SnapshotReceivers::default();
        let now = Instant::now();
        let need = |known, now| {
            let progress = BTreeMap::from([(2, at(known)), (3, at(100))]);
            receivers.need_log(Some(&progress), 100, 10, now)
        };
        assert!(!need(50, now), "no node is receiving a snapshot");
        receivers.on_started(2);
        assert!(need(50, now));
        receivers.on_received(2);
        assert!(need(80, now));
        assert!(!need(95, now), "the receiver has nearly caught up");
        assert!(!need(50, now), "the receiver is no longer tracked");
        receivers.on_started(2);
        assert!(!need(50, now + SENDING_MAX + SENDING_MAX));
        receivers.on_started(2);
        receivers.on_failed(2);
        assert!(!need(50, now));
        receivers.on_started(2);
        assert!(!receivers.need_log(None, 100, 10, now), "a follower sends no snapshots");
    }
}
