//! Clock faults: wall clock jumps while a node runs, and clocks that run too fast.

use std::time::{Duration, SystemTime};

use rand::Rng as _;

use super::{Outcome, Strike};
use crate::broken::{Broken, Doing as _};
use crate::client::Http;
use crate::cluster::clock::Clock;
use crate::record::times::{SECOND, since_epoch};

/// Tolerance in seconds for a node's reported offset, which allows for the request's latency.
const NEAR: i64 = 15;
/// A clock at 1.5 times normal speed gains half the elapsed time. A gain of a third is accepted as proof.
const GAINED_PART: u128 = 3;
const MILLISECOND: i64 = 1_000_000;
/// Timeout for fetching a node's time.
const PATIENCE: Duration = Duration::from_secs(5);
const NONE: &str = "the nodes have no adjustable clocks";

/// Offsets a node's wall clock by the given number of seconds, then corrects it.
pub(super) async fn jump(strike: &mut Strike<'_>, far: i64) -> Result<Outcome, Broken> {
    // Favour the leader, whose clock provides the timestamps in the Raft log.
    let leader = if strike.rng.random_bool(0.5) { strike.leader().await } else { None };
    let victim = match leader {
        Some(leader) => leader,
        None => strike.any(),
    };
    if strike.cluster.node(victim).await.clock().is_none() {
        return Ok(Outcome::skipped(NONE));
    }
    strike.begins(&[victim]);
    set(strike, victim, far).await?;
    let set_off = off_by(strike, victim).await;
    strike.hold().await;
    set(strike, victim, 0).await?;
    let set_right = off_by(strike, victim).await;
    let (Some(there), Some(back)) = (set_off, set_right) else {
        return Ok(Outcome::indeterminate("the node did not report its time"));
    };
    let (there, back) = (there / SECOND, back / SECOND);
    let happened = (there - far).abs() <= NEAR && back.abs() <= NEAR;
    Ok(Outcome::unless(happened, &format!("the offset was {there} s during the fault and {back} s afterwards")))
}

/// Runs all of a node's clocks, including the monotonic ones, at 1.5 times normal speed.
pub(super) async fn fast(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let victim = strike.any();
    let before = off_by(strike, victim).await;
    strike.begins(&[victim]);
    if !of_clock(strike, victim, Clock::are_fast).await?.unwrap_or_default() {
        return Ok(Outcome::skipped(NONE));
    }
    strike.hold().await;
    of_clock(strike, victim, Clock::are_right).await?;
    let after = off_by(strike, victim).await;
    let (Some(before), Some(after)) = (before, after) else {
        return Ok(Outcome::indeterminate("the node did not report its time"));
    };
    let wanted = i64::try_from(strike.holds.as_nanos() / GAINED_PART).unwrap_or(i64::MAX);
    let gained = after - before;
    Ok(Outcome::unless(gained >= wanted, &format!("the clock gained only {} ms", gained / MILLISECOND)))
}

/// Calls a function on a node's clock, if it has one.
async fn of_clock<T>(
    strike: &Strike<'_>,
    at: usize,
    does: impl FnOnce(&Clock) -> Result<T, Broken>,
) -> Result<Option<T>, Broken> {
    let node = strike.cluster.node(at).await;
    node.clock().map(does).transpose()
}

async fn set(strike: &Strike<'_>, at: usize, seconds: i64) -> Result<(), Broken> {
    of_clock(strike, at, |clock| clock.is_off_by(seconds)).await.map(drop)
}

/// Returns how far the node's reported time is ahead of this program's, in nanoseconds.
async fn off_by(strike: &Strike<'_>, at: usize) -> Option<i64> {
    let page = Http::get(strike.cluster.address(at), "/health").send(PATIENCE).await.ok()?;
    let theirs = since_epoch(page.body["timestamp"].as_str()?)?;
    let ours = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let ours = i64::try_from(ours.doing("read the clock").ok()?.as_nanos()).ok()?;
    Some(theirs - ours)
}
