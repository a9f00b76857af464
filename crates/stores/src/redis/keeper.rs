//! Keeps a connection: makes it, asks it once a second whether it is there, and makes another one when it is not,
//! in pauses that grow and are never the same on two nodes. Where another server may take writes by now, it connects
//! anew, and lets go of the old connection once it has the new one.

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

/// The first pause between two tries to connect is this at least, whatever the settings say.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// No pause is longer.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Pauses between two looks for a server that takes writes grow up to this.
const STALE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// A connection that lasted for so long was a good one: whatever ends it is a new trouble.
pub(super) const GOOD_AFTER: Duration = Duration::from_secs(10);
/// How often it is asked for news when nobody else asks.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// How often Sentinels are asked whether another server is the primary by now: the former one may not know it yet.
const LOOK: Duration = Duration::from_secs(5);
/// A connection is made within so many time-outs.
pub(super) const PATIENCE: u32 = 5;

/// What the server says of itself (contract 1.3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerInfo {
    /// How long it took to say it.
    pub response: Duration,
    /// Connections to it, of anybody.
    pub connected_clients: u64,
    /// As it writes it for people.
    pub used_memory: String,
    /// Seconds.
    pub uptime_s: u64,
    /// Whether keys are spread over several servers.
    pub cluster: bool,
}

/// The first pause, of which `REDIS_RETRY_DELAY` has this to say.
pub(super) fn first_pause(wanted: Duration) -> Duration {
    wanted.clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Works until the last handle is gone.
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
                    info!(redis = %it.address, cluster = server.cluster, "Redis is there");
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
                    // One that can be reached and not be used would else be connected to without a pause.
                    End::Gone => {
                        sleep(jittered(pause)).await;
                        pause = (pause * 2).min(PAUSE_MAX);
                    }
                    End::Stale => stale_pause = (stale_pause * 2).min(STALE_PAUSE_MAX),
                }
            }
            Err(error) => {
                if let Some(times) = it.log.away.met(&error) {
                    info!(redis = %it.address, %error, times, "Redis can't be reached yet");
                } else {
                    debug!(redis = %it.address, %error, "Redis can't be reached");
                }
                drop(it);
                sleep(jittered(pause)).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }
}

/// Why a connection is no longer watched.
enum End {
    /// It has gone.
    Gone,
    /// Another server may take writes.
    Stale,
}

/// The probe: a new connection that answers.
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

/// Returns when the connection has gone, or when a better one is looked for: not before `patient_until`.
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
    // What every user may do; an answer is an answer.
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

/// Between a half and the whole of it.
pub(super) fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(rand::rng().random_range(0.5..=1.0))
}
