//! Writes again what the database has lost: by a failover to a standby that was behind, or by a restore to an earlier time.
//!
//! Both lose the latest transactions, and nothing tells a node. The leader therefore checks once that each erasure and each
//! ended battle has arrived, and advances a *mark* in the database in the same transaction. A mark that survives is still
//! true. One that is lost gives way to an earlier one, from which the leader checks again.
//!
//! Protections have a mark of their own (`archive.rs`).

mod battles;
mod erasures;

use std::sync::Arc;
use std::time::Duration;

use serverv2_config::Retention;
use tokio::time::sleep;

use super::PostgresReports;
use crate::accounts::StoreError;
use crate::reports::SWEEP_STEP_DELAY;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Delay after the database has rejected a repair. That is logged with the query.
const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(30);

impl PostgresReports {
    /// Runs until the node stops.
    pub(crate) async fn run_repair(self: Arc<Self>, retention: Retention) {
        // A rehearsal writes nothing.
        let Some(cluster) = self.database.pool.epoch() else { return };
        tokio::join!(
            self.repeat(|| Box::pin(self.repair_erasures(cluster))),
            self.repeat(|| Box::pin(self.repair_battles(cluster, retention))),
        );
    }

    /// Repeats a step, which returns whether there is more to do, while this node leads the database's lasting holder.
    async fn repeat<F: Future<Output = Result<bool, StoreError>>>(&self, step: impl Fn() -> F) {
        loop {
            let is_provisional =
                self.takeover().awaits_use() || self.takeover().awaits_confirmation();
            let is_due = self.cluster.status().is_leader && !is_provisional;
            let outcome = if is_due { step().await } else { Ok(false) };
            sleep(match outcome {
                Ok(true) => SWEEP_STEP_DELAY,
                Err(StoreError::Failed) => REJECTED_RETRY_DELAY,
                Ok(false) | Err(_) => CHECK_INTERVAL,
            })
            .await;
        }
    }
}

/// Turns a rejection into a flag, so that one row that the database rejects does not block the others.
fn is_rejected<T>(written: Result<T, StoreError>) -> Result<bool, StoreError> {
    match written {
        Ok(_) => Ok(false),
        Err(StoreError::Failed) => Ok(true),
        Err(error) => Err(error),
    }
}
