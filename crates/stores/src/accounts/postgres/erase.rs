//! Erases a player: deletes their rows and anonymises their battles.
//!
//! Battle records reference players, so two placeholder rows represent all erased players, one per seat because a
//! player cannot battle themselves. The placeholders are not accounts and cannot be logged in to.
//!
//! A *tombstone* with the hash of the id remains, so that a cluster restored from a backup does not write the player
//! back. Tombstones are rows of `serverv2.requests` that never expire. A table of their own would need a migration,
//! after which released nodes could not start.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{ERASED_NAME, ErasedId, PlayerId, Seat, Seats};
use tokio_postgres::Row;

use super::error::QueryError;
use super::pool::{PgPool, PgTransaction};
use super::value::SqlValue;

/// Timeout for erasing a player, who may have thousands of battles, and the SQL that sets its statement timeout.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
const SET_STATEMENT_TIMEOUT: &str = "set local statement_timeout = '15s'";

const ADD_TOMBSTONES: &str = "insert into serverv2.requests (scope, key, kind, player, at) \
    select 'erased', unnest($1::text[]), 'erasure', '', 'infinity' on conflict do nothing";

/// SQL that removes everything from a battle's row that may name a player.
const WITHOUT_TEXTS: &str = "battle_messages = '[]', final_state = '{}', \
    metadata = coalesce(metadata, '{}') || '{\"battleMessages\": \"missing: a player was erased\"}' \
    || case when metadata->>'endReason' not in ('total_time_timeout', 'rules_failed', 'aborted', 'expired') \
    then '{\"endReason\": \"finished\"}'::jsonb else '{}'::jsonb end";

/// Returns whether `serverv2.battle_seats` exists (`requirements.rs`).
pub(crate) async fn has_battle_seats(tx: &mut PgTransaction) -> Result<bool, QueryError> {
    tx.has_table("battle_seats").await
}

/// Erases a player and returns the number of their battles.
pub(crate) async fn player(pool: &Arc<PgPool>, player: PlayerId) -> Result<u64, QueryError> {
    let id = player.to_string();
    let mut tx = pool.begin().await?;
    tx.run(SET_STATEMENT_TIMEOUT, &[]).await?;
    tx.run(super::lost::EXCLUDE_RESTORES, &[]).await?;
    let mut battles = 0;
    for (seat, side) in Seat::ALL.into_iter().zip(["player_a", "player_b"]) {
        battles += anonymise_battles(&mut tx, &id, seat, side).await?;
    }
    if has_battle_seats(&mut tx).await? {
        battles += anonymise_seats(&mut tx, &id).await?;
    }
    super::results::erase(&mut tx, player).await?;
    tx.run(ADD_TOMBSTONES, &[keys(&[player.into()])]).await?;
    for sql in [
        "delete from serverv2.code_windows where counted in \
         (select 'address ' || lower(email) from players where id = $1 union \
          select 'address ' || lower(email) from email_verification_codes where player_id = $1)",
        "delete from email_verification_codes where player_id = $1 \
         or email = (select email from players where id = $1)",
        "delete from serverv2.requests where scope = 'player ' || $1 \
         or position(convert_to($1, 'UTF8') in player) > 0 and (scope, key) <> ('protection', 'ban ' || $1)",
        // An adopted database may lack cascading deletes for these tables.
        "delete from player_stats where player_id = $1",
        "delete from player_elo_ratings where player_id = $1",
        "delete from players where id = $1",
    ] {
        tx.run(sql, &[(&id).into()]).await?;
    }
    tx.commit().await?;
    Ok(battles)
}

/// Returns for each player whether they have a tombstone.
pub(crate) async fn are_erased(
    tx: &mut PgTransaction,
    players: &Seats<PlayerId>,
) -> Result<Seats<bool>, QueryError> {
    let hashes = players.each_ref().map(|player| ErasedId::from(*player).to_string());
    let sql = "select key from serverv2.requests where scope = 'erased' and key = any($1)";
    let found = texts(tx.rows(sql, &[hashes.as_slice().to_vec().into()]).await?)?;
    Ok(hashes.map(|hash| found.contains(&hash)))
}

fn keys(hashes: &[ErasedId]) -> SqlValue<'static> {
    hashes.iter().map(ToString::to_string).collect::<Vec<_>>().into()
}

