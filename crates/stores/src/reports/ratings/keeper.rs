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

use serverv2_machine::limits::RATINGS_KEPT_MAX;
use serverv2_machine::{KeepRatings, PlayerId, RatingsView, RuleSetId};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::sleep;
use tracing::debug;

use crate::records::RecordsError;
use crate::reports::postgres::PostgresReports;

/// Interval between the leader's checks for changed ratings.
const PERIOD: Duration = Duration::from_millis(500);
/// Delay after the database rejects a write, because each rejection is logged.
const REFUSED_PAUSE: Duration = Duration::from_secs(10);

/// Runs until the node stops. Only the leader writes.
pub(in crate::reports) async fn keep(cluster: Cluster, database: Arc<PostgresReports>) {
    loop {
        sleep(PERIOD).await;
        let mut more = cluster.status().is_leader;
        while more {
            more = match write_some(&cluster, &database).await {
                Ok(more) => more,
                Err(Kept::Stopped) => return,
                Err(Kept::Refused) => {
                    sleep(REFUSED_PAUSE).await;
                    false
                }
                Err(Kept::Later) => false,
            };
        }
    }
}

/// The reason why a batch was not completed.
enum Kept {
    /// The node is stopping.
    Stopped,
    /// The database rejected the write.
    Refused,
    /// The database or the cluster did not respond.
    Later,
}

/// Writes one batch and returns whether there may be more.
async fn write_some(cluster: &Cluster, database: &PostgresReports) -> Result<bool, Kept> {
    let unkept = cluster.read(|_, records| RatingsView::of(records).unkept(RATINGS_KEPT_MAX)).value;
    if unkept.is_empty() {
        return Ok(false);
    }
    let found = database.keep_ratings(&unkept).await.map_err(|error| match error {
        RecordsError::Failed => Kept::Refused,
        _ => Kept::Later,
    })?;
    #[cfg(feature = "failpoints")]
    fail::fail_point!("ratings-written");
    let is_more = unkept.len() == RATINGS_KEPT_MAX || !found.is_empty();
    let is_written = |player: PlayerId, rule_set: &RuleSetId| {
        !found.iter().any(|(other, by, _)| *other == player && by == rule_set)
    };
    let kept = unkept.into_iter().filter(|(player, rule_set, _)| is_written(*player, rule_set));
    let kept = kept.map(|(player, rule_set, rating)| (player, rule_set, rating.games())).collect();
    match cluster.propose(KeepRatings { kept, found }, None).await {
        Ok(_) => Ok(is_more),
        Err(ProposeError::Stopped) => Err(Kept::Stopped),
        Err(error) => {
            debug!(%error, "failed to record that ratings were written; they will be written again");
            Err(Kept::Later)
        }
    }
}
