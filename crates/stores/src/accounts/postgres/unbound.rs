//! Keeps email addresses unbound or replaced if the database loses its latest transactions.
//!
//! The cluster records each player's latest [`Binding`], before an unbinding and after a binding. An address that is
//! older or unbound does not count, and is removed from the row with each copy of that record (`protections.rs`).

use serverv2_machine::{
    AccessChange, Binding, ChangeAccess, GuestAccess, Player, PlayerId, ProtectGuest, Records,
    WallTime, is_open_guest,
};
use serverv2_raft::{Cluster, ProposeError};

use super::error::QueryError;
use super::pool::PgTransaction;

/// Returns when an account's address was bound. An adopted row may not say.
pub(super) fn bound_at(player: &Player) -> WallTime {
    player.email_bound.unwrap_or_default()
}

/// Records a binding or its end in the cluster.
pub(super) async fn record(
    cluster: &Cluster,
    player: PlayerId,
    binding: Binding,
) -> Result<(), ProposeError> {
    let change = AccessChange::Binding(binding);
    cluster.propose(ChangeAccess { player, change }, None).await.map(drop)
}

/// Returns an account without its address, if that has been unbound or replaced.
pub(super) fn correct(player: Player, latest: Option<Binding>) -> Player {
    if latest.is_none_or(|it| it.valid_from() <= bound_at(&player)) {
        return player;
    }
    Player { email: None, email_bound: None, ..player }
}

/// Protects a player whose public id would be enough, only because the database has lost this binding. It must have been
/// read before the row that lacks it.
pub(super) async fn protect_without(
    cluster: &Cluster,
    player: PlayerId,
    binding: Binding,
) -> Result<(), ProposeError> {
    // The tokens of an unproven binding may be a stranger's.
    let is_exposed = |records: &dyn Records| {
        Binding::of(records, player) == Some(binding)
            && is_open_guest(records, player)
            && !GuestAccess::of(records, player).is_unproven
    };
    // This node may not have heard of an unbinding yet.
    if cluster.read(|_, it| is_exposed(it)).value
        && cluster.read_linearizable(|_, it| is_exposed(it)).await?.value
    {
        cluster.propose(ProtectGuest { player }, None).await?;
    }
    Ok(())
}

/// Removes each player's address, unless it still counts.
pub(super) async fn remove(
    tx: &mut PgTransaction,
    latest: &[(PlayerId, Binding)],
) -> Result<(), QueryError> {
    if latest.is_empty() {
        return Ok(());
    }
    let sql = "update players p set email = null, email_verified = false, email_bound_at = null, is_registered = false \
        from unnest($1::text[], $2::int8[]) as latest (id, valid_from_ms) \
        where p.id = latest.id and p.email is not null \
        and coalesce(floor(extract(epoch from p.email_bound_at) * 1000), 0) < valid_from_ms";
    let (ids, times): (Vec<_>, Vec<_>) =
        latest.iter().map(|(id, it)| (id.to_string(), it.valid_from().0.cast_signed())).unzip();
    tx.run(sql, &[ids.into(), times.into()]).await.map(drop)
}
