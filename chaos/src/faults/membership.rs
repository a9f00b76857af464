//! Membership faults under load: node replacement and leadership transfer.

use std::time::{Duration, Instant};

use super::{FaultOutcome, Injection};
use crate::error::HarnessError;

/// Timeout for a node to report the changed membership.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Without source addresses, link faults would not affect all connections to a new member.
const NO_SOURCE_ADDRESSES: &str =
    "connections to a new member cannot be attributed to a node without a C compiler";
const NO_LEADER_OR_FOLLOWER: &str = "there is no leader or no follower";

/// Removes a follower, wipes its directory, and adds a new node on it as a learner and then as a voter.
pub(super) async fn replace_node(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let Some((leader, follower)) = leader_and_follower(injection).await else {
        return Ok(FaultOutcome::skipped(NO_LEADER_OR_FOLLOWER));
    };
    if !injection.cluster.links.identifies_sources() {
        return Ok(FaultOutcome::skipped(NO_SOURCE_ADDRESSES));
    }
    // Only remove a node if the membership is complete.
    let is_complete = |members: &[u64]| {
        injection
            .cluster
            .all()
            .into_iter()
            .all(|index| members.contains(&injection.cluster.id(index)))
    };
    if !wait_for_members(injection, leader, is_complete).await {
        return Ok(FaultOutcome::skipped("a node is already missing"));
    }
    injection.record_start(&[follower]);
    let old_id = injection.cluster.id(follower);
    injection
        .cluster
        .command_with_retry(leader, &["cluster", "remove", &old_id.to_string()])
        .await?;
    let is_removed =
        wait_for_members(injection, leader, |members| !members.contains(&old_id)).await;
    // Leave the removed node running for a while.
    injection.hold().await;
    if !injection.cluster.stop(follower).await {
        injection.record_observation("no-orderly-stop", &"a removed node did not exit with code 0");
    }
    let new = injection.cluster.replace(follower, leader).await?;
    let is_added = wait_for_members(injection, leader, |members| members.contains(&new)).await;
    injection.record_observation("exchanged", &format!("node {old_id} replaced by node {new}"));
    Ok(FaultOutcome::installed_if(
        is_removed && is_added,
        "the membership did not change as requested",
    ))
}

/// Transfers leadership to a specific follower.
pub(super) async fn transfer(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some((leader, follower)) = leader_and_follower(injection).await else {
        return Ok(FaultOutcome::skipped(NO_LEADER_OR_FOLLOWER));
    };
    injection.record_start(&[leader, follower]);
    let next = injection.cluster.id(follower).to_string();
    let via = injection.random_node();
    injection.cluster.command_with_retry(via, &["cluster", "transfer-leader", &next]).await?;
    let new_leader = injection.leader().await;
    injection.hold().await;
    Ok(FaultOutcome::installed_if(new_leader == Some(follower), "a different node is the leader"))
}

async fn leader_and_follower(injection: &mut Injection<'_>) -> Option<(usize, usize)> {
    let leader = injection.leader().await?;
    (injection.cluster.size() > 1).then(|| (leader, injection.random_node_except(leader)))
}

/// Waits until a node reports members that satisfy the predicate. Returns false on timeout.
pub(super) async fn wait_for_members(
    injection: &Injection<'_>,
    index: usize,
    predicate: impl Fn(&[u64]) -> bool,
) -> bool {
    let started_at = Instant::now();
    while started_at.elapsed() < TIMEOUT {
        if injection.cluster.status(index).await.is_some_and(|status| predicate(&status.members)) {
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}
