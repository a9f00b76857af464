//! Battle clocks across node failures: no time is counted twice, no clock stops, and outages cost players no time.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{timer, turn_left};
use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, Server, TestBattle, TestPlayer, eventually};

/// Length of the outage, which exceeds the timers that must not expire during it.
const OUTAGE: Duration = Duration::from_secs(11);
/// Time in seconds that a clock may lose beyond the time for which the nodes were running.
const SLACK: f64 = 1.0;

fn total_left(timer: &Value) -> f64 {
    timer["remainingTotalTime"].as_f64().expect("seconds")
}

/// Starts a battle between players on the two followers. Also returns the leader's index.
async fn battle_on_followers(cluster: &TestCluster) -> (TestBattle, usize) {
    let leader = cluster.leader(0).await;
    let battle =
        TestBattle::started_on(&cluster.nodes[(leader + 1) % 3], &cluster.nodes[(leader + 2) % 3])
            .await;
    (battle, leader)
}

#[tokio::test]
async fn clocks_keep_correct_time_across_leader_failure() {
    let mut cluster = TestCluster::start().await;
    let (battle, leader) = battle_on_followers(&cluster).await;
    // The server reads a clock at some time between the request and its response.
    let requested = Instant::now();
    let (before, answered) = (timer(&battle.a).await, Instant::now());
    cluster.nodes[leader].kill9();
    // This input needs a new leader.
    battle.b.attack().await;
    let at_least = answered.elapsed().as_secs_f64();
    let after = timer(&battle.a).await;
    let at_most = requested.elapsed().as_secs_f64();
    let lost = turn_left(&before) - turn_left(&after);
    assert!(
        (at_least - 0.5..at_most + 0.5).contains(&lost),
        "{lost} s on the clock in {at_least} to {at_most} s"
    );
    let lost_total = total_left(&before) - total_left(&after);
    assert!((lost - lost_total).abs() < 0.05, "both clocks run together: {lost} {lost_total}");
    let theirs = timer(&battle.b).await;
    assert_eq!(theirs["state"], "paused", "B has chosen");
}

#[tokio::test]
async fn choice_over_an_older_socket_is_not_charged_for_the_failed_node_of_the_newer() {
    let mut cluster = TestCluster::start_with(|_, it| it.env("NODE_GONE_AFTER_MS", "600000")).await;
    let leader = cluster.leader(0).await;
    let (battle, failing) = (TestBattle::started(&cluster.nodes[leader]).await, (leader + 1) % 3);
    let choice = battle.a.available_of("use-skill").await;
    let (started, before) = (Instant::now(), timer(&battle.a).await);
    let tab = ClientBuilder::player(&cluster.nodes[failing], &battle.a.id);
    let tab = tab.session(&battle.a.session).open().await;
    tab.settle().await;
    cluster.nodes[failing].kill9();
    let served = started.elapsed().as_secs_f64();
    sleep(Duration::from_secs(3)).await;
    battle.a.submit(&choice).await;
    let lost = total_left(&before) - total_left(&timer(&battle.a).await);
    assert!(lost < served + SLACK, "{lost} s on the clock in {served} s");
}

#[tokio::test]
async fn animation_pauses_clocks_across_leader_failure() {
    let mut cluster = TestCluster::start().await;
    let (battle, leader) = battle_on_followers(&cluster).await;
    let animation =
        json!({"source": "skill_x", "expectedDuration": 15_000, "ownerId": battle.a.id});
    let id = battle.a.client.ok("startAnimation", &[animation]).await;
    let before = timer(&battle.b).await;
    cluster.nodes[leader].kill9();
    battle.b.attack().await;
    let after = timer(&battle.a).await;
    assert!((turn_left(&after) - turn_left(&before)).abs() < 0.3, "{before} {after}");
    battle.a.client.emit("endAnimation", &[json!({"animationId": id})]).await;
    let paused_at = turn_left(&after);
    eventually("a running clock", || timer(&battle.a), |now| turn_left(now) < paused_at - 0.3)
        .await;
}

#[tokio::test]
async fn full_outage_does_not_consume_clocks_animations_or_grace() {
    // The grace period and the animation are shorter than startup, outage and reconnection together.
    let grace = |_, options: crate::harness::process::Options| {
        options.env("DISCONNECT_GRACE_PERIOD_TTL", "10")
    };
    let mut cluster = TestCluster::start_with(grace).await;
    let (mut battle, _) = battle_on_followers(&cluster).await;
    let running = TestBattle::pair(
        TestPlayer::new(&cluster.nodes[0], 2).await,
        TestPlayer::new(&cluster.nodes[1], 3).await,
    );
    let mut running = running.await;
    running.ready().await;
    let animation = json!({"source": "skill_x", "expectedDuration": 5_000, "ownerId": battle.a.id});
    battle.a.client.ok("startAnimation", &[animation]).await;
    let since = Instant::now();
    // Startup and requests can take any time on a busy host.
    // The time since a node last showed that it serves is given back.
    let allowed_loss = || -SLACK..since.elapsed().saturating_sub(OUTAGE).as_secs_f64() + SLACK;
    let before_outage = timer(&battle.b).await;
    // Player A of the first battle is disconnected when the cluster stops.
    let node = &cluster.nodes[0];
    let old_client =
        std::mem::replace(&mut battle.a.client, crate::harness::connected_guest(node).await.1);
    old_client.disconnect();
    battle.b.client.event("opponentDisconnected").await;
    let before = timer(&running.a).await;

    cluster.nodes.iter_mut().for_each(Server::kill9);
    // Sleep, because the passing of time is what is being tested.
    sleep(OUTAGE).await;
    cluster.restart_dead().await;
    running.a.reconnect(&cluster.nodes[2]).await;
    let after = timer(&running.a).await;
    let lost = turn_left(&before) - turn_left(&after);
    assert!(allowed_loss().contains(&lost), "{lost} s: {before} {after}");
    let lost = total_left(&before) - total_left(&after);
    assert!(allowed_loss().contains(&lost), "{lost} s: {before} {after}");
    eventually(
        "a running clock",
        || timer(&running.a),
        |now| turn_left(now) < turn_left(&after) - 0.3,
    )
    .await;

    battle.b.reconnect(&cluster.nodes[1]).await;
    battle.a.reconnect(&cluster.nodes[2]).await;
    let state = battle.a.client.event("battleReconnect").await.arg()["fullBattleState"].clone();
    assert_eq!(state["status"], "On", "A's grace period did not expire during the outage");
    let now = timer(&battle.b).await;
    let lost = turn_left(&before_outage) - turn_left(&now);
    assert!(
        allowed_loss().contains(&lost),
        "paused by the animation, then running at most since the restart: {before_outage} {now}"
    );
    eventually(
        "the clock to resume",
        || timer(&battle.b),
        |now| turn_left(now) < turn_left(&before_outage) - 0.3,
    )
    .await;
    running.b.reconnect(&cluster.nodes[0]).await;
    running.attack_once(-1).await;
}