/// Adds tombstones for players of whom the database has nothing.
pub(crate) async fn add_tombstones(
    pool: &Arc<PgPool>,
    hashes: &[ErasedId],
) -> Result<(), QueryError> {
    let mut tx = pool.begin().await?;
    tx.run(ADD_TOMBSTONES, &[keys(hashes)]).await?;
    tx.commit().await
}

/// Counts the tombstones other than these.
pub(crate) async fn count_tombstones(
    tx: &mut PgTransaction,
    except: &[ErasedId],
) -> Result<u64, QueryError> {
    let sql = "select count(*) from serverv2.requests where scope = 'erased' and key <> all($1)";
    let count = tx.row(sql, &[keys(except)]).await?.map(|row| row.try_get(0)).transpose()?;
    Ok(count.map_or(0, i64::unsigned_abs))
}

/// Returns those of these hashes that have no tombstone.
pub(crate) async fn without_tombstone(
    pool: &Arc<PgPool>,
    hashes: &[ErasedId],
) -> Result<Vec<ErasedId>, QueryError> {
    let sql = "select hash from unnest($1::text[]) as hash \
        where not exists (select from serverv2.requests where scope = 'erased' and key = hash)";
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, &[keys(hashes)]).await?;
    tx.end_read_only();
    Ok(texts(rows)?.iter().filter_map(|hash| hash.parse().ok()).collect())
}

/// Returns the next page of tombstones.
pub(crate) async fn tombstones(pool: &Arc<PgPool>, after: &str) -> Result<Vec<String>, QueryError> {
    let sql = "select key from serverv2.requests where scope = 'erased' and key > $1 \
               order by key limit 1000";
    page(pool, sql, after).await
}

/// Returns the next page of player ids.
pub(crate) async fn player_ids(pool: &Arc<PgPool>, after: &str) -> Result<Vec<String>, QueryError> {
    page(pool, "select id from players where id > $1 order by id limit 5000", after).await
}

async fn page(pool: &Arc<PgPool>, sql: &str, after: &str) -> Result<Vec<String>, QueryError> {
    let mut tx = pool.begin().await?;
    let rows = tx.rows(sql, &[after.into()]).await?;
    tx.end_read_only();
    texts(rows)
}

fn texts(rows: Vec<Row>) -> Result<Vec<String>, QueryError> {
    rows.into_iter().map(|row| row.try_get(0).map_err(QueryError::from)).collect()
}

async fn anonymise_battles(
    tx: &mut PgTransaction,
    id: &str,
    seat: Seat,
    side: &str,
) -> Result<u64, QueryError> {
    let placeholder = PlayerId::erased(seat).to_string();
    let sql = format!("select 1 from battle_records where {side}_id = $1 limit 1");
    if tx.row(&sql, &[id.into()]).await?.is_none() {
        return Ok(0);
    }
    let sql = "insert into players (id, name) values ($1, $2) on conflict (id) do nothing";
    tx.run(sql, &[(&placeholder).into(), ERASED_NAME.into()]).await?;
    let sql = format!(
        "update battle_records set {side}_id = $2, {side}_name = $3, \
         winner_id = case when winner_id = $1 then $2 else winner_id end, \
         {WITHOUT_TEXTS} where {side}_id = $1"
    );
    tx.run(&sql, &[id.into(), (&placeholder).into(), ERASED_NAME.into()]).await
}

/// Anonymises a player's seats, after the two columns of `battle_records`. Returns the number of battles that had them in
/// neither column.
async fn anonymise_seats(tx: &mut PgTransaction, id: &str) -> Result<u64, QueryError> {
    let sql = format!(
        "update battle_records set {WITHOUT_TEXTS} \
         where id in (select battle_id from serverv2.battle_seats where player_id = $1) \
         and metadata->>'battleMessages' is distinct from 'missing: a player was erased'"
    );
    let battles = tx.run(&sql, &[id.into()]).await?;
    let sql = "update serverv2.battle_seats set player_id = case seat when 0 then $2 else $3 end, player_name = $4 \
        where player_id = $1";
    let [first, other, _] = PlayerId::PLACEHOLDERS.map(|id| id.to_string());
    tx.run(sql, &[id.into(), first.into(), other.into(), ERASED_NAME.into()]).await?;
    Ok(battles)
}
