//! Redis integration, through which other services observe this cluster. Redis holds only a copy, and no decision waits
//! for it.
//!
//! [`Redis`] is a client with a circuit breaker. Every call completes within [`RedisSettings::timeout`], so a server
//! that accepts connections but never responds is treated as down. One failure drops the connection for all callers
//! (the circuit opens), and calls fail immediately until a probe by the `reconnect` task succeeds. An outage therefore
//! costs one timeout, not one per caller.
//!
//! A server that reports that it is not, or no longer, the primary (`error_class`) stays in use while the task
//! reconnects, because after a failover the same address may lead to another server.
//!
//! All key names are defined in `keys.rs`. None of this runs unless Redis is configured.

pub mod blacklist;
mod connection;
mod error_class;
pub mod keys;
mod metrics;
pub mod mirror;
mod other_servers;
mod reconnect;
mod sentinel;
pub mod subscriber;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use redis::{Cmd, ErrorKind, FromRedisValue, Pipeline, Script, ServerErrorKind};
use serverv2_raft::OngoingCondition;
use tokio::sync::{Notify, Semaphore, watch};

pub use self::metrics::{Operation, RedisMetrics};
pub use self::reconnect::RedisServerInfo;
use serverv2_config::RedisSettings;
use serverv2_config::addresses::redis::RedisAddress;

use self::connection::RedisConnection;
use self::error_class::RedisErrorClass;

/// Maximum number of calls in flight. Further calls fail as busy.
const IN_FLIGHT_MAX: usize = 1_024;

/// The `COUNT` of each `SCAN`.
const SCAN_COUNT: usize = 500;

/// How long Redis is assumed not to accept writes after it rejects one. The registry retries sooner, which renews this
/// period.
const WRITE_REJECTION_TTL: Duration = Duration::from_secs(2);

/// Error of a Redis call. It never fails a client's request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RedisError {
    /// Redis is known to be down. Nothing was sent.
    #[error("Redis is unreachable")]
    Unreachable,
    /// Too many calls are in flight. Nothing was sent.
    #[error("too many calls are waiting for Redis")]
    Busy,
    /// The call timed out or the connection broke. The command may have run.
    #[error("Redis did not respond: {0}")]
    NoResponse(String),
    /// Redis returned an error. The command had no effect.
    #[error("Redis rejected the command: {0}")]
    Rejected(String),
}

/// State of the Redis connection. The connection number increases with every reconnect; a caller that sees it change
/// may have missed something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedisStatus {
    /// Whether Redis is connected, so that calls are sent.
    pub up: bool,
    /// Number of connections made so far.
    pub connection: u64,
}

/// Position of a scan over all keys.
struct ScanPosition {
    /// The servers left to scan. `None` stands for a standalone server.
    masters: Vec<Option<(String, u16)>>,
    cursor: u64,
}

/// A shared Redis client with a circuit breaker.
#[derive(Clone)]
pub struct Redis(Arc<RedisInner>);

struct RedisInner {
    address: RedisAddress,
    prefix: String,
    timeout: Duration,
    initial_backoff: Duration,
    /// The current connection, or `None` while the circuit is open.
    connection: RwLock<Option<RedisConnection>>,
    call_permits: Semaphore,
    status: watch::Sender<RedisStatus>,
    /// Notified when a call finds that Redis is down or that another server should be used.
    failed: Notify,
    /// Whether the same address may now lead to a different primary.
    stale: AtomicBool,
    /// Whether a server has reported that it belongs to a Redis Cluster.
    is_cluster: AtomicBool,
    info: RwLock<Option<RedisServerInfo>>,
    /// Time of the last rejected write.
    write_rejected_at: Mutex<Option<Instant>>,
    metrics: RedisMetrics,
    log: RedisLogState,
}

/// Log rate limiting for ongoing error conditions.
#[derive(Default)]
struct RedisLogState {
    unreachable: OngoingCondition,
    rejects_writes: OngoingCondition,
    /// One per operation.
    forbidden: [OngoingCondition; Operation::ALL.len()],
    unsubscribed: OngoingCondition,
}

impl Redis {
    /// Starts a task that connects and reconnects in the background, and returns immediately. The task exits when the
    /// last handle is dropped.
    pub fn start(settings: &RedisSettings, address: RedisAddress) -> Self {
        let inner = Arc::new(RedisInner {
            address,
            prefix: settings.key_prefix.clone(),
            timeout: settings.timeout,
            initial_backoff: reconnect::initial_backoff(settings.retry_delay),
            connection: RwLock::default(),
            call_permits: Semaphore::new(IN_FLIGHT_MAX),
            status: watch::Sender::default(),
            failed: Notify::default(),
            stale: AtomicBool::default(),
            is_cluster: AtomicBool::default(),
            info: RwLock::default(),
            write_rejected_at: Mutex::default(),
            metrics: RedisMetrics::default(),
            log: RedisLogState::default(),
        });
        tokio::spawn(reconnect::maintain_connection(Arc::downgrade(&inner), inner.initial_backoff));
        Self(inner)
    }

