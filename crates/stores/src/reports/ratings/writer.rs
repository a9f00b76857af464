//! Keeps the database's ratings table up to date. The leader writes the changed ratings and then records that in the
//! Raft log.
//!
//! Until then, a rating stays in the state machine's list of unwritten ratings, however long the database is down.
//! Whole ratings are written, so writing a batch twice is harmless.
//!
//! A player who already has a row may play on this cluster for the first time while the database is down. Their row is
//! then left unchanged until the state machine has applied the new battles on top of it.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::limits::RATINGS_SYNCED_MAX;
use serverv2_machine::{MarkRatingsStored, PlayerId, RatingsView, RuleSetId};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::sleep;
use tracing::debug;

use crate::accounts::StoreError;
use crate::reports::postgres::PostgresReports;

/// Interval between the leader's checks for changed ratings.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Delay after the database rejects a write, because each rejection is logged.
const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Runs until the node stops. Only the leader writes.
pub(in crate::reports) async fn run(cluster: Cluster, database: Arc<PostgresReports>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let mut more = cluster.status().is_leader;
        while more {
            more = match write_batch(&cluster, &database).await {
                Ok(more) => more,
                Err(RatingWriteError::Stopped) => return,
                Err(RatingWriteError::Rejected) => {
                    sleep(REJECTED_RETRY_DELAY).await;
                    false
                }
                Err(RatingWriteError::Unavailable) => false,
            };
        }
    }
}

/// The reason why a batch was not completed.
enum RatingWriteError {
    /// The node is stopping.
    Stopped,
    /// The database rejected the write.
    Rejected,
    /// The database or the cluster did not respond.
    Unavailable,
}

/// Writes one batch and returns whether there may be more.
async fn write_batch(
    cluster: &Cluster,
    database: &PostgresReports,
) -> Result<bool, RatingWriteError> {
    let unwritten =
        cluster.read(|_, records| RatingsView::new(records).unsynced(RATINGS_SYNCED_MAX)).value;
    if unwritten.is_empty() {
        return Ok(false);
    }
    database.write_results_first().await.map_err(|_| RatingWriteError::Unavailable)?;
    let found = database.write_ratings(&unwritten).await.map_err(|error| match error {
        StoreError::Failed => RatingWriteError::Rejected,
        _ => RatingWriteError::Unavailable,
    })?;
    #[cfg(feature = "failpoints")]
    fail::fail_point!("ratings-written");
    let has_more = unwritten.len() == RATINGS_SYNCED_MAX || !found.is_empty();
    let is_written = |player: PlayerId, rule_set: &RuleSetId| {
        !found
            .iter()
            .any(|(other, other_rule_set, _)| *other == player && other_rule_set == rule_set)
    };
    let stored =
        unwritten.into_iter().filter(|(player, rule_set, _)| is_written(*player, rule_set));
    let stored =
        stored.map(|(player, rule_set, rating)| (player, rule_set, rating.games())).collect();
    match cluster.propose(MarkRatingsStored { stored, found }, None).await {
        Ok(_) => Ok(has_more),
        Err(ProposeError::Stopped) => Err(RatingWriteError::Stopped),
        Err(error) => {
            debug!(%error, "failed to record that ratings were written; they will be written again");
            Err(RatingWriteError::Unavailable)
        }
    }
}
