//! Faults of a node that owns a scripted battle: it is the only one that runs the battle's rules.

use std::io::BufRead as _;
use std::time::{Duration, Instant};

use rustix::process::{Signal, kill_process};
use tokio::time::sleep;

use super::injection::wait_until;
use super::process::{children_of, kill_runners_of, stop};
use super::{FaultOutcome, Injection};
use crate::error::HarnessError;
use crate::record::log;

/// Longest wait for a node that owns two live battles.
const OWNER_TIMEOUT: Duration = Duration::from_secs(3);
const OWNER_POLL_INTERVAL: Duration = Duration::from_millis(100);
const KILL_INTERVAL: Duration = Duration::from_millis(5);
/// Times for which a slow node stands still and runs in turn. They are too short to cause an election.
const STOPPED: Duration = Duration::from_millis(90);
const RUNNING: Duration = Duration::from_millis(30);
/// The same for slow rules processes.
const RUNNERS_STOPPED: Duration = Duration::from_millis(735);
const RUNNERS_RUNNING: Duration = Duration::from_millis(15);
/// Longest wait for a paused owner's battles to move.
const MOVE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for which the new owners take steps before the old one continues.
const REPLACED_FOR: Duration = Duration::from_millis(700);

pub(super) async fn dying_runners(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await;
    let (end, mut killed) = (Instant::now() + injection.duration, 0);
    while Instant::now() < end {
        killed += kill_runners_of(injection, victim).await;
        sleep(KILL_INTERVAL).await;
    }
    Ok(FaultOutcome::installed_if(killed > 0, "no rules were running"))
}

pub(super) async fn slow(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await;
    let (end, mut paused) = (Instant::now() + injection.duration, false);
    let mut node = injection.cluster.node(victim).await;
    while Instant::now() < end {
        paused |= tokio::join!(node.pause(), sleep(STOPPED)).0;
        node.unpause();
        sleep(RUNNING).await;
    }
    Ok(FaultOutcome::installed_if(paused, "the kernel did not stop the process"))
}

pub(super) async fn slow_runners(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await;
    let pid = injection.cluster.node(victim).await.pid();
    Ok(FaultOutcome::installed_if(
        slow_down(pid, injection.duration).await,
        "no rules were running",
    ))
}

/// Stops an owner while choices wait for it, so that its battles move with them.
pub(super) async fn drain_while_slow(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await;
    let pid = injection.cluster.node(victim).await.pid();
    let stopping = async {
        sleep(injection.duration / 2).await;
        stop(injection, victim).await;
    };
    let (was_slow, ()) = tokio::join!(slow_down(pid, injection.duration), stopping);
    let restarted = injection.restart(&[victim]).await;
    Ok(FaultOutcome::installed_if(
        was_slow && restarted,
        "no rules were running, or the node did not restart",
    ))
}

/// Slows a node's rules processes for this long. Returns false if it had none.
async fn slow_down(node: Option<u32>, duration: Duration) -> bool {
    let signal = |signal| {
        let children = node.map(children_of).unwrap_or_default();
        children.into_iter().filter(|child| kill_process(*child, signal).is_ok()).count()
    };
    let (end, mut stopped) = (Instant::now() + duration, 0);
    while Instant::now() < end {
        stopped += signal(Signal::STOP);
        sleep(RUNNERS_STOPPED).await;
        signal(Signal::CONT);
        sleep(RUNNERS_RUNNING).await;
    }
    stopped > 0
}

pub(super) async fn pause_until_replaced(
    injection: &mut Injection<'_>,
) -> Result<FaultOutcome, HarnessError> {
    let victim = begin(injection).await;
    let mut other_log =
        log::tail(injection.cluster.history.dir(), injection.random_node_except(victim))?;
    let mut node = injection.cluster.node(victim).await;
    node.pause().await;
    let has_moved = || {
        (&mut other_log).lines().map_while(Result::ok).any(|it| it.contains("coordinator-moved "))
    };
    let moved = wait_until(MOVE_TIMEOUT, has_moved).await;
    sleep(REPLACED_FOR).await;
    Ok(FaultOutcome::installed_if(node.unpause() && moved, "no battle has moved"))
}

/// Records the start of a fault of the node that it is aimed at, or else of the one with the most live battles, and returns
/// that node. It waits briefly for a node with two, because a battle may end before the fault begins.
async fn begin(injection: &mut Injection<'_>) -> usize {
    if let Some(victim) = injection.aim {
        injection.record_start(&[victim]);
        return victim;
    }
    let (cluster, preferred) = (injection.cluster, injection.random_node());
    let deadline = Instant::now() + OWNER_TIMEOUT;
    loop {
        let owners = cluster.live_owners(injection.leader().await.unwrap_or_default()).await;
        let battles = |index| owners.values().filter(|it| **it == cluster.id(index)).count();
        let busiest = cluster.all().into_iter().max_by_key(|it| (battles(*it), *it == preferred));
        let victim = busiest.unwrap_or(preferred);
        if battles(victim) >= 2 || Instant::now() >= deadline {
            injection.record_start(&[victim]);
            return victim;
        }
        sleep(OWNER_POLL_INTERVAL).await;
    }
}
