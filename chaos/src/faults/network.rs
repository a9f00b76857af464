//! Network faults: links that are blocked in one or both directions, delayed, throttled or lossy.

use std::time::{Duration, Instant};

use super::injection::wait_until;
use super::{FaultOutcome, Injection};
use crate::cluster::links::{Endpoint, Link, LinkCondition, both_directions};
use crate::error::HarnessError;
use crate::record::RaftStatus;

const HEALTHY: LinkCondition = LinkCondition {
    blocked: false,
    blocks_calls: false,
    delay: Duration::ZERO,
    jitter: Duration::ZERO,
    bytes_per_second: None,
    loss_percent: 0,
};
pub(super) const BLOCKED: LinkCondition = LinkCondition { blocked: true, ..HEALTHY };
pub(super) const NO_CALLS: LinkCondition = LinkCondition { blocks_calls: true, ..HEALTHY };
pub(super) const DELAYED: LinkCondition = LinkCondition {
    delay: Duration::from_millis(50),
    jitter: Duration::from_millis(50),
    ..HEALTHY
};
/// 64 kbit/s.
pub(super) const THROTTLED: LinkCondition =
    LinkCondition { bytes_per_second: Some(8_000), ..HEALTHY };
pub(super) const LOSSY: LinkCondition = LinkCondition { loss_percent: 20, ..HEALTHY };
const FLAP_INTERVAL: Duration = Duration::from_millis(200);
/// Longest wait for a message between followers, which only some battles need.
const RELAY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a leader has for taking back a failed transfer.
const TAKE_BACK_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Selects the links that a fault affects.
#[derive(Clone, Copy, Debug)]
pub(super) enum LinkSelector {
    /// Links between the leader and its peers.
    OfLeader,
    ToLeader,
    FromLeader,
    /// Links between a follower and its peers.
    OfFollower,
    FromFollower,
    /// Links between a random node and both its peers and Redis.
    OfAnyAndRedis,
    /// Links between the leader and one follower.
    BetweenTwo,
}

/// Applies a condition to the selected links for the duration of the fault.
pub(super) async fn degrade(
    injection: &mut Injection<'_>,
    links: LinkSelector,
    condition: LinkCondition,
) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    let aim = injection.aim.filter(|it| *it != leader);
    let follower = aim.unwrap_or_else(|| injection.random_node_except(leader));
    let (targets, links) = match links {
        LinkSelector::OfLeader => (vec![leader], peer_links(injection, leader)),
        LinkSelector::ToLeader => (vec![leader], inbound_links(injection, leader)),
        LinkSelector::FromLeader => (vec![leader], outbound_links(injection, leader)),
        LinkSelector::OfFollower => (vec![follower], peer_links(injection, follower)),
        LinkSelector::FromFollower => (vec![follower], outbound_links(injection, follower)),
        LinkSelector::OfAnyAndRedis => {
            let victim = injection.any_node();
            let redis = injection
                .cluster
                .redis
                .as_ref()
                .map(|_| both_directions(Endpoint::Node(victim), Endpoint::Redis));
            let links = peer_links(injection, victim);
            (vec![victim], links.into_iter().chain(redis.into_iter().flatten()).collect())
        }
        LinkSelector::BetweenTwo => {
            let links = both_directions(Endpoint::Node(leader), Endpoint::Node(follower));
            (vec![leader, follower], links.to_vec())
        }
    };
    injection.record_start(&targets);
    let before = injection.cluster.links.affected_traffic(&links);
    injection.cluster.links.set(links.iter().copied(), condition);
    injection.hold().await;
    injection.cluster.links.heal(links.iter().copied());
    let was_affected = injection.cluster.links.affected_traffic(&links) > before;
    Ok(FaultOutcome::installed_if(was_affected, "there was no traffic on these links"))
}