    /// Returns the prefix of all keys.
    pub fn prefix(&self) -> &str {
        &self.0.prefix
    }

    /// Returns the connection state.
    pub fn status(&self) -> RedisStatus {
        *self.0.status.borrow()
    }

    /// Subscribes to changes of the connection state.
    pub fn watch(&self) -> watch::Receiver<RedisStatus> {
        self.0.status.subscribe()
    }

    /// Returns whether Redis is believed to accept writes. A full server still responds but rejects them.
    pub fn accepts_writes(&self) -> bool {
        self.0.write_rejected_at.lock().is_none_or(|at| at.elapsed() >= WRITE_REJECTION_TTL)
    }

    /// Returns whether this is a Redis Cluster, where each key may be in a different slot.
    fn is_cluster(&self) -> bool {
        self.info().is_some_and(|info| info.cluster)
    }

    /// Returns the latest server information, or `None` while Redis is down.
    pub fn info(&self) -> Option<RedisServerInfo> {
        self.0.info.read().clone()
    }

    /// Returns the call, latency and failure metrics.
    pub fn metrics(&self) -> &RedisMetrics {
        &self.0.metrics
    }

    /// Returns the address, which is logged without its password.
    pub fn address(&self) -> &RedisAddress {
        &self.0.address
    }

    /// Runs one command.
    pub async fn call<T: FromRedisValue>(
        &self,
        operation: Operation,
        command: &Cmd,
    ) -> Result<T, RedisError> {
        self.run_measured(operation, |mut connection| async move {
            command.query_async(&mut connection).await
        })
        .await
    }

    /// Runs an idempotent command. If the connection turns out to be dead, for example because a firewall dropped it,
    /// retries once if a new connection is made in time.
    pub async fn call_idempotent<T: FromRedisValue>(
        &self,
        operation: Operation,
        command: &Cmd,
    ) -> Result<T, RedisError> {
        let mut status = self.watch();
        let before = status.borrow_and_update().connection;
        let result = self.call(operation, command).await;
        if !matches!(result, Err(RedisError::NoResponse(_))) {
            return result;
        }
        let reconnected = status.wait_for(|now| now.up && now.connection > before);
        if tokio::time::timeout(self.0.timeout, reconnected).await.is_err() {
            return result;
        }
        self.call(operation, command).await
    }

    /// Runs several commands in one round trip. In a Redis Cluster, all keys must be in one slot. The connection can
    /// break between any two of them, so a write that takes several commands must be a script.
    async fn pipe<T: FromRedisValue>(
        &self,
        operation: Operation,
        pipeline: &Pipeline,
    ) -> Result<T, RedisError> {
        self.run_measured(operation, |mut connection| async move {
            pipeline.query_async(&mut connection).await
        })
        .await
    }

    /// Runs a script by its digest, falling back to its source if the server has not cached it, as can happen after the
    /// key's slot has moved. In a Redis Cluster, all keys must be in one slot.
    pub async fn script<T: FromRedisValue>(
        &self,
        operation: Operation,
        script: &Script,
        text: &str,
        arguments: impl Fn(&mut Cmd),
    ) -> Result<T, RedisError> {
        let build = |name, body| {
            let mut command = redis::cmd(name);
            arguments(command.arg(body));
            command
        };
        let running = self.run_measured(operation, |mut connection| async move {
            let by_digest = build("EVALSHA", script.get_hash());
            match by_digest.query_async(&mut connection).await {
                Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {
                    build("EVAL", text).query_async(&mut connection).await
                }
                result => result,
            }
        });
        running.await
    }

