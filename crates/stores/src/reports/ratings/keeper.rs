//! Keeps the database's table of ratings up to date: the leader writes there what the log has decided, and then says so
//! in the log.
//!
//! Until it is said, a rating waits in the log's own list, however long the database is away. What is written are whole
//! ratings, so a batch may be written twice.
//!
//! Somebody may play here for the first time while the database is away, which knows him from before. Then his row stays as
//! it is until the log has laid upon it what he has played.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::limits::RATINGS_KEPT_MAX;
use serverv2_machine::{KeepRatings, PlayerId, RatingsView, RuleSetId};
use serverv2_raft::{Cluster, ProposeError};
use tokio::time::sleep;
use tracing::debug;

use crate::records::RecordsError;
use crate::reports::postgres::PostgresReports;

/// How often the leader looks whether a rating has changed.
const PERIOD: Duration = Duration::from_millis(500);
/// Pause after the database has refused what should be possible: it says so in the log each time.
const REFUSED_PAUSE: Duration = Duration::from_secs(10);

/// Runs until the node stops. Does something on the leader only.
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

/// Why a batch still waits.
enum Kept {
    /// The node stops.
    Stopped,
    /// The database refuses.
    Refused,
    /// Somebody does not answer now.
    Later,
}

/// Writes one batch; gives whether there may be another one.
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
            debug!(%error, "ratings are written and will be once more");
            Err(Kept::Later)
        }
    }
}