/// Blocks the links between the followers. The fault's duration counts from the first blocked message.
pub(super) async fn break_relay(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    let followers: Vec<usize> =
        injection.cluster.all().into_iter().filter(|it| *it != leader).collect();
    let links = followers.iter().flat_map(|it| outbound_links(injection, *it));
    let links: Vec<Link> = links.filter(|it| it.to != Endpoint::Node(leader)).collect();
    injection.record_start(&followers);
    let network = &injection.cluster.links;
    let before = network.affected_traffic(&links);
    network.set(links.iter().copied(), BLOCKED);
    let was_affected =
        wait_until(RELAY_TIMEOUT, || network.affected_traffic(&links) > before).await;
    injection.hold().await;
    network.heal(links.iter().copied());
    Ok(FaultOutcome::installed_if(was_affected, "there was no traffic on these links"))
}

/// Has the leader transfer its leadership while no follower can ask for votes. The links are healed only once it leads
/// in a new term, or has had the time for that.
pub(super) async fn fail_transfer(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let cluster = injection.cluster;
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    let followers = cluster.all().into_iter().filter(|it| *it != leader);
    let links: Vec<Link> = followers.flat_map(|it| outbound_links(injection, it)).collect();
    injection.record_start(&cluster.all());
    let term = cluster.status(leader).await.map(|it| it.term);
    cluster.links.set(links.iter().copied(), NO_CALLS);
    let answer = cluster.command_within("1", leader, &["cluster", "transfer-leader"]).await;
    let has_failed = answer.is_err_and(|it| it.to_string().contains("(UNKNOWN)"));
    let leads_again = async {
        let leads = |it: RaftStatus| it.leader == Some(cluster.id(leader)) && Some(it.term) > term;
        while !cluster.status(leader).await.is_some_and(leads) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if has_failed && tokio::time::timeout(TAKE_BACK_TIMEOUT, leads_again).await.is_err() {
        injection.record_observation("transfer-not-taken-back", &"the cluster refuses writes");
    }
    cluster.links.heal(links);
    Ok(FaultOutcome::installed_if(has_failed, "no transfer has failed"))
}

/// Disconnects a container from its network, then reconnects it.
pub(super) async fn disconnect(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = injection.random_node();
    let Some(container) = injection.cluster.node(victim).await.container() else {
        return Ok(FaultOutcome::skipped("the node is not in a container"));
    };
    injection.record_start(&[victim]);
    tokio::task::block_in_place(|| container.disconnect())?;
    let is_unreachable = injection.cluster.status(victim).await.is_none();
    injection.hold().await;
    tokio::task::block_in_place(|| container.connect())?;
    Ok(FaultOutcome::installed_if(is_unreachable, "the node was still reachable"))
}

/// Repeatedly blocks and heals the leader's links.
pub(super) async fn flapping(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    let links = peer_links(injection, leader);
    injection.record_start(&[leader]);
    let before = injection.cluster.links.affected_traffic(&links);
    let end = Instant::now() + injection.duration;
    while Instant::now() < end {
        injection.cluster.links.set(links.iter().copied(), BLOCKED);
        tokio::time::sleep(FLAP_INTERVAL).await;
        injection.cluster.links.heal(links.iter().copied());
        tokio::time::sleep(FLAP_INTERVAL).await;
    }
    let was_affected = injection.cluster.links.affected_traffic(&links) > before;
    Ok(FaultOutcome::installed_if(was_affected, "there was no traffic on these links"))
}

fn peer_links(injection: &Injection<'_>, node: usize) -> Vec<Link> {
    injection.others(node).flat_map(|other| both_directions(Endpoint::Node(node), other)).collect()
}

fn inbound_links(injection: &Injection<'_>, node: usize) -> Vec<Link> {
    injection.others(node).map(|from| Link { from, to: Endpoint::Node(node) }).collect()
}

fn outbound_links(injection: &Injection<'_>, node: usize) -> Vec<Link> {
    injection.others(node).map(|to| Link { from: Endpoint::Node(node), to }).collect()
}
