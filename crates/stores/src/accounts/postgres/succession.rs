//! Lets a new cluster succeed the one that has used its database. It is restored from an empty backup, in effect: it
//! begins in an earlier epoch, and so adopts all that the database has before it serves (`reports/restore.rs`).

use std::time::Duration;

use serverv2_machine::{BeginEpoch, Epoch};
use serverv2_raft::{Cluster, log_limited};
use tokio::time::sleep;

use super::error::QueryError;
use super::pool::PgTransaction;
use super::{Database, DatabaseError, IS_OWN_REPORT};
use crate::accounts::StoreError;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the id of the cluster that has used the database, if any. Nodes of 0.5.0 record no holder, so the database's
/// own id stands for a cluster that has only left its rows.
pub(super) async fn last_user(tx: &mut PgTransaction) -> Result<Option<String>, QueryError> {
    let sql = format!(
        "select coalesce((select kind from serverv2.requests where scope = 'epoch' and key = 'holder'), \
         (select replace(id::text, '-', '') from serverv2.identity \
          where exists (select from serverv2.requests where scope <> 'epoch') or exists (select from battle_records \
              where started_at >= (select min(installed_on) from serverv2.migrations) and {IS_OWN_REPORT})))"
    );
    Ok(tx.row(&sql, &[]).await?.map(|row| row.try_get(0)).transpose()?.flatten())
}

/// Begins the earlier epoch if another cluster has had the database. Must complete before the new cluster records its
/// database, so that a node that is interrupted comes here again.
pub(super) async fn begin(
    cluster: &Cluster,
    database: &Database,
    id: [u8; 16],
) -> Result<(), DatabaseError> {
    while let Err(error) = Box::pin(try_begin(cluster, database, id)).await {
        tokio::select! {
            () = sleep(RETRY_DELAY) => {}
            _ = cluster.stopped() => return Err(DatabaseError::Stopped),
        }
        log_limited!(warn, error; %error, "cannot adopt what the database has yet; will retry");
    }
    Ok(())
}

async fn try_begin(cluster: &Cluster, database: &Database, id: [u8; 16]) -> Result<(), StoreError> {
    let had_other = database.query(|_| async {
        let sql = "select from serverv2.requests where scope = 'epoch' and kind in ('replaced', 'silent') limit 1";
        let mut tx = database.pool.begin().await?;
        let row = tx.row(sql, &[]).await?;
        tx.end_read_only();
        Ok(row.is_some())
    });
    // If another node is faster after all, the cluster adopts twice, which is safe.
    if had_other.await? && cluster.read(|_, records| Epoch::load(records).is_none()).value {
        let begin = cluster.read(|machine, _| BeginEpoch::new(id, machine.level())).value;
        cluster.propose(begin, None).await?;
    }
    Ok(())
}
