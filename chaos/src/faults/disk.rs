//! Disk faults: slow, failing and full disks, and loss of unsynced writes.

use std::time::Duration;

use super::{Outcome, Strike, Whom};
use crate::broken::{Broken, Doing as _};
use crate::client::Http;
use crate::cluster::disk::Condition;

pub(super) const SLOW_MS: u32 = 200;
/// Minimum mean sync time in seconds that confirms the slow disk.
const SLOW_SEEN: f64 = 0.1;
/// Timeout for a node with a failing disk to exit.
const DEATH_PATIENCE: Duration = Duration::from_secs(15);
pub(super) const NONE: &str = "the nodes have no simulated disks";
/// Timeout for fetching a node's metrics while its disk is slow.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn slow(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let Some(leader) = strike.leader().await else { return Ok(Outcome::skipped("there is no leader")) };
    if !becomes(strike, leader, Condition::Healthy).await {
        return Ok(Outcome::skipped(NONE));
    }
    strike.begins(&[leader]);
    let before = syncs(strike, leader).await;
    becomes(strike, leader, Condition::Slow(SLOW_MS)).await;
    strike.hold().await;
    let after = syncs(strike, leader).await;
    becomes(strike, leader, Condition::Healthy).await;
    let (Some((count, time)), Some((more, longer))) = (before, after) else {
        return Ok(Outcome::indeterminate("the node did not report its sync times"));
    };
    let mean = (longer - time) / (more - count).max(1.0);
    Ok(Outcome::unless(mean >= SLOW_SEEN, &format!("the mean sync time was only {mean:.3} s")))
}

/// Makes a node's disk fail, waits for the node to exit, and discards its unsynced writes.
pub(super) async fn fails(
    strike: &mut Strike<'_>,
    whom: Whom,
    condition: Condition,
) -> Result<Outcome, Broken> {
    let Some(victim) = strike.victim(whom).await else {
        return Ok(Outcome::skipped("there is no leader"));
    };
    if !becomes(strike, victim, Condition::Healthy).await {
        return Ok(Outcome::skipped(NONE));
    }
    strike.begins(&[victim]);
    becomes(strike, victim, condition).await;
    let died = strike.cluster.node(victim).await.dies_within(DEATH_PATIENCE).await;
    match died {
        Some(status) => strike.cluster.died(victim, status),
        None => {
            strike.found("goes-on-without-a-disk", &format!("node {}", victim + 1));
            strike.cluster.kill(victim).await;
        }
    }
    roll_back(strike, victim).await?;
    becomes(strike, victim, Condition::Healthy).await;
    let back = strike.restart(&[victim]).await;
    Ok(Outcome::unless(died.is_some() && back, "the node did not exit, or did not restart"))
}

/// The nodes that lose power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victims {
    One,
    /// The leader and a follower.
    Two,
    All,
    /// All nodes, after a period with slow disks.
    AllWhileSlow,
}

pub(super) async fn power_cut(strike: &mut Strike<'_>, whose: Victims) -> Result<Outcome, Broken> {
    let victims = match whose {
        Victims::One => vec![strike.any()],
        Victims::All | Victims::AllWhileSlow => strike.cluster.all(),
        Victims::Two => {
            let Some(leader) = strike.leader().await else {
                return Ok(Outcome::skipped("there is no leader"));
            };
            vec![leader, strike.any_but(leader)]
        }
    };
    if strike.cluster.node(victims[0]).await.disk().is_none() {
        return Ok(Outcome::skipped(NONE));
    }
    strike.begins(&victims);
    if whose == Victims::AllWhileSlow {
        // Slow disks leave more unsynced data, none of which may have been acknowledged.
        all_become(strike, &victims, Condition::Slow(SLOW_MS)).await;
        strike.hold().await;
    }
    let killed = cut(strike, &victims).await?;
    all_become(strike, &victims, Condition::Healthy).await;
    tokio::time::sleep(strike.holds / 4).await;
    let back = strike.restart(&victims).await;
    Ok(Outcome::unless(killed && back, "some nodes were not running, or did not restart"))
}

/// Cuts the power of the given nodes simultaneously.
async fn cut(strike: &Strike<'_>, victims: &[usize]) -> Result<bool, Broken> {
    let killing = victims.iter().map(|at| strike.cluster.kill(*at));
    let killed = futures::future::join_all(killing).await;
    for at in victims {
        roll_back(strike, *at).await?;
    }
    Ok(killed.into_iter().all(|killed| killed))
}

async fn roll_back(strike: &Strike<'_>, at: usize) -> Result<usize, Broken> {
    let node = strike.cluster.node(at).await;
    let (disk, folder) = (node.disk(), node.folder());
    let disk = disk.ok_or_else(|| Broken::new("cut the power", NONE))?;
    let undone = tokio::task::block_in_place(|| {
        // A failed rollback is an error of the chaos tool, not of the server.
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| disk.roll_back(folder)))
    });
    let undone = undone.map_err(|_| "the disk image is inconsistent");
    undone.doing("discard the unsynced writes")
}

pub(super) async fn becomes(strike: &Strike<'_>, at: usize, condition: Condition) -> bool {
    let node = strike.cluster.node(at).await;
    node.disk().map(|disk| disk.becomes(condition)).is_some()
}

async fn all_become(strike: &Strike<'_>, victims: &[usize], condition: Condition) {
    for at in victims {
        becomes(strike, *at, condition).await;
    }
}

/// Returns the number of Raft log syncs and their total duration in seconds.
async fn syncs(strike: &Strike<'_>, at: usize) -> Option<(f64, f64)> {
    let page = Http::get(strike.cluster.address(at), "/metrics").send(PATIENCE).await.ok()?;
    let value = |name: &str| -> Option<f64> {
        let line = page.body.as_str()?.lines().find(|line| line.starts_with(name))?;
        line.rsplit_once(' ')?.1.parse().ok()
    };
    let name = "serverv2_log_sync_duration_seconds";
    Some((value(&format!("{name}_count"))?, value(&format!("{name}_sum"))?))
}