    /// Returns one page of the keys that match `pattern`, scanning the primaries one after another. Pass `None` to
    /// start; `None` is returned after the last page. A key may be returned twice.
    async fn scan(
        &self,
        operation: Operation,
        pattern: &str,
        page: Option<ScanPosition>,
    ) -> Result<(Vec<String>, Option<ScanPosition>), RedisError> {
        let mut page = match page {
            Some(page) => page,
            None => {
                let request = self.run_measured(operation, |mut connection| async move {
                    connection.masters().await
                });
                let masters = request
                    .await?
                    .map_or_else(|| vec![None], |masters| masters.into_iter().map(Some).collect());
                ScanPosition { masters, cursor: 0 }
            }
        };
        let Some(master) = page.masters.last().cloned() else { return Ok((Vec::new(), None)) };
        let mut scan = redis::cmd("SCAN");
        scan.arg(page.cursor).arg("MATCH").arg(pattern).arg("COUNT").arg(SCAN_COUNT);
        let found = self.run_measured(operation, |mut connection| async move {
            redis::from_redis_value(connection.send_to(master, scan).await?).map_err(Into::into)
        });
        let (cursor, keys): (u64, Vec<String>) = found.await?;
        page.cursor = cursor;
        if cursor == 0 {
            page.masters.pop();
        }
        Ok((keys, (!page.masters.is_empty()).then_some(page)))
    }

    async fn run_measured<T, F>(
        &self,
        operation: Operation,
        request: impl FnOnce(RedisConnection) -> F,
    ) -> Result<T, RedisError>
    where
        F: Future<Output = Result<T, redis::RedisError>>,
    {
        let started = Instant::now();
        let result = self.request(operation, request).await;
        self.0.metrics.count(operation, started.elapsed(), result.as_ref().err());
        result
    }

    async fn request<T, F>(
        &self,
        operation: Operation,
        request: impl FnOnce(RedisConnection) -> F,
    ) -> Result<T, RedisError>
    where
        F: Future<Output = Result<T, redis::RedisError>>,
    {
        let Some(connection) = self.0.connection.read().clone() else {
            return Err(RedisError::Unreachable);
        };
        let Ok(_permit) = self.0.call_permits.try_acquire() else { return Err(RedisError::Busy) };
        let number = connection.number;
        match tokio::time::timeout(self.0.timeout, request(connection)).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => {
                let class = RedisErrorClass::classify(&error);
                if class.connection_lost {
                    return Err(self.0.drop_connection(number, &error.to_string()));
                }
                self.0.record_error(operation, class, &error);
                Err(RedisError::Rejected(error.to_string()))
            }
            Err(_) => Err(self.0.drop_connection(
                number,
                &format!("timed out after {} ms", self.0.timeout.as_millis()),
            )),
        }
    }
}

impl RedisInner {
    /// Installs a new connection. The lock is held while the state is published; otherwise a connection that fails at
    /// once could be reported as up after its removal, and would never be replaced.
    fn set_connection(&self, connection: RedisConnection) {
        let mut current = self.connection.write();
        let number = connection.number;
        *current = Some(connection);
        self.status.send_modify(|now| *now = RedisStatus { up: true, connection: number });
    }

    /// Drops this connection, unless it has already been replaced.
    fn drop_connection(&self, number: u64, reason: &str) -> RedisError {
        let reason = self.address.describe(&reason);
        let mut current = self.connection.write();
        if current.as_ref().is_some_and(|connection| connection.number == number) {
            *current = None;
            self.status.send_modify(|status| status.up = false);
            self.failed.notify_one();
            if let Some(times) = self.log.unreachable.occurred(&reason) {
                tracing::warn!(redis = %self.address, reason, times, "Redis is unreachable");
            }
        }
        RedisError::NoResponse(reason)
    }

    /// Records what an error reply reveals about the server and this node's permissions.
    fn record_error(
        &self,
        operation: Operation,
        class: RedisErrorClass,
        error: &redis::RedisError,
    ) {
        if class.rejects_writes {
            *self.write_rejected_at.lock() = Some(Instant::now());
            if let Some(times) = self.log.rejects_writes.occurred(&error.code().unwrap_or_default())
            {
                tracing::warn!(redis = %self.address, %error, times, "Redis is rejecting writes");
            }
        }
        if class.forbidden
            && let Some(times) = self.log.forbidden[operation as usize].occurred(&error)
        {
            tracing::warn!(
                redis = %self.address, %error, times, operation = operation.name(),
                "this node's Redis user lacks a required permission: see docs/redis.md"
            );
        }
        if class.is_cluster {
            self.is_cluster.store(true, Ordering::Relaxed);
        }
        if class.wrong_server && !self.stale.swap(true, Ordering::Relaxed) {
            self.failed.notify_one();
        }
    }

    /// Clears the record of a rejected write once it has expired.
    fn expire_write_rejection(&self) {
        let mut rejected_at = self.write_rejected_at.lock();
        if rejected_at.is_some_and(|at| at.elapsed() >= WRITE_REJECTION_TTL) {
            *rejected_at = None;
            if self.log.rejects_writes.resolve() {
                tracing::info!(redis = %self.address, "Redis is accepting writes again");
            }
        }
    }
}
