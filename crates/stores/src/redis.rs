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
mod figures;
mod keeper;
pub mod keys;
mod link;
mod meaning;
pub mod mirror;
mod sentinel;
pub mod subscriber;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use redis::{Cmd, ErrorKind, FromRedisValue, Pipeline, Script, ServerErrorKind};
use serverv2_raft::Lasting;
use tokio::sync::{Notify, Semaphore, watch};

pub use self::figures::{Figures, Operation};
pub use self::keeper::ServerInfo;
use serverv2_config::RedisSettings;
use serverv2_config::addresses::redis::Address;

use self::link::Link;
use self::meaning::Meaning;

/// Maximum number of calls in flight. Further calls fail as busy.
const WAITING_MAX: usize = 1_024;

/// The `COUNT` of each `SCAN`.
const SCANNED: usize = 500;

/// How long Redis is assumed not to accept writes after it rejects one. The registry retries sooner, which renews this
/// period.
const BELIEVED: Duration = Duration::from_secs(2);

/// Error of a Redis call. It never fails a client's request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RedisError {
    /// Redis is known to be down. Nothing was sent.
    #[error("Redis is unreachable")]
    Away,
    /// Too many calls are in flight. Nothing was sent.
    #[error("too many calls are waiting for Redis")]
    Busy,
    /// The call timed out or the connection broke. The command may have run.
    #[error("Redis did not respond: {0}")]
    Lost(String),
    /// Redis returned an error. The command had no effect.
    #[error("Redis rejected the command: {0}")]
    Refused(String),
}

/// State of the Redis connection. The connection number increases with every reconnect; a caller that sees it change
/// may have missed something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Presence {
    /// Whether Redis is connected, so that calls are sent.
    pub up: bool,
    /// Number of connections made so far.
    pub connection: u64,
}

/// Position of a scan over all keys.
struct Page {
    /// The servers left to scan. `None` stands for a standalone server.
    masters: Vec<Option<(String, u16)>>,
    cursor: u64,
}

/// A shared Redis client with a circuit breaker.
#[derive(Clone)]
pub struct Redis(Arc<Inner>);

struct Inner {
    address: Address,
    prefix: String,
    timeout: Duration,
    first_pause: Duration,
    link: RwLock<Option<Link>>,
    waiting: Semaphore,
    presence: watch::Sender<Presence>,
    /// Notified when a call finds that Redis is down or that another server should be used.
    failed: Notify,
    /// Whether the same address may now lead to a different primary.
    stale: AtomicBool,
    /// Whether a server has reported that it belongs to a Redis Cluster.
    of_cluster: AtomicBool,
    info: RwLock<Option<ServerInfo>>,
    /// Time of the last rejected write.
    refused: Mutex<Option<Instant>>,
    figures: Figures,
    log: Told,
}

/// Log rate limiting for ongoing error conditions.
#[derive(Default)]
struct Told {
    away: Lasting,
    refuses_writes: Lasting,
    /// One per operation.
    forbidden: [Lasting; Operation::ALL.len()],
    deaf: Lasting,
}

impl Redis {
    /// Starts a task that connects and reconnects in the background, and returns immediately. The task exits when the
    /// last handle is dropped.
    pub fn start(settings: &RedisSettings, address: Address) -> Self {
        let inner = Arc::new(Inner {
            address,
            prefix: settings.key_prefix.clone(),
            timeout: settings.timeout,
            first_pause: keeper::first_pause(settings.retry_delay),
            link: RwLock::default(),
            waiting: Semaphore::new(WAITING_MAX),
            presence: watch::Sender::default(),
            failed: Notify::default(),
            stale: AtomicBool::default(),
            of_cluster: AtomicBool::default(),
            info: RwLock::default(),
            refused: Mutex::default(),
            figures: Figures::default(),
            log: Told::default(),
        });
        tokio::spawn(keeper::keep(Arc::downgrade(&inner), inner.first_pause));
        Self(inner)
    }

    /// Returns the prefix of all keys.
    pub fn prefix(&self) -> &str {
        &self.0.prefix
    }

    /// Returns the connection state.
    pub fn presence(&self) -> Presence {
        *self.0.presence.borrow()
    }

    /// Subscribes to changes of the connection state.
    pub fn watch(&self) -> watch::Receiver<Presence> {
        self.0.presence.subscribe()
    }

    /// Returns whether Redis is believed to accept writes. A full server still responds but rejects them.
    pub fn takes_writes(&self) -> bool {
        self.0.refused.lock().is_none_or(|at| at.elapsed() >= BELIEVED)
    }

    /// Returns the latest server information, or `None` while Redis is down.
    pub fn info(&self) -> Option<ServerInfo> {
        self.0.info.read().clone()
    }

    /// Returns the call, latency and failure metrics.
    pub fn figures(&self) -> &Figures {
        &self.0.figures
    }

    /// Returns the address, which is logged without its password.
    pub fn address(&self) -> &Address {
        &self.0.address
    }

    /// Runs one command.
    pub async fn call<T: FromRedisValue>(
        &self,
        operation: Operation,
        command: &Cmd,
    ) -> Result<T, RedisError> {
        self.with(operation, |mut link| async move { command.query_async(&mut link).await }).await
    }

    /// Runs an idempotent command. If the connection turns out to be dead, for example because a firewall dropped it,
    /// retries once if a new connection is made in time.
    pub async fn question<T: FromRedisValue>(
        &self,
        operation: Operation,
        command: &Cmd,
    ) -> Result<T, RedisError> {
        let mut presence = self.watch();
        let before = presence.borrow_and_update().connection;
        let told = self.call(operation, command).await;
        if !matches!(told, Err(RedisError::Lost(_))) {
            return told;
        }
        let anew = presence.wait_for(|now| now.up && now.connection > before);
        if tokio::time::timeout(self.0.timeout, anew).await.is_err() {
            return told;
        }
        self.call(operation, command).await
    }

