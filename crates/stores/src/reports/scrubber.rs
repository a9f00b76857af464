//! Removes expired reports and matches, and the names of players who have left a match, from this node's files. Until a
//! scrub, they can stay in the Raft log and in the tables of the records.

use std::time::Duration;

use serverv2_config::Retention;
use serverv2_machine::{MatchesView, ReportsView};
use serverv2_raft::{Cluster, ScrubError, log_limited};
use tokio::time::sleep;
use tracing::info;

/// Minimum and maximum interval between scrubs. Between them, it is the reports' retention.
const INTERVAL_MIN: Duration = Duration::from_secs(60);
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Maximum time for which a node waits after its start, or after a failure. A scrub purges the Raft log, which the other
/// nodes need during a rolling restart.
const DELAY_MAX: Duration = Duration::from_secs(600);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs on every node until it stops.
pub(super) async fn run(cluster: Cluster, retention: Retention) {
    let interval = Duration::from_millis(retention.reports_ms).clamp(INTERVAL_MIN, INTERVAL_MAX);
    let (mut scrubbed, mut delay) = ((0, 0), interval.min(DELAY_MAX));
    loop {
        sleep(std::mem::replace(&mut delay, CHECK_INTERVAL)).await;
        let Ok(age) = cluster.time_since_scrub().await else { return };
        if age.is_some_and(|age| age < interval) {
            continue;
        }
        let deleted = cluster.read(|_, records| {
            (ReportsView::new(records).expired_count(), MatchesView::new(records).deletions())
        });
        if deleted.value == scrubbed {
            continue;
        }
        match cluster.scrub().await {
            Ok(()) => {
                info!("removed expired data from this node's files");
                scrubbed = deleted.value;
            }
            Err(ScrubError::Stopped) => return,
            Err(error) => {
                log_limited!(warn, error; %error, "failed to remove expired data from this node's files; retrying");
                delay = interval.min(DELAY_MAX);
            }
        }
    }
}
