//! Maintains the Redis connection: connects, sends a heartbeat every second, and reconnects with jittered exponential
//! backoff. If another server may have become the primary, it reconnects and keeps the old connection until the new one
//! is ready.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use rand::RngExt;
use redis::{ConnectionAddr, RedisResult, cmd};
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::connection::RedisConnection;
use super::error_class::{RedisErrorClass, is_server_reply};
use super::{Operation, Redis, RedisInner, sentinel};

/// Minimum backoff between connection attempts, regardless of the settings.
const BACKOFF_MIN: Duration = Duration::from_millis(10);
/// Maximum backoff between connection attempts.
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Maximum backoff between attempts to find a primary.
const STALE_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A connection that lasts this long is considered stable, and resets the backoff.
pub(super) const STABLE_AFTER: Duration = Duration::from_secs(10);
/// Interval between heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between asking the Sentinels for the current primary. A demoted primary may not know of its demotion yet.
const SENTINEL_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for connecting, as a multiple of the command timeout.
pub(super) const CONNECT_TIMEOUT_FACTOR: u32 = 5;

/// Information reported by the Redis server (docs/protocol §1.3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedisServerInfo {
    /// Round-trip time of the `PING`.
    pub response: Duration,
    /// Total number of connected clients.
    pub connected_clients: u64,
    /// Memory usage, in human-readable form.
    pub used_memory: String,
    /// Uptime in seconds.
    pub uptime_s: u64,
    /// Whether this is a Redis Cluster.
    pub cluster: bool,
}

/// Returns the initial backoff: `REDIS_RETRY_DELAY`, clamped to the allowed range.
pub(super) fn initial_backoff(configured: Duration) -> Duration {
    configured.clamp(BACKOFF_MIN, BACKOFF_MAX)
}

/// Maintains the connection until the last handle is dropped.
pub(super) async fn maintain_connection(weak_inner: Weak<RedisInner>, initial_backoff: Duration) {
    let (mut number, mut backoff, mut stale_backoff) = (0, initial_backoff, initial_backoff);
    loop {
        let Some(inner) = weak_inner.upgrade() else { return };
        inner.stale.store(false, Ordering::Relaxed);
        match connect(&inner, number + 1).await {
            Ok((connection, server)) => {
                number += 1;
                let started = Instant::now();
                if inner.log.unreachable.resolve() || number == 1 {
                    info!(redis = %inner.address, cluster = server.cluster, "connected to Redis");
                }
                *inner.info.write() = Some(server);
                let server = connection.server.clone();
                inner.set_connection(connection);
                drop(inner);
                let end = monitor(&weak_inner, &server, started + stale_backoff).await;
                if started.elapsed() >= STABLE_AFTER {
                    (backoff, stale_backoff) = (initial_backoff, initial_backoff);
                    continue;
                }
                match end {
                    // Back off, or a reachable but unusable server would cause a tight reconnect loop.
                    MonitorExit::Disconnected => {
                        sleep(jittered(backoff)).await;
                        backoff = (backoff * 2).min(BACKOFF_MAX);
                    }
                    MonitorExit::Stale => {
                        stale_backoff = (stale_backoff * 2).min(STALE_BACKOFF_MAX);
                    }
                }
            }
            Err(error) => {
                let error = inner.address.describe(&error);
                if let Some(times) = inner.log.unreachable.occurred(&error) {
                    info!(redis = %inner.address, %error, times, "Redis is not reachable yet");
                } else {
                    debug!(redis = %inner.address, %error, "failed to connect to Redis");
                }
                drop(inner);
                sleep(jittered(backoff)).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
        }
    }
}

/// The reason why monitoring of a connection ended.
enum MonitorExit {
    /// The connection was lost.
    Disconnected,
    /// Another server may be the primary.
    Stale,
}

/// Probes Redis: opens a connection and checks that it responds.
async fn connect(
    inner: &RedisInner,
    number: u64,
) -> Result<(RedisConnection, RedisServerInfo), String> {
    let probe = async {
        let is_cluster = inner.is_cluster.load(Ordering::Relaxed);
        let mut connection =
            RedisConnection::open(&inner.address, number, inner.timeout, is_cluster).await?;
        let server = query_info(inner, &mut connection).await?;
        RedisResult::Ok((connection, server))
    };
    let started = Instant::now();
    let probed = match timeout(inner.timeout * CONNECT_TIMEOUT_FACTOR, probe).await {
        Ok(probed) => probed.map_err(|error| error.to_string()),
        Err(elapsed) => Err(elapsed.to_string()),
    };
    inner.metrics.count_probe(started.elapsed(), probed.is_ok());
    probed
}

/// Monitors the connection. Returns when it is lost, or when it is stale and `keep_until` has passed.
async fn monitor(
    weak_inner: &Weak<RedisInner>,
    server: &ConnectionAddr,
    keep_until: Instant,
) -> MonitorExit {
    let mut last_poll = Instant::now();
    loop {
        let Some(inner) = weak_inner.upgrade() else { return MonitorExit::Disconnected };
        let redis = Redis(Arc::clone(&inner));
        tokio::select! {
            () = inner.failed.notified() => {}
            () = sleep(HEARTBEAT_INTERVAL) => {
                let heartbeat = redis.run_measured(Operation::Heartbeat, |mut connection| {
                    let inner = Arc::clone(&inner);
                    async move { query_info(&inner, &mut connection).await }
                });
                if let Ok(server) = heartbeat.await {
                    *inner.info.write() = Some(server);
                }
            }
        }
        inner.expire_write_rejection();
        if !redis.status().up {
            *inner.info.write() = None;
            return MonitorExit::Disconnected;
        }
        if inner.address.sentinel().is_some() && last_poll.elapsed() >= SENTINEL_POLL_INTERVAL {
            last_poll = Instant::now();
            if sentinel::primary_changed(&inner.address, server, inner.timeout).await {
                inner.stale.store(true, Ordering::Relaxed);
            }
        }
        if inner.stale.load(Ordering::Relaxed) && Instant::now() >= keep_until {
            return MonitorExit::Stale;
        }
    }
}

async fn query_info(
    inner: &RedisInner,
    connection: &mut RedisConnection,
) -> RedisResult<RedisServerInfo> {
    let started = Instant::now();
    // Every user may run `PING`, and a reply proves that the server is up.
    let () = cmd("PING").query_async(connection).await?;
    let response = started.elapsed();
    let cluster = connection.is_cluster();
    if cluster {
        return Ok(RedisServerInfo { response, cluster, ..RedisServerInfo::default() });
    }
    let info: RedisResult<String> = cmd("INFO").query_async(connection).await;
    let info = match info {
        Ok(info) => info,
        Err(error) if !is_server_reply(&error) => return Err(error),
        Err(error) => {
            inner.record_error(Operation::Heartbeat, RedisErrorClass::classify(&error), &error);
            String::new()
        }
    };
    let field = |name: &str| {
        let mut lines = info.lines().filter_map(|line| line.split_once(':'));
        lines.find(|(found, _)| *found == name).map(|(_, value)| value.trim().to_owned())
    };
    let number = |name| field(name).and_then(|text| text.parse().ok()).unwrap_or_default();
    Ok(RedisServerInfo {
        response,
        connected_clients: number("connected_clients"),
        used_memory: field("used_memory_human").unwrap_or_default(),
        uptime_s: number("uptime_in_seconds"),
        cluster,
    })
}

/// Returns a random duration between half of `backoff` and all of it.
pub(super) fn jittered(backoff: Duration) -> Duration {
    backoff.mul_f64(rand::rng().random_range(0.5..=1.0))
}
