//! Marks that say how much of what the cluster knows the database has been found to have (`reports/postgres/repair.rs`).
//!
//! They are rows of `serverv2.requests`. `kind` has the id of the cluster, to which a mark's numbers belong, and `player`
//! has the mark as JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::QueryError;
use super::pool::PgTransaction;

/// Returns a cluster's mark, unless it is missing or has another version's format.
pub(crate) async fn read<T: DeserializeOwned>(
    tx: &mut PgTransaction,
    cluster: &str,
    name: &str,
) -> Result<Option<T>, QueryError> {
    let sql =
        "select player from serverv2.requests where scope = 'epoch' and key = $1 and kind = $2";
    let Some(row) = tx.row(sql, &[name.into(), cluster.into()]).await? else { return Ok(None) };
    Ok(serde_json::from_slice(row.try_get(0)?).ok())
}

/// Stores a mark, and commits the transaction that has justified it.
pub(crate) async fn commit(
    mut tx: PgTransaction,
    cluster: &str,
    name: &str,
    mark: &impl Serialize,
) -> Result<(), QueryError> {
    let sql = "insert into serverv2.requests (scope, key, kind, player, at) values ('epoch', $1, $2, $3, 'infinity') \
        on conflict (scope, key) do update set kind = excluded.kind, player = excluded.player";
    let mark = serde_json::to_vec(mark).unwrap_or_default();
    tx.run(sql, &[name.into(), cluster.into(), mark.into()]).await?;
    tx.commit().await
}
