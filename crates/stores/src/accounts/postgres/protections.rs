//! Copies of the latest bans, blocks, logouts and protected guests, so that they outlive a restore.
//!
//! Like links (`links.rs`), they are rows of `serverv2.requests`. `kind` has the version, and `at` the expiry. An erasure
//! deletes the rows whose `player` names the player, except for bans.
//!
//! One more row has the version up to which the copies are *complete*. It is missing after an upgrade, and behind if a
//! failover has lost rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use serverv2_machine::Protection;
use serverv2_machine::limits::RESULT_MS;

use super::error::QueryError;
use super::pool::{PgPool, PgTransaction};

/// Stores changes, oldest first, unless the database has later ones. `previous` is the version of the change before them,
/// if they follow it without a gap.
pub(crate) async fn write(
    pool: &Arc<PgPool>,
    changes: &[(u64, Protection)],
    previous: Option<u64>,
) -> Result<(), QueryError> {
    let latest: BTreeMap<_, _> = changes.iter().map(|it| (it.1.subject(), it)).collect();
    let sql = "insert into serverv2.requests as r (scope, key, kind, player, at) \
        select 'protection', key, version, bytes, now() + $4 * interval '1 millisecond' \
        from unnest($1::text[], $2::text[], $3::bytea[]) as p (key, version, bytes) \
        on conflict (scope, key) do update set kind = excluded.kind, player = excluded.player, at = excluded.at \
        where r.kind < excluded.kind";
    let values = [
        latest.keys().cloned().collect::<Vec<_>>().into(),
        latest.values().map(|(version, _)| sortable(*version)).collect::<Vec<_>>().into(),
        latest.values().map(|(_, it)| it.encode()).collect::<Vec<_>>().into(),
        RESULT_MS.cast_signed().into(),
    ];
    let mut tx = pool.begin().await?;
    tx.run(sql, &values).await?;
    if let Some((previous, (last, _))) = previous.zip(changes.last()) {
        let sql = "update serverv2.requests set kind = $2 where scope = 'epoch' and key = 'complete' and kind between $1 and $2";
        tx.run(sql, &[(&sortable(previous)).into(), (&sortable(*last)).into()]).await?;
    }
    tx.commit().await
}

fn sortable(version: u64) -> String {
    format!("{version:020}")
}

/// Returns whether the copies are complete up to this version.
pub(crate) async fn is_complete(pool: &Arc<PgPool>, version: u64) -> Result<bool, QueryError> {
    let sql =
        "select from serverv2.requests where scope = 'epoch' and key = 'complete' and kind >= $1";
    let mut tx = pool.begin().await?;
    let row = tx.row(sql, &[(&sortable(version)).into()]).await?;
    tx.end_read_only();
    Ok(row.is_some())
}

/// Records that the copies are complete up to this version.
pub(crate) async fn mark_complete(pool: &Arc<PgPool>, version: u64) -> Result<(), QueryError> {
    let sql = "insert into serverv2.requests (scope, key, kind, player, at) values ('epoch', 'complete', $1, '', 'infinity') \
        on conflict (scope, key) do update set kind = excluded.kind";
    let mut tx = pool.begin().await?;
    tx.run(sql, &[(&sortable(version)).into()]).await?;
    tx.commit().await
}

/// Returns the next page, in the order of the subjects. Start after the empty string.
pub(crate) async fn page(pool: &Arc<PgPool>, after: &str) -> Result<Vec<Protection>, QueryError> {
    let sql = "select player from serverv2.requests where scope = 'protection' and key > $1 order by key limit 1000";
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, &[after.into()]).await?;
    tx.end_read_only();
    rows.iter()
        .map(|row| Protection::decode(row.try_get(0)?).map_err(|_| QueryError::Unreadable))
        .collect()
}

/// Deletes a batch of expired protections and waiting results, and returns their number.
pub(crate) async fn sweep(tx: &mut PgTransaction) -> Result<u64, QueryError> {
    let sql = "delete from serverv2.requests where (scope, key) in (select scope, key from serverv2.requests \
        where scope in ('protection', 'result') and at < now() limit 1000 for update skip locked)";
    tx.run(sql, &[]).await
}
