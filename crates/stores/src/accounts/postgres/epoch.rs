//! Lets one cluster at a time write to a database: its *holder*. Every commit checks that (`pool.rs`).
//!
//! The state is in rows of `serverv2.requests`, which released nodes ignore and every node's role can write: the holder's
//! id, its heartbeat with its voters' addresses, and a row for each cluster that has lost the database.
//!
//! A new cluster takes a used database only if `DATABASE_TAKEOVER` names its holder (`succession.rs`).
//!
//! A restored one takes the database from a holder that has been silent, and whose voters do not answer either. That holder
//! may only have been stopped or cut off from both, so the takeover is *provisional* until somebody uses the new cluster.
//! Its clocks are stopped meanwhile (`reports/restore.rs`), so nothing is lost if the old holder returns and takes the
//! database back. A cluster that has once found the holder running is a copy, and never takes the database by itself.

use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::RestoreStage;
use serverv2_raft::Cluster;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tracing::{debug, error, info, warn};

use super::error::QueryError;
use super::pool::{EPOCH_LOCK, PgTransaction};
use super::{Database, DatabaseError, QUERY_TIMEOUT, succession};

/// Interval between a node's heartbeats, and between looks at another cluster's.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// Time without a heartbeat, while the database is up, after which another cluster may take it.
const SILENCE_S: f64 = 8.0;
/// Number of heartbeats of an older process after which this one is a copy of it. A failover can bring back a single one.
const TWIN_BEATS_MAX: u32 = 2;
/// Why a cluster does not have the database. At most one is `SILENT`, and it may return.
const SILENT: &str = "silent";
const REPLACED: &str = "replaced";
const COPY: &str = "copy";
/// Stands for the id of a cluster of released nodes, which record neither that nor a heartbeat.
const RELEASED: &str = "released";

const READ: &str = "select holder.kind, beat.kind, coalesce(own.kind, unnamed.kind), \
        extract(epoch from clock_timestamp() - greatest(beat.at, pg_postmaster_start_time()))::float8, beat.player \
    from serverv2.requests holder \
    left join serverv2.requests beat on beat.scope = 'epoch' and beat.key = 'heartbeat' \
    left join serverv2.requests own on own.scope = 'epoch' and own.key = $1 \
    left join serverv2.requests unnamed on unnamed.scope = 'epoch' and unnamed.key = $2 and unnamed.kind = 'silent' \
    where holder.scope = 'epoch' and holder.key = 'holder'";
const BEAT: &str = "insert into serverv2.requests (scope, key, kind, player) \
    select 'epoch', 'heartbeat', clock_timestamp()::text, $2 from serverv2.requests \
    where scope = 'epoch' and key = 'holder' and kind = $1 \
    on conflict (scope, key) do update set kind = excluded.kind, player = excluded.player, at = now()";

/// Stores when this node's process has started, and selects the previous value.
const SWAP_START: &str = "with new as (insert into serverv2.requests (scope, key, kind, player) values ('epoch', $1, $2, '') \
        on conflict (scope, key) do update set kind = excluded.kind, at = now()) \
    select kind from serverv2.requests where scope = 'epoch' and key = $1";
const CONFIRM: &str = "update serverv2.requests set kind = 'replaced' where scope = 'epoch' and kind = 'silent' \
    and exists (select from serverv2.requests where scope = 'epoch' and key = 'holder' and kind = $1)";

/// Whether this cluster has the database for good.
#[derive(Default)]
pub struct Takeover {
    is_provisional: AtomicBool,
    is_used: AtomicBool,
    first_use: Notify,
}

impl Takeover {
    /// Notes that a player, the backend or an operator has used this node.
    pub fn note_use(&self) {
        if !self.is_used.swap(true, Relaxed) {
            self.first_use.notify_one();
        }
    }

    /// Returns whether the takeover is provisional, and nobody has used this node.
    pub(crate) fn awaits_use(&self) -> bool {
        self.is_provisional.load(Relaxed) && !self.is_used.load(Relaxed)
    }

    /// Returns whether this node is in use, although the previous holder can still return.
    pub(crate) fn awaits_confirmation(&self) -> bool {
        self.is_provisional.load(Relaxed) && self.is_used.load(Relaxed)
    }
}

enum Verdict {
    Held,
    /// The holder may still be running.
    Wait,
    Refused(DatabaseError),
}

/// The holder from which a cluster takes the database.
struct Predecessor {
    id: String,
    /// Whether it had taken the database while that cluster was silent.
    is_interim: bool,
}

