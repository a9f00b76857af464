//! Connection pool. A connection is checked out for one transaction at a time.
//!
//! Everything runs in a transaction with unnamed statements, because nothing else works through a pooler in transaction
//! mode. Settings are also local to the transaction, so they do not leak to other clients.
//!
//! * The first statement on an idle connection shows whether it is still alive. If it is not, all idle connections are
//!   dropped: they have failed too, or lead to a server that is no longer the right one. A connection that does not
//!   respond may be dead or queued at a busy pooler; opening a new one shows which.
//! * A caller that cannot open a new connection takes the next one that is returned, because a pooler or a full
//!   database may allow fewer connections than the configured maximum.
//! * An attempt to connect that takes longer than its caller waits goes on in the background, one at a time. Later callers
//!   get its connection, so a distant server is reached within `connect_timeout`.
//! * A connection with an unfinished statement or transaction is never reused. One with an unfinished commit still counts
//!   (`commits.rs`).

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Row, SimpleQueryMessage};

use super::commits::{Commits, NONE_WAITS};
use super::connect::{PgConnection, PgConnector};
use super::error::QueryError;
use super::value::SqlValue;

/// Timeout for acquiring a connection.
pub(crate) const CONNECTION_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long an idle connection may take to respond to its first statement.
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(800);
/// How long a caller waits for a new connection before it also accepts a returned one.
const PREFER_NEW_FOR: Duration = Duration::from_millis(100);
/// How long a caller waits for an unknown primary before it also accepts a standby.
const PREFER_PRIMARY_FOR: Duration = Duration::from_secs(1);
/// Delay between attempts to open a connection.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Maximum idle time of a connection. Other nodes may be waiting for its slot at a pooler.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Maximum age of a connection, because DNS records change and its memory use on the server grows.
const AGE_MAX: Duration = Duration::from_secs(1_800);
/// Interval between sweeps for idle connections and stalled commits.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Starts a transaction. The server-side timeouts are longer than any of our statements takes and shorter than a caller
/// waits. The isolation level is explicit because a statement must see what others committed while it waited for a
/// lock.
const BEGIN: &str = "begin isolation level read committed; set local statement_timeout = '3s'; set local lock_timeout = '2s'; \
    set local idle_in_transaction_session_timeout = '5s'; set local time zone 'UTC'";

/// Timeout for a background query that may read a whole table, and the SQL that sets its statement timeout.
pub(crate) const SCAN_TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const SET_SCAN_TIMEOUT: &str = "set local statement_timeout = '15s'";

/// The key of the advisory lock that keeps the holder of the database from changing during a commit (`epoch.rs`).
pub(super) const EPOCH_LOCK: &str = "hashtext('serverv2.epoch')";

/// A pool of PostgreSQL connections.
pub(crate) struct PgPool {
    connector: PgConnector,
    /// The id of the cluster that writes, or `None` if this node only reads.
    epoch: Option<String>,
    permits: Arc<Semaphore>,
    commits: Commits,
    /// Held by the attempt to connect that goes on in the background.
    late_attempt: Arc<Semaphore>,
    idle: Mutex<IdleConnections>,
    /// Notified when a connection is returned.
    returned: Notify,
}

/// An attempt to start a transaction on a new connection.
type Attempt = BoxFuture<'static, Result<PgConnection, QueryError>>;

struct IdleConnections {
    /// Idle connections, with the most recently used last.
    connections: Vec<IdleConnection>,
    /// Connections created before this time are not reused.
    valid_from: Instant,
}

struct IdleConnection {
    connection: PgConnection,
    since: Instant,
}

impl PgPool {
    pub(super) fn new(
        connector: PgConnector,
        connections_max: u32,
        epoch: Option<String>,
    ) -> Arc<Self> {
        let pool = Arc::new(Self {
            connector,
            epoch,
            permits: Arc::new(Semaphore::new(connections_max as usize)),
            commits: Commits::new(connections_max as usize),
            late_attempt: Arc::new(Semaphore::new(1)),
            idle: Mutex::new(IdleConnections {
                connections: Vec::new(),
                valid_from: Instant::now(),
            }),
            returned: Notify::new(),
        });
        let weak = Arc::downgrade(&pool);
        tokio::spawn(async move {
            loop {
                sleep(SWEEP_INTERVAL).await;
                let Some(pool) = weak.upgrade() else { return };
                pool.idle.lock().connections.retain(|idle| idle.since.elapsed() < IDLE_MAX);
                if pool.commits.are_stalled() {
                    let _ = timeout(SWEEP_INTERVAL, pool.check_stalled_commits()).await;
                }
            }
        });
        pool
    }

