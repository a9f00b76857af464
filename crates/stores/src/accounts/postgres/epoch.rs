//! Lets one cluster at a time write to a database: its *holder*. Every commit checks that (`pool.rs`).
//!
//! The state is in rows of `serverv2.requests`, which released nodes ignore and every node's role can write: the holder's
//! id, its heartbeat, and a row for each cluster that has lost the database.
//!
//! A new cluster takes the database from a holder that has been silent. That holder may only have been cut off, so a node
//! of it that has run ever since takes the database back, unless the new cluster is in real use or has `DATABASE_TAKEOVER`.
//! A cluster that has once found the holder running is a copy, and never takes the database by itself.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::WallTime;
use serverv2_raft::Cluster;
use tokio::time::{sleep, timeout};
use tracing::{debug, error, info, warn};

use super::error::QueryError;
use super::pool::{EPOCH_LOCK, PgPool, PgTransaction};
use super::{Database, DatabaseError, QUERY_TIMEOUT, results};

/// Interval between a node's heartbeats, and between looks at another cluster's.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// Time without a heartbeat, while the database is up, after which another cluster may take it.
const SILENCE_S: f64 = 8.0;
/// Time after which a cluster that was cut off can no longer take the database back.
const RETURN_MS: u64 = 3_600_000;
/// Why a cluster may not have the database.
const SILENT: &str = "silent";
const REPLACED: &str = "replaced";
const COPY: &str = "copy";

const READ: &str = "select holder.kind, beat.kind, own.kind, \
        extract(epoch from clock_timestamp() - greatest(beat.at, pg_postmaster_start_time()))::float8, since.kind \
    from serverv2.requests holder \
    left join serverv2.requests beat on beat.scope = 'epoch' and beat.key = 'heartbeat' \
    left join serverv2.requests since on since.scope = 'epoch' and since.key = 'since' \
    left join serverv2.requests own on own.scope = 'epoch' and own.key = $1 \
    where holder.scope = 'epoch' and holder.key = 'holder'";
const BEAT: &str = "insert into serverv2.requests (scope, key, kind, player) \
    select 'epoch', 'heartbeat', clock_timestamp()::text, '' from serverv2.requests \
    where scope = 'epoch' and key = 'holder' and kind = $1 \
    on conflict (scope, key) do update set kind = excluded.kind, at = now()";

enum Verdict {
    Held,
    /// The holder may still be running.
    Wait,
    /// The cluster with this id keeps the database.
    Refused(String),
}

/// The holder from which a cluster takes the database.
struct Predecessor {
    id: String,
    /// Whether it had taken the database while that cluster was silent.
    is_interim: bool,
}

/// This node's claim to the database.
pub(super) struct Claim {
    own: String,
    takeover: Option<String>,
    /// Whether this process has found its cluster to be the holder.
    has_held: bool,
    /// The first heartbeat of another cluster that this process has seen.
    seen: Option<String>,
}

/// Returns a cluster's id as the database and operators get it.
pub(super) fn name(id: u128) -> String {
    format!("{id:032x}")
}

impl Claim {
    pub(super) fn new(own: String, takeover: Option<u128>) -> Self {
        Self { own, takeover: takeover.map(name), has_held: false, seen: None }
    }

    /// Sends a heartbeat, or waits until it is decided who holds the database. An outage leaves that to the next call.
    pub(super) async fn renew(&mut self, pool: &Arc<PgPool>) -> Result<(), DatabaseError> {
        loop {
            let verdict = timeout(QUERY_TIMEOUT, Box::pin(self.attempt(pool))).await;
            match verdict.unwrap_or(Err(QueryError::Timeout)) {
                Ok(Verdict::Held) => self.has_held = true,
                Ok(Verdict::Wait) => {
                    sleep(WATCH_INTERVAL).await;
                    continue;
                }
                Ok(Verdict::Refused(holder)) => return Err(DatabaseError::InUse(holder)),
                Err(error) => {
                    if error.is_connection_error() {
                        pool.invalidate_connections();
                    }
                    debug!(error = error.describe(), "cannot renew the claim to the database");
                }
            }
            return Ok(());
        }
    }

