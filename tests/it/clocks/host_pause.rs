//! A paused host, such as a paused container or a migrating VM, costs players no time.

use std::time::Duration;

use tokio::time::sleep;

use super::{timer, turn_left};
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Http, Server, TestBattle, eventually};

/// Length of the pause, which exceeds the turn limit and the grace period.
const PAUSE_DURATION: Duration = Duration::from_secs(8);
const LIMIT: &str = "6";
/// Time in seconds that a running clock may lose around a pause.
const SLACK: f64 = 3.0;

fn short_limits(options: Options) -> Options {
    options.env("TURN_TIME_LIMIT", LIMIT).env("DISCONNECT_GRACE_PERIOD_TTL", LIMIT)
}

async fn assert_pause_costs_no_time(nodes: &[Server], battle: &TestBattle) {
    let before = turn_left(&timer(&battle.a).await);
    nodes.iter().for_each(Server::pause);
    // Sleep, because the passing of time is what is being tested.
    sleep(PAUSE_DURATION).await;
    nodes.iter().for_each(Server::unpause);
    let after = turn_left(&timer(&battle.a).await);
    assert!((-0.1..SLACK).contains(&(before - after)), "from {before} to {after}");
    eventually("a running clock", || timer(&battle.a), |now| turn_left(now) < after - 0.3).await;
}

#[tokio::test]
async fn paused_single_node_costs_players_no_time() {
    let server = short_limits(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    assert_pause_costs_no_time(std::slice::from_ref(&server), &battle).await;
}

#[tokio::test]
async fn paused_cluster_costs_no_time_and_marks_no_node_dead() {
    let cluster = TestCluster::start_with(|_, options| short_limits(options)).await;
    let battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    assert_pause_costs_no_time(&cluster.nodes, &battle).await;
    let marked_dead =
        cluster.nodes.iter().any(|node| node.has_logged("marked an unresponsive node dead"));
    assert!(!marked_dead, "no node may be marked dead while all were paused");
}

#[tokio::test]
async fn time_without_a_majority_costs_players_no_time() {
    let cluster = TestCluster::start_with(|_, options| short_limits(options)).await;
    let leader = cluster.leader(0).await;
    let mut battle = TestBattle::started_on(&cluster.nodes[leader], &cluster.nodes[leader]).await;
    let before = turn_left(&timer(&battle.a).await);
    let others = || (0..3).filter(|index| *index != leader).map(|index| &cluster.nodes[index]);
    others().for_each(Server::pause);
    sleep(PAUSE_DURATION).await;
    // These players have no token, and are sent on all the same.
    battle.a.client.closed_within(Duration::from_secs(30)).await;
    others().for_each(Server::unpause);
    let node = &cluster.nodes[leader];
    let ready = || async { Http::get(node, "/ready").send().await.status };
    eventually("a majority", ready, |status| *status == 200).await;
    battle.a.reconnect(node).await;
    let after = turn_left(&timer(&battle.a).await);
    assert!(before - after < SLACK, "from {before} to {after}");
}
