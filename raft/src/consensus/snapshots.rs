//! Schedules snapshots: after a number of entries, when enough records have changed, when the Raft log exceeds its size
//! limit, and before a shutdown.
//!
//! Building a snapshot purges the Raft log before it. A leader therefore postpones it while another node receives a
//! snapshot and the entries after it. If those entries were purged, that node would need another snapshot, and a node
//! that is slower than the log grows would never catch up. The delay is bounded.
//!
//! Writing a snapshot slows a node down. The voters therefore take turns, by log time, so that the others still form a
//! fast majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use serverv2_machine::LogTime;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::Raft;
use super::purges::PurgeDelay;
use crate::disk::space::{LogExcess, SpaceMonitor};
use crate::environment;
use crate::state::SharedState;
use crate::state::log_clock::LogClock;
use crate::state::records::SMALL_LAYER_BYTES;
use crate::types::LogId;
use crate::types::error::StopReason;

/// Interval between checks for a due snapshot.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Longest time that a shutdown waits for its snapshot.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time for which a snapshot is postponed while a node is receiving one.
const SENDING_MAX: Duration = Duration::from_secs(600);
/// Maximum additional time for that node to catch up with the Raft log.
const CATCHING_UP_MAX: Duration = Duration::from_secs(60);
/// Time for which entries beyond the size limit are kept for a follower: normally, and while the disk is filling up.
const FOLLOWER_WAIT: Duration = Duration::from_secs(60);
const URGENT_FOLLOWER_WAIT: Duration = Duration::from_secs(5);
/// Once the Raft log has grown by this multiple of the snapshot interval, memory is at risk and snapshots are no longer
/// postponed.
const POSTPONE_FACTOR_MAX: u64 = 100;
/// Log time that each voter has for its snapshots before it is the next one's turn, in milliseconds.
const TURN_MS: u64 = 1_000;
/// The first part of a turn, during which a snapshot may start.
const TURN_START_MS: u64 = 300;

/// Returns whether this node may start a snapshot now. Learners and sole voters always may.
fn has_turn(voters: &[u64], own: u64, now: LogTime) -> bool {
    if voters.len() < 2 || !voters.contains(&own) {
        return true;
    }
    let turn = usize::try_from(now.0 / TURN_MS % voters.len() as u64).unwrap_or_default();
    voters[turn] == own && now.0 % TURN_MS < TURN_START_MS
}

/// The nodes that are receiving a snapshot from this node, or are catching up after one.
#[derive(Default)]
pub(crate) struct SnapshotReceivers {
    until: Mutex<BTreeMap<u64, Instant>>,
    /// Like `until`, but a node stays in it when it lacks only a few entries, which may be large.
    recent: Mutex<BTreeMap<u64, Instant>>,
    /// Why the last transfer to a node failed, until one succeeds.
    failures: Mutex<BTreeMap<u64, String>>,
}

impl SnapshotReceivers {
    /// Records that a transfer to this node has started.
    pub(crate) fn on_started(&self, node: u64) {
        self.wait_for(node, SENDING_MAX);
    }

    fn wait_for(&self, node: u64, time: Duration) {
        for receivers in [&self.until, &self.recent] {
            receivers.lock().insert(node, environment::now() + time);
        }
    }

    /// Records that the node has received the snapshot.
    pub(crate) fn on_received(&self, node: u64) {
        self.wait_for(node, CATCHING_UP_MAX);
        self.failures.lock().remove(&node);
    }

    /// Records why a transfer failed.
    pub(crate) fn set_failure(&self, node: u64, why: String) {
        self.failures.lock().insert(node, why);
    }

    /// Returns why the last transfer to this node failed, if it did.
    pub(crate) fn failure(&self, node: u64) -> Option<String> {
        self.failures.lock().get(&node).cloned()
    }