/// How a cluster has come to the database.
#[derive(PartialEq)]
enum Origin {
    New,
    /// It has used the database before.
    Bound,
    Restored,
}

/// This node's claim to the database.
pub(super) struct Claim {
    own: String,
    takeover: Option<String>,
    /// Whether this process has found its cluster to be the holder.
    has_held: bool,
    /// The first heartbeat of another cluster that this process has seen.
    seen: Option<String>,
    /// The heartbeat after which that cluster's voters have not answered.
    unanswered: Option<String>,
    origin: Origin,
    cluster: Cluster,
    /// The start of this process, as text that sorts by time.
    started: String,
    twin_beats: u32,
}

/// Returns a cluster's id as the database and operators get it.
pub(super) fn name(id: u128) -> String {
    format!("{id:032x}")
}

impl Claim {
    pub(super) fn new(own: String, cluster: &Cluster, takeover: Option<u128>) -> Self {
        let origin = cluster.read(|machine, records| match machine.restore_stage(records) {
            Some(RestoreStage::Reconcile) => Origin::Restored,
            _ if machine.uses_external_database() => Origin::Bound,
            _ => Origin::New,
        });
        let (origin, cluster) = (origin.value, cluster.clone());
        let (takeover, started) = (takeover.map(name), format!("{:020}", wall_ms()));
        Self {
            own,
            takeover,
            has_held: false,
            seen: None,
            unanswered: None,
            origin,
            cluster,
            started,
            twin_beats: 0,
        }
    }

    /// Sends a heartbeat, or waits until it is decided who holds the database. An outage leaves that to the next call,
    /// except in a new cluster, which must not record a database that is another's.
    pub(super) async fn renew(&mut self, database: &Database) -> Result<(), DatabaseError> {
        loop {
            let verdict = timeout(QUERY_TIMEOUT, Box::pin(self.attempt(database))).await;
            match verdict.unwrap_or(Err(QueryError::Timeout)) {
                Ok(Verdict::Held) => self.has_held = true,
                Ok(Verdict::Wait) => {
                    sleep(WATCH_INTERVAL).await;
                    continue;
                }
                Ok(Verdict::Refused(error)) => return Err(error),
                Err(error) => {
                    if error.is_connection_error() {
                        database.pool.invalidate_connections();
                    }
                    if self.origin == Origin::New && !self.has_held {
                        return Err(DatabaseError::tables(&error));
                    }
                    debug!(error = error.describe(), "cannot renew the claim to the database");
                }
            }
            return Ok(());
        }
    }

    /// Renews the claim until the node stops, and stops the node if another cluster has taken the database.
    pub(super) async fn keep(mut self, database: Weak<Database>) {
        loop {
            let Some(database) = database.upgrade() else { return };
            _ = timeout(HEARTBEAT_INTERVAL, database.takeover.first_use.notified()).await;
            if database.id.get().is_some()
                && self.cluster.has_quorum()
                && let Err(error) = self.renew(&database).await
            {
                error!(%error, "stopping, because another cluster holds the database");
                return self.cluster.shutdown().await;
            }
        }
    }

