//! Accounts, stored in the `players` table.
//!
//! `maybe_committed` means that the response to an earlier attempt was lost: the operation may have committed and must
//! not take effect twice.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::value::RawValue;
use serverv2_machine::limits::NAME_CHARS_MAX;
use serverv2_machine::{
    CreatePlayer, Email, KeyScope, Player, PlayerId, Rejection, RenamePlayer, ScopedKey, WallTime,
};
use tokio_postgres::Row;

use super::error::{QueryError, is_unique_violation};
use super::pool::{PgPool, PgTransaction};

/// The columns that [`player_from_row`] reads. Times are in milliseconds since the Unix epoch.
macro_rules! player_columns {
    () => {
        "id, name, floor(extract(epoch from created_at) * 1000)::bigint, \
         floor(extract(epoch from last_login_at) * 1000)::bigint, email, \
         floor(extract(epoch from email_bound_at) * 1000)::bigint"
    };
}
pub(super) use player_columns;

/// Converts a row to an account.
pub(super) fn player_from_row(row: &Row) -> Result<Player, QueryError> {
    let wall = |ms: i64| WallTime(u64::try_from(ms).unwrap_or_default());
    let time = |column| Ok::<_, QueryError>(row.try_get::<_, Option<i64>>(column)?.map(wall));
    let (id, name): (String, String) = (row.try_get(0)?, row.try_get(1)?);
    Ok(Player {
        // Only a lookup by email address can return a malformed ID, and no player can log in with one.
        id: id.parse().map_err(|_| Rejection::PlayerUnknown)?,
        name: name.into(),
        created: time(2)?.unwrap_or_default(),
        last_login: time(3)?.unwrap_or_default(),
        email: row.try_get::<_, Option<String>>(4)?.map(Arc::from),
        email_bound: time(5)?,
    })
}

/// Runs a query with one parameter and returns the account, if any.
async fn query_player(
    tx: &mut PgTransaction,
    sql: &str,
    parameter: impl Into<super::value::SqlValue<'_>>,
) -> Result<Option<Player>, QueryError> {
    tx.row(sql, &[parameter.into()]).await?.as_ref().map(player_from_row).transpose()
}

pub(super) async fn find(
    tx: &mut PgTransaction,
    id: PlayerId,
) -> Result<Option<Player>, QueryError> {
    let sql = concat!("select ", player_columns!(), " from players where id = $1");
    query_player(tx, sql, id.to_string()).await
}

pub(super) async fn find_by_email(
    tx: &mut PgTransaction,
    email: &Email,
) -> Result<Option<Player>, QueryError> {
    let sql = concat!("select ", player_columns!(), " from players where email = $1");
    query_player(tx, sql, email.as_str()).await
}

/// Runs [`find_by_email`] in its own transaction.
pub(super) async fn by_email_address(
    pool: &Arc<PgPool>,
    email: &Email,
) -> Result<Option<Player>, QueryError> {
    let mut tx = pool.begin().await?;
    let found = find_by_email(&mut tx, email).await?;
    tx.end_read_only();
    Ok(found)
}

/// Returns the names of these players.
pub(super) async fn names_by_id(
    pool: &Arc<PgPool>,
    players: &[PlayerId],
) -> Result<HashMap<PlayerId, Arc<str>>, QueryError> {
    let ids: Vec<String> = players.iter().map(PlayerId::to_string).collect();
    let mut tx = pool.begin().await?;
    let rows = tx.rows("select id, name from players where id = any($1)", &[ids.into()]).await?;
    tx.end_read_only();
    let named = |row: &Row| {
        let (id, name): (String, String) = (row.try_get(0)?, row.try_get(1)?);
        Ok(id.parse().ok().map(|id| (id, name.into())))
    };
    rows.iter().filter_map(|row| named(row).transpose()).collect()
}

/// Reads the next page of players. Returns its last id and those in it who have no email address.
pub(crate) async fn guests_after(
    pool: &Arc<PgPool>,
    after: &str,
    limit: u16,
) -> Result<Option<(String, Vec<PlayerId>)>, QueryError> {
    let mut tx = pool.begin().await?;
    // A table that has yet to be adopted may lack the column.
    let sql = "select id, to_jsonb(p) ->> 'email' is null from players p where id > $1 order by id limit $2";
    let rows = tx.rows(sql, &[after.into(), i64::from(limit).into()]).await?;
    tx.end_read_only();
    guests_in(&rows)
}

/// Returns the last id of these rows, and the valid ids of those whose second column is true.
pub(super) fn guests_in(rows: &[Row]) -> Result<Option<(String, Vec<PlayerId>)>, QueryError> {
    let (mut last, mut guests) = (None, Vec::new());
    for row in rows {
        let (id, is_wanted): (String, bool) = (row.try_get(0)?, row.try_get(1)?);
        guests.extend(id.parse::<PlayerId>().ok().filter(|_| is_wanted));
        last = Some(id);
    }
    Ok(last.map(|last| (last, guests)))
}

pub(super) async fn metadata(
    pool: &Arc<PgPool>,
    id: PlayerId,
) -> Result<Option<Box<RawValue>>, QueryError> {
    let mut tx = pool.begin().await?;
    let sql = "select metadata::text from players where id = $1";
    let row = tx.row(sql, &[id.to_string().into()]).await?;
    tx.end_read_only();
    let Some(row) = row else { return Ok(None) };
    let text: Option<String> = row.try_get(0)?;
    Ok(text.and_then(|text| RawValue::from_string(text).ok()))
}

