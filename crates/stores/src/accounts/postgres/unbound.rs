//! Unbinds email addresses, so that they stay unbound if the database loses its latest transactions.
//!
//! The cluster first records when the address was bound, by the database's clock. From then on, an address that is no
//! newer does not count. It is removed from the row at once, and again with each copy of that record (`protections.rs`).

use serverv2_machine::{Player, PlayerId, Records, WallTime, unbound_until};

use super::error::QueryError;
use super::pool::PgTransaction;

/// Returns when an account's address was bound. An adopted row may not say.
pub(super) fn bound_at(player: &Player) -> WallTime {
    player.email_bound.unwrap_or_default()
}

/// Returns an account without its address, if that has been unbound.
pub(super) fn correct(records: &dyn Records, player: Player) -> Player {
    if unbound_until(records, player.id) < Some(bound_at(&player)) {
        return player;
    }
    Player { email: None, email_bound: None, ..player }
}

/// Removes each player's address, unless it was bound after the given time.
pub(super) async fn remove(
    tx: &mut PgTransaction,
    unbound: &[(PlayerId, WallTime)],
) -> Result<(), QueryError> {
    if unbound.is_empty() {
        return Ok(());
    }
    let sql = "update players p set email = null, email_verified = false, email_bound_at = null, is_registered = false \
        from unnest($1::text[], $2::int8[]) as unbound (id, until_ms) \
        where p.id = unbound.id and p.email is not null \
        and coalesce(floor(extract(epoch from p.email_bound_at) * 1000), 0) <= until_ms";
    let (ids, times): (Vec<_>, Vec<_>) =
        unbound.iter().map(|(id, until)| (id.to_string(), until.0.cast_signed())).unzip();
    tx.run(sql, &[ids.into(), times.into()]).await.map(drop)
}
