//! Finds out whether a node would refuse its database, before it has changed that. Everything here runs in read-only transactions.

use std::sync::Arc;

use serverv2_config::DatabaseSettings;
use serverv2_config::addresses::postgres::PostgresTarget;
use serverv2_machine::{MemoryRecords, is_open_guest};
use tokio::time::timeout;
use tracing::warn;

use super::connect::PgConnector;
use super::error::QueryError;
use super::players::guests_after;
use super::pool::PgPool;
use super::{DatabaseError, QUERY_TIMEOUT, epoch, exposure, succession};
use crate::accounts::open_guests::PAGE_SIZE;

/// What a node would find in its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeData {
    /// The data of a cluster.
    Present,
    /// Nothing, and the node has no peers, so it begins a new cluster.
    NewCluster,
    /// Nothing, but its peers may have a cluster already.
    NewNode,
}

/// Returns the reasons for which a node would refuse the database, and logs warnings. A database that cannot be read
/// causes only a warning, because a node may start without it.
pub async fn refusals(
    target: &PostgresTarget,
    settings: &DatabaseSettings,
    data: NodeData,
) -> Vec<DatabaseError> {
    let pool = PgPool::new(PgConnector::new(target.clone()), 1, None);
    let mut found = Vec::new();
    let checks = async {
        found.extend(public_access(&pool).await?);
        found.extend(other_cluster(&pool, settings, data).await?);
        Ok(())
    };
    let checked = timeout(4 * QUERY_TIMEOUT, Box::pin(checks)).await;
    if let Err(error) = checked.unwrap_or(Err(QueryError::Timeout)) {
        warn!(
            error = error.describe(),
            "the database could not be checked: run this command again when it can be read"
        );
    }
    found
}

/// Counts the open guests that a new cluster would adopt. Returns `None` if the database cannot be read, or if a cluster
/// has used it, because only that cluster's protections say which guests are open.
pub async fn guests_to_adopt(target: &PostgresTarget) -> Option<u64> {
    let pool = PgPool::new(PgConnector::new(target.clone()), 1, None);
    match timeout(QUERY_TIMEOUT, Box::pin(last_user(&pool))).await {
        Ok(Ok(None)) => open_guests(target, &MemoryRecords::default()).await,
        _ => None,
    }
}

/// Counts the open guests in the database, given the cluster's records. Returns `None` if it cannot be read.
pub async fn open_guests(target: &PostgresTarget, records: &MemoryRecords) -> Option<u64> {
    let pool = PgPool::new(PgConnector::new(target.clone()), 1, None);
    let (mut count, mut after) = (0, String::new());
    loop {
        let page = timeout(QUERY_TIMEOUT, Box::pin(guests_after(&pool, &after, PAGE_SIZE)));
        let Some((last, guests)) = page.await.ok()?.ok()? else { return Some(count) };
        count += guests.into_iter().filter(|it| is_open_guest(records, *it)).count() as u64;
        after = last;
    }
}

async fn public_access(pool: &Arc<PgPool>) -> Result<Option<DatabaseError>, QueryError> {
    let mut tx = pool.begin().await?;
    let repairs = exposure::repairs(&tx.rows(exposure::INSPECT, &[exposure::tables()]).await?)?;
    tx.end_read_only();
    if repairs.iter().any(|it| it.is_own && it.is_required) {
        warn!(
            "the next start closes this server's tables to the roles anon and authenticated: add a view for what a site reads with the public key"
        );
    }
    Ok(exposure::left_to_owner(&repairs).map(DatabaseError::Public))
}

async fn last_user(pool: &Arc<PgPool>) -> Result<Option<String>, QueryError> {
    let mut tx = pool.begin().await?;
    if !tx.has_table("requests").await? {
        return Ok(None);
    }
    let user = succession::last_user(&mut tx).await?;
    tx.end_read_only();
    Ok(user)
}

async fn other_cluster(
    pool: &Arc<PgPool>,
    settings: &DatabaseSettings,
    data: NodeData,
) -> Result<Option<DatabaseError>, QueryError> {
    if data == NodeData::Present {
        return Ok(None);
    }
    let user =
        last_user(pool).await?.filter(|it| settings.takeover.map(epoch::name).as_ref() != Some(it));
    if let (Some(cluster), NodeData::NewNode) = (&user, data) {
        warn!(
            %cluster,
            "DATA_DIR is empty, so this node starts only if it joins the cluster that has the database: check PEERS"
        );
        return Ok(None);
    }
    Ok(user.map(DatabaseError::Used))
}
