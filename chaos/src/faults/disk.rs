//! Disk faults: slow, failing and full disks, and loss of unsynced writes.

use std::time::Duration;

use super::{FaultOutcome, FaultTarget, Injection};
use crate::client::HttpRequest;
use crate::cluster::disk::{DiskCondition, NodeDisk};
use crate::error::{ErrorContext as _, HarnessError};

pub(super) const SLOW_MS: u32 = 200;
/// Longer than an election timeout.
const SLOW_READ_MS: u32 = 450;
/// Minimum mean sync time in seconds that confirms the slow disk.
const SLOW_THRESHOLD_SECONDS: f64 = 0.1;
/// Timeout for a node with a failing disk to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const NO_DISKS: &str = "the nodes have no simulated disks";
/// Timeout for fetching a node's metrics while its disk is slow.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn slow(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    if !set_disk_condition(injection, leader, DiskCondition::Healthy).await {
        return Ok(FaultOutcome::skipped(NO_DISKS));
    }
    injection.record_start(&[leader]);
    let before = sync_metrics(injection, leader).await;
    set_disk_condition(injection, leader, DiskCondition::Slow(SLOW_MS)).await;
    injection.hold().await;
    let after = sync_metrics(injection, leader).await;
    set_disk_condition(injection, leader, DiskCondition::Healthy).await;
    let (Some((count, time)), Some((count_after, time_after))) = (before, after) else {
        return Ok(FaultOutcome::indeterminate("the node did not report its sync times"));
    };
    let mean = (time_after - time) / (count_after - count).max(1.0);
    Ok(FaultOutcome::installed_if(
        mean >= SLOW_THRESHOLD_SECONDS,
        &format!("the mean sync time was only {mean:.3} s"),
    ))
}

pub(super) async fn slow_reads(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    if !set_disk_condition(injection, leader, DiskCondition::Healthy).await {
        return Ok(FaultOutcome::skipped(NO_DISKS));
    }
    injection.record_start(&[leader]);
    set_disk_condition(injection, leader, DiskCondition::SlowRead(SLOW_READ_MS)).await;
    injection.hold().await;
    set_disk_condition(injection, leader, DiskCondition::Healthy).await;
    let node = injection.cluster.node(leader).await;
    let was_delayed = node.disk().is_some_and(NodeDisk::take_delayed_read);
    Ok(FaultOutcome::installed_if(was_delayed, "the node read nothing from its disk"))
}

/// Makes a node's disk fail, waits for the node to exit, and discards its unsynced writes.
pub(super) async fn fail(
    injection: &mut Injection<'_>,
    target: FaultTarget,
    condition: DiskCondition,
) -> Result<FaultOutcome, HarnessError> {
    let Some(victim) = injection.victim(target).await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    if !set_disk_condition(injection, victim, DiskCondition::Healthy).await {
        return Ok(FaultOutcome::skipped(NO_DISKS));
    }
    injection.record_start(&[victim]);
    set_disk_condition(injection, victim, condition).await;
    let died = injection.cluster.node(victim).await.wait_for_exit(EXIT_TIMEOUT).await;
    match died {
        Some(status) => injection.cluster.record_exit(victim, status),
        None => {
            injection.record_observation("goes-on-without-a-disk", &format!("node {}", victim + 1));
            injection.cluster.kill(victim).await;
        }
    }
    roll_back(injection, victim).await?;
    set_disk_condition(injection, victim, DiskCondition::Healthy).await;
    let restarted = injection.restart(&[victim]).await;
    Ok(FaultOutcome::installed_if(
        died.is_some() && restarted,
        "the node did not exit, or did not restart",
    ))
}

/// The nodes that lose power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PowerCutScope {
    One,
    /// The leader and a follower.
    Two,
    All,
    /// All nodes, after a period with slow disks.
    AllWhileSlow,
}

pub(super) async fn power_cut(
    injection: &mut Injection<'_>,
    scope: PowerCutScope,
) -> Result<FaultOutcome, HarnessError> {
    let victims = match scope {
        PowerCutScope::One => vec![injection.random_node()],
        PowerCutScope::All | PowerCutScope::AllWhileSlow => injection.cluster.all(),
        PowerCutScope::Two => {
            let Some(leader) = injection.leader().await else {
                return Ok(FaultOutcome::skipped("there is no leader"));
            };
            vec![leader, injection.random_node_except(leader)]
        }
    };
    if injection.cluster.node(victims[0]).await.disk().is_none() {
        return Ok(FaultOutcome::skipped(NO_DISKS));
    }
    injection.record_start(&victims);
    if scope == PowerCutScope::AllWhileSlow {
        // Slow disks leave more unsynced data, none of which may have been acknowledged.
        set_disk_conditions(injection, &victims, DiskCondition::Slow(SLOW_MS)).await;
        injection.hold().await;
    }
    let killed = cut_power(injection, &victims).await?;
    set_disk_conditions(injection, &victims, DiskCondition::Healthy).await;
    tokio::time::sleep(injection.duration / 4).await;
    let restarted = injection.restart(&victims).await;
    Ok(FaultOutcome::installed_if(
        killed && restarted,
        "some nodes were not running, or did not restart",
    ))
}

/// Cuts the power of the given nodes simultaneously.
async fn cut_power(injection: &Injection<'_>, victims: &[usize]) -> Result<bool, HarnessError> {
    let killing = victims.iter().map(|index| injection.cluster.kill(*index));
    let killed = futures::future::join_all(killing).await;
    for index in victims {
        roll_back(injection, *index).await?;
    }
    Ok(killed.into_iter().all(|killed| killed))
}

async fn roll_back(injection: &Injection<'_>, index: usize) -> Result<usize, HarnessError> {
    let node = injection.cluster.node(index).await;
    let (disk, dir) = (node.disk(), node.dir());
    let disk = disk.ok_or_else(|| HarnessError::new("cut the power", NO_DISKS))?;
    let undone = tokio::task::block_in_place(|| {
        // A failed rollback is an error of the chaos tool, not of the server.
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| disk.roll_back(dir)))
    });
    let undone = undone.map_err(|_| "the disk image is inconsistent");
    undone.context("discard the unsynced writes")
}

pub(super) async fn set_disk_condition(
    injection: &Injection<'_>,
    index: usize,
    condition: DiskCondition,
) -> bool {
    let node = injection.cluster.node(index).await;
    node.disk().map(|disk| disk.set_condition(condition)).is_some()
}

async fn set_disk_conditions(
    injection: &Injection<'_>,
    victims: &[usize],
    condition: DiskCondition,
) {
    for index in victims {
        set_disk_condition(injection, *index, condition).await;
    }
}

/// Returns the number of Raft log syncs and their total duration in seconds.
async fn sync_metrics(injection: &Injection<'_>, index: usize) -> Option<(f64, f64)> {
    let response =
        HttpRequest::get(injection.cluster.address(index), "/metrics").send(TIMEOUT).await.ok()?;
    let value = |name: &str| -> Option<f64> {
        let line = response.body.as_str()?.lines().find(|line| line.starts_with(name))?;
        line.rsplit_once(' ')?.1.parse().ok()
    };
    let name = "serverv2_log_sync_duration_seconds";
    Some((value(&format!("{name}_count"))?, value(&format!("{name}_sum"))?))
}
