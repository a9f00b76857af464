//! Redis faults: killed, flushed, paused, out of memory, or partitioned from one node.

use std::time::{Duration, Instant};

use super::{FaultOutcome, Injection};
use crate::cluster::links::{Endpoint, LinkCondition, both_directions};
use crate::error::HarnessError;

const NO_REDIS: &str = "there is no Redis";
/// Interval between write probes while Redis is full.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// Error prefix of a write that Redis rejects for lack of memory.
const OOM: &str = "OOM";
/// A key that the server does not use.
const PROBE_KEY: &str = "probe";

pub(super) async fn kill(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(redis) = &injection.cluster.redis else { return Ok(FaultOutcome::skipped(NO_REDIS)) };
    injection.record_start_for(vec![Endpoint::Redis.to_string()]);
    injection.cluster.links.set_refusing(Endpoint::Redis, true);
    let mut redis = redis.lock().await;
    let killed = redis.kill();
    injection.hold().await;
    redis.launch().await?;
    injection.cluster.links.set_refusing(Endpoint::Redis, false);
    Ok(FaultOutcome::installed_if(killed, "Redis was not running"))
}

pub(super) async fn flush(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(redis) = &injection.cluster.redis else { return Ok(FaultOutcome::skipped(NO_REDIS)) };
    injection.record_start_for(vec![Endpoint::Redis.to_string()]);
    let redis = redis.lock().await;
    let before: u64 = redis.query(&::redis::cmd("DBSIZE")).await?;
    redis.query::<()>(&::redis::cmd("FLUSHALL")).await?;
    Ok(FaultOutcome::installed_if(before > 0, "Redis was already empty"))
}

pub(super) async fn pause(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(redis) = &injection.cluster.redis else { return Ok(FaultOutcome::skipped(NO_REDIS)) };
    injection.record_start_for(vec![Endpoint::Redis.to_string()]);
    let mut redis = redis.lock().await;
    let paused = redis.pause();
    injection.hold().await;
    let resumed = redis.unpause();
    Ok(FaultOutcome::installed_if(paused && resumed, "Redis could not be paused"))
}

pub(super) async fn partition(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    if injection.cluster.redis.is_none() {
        return Ok(FaultOutcome::skipped(NO_REDIS));
    }
    // Target the leader, because it writes the mirror.
    let victim = match injection.leader().await {
        Some(leader) => leader,
        None => injection.random_node(),
    };
    injection.record_start_for(vec![(victim + 1).to_string(), Endpoint::Redis.to_string()]);
    let links = both_directions(Endpoint::Node(victim), Endpoint::Redis);
    let before = injection.cluster.links.affected_traffic(&links);
    injection.cluster.links.set(links, LinkCondition { blocked: true, ..LinkCondition::default() });
    injection.hold().await;
    injection.cluster.links.heal(links);
    let was_affected = injection.cluster.links.affected_traffic(&links) > before;
    Ok(FaultOutcome::installed_if(was_affected, "there was no traffic on this link"))
}

/// Sets `maxmemory` below the current usage with eviction disabled, so that Redis rejects all writes that need memory.
/// The fault is confirmed if every probe fails with OOM and a final probe succeeds after the limit is lifted.
pub(super) async fn full(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(redis) = &injection.cluster.redis else { return Ok(FaultOutcome::skipped(NO_REDIS)) };
    injection.record_start_for(vec![Endpoint::Redis.to_string()]);
    let redis = redis.lock().await;
    let limit = |bytes: u64| {
        let mut command = ::redis::cmd("CONFIG");
        command.arg("SET").arg("maxmemory").arg(bytes);
        command
    };
    let probe = {
        let mut command = ::redis::cmd("SET");
        command.arg(PROBE_KEY).arg("x");
        command
    };
    redis.query::<()>(&limit(1)).await?;
    let (end, mut rejected) = (Instant::now() + injection.duration, true);
    while Instant::now() < end {
        let result = redis.query::<()>(&probe).await;
        rejected &= result.is_err_and(|error| error.to_string().contains(OOM));
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    redis.query::<()>(&limit(0)).await?;
    let recovered = redis.query::<()>(&probe).await.is_ok();
    Ok(FaultOutcome::installed_if(
        rejected && recovered,
        "Redis accepted a write while full, or did not recover",
    ))
}