    /// Records that the transfer failed.
    pub(crate) fn on_failed(&self, node: u64) {
        self.until.lock().remove(&node);
        self.recent.lock().remove(&node);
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
        let mut receivers = self.until.lock();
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

/// Returns the position that a snapshot should cover before a shutdown, if many records have changed. The next start
/// would otherwise replay those changes.
pub(crate) fn wanted_at_shutdown(shared_state: &SharedState) -> Option<LogId> {
    let state = shared_state.read();
    state.applied.filter(|_| state.records.changed_bytes() > SMALL_LAYER_BYTES)
}

/// Takes a snapshot that covers this position, if there is one. A failure or a timeout only makes the next start slower.
pub(crate) async fn snapshot_before_shutdown(raft: &Raft, wanted: Option<LogId>) {
    let deadline = environment::now() + SHUTDOWN_TIMEOUT;
    let is_taken = || raft.metrics().borrow_watched().snapshot >= wanted;
    // The trigger is ignored while a snapshot is being built, so it is repeated.
    while !is_taken() && environment::now() < deadline && raft.trigger().snapshot().await.is_ok() {
        sleep(CHECK_INTERVAL / 2).await;
    }
}

/// The task that triggers snapshots.
pub(crate) struct SnapshotScheduler {
    pub(crate) raft: Raft,
    pub(crate) shared_state: SharedState,
    pub(crate) clock: Arc<LogClock>,
    /// Number of entries between snapshots.
    pub(crate) entries: u64,
    /// Number of entries kept behind a snapshot.
    pub(crate) keep: u64,
    pub(crate) receivers: Arc<SnapshotReceivers>,
    pub(crate) space: Arc<SpaceMonitor>,
    /// Notified when the records use too much memory.
    pub(crate) requested: Arc<Notify>,
}

impl SnapshotScheduler {
    /// Triggers snapshots until the node stops.
    pub(crate) async fn run(self, mut stop: watch::Receiver<Option<StopReason>>) {
        let metrics = self.raft.metrics();
        // Index of the newest snapshot at the time of the last trigger.
        let mut requested_at = None;
        let mut triggered_at = environment::now();
        let mut is_worthwhile = false;
        let mut delay = PurgeDelay::default();
        loop {
            let excess = *self.space.excess.lock();
            if let Some(index) = excess.and_then(|excess| self.purge_due(excess, &mut delay))
                && self.raft.trigger().purge_log(index).await.is_err()
            {
                return;
            }
            let since_last = environment::now().saturating_duration_since(triggered_at);
            if let Some(state) = self.shared_state.try_read() {
                is_worthwhile = state.records.is_snapshot_worthwhile(since_last);
            }
            let (due, may_start) = {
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
                let frees_log = excess.is_some_and(|it| {
                    it.may_snapshot && newest < Some(it.last) && it.last <= applied
                });
                let is_due = grown >= self.entries || ((is_worthwhile || frees_log) && grown > 0);
                let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
                let may_start = grown >= self.entries.saturating_mul(2)
                    || has_turn(&voters, metrics.id, self.clock.read(environment::now()));
                ((is_due && !is_triggered && !is_postponed()).then_some(newest), may_start)
            };
            if let Some(newest) = due.filter(|_| may_start) {
                (requested_at, triggered_at) = (Some(newest), environment::now());
                is_worthwhile = false;
                if self.raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            let is_requested = tokio::select! {
                () = environment::next_poll(CHECK_INTERVAL) => false,
                () = self.requested.notified() => true,
                _ = stop.wait_for(Option::is_some) => return,
            };
            if is_requested && self.raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }

    /// Returns the last of the excess entries that can be purged now.
    fn purge_due(&self, excess: LogExcess, delay: &mut PurgeDelay) -> Option<u64> {
        let now = environment::now();
        let wait = if excess.is_urgent {
            URGENT_FOLLOWER_WAIT
        } else if self.receivers.recent.lock().values().any(|until| now < *until) {
            SENDING_MAX + CATCHING_UP_MAX
        } else {
            FOLLOWER_WAIT
        };
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let matched = metrics.replication.iter().flat_map(BTreeMap::values);
        let replicated = matched.map(|at| at.map_or(0, |at| at.index)).min().unwrap_or(u64::MAX);
        let due = delay.due(excess.last.min(metrics.snapshot?.index), replicated, wait, now);
        (due > metrics.purged.map_or(0, |at| at.index)).then_some(due)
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
    fn voters_take_turns_with_a_pause_between_them() {
        let voters = [2, 5, 7];
        let starters = |ms| voters.map(|own| has_turn(&voters, own, LogTime(ms)));
        assert_eq!(starters(3 * TURN_MS), [true, false, false]);
        assert_eq!(starters(3 * TURN_MS + TURN_START_MS), [false; 3]);
        assert_eq!(starters(4 * TURN_MS + TURN_START_MS - 1), [false, true, false]);
        assert_eq!(starters(5 * TURN_MS), [false, false, true]);
        let pause = LogTime(TURN_START_MS);
        assert!(has_turn(&voters, 9, pause) && has_turn(&[2], 2, pause));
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