pub(super) async fn create(
    pool: &Arc<PgPool>,
    guest: &CreatePlayer,
    key: Option<&ScopedKey>,
    maybe_committed: bool,
) -> Result<Player, QueryError> {
    check_name(&guest.name)?;
    let mut tx = pool.begin().await?;
    if let Some(player) = stored_response(&mut tx, key, "create-guest").await? {
        return Ok(player);
    }
    // The ID was generated for this guest, so an existing row is from the earlier attempt.
    if maybe_committed && let Some(player) = find(&mut tx, guest.player).await? {
        return Ok(player);
    }
    let sql =
        concat!("insert into players (id, name) values ($1, $2) returning ", player_columns!());
    let inserted = tx.row(sql, &[guest.player.to_string().into(), (&*guest.name).into()]).await;
    let row = inserted.map_err(|error| match is_unique_violation(&error) {
        true => QueryError::Rejected(Rejection::PlayerExists),
        false => error,
    })?;
    let player = player_from_row(&row.ok_or(Rejection::PlayerUnknown)?)?;
    store_response(&mut tx, key, "create-guest", &player).await?;
    tx.commit().await?;
    Ok(player)
}

pub(super) async fn rename(
    pool: &Arc<PgPool>,
    rename: &RenamePlayer,
    key: Option<&ScopedKey>,
) -> Result<Player, QueryError> {
    check_name(&rename.name)?;
    let mut tx = pool.begin().await?;
    if let Some(player) = stored_response(&mut tx, key, "rename").await? {
        return Ok(player);
    }
    let sql = concat!("update players set name = $2 where id = $1 returning ", player_columns!());
    let row = tx.row(sql, &[rename.player.to_string().into(), (&*rename.name).into()]).await?;
    let player = player_from_row(&row.ok_or(Rejection::PlayerUnknown)?)?;
    store_response(&mut tx, key, "rename", &player).await?;
    tx.commit().await?;
    Ok(player)
}

fn check_name(name: &str) -> Result<(), Rejection> {
    let fits = (1..=NAME_CHARS_MAX).contains(&name.chars().count());
    if fits { Ok(()) } else { Err(Rejection::NameInvalid) }
}

/// Returns the stored response for this idempotency key, and locks the key until the transaction ends.
async fn stored_response(
    tx: &mut PgTransaction,
    key: Option<&ScopedKey>,
    kind: &str,
) -> Result<Option<Player>, QueryError> {
    let Some((scope, key)) = key.map(scope_and_key) else { return Ok(None) };
    let sql =
        "select pg_advisory_xact_lock(hashtextextended('serverv2 request ' || $1 || ' ' || $2, 0))";
    tx.run(sql, &[(&scope).into(), (&key).into()]).await?;
    let sql = "delete from serverv2.requests where (scope, key) in \
               (select scope, key from serverv2.requests \
                where at < now() - interval '10 minutes' for update skip locked)";
    tx.run(sql, &[]).await?;
    let sql = "select kind, player from serverv2.requests \
               where scope = $1 and key = $2 and at > now() - interval '10 minutes'";
    let Some(row) = tx.row(sql, &[(&scope).into(), (&key).into()]).await? else {
        return Ok(None);
    };
    let (stored_kind, player): (String, Vec<u8>) = (row.try_get(0)?, row.try_get(1)?);
    if stored_kind != kind {
        return Err(Rejection::KeyReused.into());
    }
    // Only this program writes here. If a response from another version cannot be decoded, the request runs again.
    Ok(Player::decode(&player).ok())
}

/// Returns whether a response is stored for this idempotency key.
pub(super) async fn has_stored_response(
    pool: &Arc<PgPool>,
    key: &ScopedKey,
) -> Result<bool, QueryError> {
    let (scope, key) = scope_and_key(key);
    let mut tx = pool.begin().await?;
    let sql = "select 1 from serverv2.requests \
               where scope = $1 and key = $2 and at > now() - interval '10 minutes'";
    let found = tx.row(sql, &[scope.into(), key.into()]).await?;
    tx.end_read_only();
    Ok(found.is_some())
}

async fn store_response(
    tx: &mut PgTransaction,
    key: Option<&ScopedKey>,
    kind: &str,
    player: &Player,
) -> Result<(), QueryError> {
    let Some((scope, key)) = key.map(scope_and_key) else { return Ok(()) };
    let sql = "insert into serverv2.requests (scope, key, kind, player) values ($1, $2, $3, $4) \
               on conflict (scope, key) do update set kind = $3, player = $4, at = now()";
    tx.run(sql, &[scope.into(), key.into(), kind.into(), player.encode().into()]).await?;
    Ok(())
}

/// Returns the scope and the key as strings. Distinct scopes have distinct strings.
fn scope_and_key(key: &ScopedKey) -> (String, String) {
    let scope = match &key.scope {
        KeyScope::Player(player) => format!("player {player}"),
        KeyScope::Address(address) => format!("address {address}"),
    };
    (scope, key.key.to_string())
}
