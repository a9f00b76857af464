//! Network faults: links that are blocked in one or both directions, delayed, throttled or lossy.

use std::time::{Duration, Instant};

use super::{Outcome, Strike};
use crate::broken::Broken;
use crate::cluster::links::{Condition, End, Way, both};

const FREE: Condition = Condition {
    cut: false,
    delay: Duration::ZERO,
    jitter: Duration::ZERO,
    bytes_per_second: None,
    loss_percent: 0,
};
pub(super) const CUT: Condition = Condition { cut: true, ..FREE };
pub(super) const LATE: Condition =
    Condition { delay: Duration::from_millis(50), jitter: Duration::from_millis(50), ..FREE };
/// 64 kbit/s.
pub(super) const NARROW: Condition = Condition { bytes_per_second: Some(8_000), ..FREE };
pub(super) const LOSSY: Condition = Condition { loss_percent: 20, ..FREE };
const FLAP: Duration = Duration::from_millis(200);

/// Selects the links that a fault affects.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ways {
    /// Links between the leader and its peers.
    OfLeader,
    ToLeader,
    FromLeader,
    /// Links between a follower and its peers.
    OfFollower,
    /// Links between a random node and both its peers and Redis.
    OfAnyAndRedis,
    /// Links between the leader and one follower. Followers do not communicate with each other.
    BetweenTwo,
}

/// Applies a condition to the selected links for the duration of the fault.
pub(super) async fn hinder(
    strike: &mut Strike<'_>,
    ways: Ways,
    condition: Condition,
) -> Result<Outcome, Broken> {
    let Some(leader) = strike.leader().await else { return Ok(Outcome::skipped("there is no leader")) };
    let follower = strike.any_but(leader);
    let (whom, ways) = match ways {
        Ways::OfLeader => (vec![leader], around(strike, leader)),
        Ways::ToLeader => (vec![leader], into(strike, leader)),
        Ways::FromLeader => (vec![leader], out_of(strike, leader)),
        Ways::OfFollower => (vec![follower], around(strike, follower)),
        Ways::OfAnyAndRedis => {
            let victim = strike.any();
            let redis = strike.cluster.redis.as_ref().map(|_| both(End::Node(victim), End::Redis));
            let ways = around(strike, victim);
            (vec![victim], ways.into_iter().chain(redis.into_iter().flatten()).collect())
        }
        Ways::BetweenTwo => {
            let ways = both(End::Node(leader), End::Node(follower));
            (vec![leader, follower], ways.to_vec())
        }
    };
    strike.begins(&whom);
    let before = strike.cluster.links.hindered(&ways);
    strike.cluster.links.set(ways.iter().copied(), condition);
    strike.hold().await;
    strike.cluster.links.heal(ways.iter().copied());
    let hindered = strike.cluster.links.hindered(&ways) > before;
    Ok(Outcome::unless(hindered, "there was no traffic on these links"))
}

/// Disconnects a container from its network, then reconnects it.
pub(super) async fn disconnect(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let victim = strike.any();
    let Some(container) = strike.cluster.node(victim).await.container() else {
        return Ok(Outcome::skipped("the node is not in a container"));
    };
    strike.begins(&[victim]);
    tokio::task::block_in_place(|| container.disconnect())?;
    let is_away = strike.cluster.status(victim).await.is_none();
    strike.hold().await;
    tokio::task::block_in_place(|| container.connect())?;
    Ok(Outcome::unless(is_away, "the node was still reachable"))
}

/// Repeatedly blocks and heals the leader's links.
pub(super) async fn flapping(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(leader) = strike.leader().await else { return Ok(Outcome::skipped("there is no leader")) };
    let ways = around(strike, leader);
    strike.begins(&[leader]);
    let before = strike.cluster.links.hindered(&ways);
    let end = Instant::now() + strike.holds;
    while Instant::now() < end {
        strike.cluster.links.set(ways.iter().copied(), CUT);
        tokio::time::sleep(FLAP).await;
        strike.cluster.links.heal(ways.iter().copied());
        tokio::time::sleep(FLAP).await;
    }
    let hindered = strike.cluster.links.hindered(&ways) > before;
    Ok(Outcome::unless(hindered, "there was no traffic on these links"))
}

fn around(strike: &Strike<'_>, node: usize) -> Vec<Way> {
    strike.others(node).flat_map(|other| both(End::Node(node), other)).collect()
}

fn into(strike: &Strike<'_>, node: usize) -> Vec<Way> {
    strike.others(node).map(|from| Way { from, to: End::Node(node) }).collect()
}

fn out_of(strike: &Strike<'_>, node: usize) -> Vec<Way> {
    strike.others(node).map(|to| Way { from: End::Node(node), to }).collect()
}
