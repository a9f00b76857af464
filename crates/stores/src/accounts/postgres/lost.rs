//! Writes again the rows of players whom the cluster knows and the database has lost. Whatever needs a player's row calls
//! [`restore`] in its own transaction, so nothing waits for a periodic repair.
//!
//! A database loses only its latest transactions, and a player's protections and link are copied after their row is written.
//! A row that is missing although such a copy exists has therefore been deleted on purpose.

use std::sync::Arc;

use serverv2_machine::{
    ErasedId, ErasuresView, GuestAccess, Machine, Player, PlayerId, ProtectGuest, RatingsView,
    Records, ResultsView, VisitsView, external_id, has_secret_id, is_protected,
};
use serverv2_raft::{Cluster, log_limited};

use super::error::QueryError;
use super::players;
use super::pool::{PgPool, PgTransaction};

/// SQL by which an erasure keeps [`restore`] waiting until its tombstone is visible.
pub(super) const EXCLUDE_RESTORES: &str =
    "select pg_advisory_xact_lock_shared(hashtextextended('serverv2 lost players', 0))";
const EXCLUDE_ERASURES: &str =
    "select pg_advisory_xact_lock(hashtextextended('serverv2 lost players', 0))";

/// What the cluster knows of a player.
struct Known {
    id: PlayerId,
    name: Option<Arc<str>>,
    external_id: Option<Arc<str>>,
    /// Whether there is only a link, as there is during a first login, which creates the row itself.
    is_only_linked: bool,
    /// Whether only a lost email address may have made them need a token.
    needs_protection: bool,
}

/// Returns whether this id is not an account's: it is a placeholder, or its player is erased or has expired.
pub(super) fn is_erased(records: &dyn Records, id: PlayerId) -> bool {
    id.is_erased()
        || ErasuresView::new(records).contains(id)
        || VisitsView::new(records).has_expired(id)
}

/// Returns the name in a player's session, or else in a running battle, or else in their latest result.
fn name(machine: &Machine, records: &dyn Records, id: PlayerId) -> Option<Arc<str>> {
    let session = machine.sessions_of(id).next().map(|it| machine.display_name(records, &it.0));
    session.or_else(|| Some(machine.seated_account(records, id)?.name)).or_else(|| {
        let results = ResultsView::new(records);
        let latest = results.at(results.of_player(id).last()?)?;
        latest.seats.iter().find(|seat| seat.player == id).map(|seat| seat.name.clone())
    })
}

fn known(cluster: &Cluster, id: PlayerId) -> Option<Known> {
    let read = cluster.read(|machine, records| {
        // A bot creates its own account.
        if id.is_bot() || is_erased(records, id) {
            return None;
        }
        let (name, external_id) = (name(machine, records, id), external_id(records, id));
        let has_login = machine.logins_of(records, id).next().is_some();
        let (is_protected, has_secret) = (is_protected(records, id), has_secret_id(records, id));
        let has_been_used = name.is_some()
            || has_login
            || has_secret
            || machine.all_tickets_of(id).next().is_some()
            || machine.private_rooms_of(id).next().is_some()
            || !RatingsView::new(records).for_player(id).is_empty();
        (has_been_used || is_protected).then(|| Known {
            id,
            name,
            is_only_linked: external_id.is_some() && !has_been_used,
            external_id,
            // A guest's client may keep only the secret id. The tokens of an unproven binding may be a stranger's.
            needs_protection: has_login
                && !is_protected
                && !has_secret
                && !GuestAccess::of(records, id).is_unproven,
        })
    });
    read.value
}

/// Returns a player's account, after writing its row again if that is lost.
pub(super) async fn find_or_restore(
    pool: &Arc<PgPool>,
    cluster: &Cluster,
    id: PlayerId,
) -> Result<Option<Player>, QueryError> {
    let mut tx = pool.begin().await?;
    let mut found = players::find(&mut tx, id).await?;
    if found.is_none()
        && pool.epoch().is_some()
        && known(cluster, id).is_some_and(|it| !it.is_only_linked)
    {
        let is_written = restore(&mut tx, cluster, &[id]).await?;
        // Another transaction may have written it.
        found = players::find(&mut tx, id).await?;
        if is_written {
            return tx.commit().await.map(|()| found);
        }
    }
    tx.end_read_only();
    Ok(found)
}

/// Inserts the rows of those of these players that are lost. Returns whether there were any.
pub(crate) async fn restore(
    tx: &mut PgTransaction,
    cluster: &Cluster,
    players: &[PlayerId],
) -> Result<bool, QueryError> {
    let ids: Vec<_> = players.iter().map(PlayerId::to_string).collect();
    if ids.is_empty() {
        return Ok(false);
    }
    let sql = "select distinct id from unnest($1::text[]) as wanted (id) \
        where not exists (select from players p where p.id = wanted.id)";
    let mut missing = Vec::new();
    for row in tx.rows(sql, &[ids.into()]).await? {
        missing.extend(row.try_get::<_, &str>(0)?.parse().ok().and_then(|id| known(cluster, id)));
    }
    if missing.is_empty() {
        return Ok(false);
    }
    Box::pin(insert(tx, cluster, &missing)).await
}

async fn insert(
    tx: &mut PgTransaction,
    cluster: &Cluster,
    missing: &[Known],
) -> Result<bool, QueryError> {
    let sql = "insert into players (id, name) select id, name \
        from unnest($1::text[], $2::text[], $3::text[], $4::text[]) as lost (id, name, hash, external_id) \
        where not exists (select from serverv2.requests r where (r.scope, r.key) in \
            (('erased', lost.hash), ('protection', 'guest ' || lost.id), ('protection', 'access ' || lost.id))) \
        and not exists (select from serverv2.requests r \
            where r.scope = 'external id' and r.key = lost.external_id and r.player = convert_to(lost.id, 'UTF8')) \
        order by id on conflict (id) do nothing returning id";
    let texts = |text: fn(&Known) -> String| missing.iter().map(text).collect::<Vec<_>>();
    let values = [
        texts(|it| it.id.to_string()).into(),
        texts(|it| match &it.name {
            Some(name) => name.to_string(),
            None => format!("Player {}", &it.id.as_str()[..8]),
        })
        .into(),
        texts(|it| ErasedId::from(it.id).to_string()).into(),
        texts(|it| it.external_id.as_deref().unwrap_or_default().to_owned()).into(),
    ];
    tx.run(EXCLUDE_ERASURES, &[]).await?;
    let rows = tx.rows(sql, &values).await?;
    for row in &rows {
        let id: &str = row.try_get(0)?;
        // Before the row is visible. If this fails, the row is not committed.
        if let Some(lost) = missing.iter().find(|it| it.needs_protection && it.id.as_str() == id) {
            let protected = cluster.propose(ProtectGuest { player: lost.id }, None).await;
            protected.map_err(|_| QueryError::Timeout)?;
        }
    }
    if !rows.is_empty() {
        log_limited!(warn, ""; players = rows.len(), "the database had lost players; writing them again");
    }
    Ok(!rows.is_empty())
}
