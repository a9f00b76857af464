//! Advances time in the state machine, which has no timers of its own. It reports its next deadline, and the leader
//! proposes a `Tick` once log time reaches it. On a follower this task is idle.

use std::time::Duration;

use serverv2_machine::Tick;
use serverv2_raft::Cluster;
use tokio::sync::watch;
use tracing::debug;

/// Maximum sleep, after which this node checks again whether it is the leader.
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// Minimum interval between ticks.
const TICK_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Runs until the dispatcher exits. On the leader, the dispatcher's progress wakes it when the state changes.
pub(crate) async fn run_ticks(cluster: Cluster, mut delivered: watch::Receiver<u64>) {
    loop {
        if !cluster.status().is_leader {
            let _ = tokio::time::timeout(SLEEP_MAX, cluster.wait_until_leader()).await;
            // The status may follow a little later.
            tokio::time::sleep(TICK_INTERVAL_MIN).await;
            if delivered.has_changed().is_err() {
                return;
            }
            continue;
        }
        let delay = match cluster.read(|machine, records| machine.next_deadline(records)).value {
            Some(at) => Duration::from_millis(at.ms_since(cluster.log_time())).min(SLEEP_MAX),
            None => SLEEP_MAX,
        };
        if delay.is_zero() {
            if let Err(error) = cluster.propose(Tick, None).await {
                debug!(%error, "failed to commit a tick");
            }
            tokio::time::sleep(TICK_INTERVAL_MIN).await;
            continue;
        }
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            changed = delivered.changed() => {
                if changed.is_err() {
                    return;
                }
                // Any entry may add a deadline, but one check per interval is enough.
                tokio::time::sleep(TICK_INTERVAL_MIN).await;
            }
        }
    }
}