    /// Gives up the stalled commits unless they wait on the server that a new connection reaches. They are otherwise at a
    /// former primary, or their connections are dead.
    async fn check_stalled_commits(self: &Arc<Self>) -> Result<(), QueryError> {
        self.invalidate_connections();
        let mut tx = self.begin().await?;
        if tx.row(NONE_WAITS, &[]).await?.is_some() {
            self.commits.give_up();
        }
        tx.end_read_only();
        Ok(())
    }

    /// Returns the connector, for opening connections outside the pool.
    pub(super) fn connector(&self) -> &PgConnector {
        &self.connector
    }

    /// Returns the id under which this node writes, unless it only reads.
    pub(crate) fn epoch(&self) -> Option<&str> {
        self.epoch.as_deref()
    }

    /// Starts a transaction.
    pub(crate) fn begin(self: &Arc<Self>) -> BoxFuture<'_, Result<PgTransaction, QueryError>> {
        Box::pin(async move {
            let deadline = Instant::now() + CONNECTION_TIMEOUT;
            let permit = timeout_at(deadline, self.permits.clone().acquire_owned()).await;
            let mut permit = Some(permit.ok().and_then(Result::ok).ok_or(QueryError::Timeout)?);
            let connection = match self.idle(deadline).await {
                Some(connection) => connection,
                None => self.new_or_returned(deadline, &mut permit).await?,
            };
            if self.epoch.is_none() {
                connection.client.batch_execute("set transaction read only").await?;
            }
            Ok(self.transaction(connection, permit.ok_or(QueryError::Timeout)?))
        })
    }

    fn transaction(
        self: &Arc<Self>,
        connection: PgConnection,
        permit: OwnedSemaphorePermit,
    ) -> PgTransaction {
        PgTransaction {
            pooled: Some(PooledConnection { connection, pool: self.clone(), _permit: permit }),
            is_in_flight: false,
            is_broken: false,
            commit_slot: None,
            end_statement: "rollback",
        }
    }

    /// Starts a transaction on an idle connection, or on a new one if that responds sooner.
    async fn idle(&self, deadline: Instant) -> Option<PgConnection> {
        loop {
            let idle = self.idle.lock().connections.pop()?;
            if idle.connection.client.is_closed() {
                continue;
            }
            match self.probe(&idle.connection, deadline).await {
                ProbeOutcome::Alive => return Some(idle.connection),
                ProbeOutcome::TimedOut => {}
                ProbeOutcome::Dead => self.invalidate_connections(),
                ProbeOutcome::Replaced(connection) => {
                    self.invalidate_connections();
                    return Some(connection);
                }
            }
        }
    }

    /// Starts a transaction on the given idle connection.
    async fn probe(&self, connection: &PgConnection, deadline: Instant) -> ProbeOutcome {
        let to_outcome = |result: Result<(), _>| {
            if result.is_ok() { ProbeOutcome::Alive } else { ProbeOutcome::Dead }
        };
        let mut beginning = std::pin::pin!(connection.client.batch_execute(BEGIN));
        if let Ok(result) = timeout(LIVENESS_TIMEOUT, &mut beginning).await {
            return to_outcome(result);
        }
        let new_connection = async {
            match self.begin_on_new().await {
                Ok(connection) => connection,
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            result = beginning => to_outcome(result),
            connection = new_connection => ProbeOutcome::Replaced(connection),
            () = sleep_until(deadline) => ProbeOutcome::TimedOut,
        }
    }

    async fn begin_on_new(&self) -> Result<PgConnection, QueryError> {
        begin_on(self.connector.connect().await?).await
    }

    /// Starts a transaction on a new connection, or on one that is returned in the meantime. At the deadline, the attempt
    /// that is under way takes the permit.
    async fn new_or_returned(
        self: &Arc<Self>,
        deadline: Instant,
        permit: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<PgConnection, QueryError> {
        let accept_returned_at = Instant::now() + PREFER_NEW_FOR;
        let connect = |delay| -> Attempt {
            let pool = self.clone();
            Box::pin(async move {
                sleep(delay).await;
                pool.begin_on_new().await
            })
        };
        let mut connecting = connect(Duration::ZERO);
        let mut standby = Box::pin(
            async {
                sleep(PREFER_PRIMARY_FOR).await;
                begin_on(self.connector.connect_to_standby().await?).await.ok()
            }
            .fuse(),
        );
        let mut last_error = None;
        loop {
            let returned = async {
                sleep_until(accept_returned_at).await;
                self.returned.notified().await;
            };
            tokio::select! {
                connected = &mut connecting => match connected {
                    Ok(connection) => return Ok(connection),
                    Err(error) if error.is_transient() => {
                        last_error = Some(error);
                        if let Some(connection) = self.idle(deadline).await {
                            return Ok(connection);
                        }
                        connecting = connect(RETRY_DELAY);
                    }
                    Err(error) => return Err(error),
                },
                () = returned => {
                    if let Some(connection) = self.idle(deadline).await {
                        return Ok(connection);
                    }
                }
                Some(connection) = &mut standby => {
                    self.finish_later(connecting, None);
                    return Ok(connection);
                }
                () = sleep_until(deadline) => {
                    self.finish_later(connecting, permit.take());
                    return Err(last_error.unwrap_or_else(|| self.connector.failure()));
                }
            }
        }
    }

    /// Lets an attempt go on, unless another one does. Without a permit, it only finds out which server is the primary.
    fn finish_later(self: &Arc<Self>, attempt: Attempt, permit: Option<OwnedSemaphorePermit>) {
        let Ok(turn) = self.late_attempt.clone().try_acquire_owned() else { return };
        let pool = self.clone();
        tokio::spawn(async move {
            let limit = pool.connector.timeout() + CONNECTION_TIMEOUT;
            if let (Ok(Ok(connection)), Some(permit)) = (timeout(limit, attempt).await, permit) {
                pool.transaction(connection, permit).end_read_only();
            }
            drop(turn);
        });
    }

    /// Prevents all existing connections from being reused.
    pub(crate) fn invalidate_connections(&self) {
        let mut idle = self.idle.lock();
        idle.valid_from = Instant::now();
        idle.connections.clear();
    }
}

async fn begin_on(connection: PgConnection) -> Result<PgConnection, QueryError> {
    connection.client.batch_execute(BEGIN).await.map_err(QueryError::Connect)?;
    Ok(connection)
}

/// Outcome of the first statement on an idle connection.
enum ProbeOutcome {
    Alive,
    /// The connection is dead.
    Dead,
    /// A new connection responded sooner.
    Replaced(PgConnection),
    /// No connection responded in time.
    TimedOut,
}

/// A connection that is checked out of the pool.
struct PooledConnection {
    connection: PgConnection,
    pool: Arc<PgPool>,
    _permit: OwnedSemaphorePermit,
}

impl PooledConnection {
    fn error(&self, error: tokio_postgres::Error) -> QueryError {
        let is_write = error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION);
        if is_write && self.pool.epoch.is_none() { QueryError::Fenced } else { error.into() }
    }

    fn release(self) {
        let created = self.connection.created;
        let mut idle = self.pool.idle.lock();
        if created > idle.valid_from
            && created.elapsed() < AGE_MAX
            && !self.connection.client.is_closed()
        {
            idle.connections
                .push(IdleConnection { connection: self.connection, since: Instant::now() });
            drop(idle);
            self.pool.returned.notify_one();
        }
    }
}

