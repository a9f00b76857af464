//! Process faults: kills, pauses and graceful restarts.

use std::time::Duration;

use super::{Outcome, Strike, Whom};
use crate::broken::Broken;
use crate::cluster::ELECTION_MS;

/// Time that a resumed node is given before the next step.
const SETTLE: Duration = Duration::from_millis(500);

pub(super) async fn kill(strike: &mut Strike<'_>, whom: Whom) -> Result<Outcome, Broken> {
    let Some(victim) = strike.victim(whom).await else {
        return Ok(Outcome::skipped("there is no leader"));
    };
    strike.begins(&[victim]);
    // The leader may have changed since the target was chosen.
    let led = strike.cluster.status(victim).await.and_then(|status| status.leader);
    let killed = strike.cluster.kill(victim).await;
    strike.hold().await;
    let back = strike.restart(&[victim]).await;
    let leads = whom != Whom::Leader || led == Some(strike.cluster.id(victim));
    Ok(if !leads {
        Outcome::indeterminate("the node was no longer the leader")
    } else {
        Outcome::unless(killed && back, "the node was not running, or did not restart")
    })
}

pub(super) async fn kill_all(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let all = strike.cluster.all();
    strike.begins(&all);
    let killing = all.iter().map(|at| strike.cluster.kill(*at));
    let killed = futures::future::join_all(killing).await;
    strike.hold().await;
    let back = strike.restart(&all).await;
    let all_died = killed.iter().all(|killed| *killed);
    Ok(Outcome::unless(all_died && back, "some nodes were not running, or did not restart"))
}

pub(super) async fn rolling(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let all = strike.cluster.all();
    strike.begins(&all);
    let (mut orderly, mut back) = (true, true);
    for at in all {
        orderly &= strike.cluster.stop(at).await;
        back &= strike.restart(&[at]).await;
    }
    if !orderly {
        strike.found("no-orderly-stop", &"a node did not exit with code 0 on SIGTERM");
    }
    Ok(Outcome::unless(back, "a node did not restart"))
}

pub(super) async fn pause_leader(strike: &mut Strike<'_>, times: f64) -> Result<Outcome, Broken> {
    let Some(leader) = strike.leader().await else { return Ok(Outcome::skipped("there is no leader")) };
    let election = Duration::from_millis(ELECTION_MS.1);
    pause(strike, leader, election.mul_f64(times)).await
}

pub(super) async fn pause_any(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let (victim, holds) = (strike.any(), strike.holds);
    pause(strike, victim, holds).await
}

async fn pause(strike: &Strike<'_>, victim: usize, how_long: Duration) -> Result<Outcome, Broken> {
    strike.begins(&[victim]);
    let paused = {
        // Hold the lock, so that the node is not mistaken for dead while it is paused.
        let mut node = strike.cluster.node(victim).await;
        let paused = node.pause().await;
        tokio::time::sleep(how_long).await;
        paused & node.unpause()
    };
    tokio::time::sleep(SETTLE).await;
    Ok(Outcome::unless(paused, "the kernel did not stop the process"))
}