    /// Runs several commands in one round trip. In a Redis Cluster, all keys must be in one slot.
    pub async fn pipe<T: FromRedisValue>(
        &self,
        operation: Operation,
        pipeline: &Pipeline,
    ) -> Result<T, RedisError> {
        self.with(operation, |mut link| async move { pipeline.query_async(&mut link).await }).await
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
        let saying = |how, what| {
            let mut command = redis::cmd(how);
            arguments(command.arg(what));
            command
        };
        let running = self.with(operation, |mut link| async move {
            let known = saying("EVALSHA", script.get_hash());
            match known.query_async(&mut link).await {
                Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {
                    saying("EVAL", text).query_async(&mut link).await
                }
                told => told,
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
        page: Option<Page>,
    ) -> Result<(Vec<String>, Option<Page>), RedisError> {
        let mut page = match page {
            Some(page) => page,
            None => {
                let asked = self.with(operation, |mut link| async move { link.masters().await });
                let masters = asked
                    .await?
                    .map_or_else(|| vec![None], |masters| masters.into_iter().map(Some).collect());
                Page { masters, cursor: 0 }
            }
        };
        let Some(master) = page.masters.last().cloned() else { return Ok((Vec::new(), None)) };
        let mut scan = redis::cmd("SCAN");
        scan.arg(page.cursor).arg("MATCH").arg(pattern).arg("COUNT").arg(SCANNED);
        let found = self.with(operation, |mut link| async move {
            redis::from_redis_value(link.ask(master, scan).await?).map_err(Into::into)
        });
        let (cursor, keys): (u64, Vec<String>) = found.await?;
        page.cursor = cursor;
        if cursor == 0 {
            page.masters.pop();
        }
        Ok((keys, (!page.masters.is_empty()).then_some(page)))
    }

    async fn with<T, F>(
        &self,
        operation: Operation,
        ask: impl FnOnce(Link) -> F,
    ) -> Result<T, RedisError>
    where
        F: Future<Output = Result<T, redis::RedisError>>,
    {
        let began = Instant::now();
        let result = self.ask(operation, ask).await;
        self.0.figures.count(operation, began.elapsed(), result.as_ref().err());
        result
    }

    async fn ask<T, F>(
        &self,
        operation: Operation,
        ask: impl FnOnce(Link) -> F,
    ) -> Result<T, RedisError>
    where
        F: Future<Output = Result<T, redis::RedisError>>,
    {
        let Some(link) = self.0.link.read().clone() else { return Err(RedisError::Away) };
        let Ok(_place) = self.0.waiting.try_acquire() else { return Err(RedisError::Busy) };
        let number = link.number;
        match tokio::time::timeout(self.0.timeout, ask(link)).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => {
                let meaning = Meaning::of(&error);
                if meaning.gone {
                    return Err(self.0.lose(number, &error.to_string()));
                }
                self.0.note(operation, meaning, &error);
                Err(RedisError::Refused(error.to_string()))
            }
            Err(_) => Err(self
                .0
                .lose(number, &format!("timed out after {} ms", self.0.timeout.as_millis()))),
        }
    }
}

impl Inner {
    /// Installs a new connection. The lock is held while the state is published; otherwise a connection that fails at
    /// once could be reported as up after its removal, and would never be replaced.
    fn found(&self, found: Link) {
        let mut link = self.link.write();
        let number = found.number;
        *link = Some(found);
        self.presence.send_modify(|now| *now = Presence { up: true, connection: number });
    }

    /// Drops this connection, unless it has already been replaced.
    fn lose(&self, number: u64, reason: &str) -> RedisError {
        let mut link = self.link.write();
        if link.as_ref().is_some_and(|link| link.number == number) {
            *link = None;
            self.presence.send_modify(|presence| presence.up = false);
            self.failed.notify_one();
            if let Some(times) = self.log.away.met(&reason) {
                tracing::warn!(redis = %self.address, reason, times, "Redis is unreachable");
            }
        }
        RedisError::Lost(reason.to_owned())
    }

    /// Records what an error reply reveals about the server and this node's permissions.
    fn note(&self, operation: Operation, meaning: Meaning, error: &redis::RedisError) {
        if meaning.takes_no_writes {
            *self.refused.lock() = Some(Instant::now());
            if let Some(times) = self.log.refuses_writes.met(&error.code().unwrap_or_default()) {
                tracing::warn!(redis = %self.address, %error, times, "Redis is rejecting writes");
            }
        }
        if meaning.forbidden
            && let Some(times) = self.log.forbidden[operation as usize].met(&error)
        {
            tracing::warn!(
                redis = %self.address, %error, times, operation = operation.name(),
                "this node's Redis user lacks a required permission: see docs/redis.md"
            );
        }
        if meaning.of_cluster {
            self.of_cluster.store(true, Ordering::Relaxed);
        }
        if meaning.elsewhere && !self.stale.swap(true, Ordering::Relaxed) {
            self.failed.notify_one();
        }
    }

    /// Clears the record of a rejected write once it has expired.
    fn forgive(&self) {
        let mut refused = self.refused.lock();
        if refused.is_some_and(|at| at.elapsed() >= BELIEVED) {
            *refused = None;
            if self.log.refuses_writes.over() {
                tracing::info!(redis = %self.address, "Redis is accepting writes again");
            }
        }
    }
}
