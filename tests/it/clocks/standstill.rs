//! A paused host, such as a paused container or a migrating VM, costs players no time.

use std::time::Duration;

use tokio::time::sleep;

use super::{timer, turn_left};
use crate::harness::cluster::Trio;
use crate::harness::process::Options;
use crate::harness::{Duel, Fighter, Server, eventually};

/// Length of the pause, which exceeds the turn limit and the grace period.
const STANDSTILL: Duration = Duration::from_secs(8);
const LIMIT: &str = "6";
/// Time in seconds that a running clock may lose around a pause.
const SLACK: f64 = 3.0;

fn hasty(options: Options) -> Options {
    options.env("TURN_TIME_LIMIT", LIMIT).env("DISCONNECT_GRACE_PERIOD_TTL", LIMIT)
}

async fn stands_still(nodes: &[Server], duel: &Duel) {
    let before = turn_left(&timer(&duel.a).await);
    nodes.iter().for_each(Server::pause);
    // Sleep, because the passing of time is what is being tested.
    sleep(STANDSTILL).await;
    nodes.iter().for_each(Server::unpause);
    let after = turn_left(&timer(&duel.a).await);
    assert!((-0.1..SLACK).contains(&(before - after)), "from {before} to {after}");
    eventually("a running clock", || timer(&duel.a), |now| turn_left(now) < after - 0.3).await;
}

#[tokio::test]
async fn a_lone_node_that_stood_still_takes_no_players_time() {
    let server = hasty(Options::default()).start().await;
    let duel = Duel::started(&server).await;
    stands_still(std::slice::from_ref(&server), &duel).await;
}

#[tokio::test]
async fn a_cluster_that_stood_still_takes_no_players_time_and_misses_no_node() {
    let trio = Trio::start_with(|_, options| hasty(options)).await;
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[1], 1).await;
    let duel = Duel::pair(a, b).await;
    duel.ready().await;
    stands_still(&trio.nodes, &duel).await;
    let gone = trio.nodes.iter().any(|node| node.says("marked an unresponsive node dead"));
    assert!(!gone, "no node may be marked dead while all were paused");
}

#[tokio::test]
async fn time_without_a_majority_is_no_players_time() {
    let trio = Trio::start_with(|_, options| hasty(options)).await;
    let leader = trio.leader(0).await;
    let a = Fighter::new(&trio.nodes[leader], 0).await;
    let b = Fighter::new(&trio.nodes[leader], 1).await;
    let duel = Duel::pair(a, b).await;
    duel.ready().await;
    let before = turn_left(&timer(&duel.a).await);
    let others = || (0..3).filter(|at| *at != leader).map(|at| &trio.nodes[at]);
    others().for_each(Server::pause);
    sleep(STANDSTILL).await;
    others().for_each(Server::unpause);
    let after = || async { turn_left(&timer(&duel.a).await) };
    let after = eventually("a response", after, |_| true).await;
    assert!((-0.1..SLACK).contains(&(before - after)), "from {before} to {after}");
}
