//! `serverv2.battle_results`: copies of the cluster's results, so that they outlive a restore.
//!
//! The table may be missing (`requirements.rs`). Results then wait in rows of `serverv2.requests`, where `kind` has the
//! players, `player` the record, and `at` the expiry. They are written again once the table exists.

use std::collections::BTreeSet;
use std::sync::Arc;

use serverv2_battle::results::WireResult;
use serverv2_machine::limits::RESULT_MS;
use serverv2_machine::{ErasedId, PlayerId, ReportId, ResultRecord, WallTime};
use tokio_postgres::Row;

use super::error::QueryError;
use super::pool::{PgPool, PgTransaction};

/// A position among the results: the time of an end, and a report's id.
pub(crate) type ResultPosition = (WallTime, String);

async fn has_table(tx: &mut PgTransaction) -> Result<bool, QueryError> {
    tx.has_table("battle_results").await
}

/// Returns a subquery with the results, wherever they are.
async fn all(tx: &mut PgTransaction) -> Result<String, QueryError> {
    let table = match has_table(tx).await? {
        true => {
            "select battle_id, ended_at, players, record from serverv2.battle_results union all"
        }
        false => "",
    };
    Ok(format!(
        "({table} select key as battle_id, at - interval '{} seconds' as ended_at, \
         string_to_array(kind, ' ') as players, player as record from serverv2.requests where scope = 'result') results",
        RESULT_MS / 1_000
    ))
}

fn millis(at: WallTime) -> i64 {
    i64::try_from(at.0).unwrap_or(i64::MAX)
}

fn decode(rows: &[Row]) -> Result<Vec<ResultRecord>, QueryError> {
    let decode =
        |row: &Row| ResultRecord::decode(row.try_get(0)?).map_err(|_| QueryError::Unreadable);
    rows.iter().map(decode).collect()
}

/// Stores results, without the players who have been erased.
pub(crate) async fn write(
    pool: &Arc<PgPool>,
    mut records: Vec<ResultRecord>,
) -> Result<(), QueryError> {
    let mut tx = pool.begin().await?;
    let players: Vec<_> = records.iter().flat_map(ResultRecord::players).collect();
    let hashes: Vec<_> = players.iter().map(|it| ErasedId::from(*it).to_string()).collect();
    let sql = "select key from serverv2.requests where scope = 'erased' and key = any($1)";
    for row in tx.rows(sql, &[hashes.clone().into()]).await? {
        let erased: &str = row.try_get(0)?;
        for (player, _) in players.iter().zip(&hashes).filter(|(_, hash)| *hash == erased) {
            records.iter_mut().for_each(|record| record.anonymise(*player));
        }
    }
    // Another end is from a cluster that has held the database meanwhile.
    let replace = ", epoch = excluded.epoch where r.ended_at <> excluded.ended_at and r.epoch <> excluded.epoch";
    put(&mut tx, &records, pool.epoch().unwrap_or_default(), replace).await?;
    tx.commit().await
}

