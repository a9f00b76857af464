//! Faults of a node that owns a scripted battle: it is the only one that runs the battle's rules.

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::injection::wait_until;
use super::process::kill_runners_of;
use super::{FaultOutcome, Injection};
use crate::error::HarnessError;
use crate::record::log;

/// Length of the end of a log that is searched for live battles.
const TAIL_BYTES: u64 = 2 * 1024 * 1024;
const KILL_INTERVAL: Duration = Duration::from_millis(5);
/// Times for which a slow node stands still and runs in turn. They are too short to cause an election.
const STOPPED: Duration = Duration::from_millis(90);
const RUNNING: Duration = Duration::from_millis(30);
/// Longest wait for a paused owner's battles to move.
const MOVE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for which the new owners take steps before the old one continues.
const REPLACED_FOR: Duration = Duration::from_millis(700);

pub(super) async fn dying_runners(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await?;
    let (end, mut killed) = (Instant::now() + injection.duration, 0);
    while Instant::now() < end {
        killed += kill_runners_of(injection, victim).await;
        sleep(KILL_INTERVAL).await;
    }
    Ok(FaultOutcome::installed_if(killed > 0, "no rules were running"))
}

pub(super) async fn slow(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await?;
    let (end, mut paused) = (Instant::now() + injection.duration, false);
    let mut node = injection.cluster.node(victim).await;
    while Instant::now() < end {
        paused |= tokio::join!(node.pause(), sleep(STOPPED)).0;
        node.unpause();
        sleep(RUNNING).await;
    }
    Ok(FaultOutcome::installed_if(paused, "the kernel did not stop the process"))
}

pub(super) async fn pause_until_replaced(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await?;
    let mut other_log =
        log::tail(injection.cluster.history.dir(), injection.random_node_except(victim), 0)?;
    let mut node = injection.cluster.node(victim).await;
    node.pause().await;
    let has_moved = || {
        (&mut other_log).lines().map_while(Result::ok).any(|it| it.contains("coordinator-moved "))
    };
    let moved = wait_until(MOVE_TIMEOUT, has_moved).await;
    sleep(REPLACED_FOR).await;
    Ok(FaultOutcome::installed_if(node.unpause() && moved, "no battle has moved"))
}

/// Records the start of a fault of the node with the most live battles, and returns that node.
async fn begin(injection: &mut Injection<'_>) -> Result<usize, HarnessError> {
    let (cluster, leader) = (injection.cluster, injection.leader().await.unwrap_or_default());
    let mut owners = BTreeMap::new();
    for line in
        log::tail(cluster.history.dir(), leader, TAIL_BYTES)?.split(b'\n').map_while(Result::ok)
    {
        let line = String::from_utf8_lossy(&line);
        let message = line.split_once(r#""message":""#).and_then(|(_, it)| it.split('"').next());
        match message.unwrap_or_default().split([' ', '=']).collect::<Vec<_>>()[..] {
            ["room-opened" | "coordinator-moved", room, .., owner] => {
                _ = owners.insert(room.to_owned(), owner.to_owned());
            }
            ["battle-ended" | "battle-aborted", room, ..] => _ = owners.remove(room),
            _ => {}
        }
    }
    let battles =
        |index| owners.values().filter(|it| **it == format!("n{}", cluster.id(index))).count();
    let preferred = injection.random_node();
    let victim = cluster
        .all()
        .into_iter()
        .max_by_key(|it| (battles(*it), *it == preferred))
        .unwrap_or(preferred);
    injection.record_start(&[victim]);
    Ok(victim)
}