/// A transaction. It has no effect unless [`Self::commit`] is called.
pub(crate) struct PgTransaction {
    pooled: Option<PooledConnection>,
    /// Whether a statement is in flight.
    is_in_flight: bool,
    /// Whether a statement has failed, so that the transaction cannot be committed.
    is_broken: bool,
    /// Held from the moment that the commit is sent.
    commit_slot: Option<OwnedSemaphorePermit>,
    /// The statement that ends the transaction on drop.
    end_statement: &'static str,
}

impl PgTransaction {
    /// Runs a query and returns its rows.
    pub(crate) fn rows<'a>(
        &'a mut self,
        sql: &'a str,
        values: &'a [SqlValue<'_>],
    ) -> BoxFuture<'a, Result<Vec<Row>, QueryError>> {
        Box::pin(async move {
            let pooled = self.pooled.as_ref().ok_or(QueryError::Timeout)?;
            let values: Vec<_> = values.iter().map(SqlValue::typed).collect();
            self.is_in_flight = true;
            let result = pooled.connection.client.query_typed(sql, &values).await;
            self.is_in_flight = false;
            self.is_broken |= result.is_err();
            result.map_err(|error| pooled.error(error))
        })
    }

    /// Runs a query and returns its first row, if any.
    pub(crate) async fn row(
        &mut self,
        sql: &str,
        values: &[SqlValue<'_>],
    ) -> Result<Option<Row>, QueryError> {
        Ok(self.rows(sql, values).await?.into_iter().next())
    }

    /// Executes a statement and returns the number of affected rows.
    pub(crate) fn run<'a>(
        &'a mut self,
        sql: &'a str,
        values: &'a [SqlValue<'_>],
    ) -> BoxFuture<'a, Result<u64, QueryError>> {
        Box::pin(async move {
            let pooled = self.pooled.as_ref().ok_or(QueryError::Timeout)?;
            let values: Vec<_> = values.iter().map(SqlValue::typed).collect();
            self.is_in_flight = true;
            let result = pooled.connection.client.execute_typed(sql, &values).await;
            self.is_in_flight = false;
            self.is_broken |= result.is_err();
            result.map_err(|error| pooled.error(error))
        })
    }

    /// Ends a read-only transaction in the background, without waiting.
    pub(crate) fn end_read_only(mut self) {
        self.end_statement = "end";
    }

    /// Returns whether the schema `serverv2` has this table.
    pub(crate) async fn has_table(&mut self, name: &str) -> Result<bool, QueryError> {
        let sql = "select from pg_class c join pg_namespace n on n.oid = c.relnamespace \
            where n.nspname = 'serverv2' and c.relname = $1::name";
        Ok(self.row(sql, &[name.into()]).await?.is_some())
    }

    /// Commits the transaction, unless another cluster holds the database. If the response is lost, it may still have
    /// committed.
    pub(crate) async fn commit(mut self) -> Result<(), QueryError> {
        let pooled = self.pooled.as_ref().filter(|_| !self.is_broken).ok_or(QueryError::Timeout)?;
        let own = pooled.pool.epoch().ok_or(QueryError::Fenced)?;
        // Two statements, because the second must see a takeover for which the first has waited.
        let sql = format!(
            "select null, pg_advisory_xact_lock_shared({EPOCH_LOCK}); \
             select kind from serverv2.requests where scope = 'epoch' and key = 'holder'"
        );
        self.is_in_flight = true;
        let messages = Box::pin(pooled.connection.client.simple_query(&sql)).await;
        self.is_in_flight = false;
        for message in messages? {
            if let SimpleQueryMessage::Row(row) = message
                && row.try_get(0)?.is_some_and(|holder| holder != own)
            {
                return Err(QueryError::Fenced);
            }
        }
        self.commit_unchecked("commit").await
    }

    /// Commits the transaction with this statement, whoever holds the database.
    pub(super) async fn commit_unchecked(mut self, statement: &str) -> Result<(), QueryError> {
        let pooled = self.pooled.as_ref().filter(|_| !self.is_broken).ok_or(QueryError::Timeout)?;
        self.commit_slot = Some(pooled.pool.commits.slot().await?);
        let result = pooled.connection.client.batch_execute(statement).await;
        match (result, self.pooled.take()) {
            (Ok(()), Some(pooled)) => {
                pooled.release();
                Ok(())
            }
            (Ok(()), None) => Ok(()),
            (Err(error), _) => Err(QueryError::from_commit_error(error)),
        }
    }
}

impl Drop for PgTransaction {
    fn drop(&mut self) {
        let Some(pooled) = self.pooled.take() else { return };
        // The state of the connection is unknown, so discard it.
        if self.is_in_flight || pooled.connection.client.is_closed() {
            return;
        }
        let end_statement = self.end_statement;
        // The runtime may already be gone during shutdown.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let commit_slot = self.commit_slot.take();
        runtime.spawn(async move {
            if commit_slot.is_some() {
                pooled.pool.commits.outlast(&pooled.connection.client).await;
                return drop((pooled, commit_slot));
            }
            let ended =
                timeout(LIVENESS_TIMEOUT, pooled.connection.client.batch_execute(end_statement))
                    .await;
            if matches!(ended, Ok(Ok(()))) {
                pooled.release();
            }
        });
    }
}
