//! Erases a player: deletes their rows and anonymises their battles.
//!
//! Battle records reference players, so two placeholder rows represent all erased players, one per seat because a
//! player cannot battle themselves. The placeholders are not accounts and cannot be logged in to.

use std::sync::Arc;

use serverv2_machine::{ERASED_NAME, PlayerId, Seat};

use super::error::QueryError;
use super::pool::{PgPool, PgTransaction};

/// SQL that sets the statement timeout for an erasure.
const SET_STATEMENT_TIMEOUT: &str = "set local statement_timeout = '15s'";

/// Erases a player and returns the number of their battles.
pub(super) async fn player(pool: &Arc<PgPool>, player: PlayerId) -> Result<u64, QueryError> {
    let id = player.to_string();
    let mut tx = pool.begin().await?;
    tx.run(SET_STATEMENT_TIMEOUT, &[]).await?;
    let mut battles = 0;
    for seat in Seat::BOTH {
        battles += anonymise_battles(&mut tx, &id, seat).await?;
    }
    for sql in [
        "delete from email_verification_codes where player_id = $1 \
         or email = (select email from players where id = $1)",
        "delete from serverv2.requests where scope = 'player ' || $1 \
         or position(convert_to($1, 'UTF8') in player) > 0",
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

async fn anonymise_battles(
    tx: &mut PgTransaction,
    id: &str,
    seat: Seat,
) -> Result<u64, QueryError> {
    let placeholder = PlayerId::erased(seat).to_string();
    let side = match seat {
        Seat::A => "player_a",
        Seat::B => "player_b",
    };
    let sql = format!("select 1 from battle_records where {side}_id = $1 limit 1");
    if tx.row(&sql, &[id.into()]).await?.is_none() {
        return Ok(0);
    }
    let sql = "insert into players (id, name) values ($1, $2) on conflict (id) do nothing";
    tx.run(sql, &[(&placeholder).into(), ERASED_NAME.into()]).await?;
    let sql = format!(
        "update battle_records set {side}_id = $2, {side}_name = $3, \
         winner_id = case when winner_id = $1 then $2 else winner_id end, \
         battle_messages = '[]', final_state = '{{}}', \
         metadata = coalesce(metadata, '{{}}') || '{{\"battleMessages\": \"missing: a player was erased\"}}' \
         where {side}_id = $1"
    );
    tx.run(&sql, &[id.into(), (&placeholder).into(), ERASED_NAME.into()]).await
}
