//! Process faults: kills, pauses and graceful restarts.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{FaultOutcome, FaultTarget, Injection};
use crate::cluster::ELECTION_MS;
use crate::error::HarnessError;

/// Time that a resumed node is given before the next step.
const SETTLE: Duration = Duration::from_millis(500);

pub(super) async fn kill(
    injection: &mut Injection<'_>,
    target: FaultTarget,
) -> Result<FaultOutcome, HarnessError> {
    let Some(victim) = injection.victim(target).await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    injection.record_start(&[victim]);
    // The leader may have changed since the target was chosen.
    let reported_leader = injection.cluster.status(victim).await.and_then(|status| status.leader);
    let killed = injection.cluster.kill(victim).await;
    injection.hold().await;
    let restarted = injection.restart(&[victim]).await;
    let hit_target =
        target != FaultTarget::Leader || reported_leader == Some(injection.cluster.id(victim));
    Ok(if !hit_target {
        FaultOutcome::indeterminate("the node was no longer the leader")
    } else {
        FaultOutcome::installed_if(
            killed && restarted,
            "the node was not running, or did not restart",
        )
    })
}

pub(super) async fn kill_all(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    kill_together(injection, &injection.cluster.all()).await
}

pub(super) async fn kill_others(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let mut others = injection.cluster.all();
    others.remove(injection.any_node());
    kill_together(injection, &others).await
}

async fn kill_together(
    injection: &Injection<'_>,
    victims: &[usize],
) -> Result<FaultOutcome, HarnessError> {
    injection.record_start(victims);
    let killing = victims.iter().map(|index| injection.cluster.kill(*index));
    let killed = futures::future::join_all(killing).await;
    injection.hold().await;
    let restarted = injection.restart(victims).await;
    let all_died = killed.iter().all(|killed| *killed);
    Ok(FaultOutcome::installed_if(
        all_died && restarted,
        "some nodes were not running, or did not restart",
    ))
}

pub(super) async fn kill_runners(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let (all, mut killed) = (injection.cluster.all(), 0);
    injection.record_start(&all);
    for index in all {
        killed += kill_runners_of(injection, index).await;
    }
    injection.hold().await;
    Ok(FaultOutcome::installed_if(killed > 0, "no rules were running"))
}

/// Kills a node's rules processes, and returns their number.
pub(super) async fn kill_runners_of(injection: &Injection<'_>, index: usize) -> usize {
    let children = injection.cluster.node(index).await.pid().map(children_of).unwrap_or_default();
    children.into_iter().filter(|child| kill_process(*child, Signal::KILL).is_ok()).count()
}

/// Returns a node's child processes, which all run rules.
pub(super) fn children_of(node: u32) -> Vec<Pid> {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let as_child = |process: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(process.path().join("stat")).ok()?;
        let parent = stat.rsplit_once(')')?.1.split_whitespace().nth(1)?;
        Pid::from_raw(process.file_name().to_str()?.parse().ok()?)
            .filter(|_| parent.parse() == Ok(node))
    };
    processes.filter_map(as_child).collect()
}

pub(super) async fn rolling(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let all = injection.cluster.all();
    injection.record_start(&all);
    let mut restarted = true;
    for index in all {
        stop(injection, index).await;
        restarted &= injection.restart(&[index]).await;
    }
    Ok(FaultOutcome::installed_if(restarted, "a node did not restart"))
}

pub(super) async fn drain(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = injection.any_node();
    injection.record_start(&[victim]);
    tokio::join!(stop(injection, victim), injection.hold());
    Ok(FaultOutcome::installed_if(injection.restart(&[victim]).await, "the node did not restart"))
}

/// Sends SIGTERM to a node, and records it if the node does not exit cleanly.
pub(super) async fn stop(injection: &Injection<'_>, index: usize) {
    if !injection.cluster.stop(index).await {
        injection
            .record_observation("no-orderly-stop", &"a node did not exit with code 0 on SIGTERM");
    }
}

pub(super) async fn pause_leader(
    injection: &mut Injection<'_>,
    times: f64,
) -> Result<FaultOutcome, HarnessError> {
    let Some(leader) = injection.leader().await else {
        return Ok(FaultOutcome::skipped("there is no leader"));
    };
    let election = Duration::from_millis(ELECTION_MS.1);
    pause(injection, leader, election.mul_f64(times)).await
}

pub(super) async fn pause_any(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let (victim, duration) = (injection.any_node(), injection.duration);
    pause(injection, victim, duration).await
}

async fn pause(
    injection: &Injection<'_>,
    victim: usize,
    duration: Duration,
) -> Result<FaultOutcome, HarnessError> {
    injection.record_start(&[victim]);
    let paused = {
        // Hold the lock, so that the node is not mistaken for dead while it is paused.
        let mut node = injection.cluster.node(victim).await;
        let paused = node.pause().await;
        tokio::time::sleep(duration).await;
        paused & node.unpause()
    };
    tokio::time::sleep(SETTLE).await;
    Ok(FaultOutcome::installed_if(paused, "the kernel did not stop the process"))
}