    async fn attempt(&mut self, database: &Database) -> Result<Verdict, QueryError> {
        if database.takeover.awaits_confirmation() {
            let mut tx = database.pool.begin().await?;
            tx.run(&format!("select pg_advisory_xact_lock_shared({EPOCH_LOCK})"), &[]).await?;
            tx.run(CONFIRM, &[(&self.own).into()]).await?;
            tx.commit_unchecked("end").await?;
        }
        let mut tx = database.pool.begin().await?;
        if !self.beat(&mut tx).await? {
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
        if self.has_older_twin(&mut tx).await? {
            return Ok(Verdict::Refused(DatabaseError::CopiedDirectory));
        }
        // Before the commit, from which a restore can complete.
        database.takeover.is_provisional.store(is_provisional(&mut tx).await?, Relaxed);
        tx.commit_unchecked("end").await?;
        Ok(Verdict::Held)
    }

    /// Writes a heartbeat if this cluster is the holder, and returns whether it is.
    async fn beat(&self, tx: &mut PgTransaction) -> Result<bool, QueryError> {
        let contact = serde_json::to_vec(&self.cluster.contact()).unwrap_or_default();
        Ok(tx.run(BEAT, &[(&self.own).into(), contact.into()]).await? > 0)
    }

    /// Returns whether the holder answers at the addresses in its last heartbeat. It is asked once per heartbeat.
    async fn finds_running(&mut self, beat: &str, contact: Option<&[u8]>) -> bool {
        if self.unanswered.as_deref() != Some(beat)
            && let Some(Ok(holder)) = contact.map(serde_json::from_slice)
            && self.cluster.reaches(&holder).await
        {
            return true;
        }
        self.unanswered = Some(beat.to_owned());
        false
    }

    /// Returns whether the same node of the same cluster runs in an older process, as it does beside a disk snapshot.
    async fn has_older_twin(&mut self, tx: &mut PgTransaction) -> Result<bool, QueryError> {
        let key = format!("{} {}", self.own, self.cluster.node());
        let last = tx.row(SWAP_START, &[(&key).into(), (&self.started).into()]).await?;
        let last: Option<String> = last.map(|it| it.try_get(0)).transpose()?;
        let is_older = self.has_held && last.is_some_and(|it| it < self.started);
        self.twin_beats = if is_older { self.twin_beats + 1 } else { 0 };
        Ok(self.twin_beats > TWIN_BEATS_MAX)
    }

    /// Returns the holder, if any, from which this cluster may take the database now.
    async fn decide(
        &mut self,
        tx: &mut PgTransaction,
    ) -> Result<Result<Option<Predecessor>, Verdict>, QueryError> {
        if self.origin == Origin::New && !self.has_held {
            return Ok(match succession::last_user(tx).await?.filter(|it| *it != self.own) {
                Some(id) if self.takeover.as_ref() != Some(&id) => {
                    Err(Verdict::Refused(DatabaseError::Used(id)))
                }
                user => Ok(user.map(|id| Predecessor { id, is_interim: false })),
            });
        }
        let alias = if self.origin == Origin::Bound { RELEASED } else { "" };
        let Some(row) = tx.row(READ, &[(&self.own).into(), alias.into()]).await? else {
            let original = Predecessor { id: RELEASED.to_owned(), is_interim: false };
            return Ok(Ok((self.origin == Origin::Restored).then_some(original)));
        };
        let (holder, beat): (String, Option<String>) = (row.try_get(0)?, row.try_get(1)?);
        let (lost, silence_s): (Option<&str>, f64) = (row.try_get(2)?, row.try_get(3)?);
        let beat = beat.unwrap_or_default();
        if holder == self.own {
            return Ok(Ok(None));
        }
        let may_take = match lost {
            _ if !self.has_held && self.takeover.as_ref() == Some(&holder) => true,
            Some(why) => why == SILENT,
            None if silence_s >= SILENCE_S && !self.finds_running(&beat, row.try_get(4)?).await => {
                true
            }
            None if silence_s < SILENCE_S
                && *self.seen.get_or_insert_with(|| beat.clone()) == beat =>
            {
                return Ok(Err(Verdict::Wait));
            }
            None => put(tx, &self.own, COPY).await.map(|()| false)?,
        };
        Ok(match may_take {
            true => Ok(Some(Predecessor { id: holder, is_interim: lost == Some(SILENT) })),
            false => Err(Verdict::Refused(DatabaseError::InUse(holder))),
        })
    }

    async fn take(
        &self,
        tx: &mut PgTransaction,
        from: Option<Predecessor>,
    ) -> Result<(), QueryError> {
        put(tx, "holder", &self.own).await?;
        self.beat(tx).await?;
        let Some(Predecessor { id: from, is_interim }) = from else { return Ok(()) };
        let may_return = !is_provisional(tx).await?;
        if is_interim {
            warn!(from, "taking the database back from a cluster that took it during an outage");
            tx.run(CONFIRM, &[(&self.own).into()]).await?;
        } else {
            info!(from, "taking over the database from another cluster");
        }
        put(tx, &from, if may_return { SILENT } else { REPLACED }).await
    }
}

async fn is_provisional(tx: &mut PgTransaction) -> Result<bool, QueryError> {
    let sql = "select from serverv2.requests where scope = 'epoch' and kind = $1";
    Ok(!tx.rows(sql, &[SILENT.into()]).await?.is_empty())
}

async fn put(tx: &mut PgTransaction, key: &str, value: &str) -> Result<(), QueryError> {
    let sql = "insert into serverv2.requests (scope, key, kind, player, at) values ('epoch', $1, $2, '', 'infinity') \
        on conflict (scope, key) do update set kind = excluded.kind";
    tx.run(sql, &[key.into(), value.into()]).await.map(drop)
}
