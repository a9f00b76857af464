//! Redis faults: killed, flushed, paused, out of memory, or partitioned from one node.

use std::time::{Duration, Instant};

use super::{Outcome, Strike};
use crate::broken::Broken;
use crate::cluster::links::{Condition, End, both};

const NONE: &str = "there is no Redis";
/// Interval between write probes while Redis is full.
const PROBE_EVERY: Duration = Duration::from_millis(250);
/// Error prefix of a write that Redis rejects for lack of memory.
const OOM: &str = "OOM";
/// A key that the server does not use.
const PROBE_KEY: &str = "probe";

pub(super) async fn kill(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(redis) = &strike.cluster.redis else { return Ok(Outcome::skipped(NONE)) };
    strike.begins_at(vec![End::Redis.to_string()]);
    strike.cluster.links.shut(End::Redis, true);
    let mut redis = redis.lock().await;
    let killed = redis.kill();
    strike.hold().await;
    redis.start_again().await?;
    strike.cluster.links.shut(End::Redis, false);
    Ok(Outcome::unless(killed, "Redis was not running"))
}

pub(super) async fn flush(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(redis) = &strike.cluster.redis else { return Ok(Outcome::skipped(NONE)) };
    strike.begins_at(vec![End::Redis.to_string()]);
    let redis = redis.lock().await;
    let before: u64 = redis.ask(&::redis::cmd("DBSIZE")).await?;
    redis.ask::<()>(&::redis::cmd("FLUSHALL")).await?;
    Ok(Outcome::unless(before > 0, "Redis was already empty"))
}

pub(super) async fn pause(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(redis) = &strike.cluster.redis else { return Ok(Outcome::skipped(NONE)) };
    strike.begins_at(vec![End::Redis.to_string()]);
    let mut redis = redis.lock().await;
    let paused = redis.pause();
    strike.hold().await;
    let goes_on = redis.unpause();
    Ok(Outcome::unless(paused && goes_on, "Redis could not be paused"))
}

pub(super) async fn cut(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    if strike.cluster.redis.is_none() {
        return Ok(Outcome::skipped(NONE));
    }
    // Target the leader, because it writes the mirror.
    let victim = match strike.leader().await {
        Some(leader) => leader,
        None => strike.any(),
    };
    strike.begins_at(vec![(victim + 1).to_string(), End::Redis.to_string()]);
    let ways = both(End::Node(victim), End::Redis);
    let before = strike.cluster.links.hindered(&ways);
    strike.cluster.links.set(ways, Condition { cut: true, ..Condition::default() });
    strike.hold().await;
    strike.cluster.links.heal(ways);
    let hindered = strike.cluster.links.hindered(&ways) > before;
    Ok(Outcome::unless(hindered, "there was no traffic on this link"))
}

/// Sets `maxmemory` below the current usage with eviction disabled, so that Redis rejects all writes that need memory.
/// The fault is confirmed if every probe fails with OOM and a final probe succeeds after the limit is lifted.
pub(super) async fn full(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(redis) = &strike.cluster.redis else { return Ok(Outcome::skipped(NONE)) };
    strike.begins_at(vec![End::Redis.to_string()]);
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
    redis.ask::<()>(&limit(1)).await?;
    let (end, mut refused) = (Instant::now() + strike.holds, true);
    while Instant::now() < end {
        let taken = redis.ask::<()>(&probe).await;
        refused &= taken.is_err_and(|error| error.to_string().contains(OOM));
        tokio::time::sleep(PROBE_EVERY).await;
    }
    redis.ask::<()>(&limit(0)).await?;
    let takes_again = redis.ask::<()>(&probe).await.is_ok();
    Ok(Outcome::unless(refused && takes_again, "Redis accepted a write while full, or did not recover"))
}