async fn put(
    tx: &mut PgTransaction,
    records: &[ResultRecord],
    epoch: &str,
    on_conflict: &str,
) -> Result<(), QueryError> {
    let rows = "unnest($1::text[], $2::text[], $3::bigint[], $4::text[], $5::text[], $6::bytea[]) \
        as b (id, room, ms, players, result, record) order by id";
    let has_table = has_table(tx).await?;
    let sql = if has_table {
        format!(
            "with moved as (delete from serverv2.requests where scope = 'result' and key = any($1)) \
             insert into serverv2.battle_results as r (battle_id, room_id, ended_at, players, result, record, epoch) \
             select id, room, to_timestamp(ms / 1000.0), string_to_array(players, ' '), result::jsonb, record, $7 from {rows} \
             on conflict (battle_id) do update set ended_at = excluded.ended_at, players = excluded.players, \
             result = excluded.result, record = excluded.record{on_conflict}"
        )
    } else {
        format!(
            "insert into serverv2.requests (scope, key, kind, player, at) \
             select 'result', id, players, record, \
             to_timestamp((ms + {RESULT_MS}) / 1000.0) from {rows} \
             on conflict (scope, key) do update set kind = excluded.kind, player = excluded.player, at = excluded.at"
        )
    };
    let texts = |text: fn(&ResultRecord) -> String| records.iter().map(text).collect::<Vec<_>>();
    let values = [
        texts(|it| ReportId::for_room(it.room).to_string()).into(),
        texts(|it| it.room.to_string()).into(),
        records.iter().map(|it| millis(it.ended)).collect::<Vec<_>>().into(),
        texts(|it| it.players().map(|id| id.to_string()).as_slice().join(" ")).into(),
        texts(|it| {
            // `jsonb` cannot store NUL.
            let result = WireResult { reason: it.reason.replace('\0', "\u{fffd}"), ..it.into() };
            serde_json::json!(result).to_string()
        })
        .into(),
        records.iter().map(ResultRecord::encode).collect::<Vec<_>>().into(),
        epoch.into(),
    ];
    tx.run(&sql, if has_table { &values } else { &values[..6] }).await.map(drop)
}

/// Returns those of these battles whose result is where [`write`] would put it.
pub(crate) async fn stored(
    tx: &mut PgTransaction,
    ids: &[ReportId],
) -> Result<BTreeSet<ReportId>, QueryError> {
    let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
    let sql = match has_table(tx).await? {
        true => "select battle_id from serverv2.battle_results where battle_id = any($1)",
        false => "select key from serverv2.requests where scope = 'result' and key = any($1)",
    };
    let rows = tx.rows(sql, &[ids.into()]).await?;
    Ok(rows.iter().filter_map(|row| ReportId::parse(row.try_get(0).ok()?)).collect())
}

/// Returns whether this battle's result is not [`stored`].
pub(crate) async fn lacks(pool: &Arc<PgPool>, id: ReportId) -> Result<bool, QueryError> {
    let mut tx = pool.begin().await?;
    let lacks = stored(&mut tx, &[id]).await?.is_empty();
    tx.end_read_only();
    Ok(lacks)
}

/// Returns the next page of results, oldest first.
pub(crate) async fn page(
    pool: &Arc<PgPool>,
    (ended, id): &ResultPosition,
) -> Result<Vec<ResultRecord>, QueryError> {
    let mut tx = pool.begin().await?;
    let all = all(&mut tx).await?;
    let sql = format!(
        "select record from {all} \
         where (ended_at, battle_id) > (to_timestamp($1 / 1000.0), $2) order by ended_at, battle_id limit 1000"
    );
    let rows = tx.rows(&sql, &[millis(*ended).into(), id.into()]).await?;
    tx.end_read_only();
    decode(&rows)
}

/// Anonymises a player in their results.
pub(super) async fn erase(tx: &mut PgTransaction, player: PlayerId) -> Result<(), QueryError> {
    // Two erasures at once would each write back the other's player.
    tx.run("select pg_advisory_xact_lock(hashtext('serverv2.battle_results')) is null", &[])
        .await?;
    let sql = format!("select record from {} where players @> array[$1]", all(tx).await?);
    let mut records = decode(&tx.rows(&sql, &[player.as_str().into()]).await?)?;
    records.iter_mut().for_each(|record| record.anonymise(player));
    // A result that was written while the table was created is in both places.
    records.sort_by_key(|it| it.room);
    records.dedup_by_key(|it| it.room);
    put(tx, &records, "", "").await
}

/// Deletes a batch of the results that ended before this time, and returns their number.
pub(crate) async fn sweep(tx: &mut PgTransaction, before: WallTime) -> Result<u64, QueryError> {
    let sql = "delete from serverv2.battle_results where battle_id in (select battle_id from serverv2.battle_results \
        where ended_at < to_timestamp($1 / 1000.0) limit 1000 for update skip locked)";
    if has_table(tx).await? { tx.run(sql, &[millis(before).into()]).await } else { Ok(0) }
}
