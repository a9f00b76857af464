//! Copies of the bans, blocks, logouts, renewals and protected guests, so that they outlive a restore or the loss of the cluster.
//!
//! Like links (`links.rs`), they are rows of `serverv2.requests`. `kind` has the version, and `at` the expiry. An erasure
//! deletes the rows whose `player` names the player, except for bans. A row is kept while its protection is in force, and
//! at least for as long as a result. That of a renewal is kept no longer, because every login from a link has one.
//!
//! One more row has the version up to which the copies are *complete*. It is missing after an upgrade, and behind if a
//! failover has lost rows. Its `player` repeats the version, except where 0.6.0 has written copies, which all expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use serverv2_machine::limits::RESULT_MS;
use serverv2_machine::{PlayerId, Protection};
use serverv2_raft::Cluster;

use super::error::QueryError;
use super::pool::{PgPool, PgTransaction, SET_SCAN_TIMEOUT};
use super::{lost, unbound};

/// Returns the Unix time in milliseconds until which a protection is in force. Without an end, it is [`i64::MAX`].
fn end_ms(protection: &Protection) -> i64 {
    let end = match protection {
        Protection::Ban(_, None, _) | Protection::Block(_, _, false) | Protection::Renewal(..) => {
            return 0;
        }
        Protection::Ban(_, Some(ban), _) => ban.until,
        Protection::Logout(_, until) => Some(*until),
        _ => None,
    };
    end.and_then(|it| it.0.try_into().ok()).unwrap_or(i64::MAX)
}

/// Stores changes, oldest first, unless the database has later ones. `previous` is the version of the change before them,
/// if they follow it without a gap.
pub(crate) async fn write(
    pool: &Arc<PgPool>,
    cluster: &Cluster,
    changes: &[(u64, Protection)],
    previous: Option<u64>,
) -> Result<(), QueryError> {
    let latest: BTreeMap<_, _> = changes.iter().map(|it| (it.1.subject(), it)).collect();
    let sql = "insert into serverv2.requests as r (scope, key, kind, player, at) \
        select 'protection', key, version, bytes, greatest(now() + $5 * interval '1 millisecond', \
            case when end_ms < 1e14 then to_timestamp(end_ms / 1000.0) else 'infinity' end) \
        from unnest($1::text[], $2::text[], $3::bytea[], $4::int8[]) as p (key, version, bytes, end_ms) \
        on conflict (scope, key) do update \
        set kind = greatest(r.kind, excluded.kind), player = excluded.player, at = excluded.at \
        where r.kind <= excluded.kind or r.player = excluded.player";
    let values = [
        latest.keys().cloned().collect::<Vec<_>>().into(),
        latest.values().map(|(version, _)| sortable(*version)).collect::<Vec<_>>().into(),
        latest.values().map(|(_, it)| it.encode()).collect::<Vec<_>>().into(),
        latest.values().map(|(_, it)| end_ms(it)).collect::<Vec<_>>().into(),
        RESULT_MS.cast_signed().into(),
    ];
    let mut tx = pool.begin().await?;
    let players: Vec<_> = changes.iter().flat_map(|(_, it)| it.players()).collect();
    lost::restore(&mut tx, cluster, &players).await?;
    let binding = |(_, it): &(u64, Protection)| match *it {
        Protection::Binding(player, binding) => Some((player, binding)),
        _ => None,
    };
    let bindings: Vec<_> = changes.iter().filter_map(binding).collect();
    unbound::remove(&mut tx, &bindings).await?;
    tx.run(sql, &values).await?;
    if let Some((previous, (last, _))) = previous.zip(changes.last()) {
        let sql = "update serverv2.requests set kind = $2, player = convert_to($2, 'UTF8') \
            where scope = 'epoch' and key = 'complete' and kind between $1 and $2 and player = convert_to(kind, 'UTF8')";
        tx.run(sql, &[(&sortable(previous)).into(), (&sortable(*last)).into()]).await?;
    }
    tx.commit().await
}

fn sortable(version: u64) -> String {
    format!("{version:020}")
}

/// Returns whether the copies are complete up to this version.
pub(crate) async fn is_complete(pool: &Arc<PgPool>, version: u64) -> Result<bool, QueryError> {
    let sql = "select from serverv2.requests \
        where scope = 'epoch' and key = 'complete' and kind >= $1 and player = convert_to(kind, 'UTF8')";
    let mut tx = pool.begin().await?;
    let row = tx.row(sql, &[(&sortable(version)).into()]).await?;
    tx.end_read_only();
    Ok(row.is_some())
}

/// Records that the copies are complete up to this version.
pub(crate) async fn mark_complete(pool: &Arc<PgPool>, version: u64) -> Result<(), QueryError> {
    let sql = "insert into serverv2.requests (scope, key, kind, player, at) \
        values ('epoch', 'complete', $1, convert_to($1, 'UTF8'), 'infinity') \
        on conflict (scope, key) do update set kind = excluded.kind, player = excluded.player";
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

/// Deletes the protections of guests who have expired. A subject names its player after its kind.
pub(crate) async fn forget(pool: &Arc<PgPool>, players: &[PlayerId]) -> Result<(), QueryError> {
    if players.is_empty() {
        return Ok(());
    }
    let sql = "delete from serverv2.requests \
        where scope = 'protection' and split_part(key, ' ', 2) in (select unnest($1::text[]))";
    let mut tx = pool.begin().await?;
    tx.run(SET_SCAN_TIMEOUT, &[]).await?;
    tx.run(sql, &[players.iter().map(ToString::to_string).collect::<Vec<_>>().into()]).await?;
    tx.commit().await
}

/// Deletes a batch of expired protections and waiting results, and returns their number.
pub(crate) async fn sweep(tx: &mut PgTransaction) -> Result<u64, QueryError> {
    let sql = "delete from serverv2.requests where (scope, key) in (select scope, key from serverv2.requests \
        where scope in ('protection', 'result') and at < now() limit 1000 for update skip locked)";
    tx.run(sql, &[]).await
}
