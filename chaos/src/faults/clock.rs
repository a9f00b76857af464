//! Clock faults: wall clock jumps while a node runs, and clocks that run too fast.

use std::time::{Duration, SystemTime};

use rand::RngExt as _;

use super::{FaultOutcome, Injection};
use crate::client::HttpRequest;
use crate::cluster::clock::NodeClock;
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::times::{SECOND, since_epoch};

/// Tolerance in seconds for a node's reported offset, which allows for the request's latency.
const TOLERANCE_SECONDS: i64 = 15;
/// A clock at 1.5 times normal speed gains half the elapsed time. A gain of a third is accepted as proof.
const MIN_GAIN_DIVISOR: u128 = 3;
const MILLISECOND: i64 = 1_000_000;
/// Timeout for fetching a node's time.
const TIMEOUT: Duration = Duration::from_secs(5);
const NO_CLOCKS: &str = "the nodes have no adjustable clocks";

/// Offsets a node's wall clock by the given number of seconds, then corrects it.
pub(super) async fn jump(
    injection: &mut Injection<'_>,
    offset_seconds: i64,
) -> Result<FaultOutcome, HarnessError> {
    // Favour the leader, whose clock provides the timestamps in the Raft log.
    let leader = if injection.rng.random_bool(0.5) { injection.leader().await } else { None };
    let victim = match leader {
        Some(leader) => leader,
        None => injection.random_node(),
    };
    if injection.cluster.node(victim).await.clock().is_none() {
        return Ok(FaultOutcome::skipped(NO_CLOCKS));
    }
    injection.record_start(&[victim]);
    set_offset(injection, victim, offset_seconds).await?;
    let offset_during = measure_offset(injection, victim).await;
    injection.hold().await;
    set_offset(injection, victim, 0).await?;
    let offset_after = measure_offset(injection, victim).await;
    let (Some(during), Some(afterwards)) = (offset_during, offset_after) else {
        return Ok(FaultOutcome::indeterminate("the node did not report its time"));
    };
    let (during, afterwards) = (during / SECOND, afterwards / SECOND);
    let happened = (during - offset_seconds).abs() <= TOLERANCE_SECONDS
        && afterwards.abs() <= TOLERANCE_SECONDS;
    Ok(FaultOutcome::installed_if(
        happened,
        &format!("the offset was {during} s during the fault and {afterwards} s afterwards"),
    ))
}

/// Runs all of a node's clocks, including the monotonic ones, at 1.5 times normal speed.
pub(super) async fn fast(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = injection.random_node();
    let before = measure_offset(injection, victim).await;
    injection.record_start(&[victim]);
    if !with_clock(injection, victim, NodeClock::speed_up).await?.unwrap_or_default() {
        return Ok(FaultOutcome::skipped(NO_CLOCKS));
    }
    injection.hold().await;
    with_clock(injection, victim, NodeClock::restore_speed).await?;
    let after = measure_offset(injection, victim).await;
    let (Some(before), Some(after)) = (before, after) else {
        return Ok(FaultOutcome::indeterminate("the node did not report its time"));
    };
    let wanted =
        i64::try_from(injection.duration.as_nanos() / MIN_GAIN_DIVISOR).unwrap_or(i64::MAX);
    let gained = after - before;
    Ok(FaultOutcome::installed_if(
        gained >= wanted,
        &format!("the clock gained only {} ms", gained / MILLISECOND),
    ))
}

/// Calls a function on a node's clock, if it has one.
async fn with_clock<T>(
    injection: &Injection<'_>,
    index: usize,
    action: impl FnOnce(&NodeClock) -> Result<T, HarnessError>,
) -> Result<Option<T>, HarnessError> {
    let node = injection.cluster.node(index).await;
    node.clock().map(action).transpose()
}

async fn set_offset(
    injection: &Injection<'_>,
    index: usize,
    seconds: i64,
) -> Result<(), HarnessError> {
    with_clock(injection, index, |clock| clock.set_offset(seconds)).await.map(drop)
}

/// Returns how far the node's reported time is ahead of this program's, in nanoseconds.
async fn measure_offset(injection: &Injection<'_>, index: usize) -> Option<i64> {
    let response =
        HttpRequest::get(injection.cluster.address(index), "/health").send(TIMEOUT).await.ok()?;
    let theirs = since_epoch(response.body["timestamp"].as_str()?)?;
    let ours = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let ours = i64::try_from(ours.context("read the clock").ok()?.as_nanos()).ok()?;
    Some(theirs - ours)
}
