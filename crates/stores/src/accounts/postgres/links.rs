//! Copies of the links between players and their external ids, so that a link outlives a restore.
//!
//! Like tombstones (`erase.rs`), they are rows of `serverv2.requests` that never expire. An erasure deletes them.

use std::sync::Arc;

use serverv2_machine::{LinkPlayer, PlayerId};
use tokio_postgres::Row;

use super::error::QueryError;
use super::pool::PgPool;

/// Selects the links whose player exists.
macro_rules! select_links {
    () => {
        "select r.key, p.id from serverv2.requests r join players p on p.id = encode(r.player, 'escape') \
         where r.scope = 'external id'"
    };
}

fn link_of(row: &Row) -> Result<Option<LinkPlayer>, QueryError> {
    let (external_id, player): (String, String) = (row.try_get(0)?, row.try_get(1)?);
    Ok(player.parse().ok().map(|player| LinkPlayer { player, external_id: external_id.into() }))
}

async fn select(pool: &Arc<PgPool>, sql: &str, key: &str) -> Result<Vec<LinkPlayer>, QueryError> {
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, &[key.into()]).await?;
    tx.end_read_only();
    rows.iter().filter_map(|row| link_of(row).transpose()).collect()
}

pub(super) async fn find(
    pool: &Arc<PgPool>,
    external_id: &str,
) -> Result<Option<PlayerId>, QueryError> {
    let found = select(pool, concat!(select_links!(), " and r.key = $1"), external_id).await?;
    Ok(found.first().map(|link| link.player))
}

/// Returns the next page of links. Start after the empty string.
pub(crate) async fn page(pool: &Arc<PgPool>, after: &str) -> Result<Vec<LinkPlayer>, QueryError> {
    select(pool, concat!(select_links!(), " and r.key > $1 order by r.key limit 1000"), after).await
}

/// Stores links, except those whose player has been erased meanwhile. Each player may be named only once. Returns whether any
/// was new.
pub(crate) async fn put(pool: &Arc<PgPool>, links: &[LinkPlayer]) -> Result<bool, QueryError> {
    let sql = "insert into serverv2.requests as r (scope, key, kind, player, at) \
               select 'external id', links.external_id, 'link', convert_to(id, 'UTF8'), 'infinity' \
               from unnest($1::text[], $2::text[]) as links (external_id, id) join players using (id) \
               on conflict (scope, key) do update set player = excluded.player where r.player <> excluded.player";
    let (external_ids, players): (Vec<_>, Vec<_>) =
        links.iter().map(|it| (it.external_id.to_string(), it.player.to_string())).unzip();
    let mut tx = pool.begin().await?;
    let written = tx.run(sql, &[external_ids.into(), players.into()]).await?;
    tx.commit().await?;
    Ok(written > 0)
}
