//! Finds and deletes the rows of inactive guests (`accounts/expiry.rs`).

use std::sync::Arc;

use serverv2_machine::PlayerId;

use super::erase::has_battle_seats;
use super::error::QueryError;
use super::players::guests_in;
use super::pool::PgPool;

/// The condition under which the row `p` of `players` may be deleted: it is a guest's, and no battle refers to it.
macro_rules! is_unused_guest {
    () => {
        "p.email is null and p.is_registered is not true \
         and not exists (select from battle_records where player_a_id = p.id) \
         and not exists (select from battle_records where player_b_id = p.id)"
    };
}

/// Reads the next page of players. Returns its last id and the guests whose rows show no activity within the period, or
/// `None` if there is no such page. Other services may update those rows.
pub(in crate::accounts) async fn page(
    pool: &Arc<PgPool>,
    after: &str,
    period_ms: u64,
    limit: u16,
) -> Result<Option<(String, Vec<PlayerId>)>, QueryError> {
    let sql = concat!(
        "select p.id, (greatest(p.created_at, p.last_login_at) \
         > now() - $2 * interval '1 millisecond') is not true and ",
        is_unused_guest!(),
        " from players p where p.id > $1 order by p.id limit $3"
    );
    let mut tx = pool.begin().await?;
    let values = [after.into(), (period_ms as f64).into(), i64::from(limit).into()];
    let rows = tx.rows(sql, &values).await?;
    tx.end_read_only();
    guests_in(&rows)
}

/// Deletes a guest, unless they have registered or battled in the meantime. Returns whether their row is gone.
pub(in crate::accounts) async fn delete(
    pool: &Arc<PgPool>,
    player: PlayerId,
) -> Result<bool, QueryError> {
    let id = player.to_string();
    let mut tx = pool.begin().await?;
    let sql = concat!("select ", is_unused_guest!(), " from players p where p.id = $1 for update");
    if let Some(row) = tx.row(sql, &[(&id).into()]).await?
        && !row.try_get::<_, bool>(0)?
    {
        return Ok(false);
    }
    let sql = "select from serverv2.battle_seats where player_id = $1 limit 1";
    if has_battle_seats(&mut tx).await? && tx.row(sql, &[(&id).into()]).await?.is_some() {
        return Ok(false);
    }
    let mut deleted = 0;
    for sql in [
        "delete from email_verification_codes where player_id = $1",
        // An adopted database may lack cascading deletes for these tables.
        "delete from player_stats where player_id = $1",
        "delete from player_elo_ratings where player_id = $1",
        "delete from players where id = $1",
    ] {
        deleted = tx.run(sql, &[(&id).into()]).await?;
    }
    // A row security policy or a trigger can skip a deletion without an error.
    let sql = "select 1 from players where id = $1";
    if deleted == 0 && tx.row(sql, &[(&id).into()]).await?.is_some() {
        return Ok(false);
    }
    tx.commit().await?;
    Ok(true)
}
