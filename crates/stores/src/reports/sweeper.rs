//! Report retention: the leader deletes old reports and closes those that were left open.
//!
//! The Node server does this daily and hourly (docs/protocol §6.3). Here both happen at most an hour after they are
//! due, in small commands with pauses between them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_base::system::random;
use serverv2_config::Retention;
use serverv2_machine::limits::REPORTS_SWEPT_MAX;
use serverv2_machine::{CloseStaleReports, ExpireReports, ReportsView, SetReports, WallTime};
use serverv2_raft::{Cluster, ProposeError, log_limited};
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use super::postgres::PostgresReports;
use crate::accounts::StoreError;

/// Interval between the leader's checks for whether a sweep is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum interval between sweeps.
const SWEEP_PERIOD_MAX: Duration = Duration::from_secs(3_600);
/// Delay between the commands of one sweep.
pub const SWEEP_STEP_DELAY: Duration = Duration::from_millis(50);

/// Returns the interval between sweeps.
fn sweep_period(retention: Retention) -> Duration {
    let shorter = retention.reports_ms.min(retention.open_ms);
    Duration::from_millis(shorter / 24).clamp(CHECK_INTERVAL, SWEEP_PERIOD_MAX)
}

/// Records in the Raft log whether reports are enabled, if that has changed. Must run before a new cluster's first
/// battle, so that every battle gets a report.
pub async fn sync_reports_enabled(cluster: &Cluster, enabled: bool) {
    if cluster.read(|machine, _| machine.reports_enabled()).value == enabled {
        return;
    }
    info!(enabled, "changing whether battle reports are enabled");
    if let Err(error) = cluster.propose(SetReports { enabled }, None).await {
        log_limited!(warn, error; %error, enabled, "failed to change whether battle reports are enabled; will retry");
    }
}

/// Runs until the node stops. Only the leader sweeps.
pub fn run(
    cluster: Cluster,
    database: Option<Arc<PostgresReports>>,
    retention: Retention,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        tokio::spawn(super::scrubber::run(cluster.clone(), retention));
        if let Some(database) = database.clone() {
            tokio::spawn(database.run_repair(retention));
        }
        let mut last_sweep: Option<Instant> = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            if !cluster.status().is_leader {
                last_sweep = None;
                continue;
            }
            sync_reports_enabled(&cluster, retention.enabled).await;
            if last_sweep.is_some_and(|at| at.elapsed() < sweep_period(retention)) {
                continue;
            }
            match sweep(&cluster, retention).await {
                Ok(()) => {}
                Err(ProposeError::Stopped) => return,
                Err(error) => {
                    debug!(%error, "failed to sweep reports; will retry");
                    continue;
                }
            }
            if let Some(database) = database.as_ref().filter(|_| retention.enabled) {
                match database.sweep(retention).await {
                    Ok(Some((closed, deleted))) => log_sweep(closed, deleted),
                    Ok(None) => continue,
                    // The cause has already been logged.
                    Err(StoreError::Failed) => {}
                    Err(error) => {
                        debug!(%error, "failed to sweep reports in the database; will retry");
                        continue;
                    }
                }
            }
            last_sweep = Some(Instant::now());
        }
    })
}

async fn sweep(cluster: &Cluster, retention: Retention) -> Result<(), ProposeError> {
    let (mut closed, mut deleted) = (0_u64, 0_u64);
    // Avoid proposals if there is nothing to do.
    let read = cluster.read(|_, records| {
        let view = ReportsView::new(records);
        (view.open_count(1) > 0, view.oldest().is_some())
    });
    let (has_open, has_reports) = read.value;
    let mut from = has_open.then_some(0);
    while let Some(start) = from {
        let close = CloseStaleReports { older_than_ms: retention.open_ms, from: start };
        let progress = cluster.propose(close, None).await?.reply;
        (from, closed) = (progress.next, closed + u64::from(progress.affected));
        sleep(SWEEP_STEP_DELAY).await;
    }
    let mut more = has_reports;
    while more {
        let before = WallTime(random::wall_ms().saturating_sub(retention.reports_ms));
        let older_than_ms = retention.reports_ms;
        let expire = ExpireReports { before, older_than_ms, at_most: REPORTS_SWEPT_MAX };
        let progress = cluster.propose(expire, None).await?.reply;
        deleted += u64::from(progress.affected);
        more = progress.next.is_some();
        sleep(SWEEP_STEP_DELAY).await;
    }
    log_sweep(closed, deleted);
    Ok(())
}

fn log_sweep(closed: u64, deleted: u64) {
    if closed > 0 {
        warn!(reports = closed, "closed open reports without a battle as abandoned");
    }
    if deleted > 0 {
        info!(reports = deleted, "deleted old battle reports");
    }
}
