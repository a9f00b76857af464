//! Aims a fault at the seat that is closest to its deadline, in a run with tight clocks.

use std::time::{Duration, Instant};

use rand::RngExt as _;
use tokio::time::{sleep_until, timeout};

use super::injection::wait_until;
use super::{FaultEffect, Injection};

/// Longest wait for a seat to aim at.
const SEAT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for finding the battle's owner. A seat that acts sooner is passed over.
const PREPARATION: Duration = Duration::from_millis(600);
/// Range of the time by which the fault precedes the seat's action.
const LEAD_MS: std::ops::Range<u64> = 50..400;
/// Probability that a fault which can hit any node hits the battle's owner instead of the player's node.
const AT_OWNER: f64 = 0.3;

/// Waits until a seat is about to act, and returns the node to hit. Returns `None` if no seat is close to a deadline.
pub(super) async fn take_aim(injection: &mut Injection<'_>) -> Option<usize> {
    let cluster = injection.cluster;
    let closest = || cluster.deadlines.first_after(Instant::now() + PREPARATION);
    wait_until(SEAT_TIMEOUT, || closest().is_some()).await;
    let seat = closest()?;
    let lead = Duration::from_millis(injection.rng.random_range(LEAD_MS));
    let mut node = seat.node;
    if injection.rng.random_bool(AT_OWNER)
        | injection.kind.effects().contains(&FaultEffect::SlowRules)
    {
        let owners = timeout(PREPARATION, cluster.live_owners(seat.node)).await.unwrap_or_default();
        node = owners.get(&seat.room).and_then(|id| cluster.index_of(*id)).unwrap_or(node);
    }
    sleep_until((seat.acts_at - lead).into()).await;
    Some(node)
}
