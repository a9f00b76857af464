//! Maintains the Redis connection: connects, sends a heartbeat every second, and reconnects with jittered exponential
//! backoff. If another server may have become the primary, it reconnects and keeps the old connection until the new one
//! is ready.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use rand::Rng;
use redis::{ConnectionAddr, RedisResult, cmd};
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::link::Link;
use super::meaning::{Meaning, is_answer};
use super::{Inner, Operation, Redis, sentinel};

/// Minimum backoff between connection attempts, regardless of the settings.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// Maximum backoff between connection attempts.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Maximum backoff between attempts to find a primary.
const STALE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// A connection that lasts this long is considered stable, and resets the backoff.
pub(super) const GOOD_AFTER: Duration = Duration::from_secs(10);
/// Interval between heartbeats.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// Interval between asking the Sentinels for the current primary. A demoted primary may not know of its demotion yet.
const LOOK: Duration = Duration::from_secs(5);
/// Timeout for connecting, as a multiple of the command timeout.
pub(super) const PATIENCE: u32 = 5;

/// Information reported by the Redis server (contract 1.3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerInfo {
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
pub(super) fn first_pause(wanted: Duration) -> Duration {
    wanted.clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Maintains the connection until the last handle is dropped.
pub(super) async fn keep(inner: Weak<Inner>, first_pause: Duration) {
    let (mut number, mut pause, mut stale_pause) = (0, first_pause, first_pause);
    loop {
        let Some(it) = inner.upgrade() else { return };
        it.stale.store(false, Ordering::Relaxed);
        match connect(&it, number + 1).await {
            Ok((link, server)) => {
                number += 1;
                let began = Instant::now();
                if it.log.away.over() || number == 1 {
                    info!(redis = %it.address, cluster = server.cluster, "connected to Redis");
                }
                *it.info.write() = Some(server);
                let server = link.server.clone();
                it.found(link);
                drop(it);
                let end = watch(&inner, &server, began + stale_pause).await;
                if began.elapsed() >= GOOD_AFTER {
                    (pause, stale_pause) = (first_pause, first_pause);
                    continue;
                }
                match end {
                    // Back off, or a reachable but unusable server would cause a tight reconnect loop.
                    End::Gone => {
                        sleep(jittered(pause)).await;
                        pause = (pause * 2).min(PAUSE_MAX);
                    }
                    End::Stale => stale_pause = (stale_pause * 2).min(STALE_PAUSE_MAX),
                }
            }
            Err(error) => {
                if let Some(times) = it.log.away.met(&error) {
                    info!(redis = %it.address, %error, times, "Redis is not reachable yet");
                } else {
                    debug!(redis = %it.address, %error, "failed to connect to Redis");
                }
                drop(it);
                sleep(jittered(pause)).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }
}

/// The reason why monitoring of a connection ended.
enum End {
    /// The connection was lost.
    Gone,
    /// Another server may be the primary.
    Stale,
}

/// Probes Redis: opens a connection and checks that it responds.
async fn connect(inner: &Inner, number: u64) -> Result<(Link, ServerInfo), String> {
    let probe = async {
        let of_cluster = inner.of_cluster.load(Ordering::Relaxed);
        let mut link = Link::open(&inner.address, number, inner.timeout, of_cluster).await?;
        let server = ask(inner, &mut link).await?;
        RedisResult::Ok((link, server))
    };
    let began = Instant::now();
    let probed = match timeout(inner.timeout * PATIENCE, probe).await {
        Ok(probed) => probed.map_err(|error| error.to_string()),
        Err(late) => Err(late.to_string()),
    };
    inner.figures.probed(began.elapsed(), probed.is_ok());
    probed
}

/// Monitors the connection. Returns when it is lost, or when it is stale and `patient_until` has passed.
async fn watch(inner: &Weak<Inner>, server: &ConnectionAddr, patient_until: Instant) -> End {
    let mut looked = Instant::now();
    loop {
        let Some(it) = inner.upgrade() else { return End::Gone };
        let redis = Redis(Arc::clone(&it));
        tokio::select! {
            () = it.failed.notified() => {}
            () = sleep(HEARTBEAT) => {
                let asked = redis.with(Operation::Heartbeat, |mut link| {
                    let it = Arc::clone(&it);
                    async move { ask(&it, &mut link).await }
                });
                if let Ok(server) = asked.await {
                    *it.info.write() = Some(server);
                }
            }
        }
        it.forgive();
        if !redis.presence().up {
            *it.info.write() = None;
            return End::Gone;
        }
        if it.address.watched().is_some() && looked.elapsed() >= LOOK {
            looked = Instant::now();
            if sentinel::name_another(&it.address, server, it.timeout).await {
                it.stale.store(true, Ordering::Relaxed);
            }
        }
        if it.stale.load(Ordering::Relaxed) && Instant::now() >= patient_until {
            return End::Stale;
        }
    }
}

async fn ask(inner: &Inner, link: &mut Link) -> RedisResult<ServerInfo> {
    let began = Instant::now();
    // Every user may run `PING`, and a reply proves that the server is up.
    let () = cmd("PING").query_async(link).await?;
    let response = began.elapsed();
    let cluster = link.is_cluster();
    if cluster {
        return Ok(ServerInfo { response, cluster, ..ServerInfo::default() });
    }
    let told: RedisResult<String> = cmd("INFO").query_async(link).await;
    let told = match told {
        Ok(told) => told,
        Err(error) if !is_answer(&error) => return Err(error),
        Err(error) => {
            inner.note(Operation::Heartbeat, Meaning::of(&error), &error);
            String::new()
        }
    };
    let field = |name: &str| {
        let mut lines = told.lines().filter_map(|line| line.split_once(':'));
        lines.find(|(found, _)| *found == name).map(|(_, value)| value.trim().to_owned())
    };
    let number = |name| field(name).and_then(|text| text.parse().ok()).unwrap_or_default();
    Ok(ServerInfo {
        response,
        connected_clients: number("connected_clients"),
        used_memory: field("used_memory_human").unwrap_or_default(),
        uptime_s: number("uptime_in_seconds"),
        cluster,
    })
}

/// Returns a random duration between half of `pause` and all of it.
pub(super) fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(rand::rng().random_range(0.5..=1.0))
}