    /// Renews the claim until the node stops, and stops the node if another cluster has taken the database.
    pub(super) async fn keep(mut self, cluster: Cluster, database: Weak<Database>) {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            let Some(database) = database.upgrade() else { return };
            if database.id.get().is_some()
                && cluster.has_quorum()
                && let Err(error) = self.renew(&database.pool).await
            {
                error!(%error, "stopping, because another cluster holds the database");
                return cluster.shutdown().await;
            }
        }
    }

    async fn attempt(&mut self, pool: &Arc<PgPool>) -> Result<Verdict, QueryError> {
        let mut tx = pool.begin().await?;
        if tx.run(BEAT, &[(&self.own).into()]).await? == 0 {
            if let Err(verdict) = self.decide(&mut tx).await? {
                tx.commit_unchecked("end").await?;
                return Ok(verdict);
            }
            // Waits for the commits that have passed their check.
            tx.run(&format!("select pg_advisory_xact_lock({EPOCH_LOCK})"), &[]).await?;
            match self.decide(&mut tx).await? {
                Ok(holder) => self.take(&mut tx, holder).await?,
                Err(verdict) => return Ok(verdict),
            }
        }
        if let Some(other) = self.takeover.as_ref().filter(|it| !self.has_held && **it != self.own)
        {
            put(&mut tx, other, REPLACED).await?;
        }
        tx.commit_unchecked("end").await?;
        Ok(Verdict::Held)
    }

    /// Returns the holder, if any, from which this cluster may take the database now.
    async fn decide(
        &mut self,
        tx: &mut PgTransaction,
    ) -> Result<Result<Option<Predecessor>, Verdict>, QueryError> {
        let Some(row) = tx.row(READ, &[(&self.own).into()]).await? else { return Ok(Ok(None)) };
        let (holder, beat): (String, Option<String>) = (row.try_get(0)?, row.try_get(1)?);
        let (lost, silence_s): (Option<&str>, f64) = (row.try_get(2)?, row.try_get(3)?);
        let beat = beat.unwrap_or_default();
        if holder == self.own {
            return Ok(Ok(None));
        }
        let since = row.try_get::<_, Option<&str>>(4)?.and_then(|it| it.parse().ok()).unwrap_or(0);
        let may_take = match lost {
            _ if !self.has_held && self.takeover.as_ref() == Some(&holder) => true,
            Some(SILENT) if self.has_held && wall_ms().saturating_sub(since) < RETURN_MS => {
                !results::has_played(tx, WallTime(since)).await?
            }
            Some(_) => false,
            None if silence_s >= SILENCE_S => true,
            None if *self.seen.get_or_insert_with(|| beat.clone()) == beat => {
                return Ok(Err(Verdict::Wait));
            }
            None => put(tx, &self.own, COPY).await.map(|()| false)?,
        };
        Ok(match may_take {
            true => Ok(Some(Predecessor { id: holder, is_interim: lost == Some(SILENT) })),
            false => Err(Verdict::Refused(holder)),
        })
    }

    async fn take(
        &self,
        tx: &mut PgTransaction,
        from: Option<Predecessor>,
    ) -> Result<(), QueryError> {
        put(tx, "holder", &self.own).await?;
        tx.run(BEAT, &[(&self.own).into()]).await?;
        let Some(Predecessor { id: from, is_interim }) = from else { return Ok(()) };
        put(tx, "since", &wall_ms().to_string()).await?;
        if is_interim {
            warn!(from, "taking the database back from a cluster that took it during an outage");
            results::undo_aborts(tx, &from).await?;
        } else {
            info!(from, "taking over the database from another cluster");
        }
        put(tx, &from, if self.has_held { REPLACED } else { SILENT }).await
    }
}

async fn put(tx: &mut PgTransaction, key: &str, value: &str) -> Result<(), QueryError> {
    let sql = "insert into serverv2.requests (scope, key, kind, player, at) values ('epoch', $1, $2, '', 'infinity') \
        on conflict (scope, key) do update set kind = excluded.kind";
    tx.run(sql, &[key.into(), value.into()]).await.map(drop)
}
