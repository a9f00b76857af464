//! Membership faults under load: node replacement and leadership transfer.

use std::time::{Duration, Instant};

use super::{Outcome, Strike};
use crate::broken::Broken;

/// Timeout for a node to report the changed membership.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Without source addresses, link faults would not affect all connections to a new member.
const UNKNOWN: &str = "connections to a new member cannot be attributed to a node without a C compiler";
const ALONE: &str = "there is no leader or no follower";

/// Removes a follower, wipes its directory, and adds a new node on it as a learner and then as a voter.
pub(super) async fn exchange(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some((leader, follower)) = pair(strike).await else { return Ok(Outcome::skipped(ALONE)) };
    if !strike.cluster.links.knows_callers() {
        return Ok(Outcome::skipped(UNKNOWN));
    }
    // Only remove a node if the membership is complete.
    let everybody = |members: &[u64]| {
        strike.cluster.all().into_iter().all(|at| members.contains(&strike.cluster.id(at)))
    };
    if !members_become(strike, leader, everybody).await {
        return Ok(Outcome::skipped("a node is already missing"));
    }
    strike.begins(&[follower]);
    let former = strike.cluster.id(follower);
    strike.cluster.insist(leader, &["cluster", "remove", &former.to_string()]).await?;
    let is_out = members_become(strike, leader, |members| !members.contains(&former)).await;
    // Leave the removed node running for a while.
    strike.hold().await;
    if !strike.cluster.stop(follower).await {
        strike.found("no-orderly-stop", &"a removed node did not exit with code 0");
    }
    let new = strike.cluster.replace(follower, leader).await?;
    let is_in = members_become(strike, leader, |members| members.contains(&new)).await;
    strike.found("exchanged", &format!("node {former} replaced by node {new}"));
    Ok(Outcome::unless(is_out && is_in, "the membership did not change as requested"))
}

/// Transfers leadership to a specific follower.
pub(super) async fn transfer(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some((leader, follower)) = pair(strike).await else { return Ok(Outcome::skipped(ALONE)) };
    strike.begins(&[leader, follower]);
    let next = strike.cluster.id(follower).to_string();
    let by = strike.any();
    strike.cluster.insist(by, &["cluster", "transfer-leader", &next]).await?;
    let leads = strike.leader().await;
    strike.hold().await;
    Ok(Outcome::unless(leads == Some(follower), "a different node is the leader"))
}

async fn pair(strike: &mut Strike<'_>) -> Option<(usize, usize)> {
    let leader = strike.leader().await?;
    (strike.cluster.size() > 1).then(|| (leader, strike.any_but(leader)))
}

/// Waits until a node reports members that satisfy the predicate. Returns false on timeout.
pub(super) async fn members_become(
    strike: &Strike<'_>,
    at: usize,
    are: impl Fn(&[u64]) -> bool,
) -> bool {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if strike.cluster.status(at).await.is_some_and(|status| are(&status.members)) {
            return true;
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    false
}
