//! Nodes in different regions, with high and variable latency between them.

use serde_json::json;

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Http, TestBattle, TestPlayer, eventually};
use crate::members::{run_cluster_command, wait_until_listening};

/// One-way latency in milliseconds, for a round-trip time of about 150 ms.
const LATENCY_MS: std::ops::Range<u64> = 60..90;

/// Submits a choice, retrying while there is no leader.
async fn attack(player: &TestPlayer) {
    let choice = player.available().await[0].clone();
    let choose = || player.client.request("submitPlayerSelection", std::slice::from_ref(&choice));
    eventually("an accepted choice", choose, |ack| ack["status"] == "SUCCESS").await;
}

#[tokio::test]
async fn multi_region_cluster_plays_and_survives_leader_failure() {
    // On a busy host, an election can outlast the time after which a node closes its sockets.
    let keep_sockets = |_, options: Options| options.env("NODE_GONE_AFTER_MS", "600000");
    let (mut cluster, links) = TestCluster::start_with_latency(LATENCY_MS, keep_sockets).await;
    let leader = cluster.leader(0).await;
    let terms = cluster.terms().await;
    let [second, third] = [(leader + 1) % 3, (leader + 2) % 3];
    let battle = TestBattle::started_on(&cluster.nodes[second], &cluster.nodes[third]).await;
    let last = battle.attack_once(-1).await;

    // A new node joins and catches up.
    let newcomer = cluster.joining_node(4);
    let mut node = newcomer.options.launch();
    wait_until_listening(&newcomer.member_spec).await;
    let added = run_cluster_command(&cluster.nodes[second], &["add", &newcomer.member_spec]).await;
    assert!(added.contains("node 4 is a learner"), "{added}");
    node.until_ready().await;
    assert_eq!(cluster.terms().await, terms, "no election took place");

    cluster.nodes[leader].kill9();
    attack(&battle.a).await;
    attack(&battle.b).await;
    let turn = battle.b.message_after(last, "TURN_END").await;
    assert_eq!(turn.sequence, battle.a.message_after(last, "TURN_END").await.sequence);
    cluster.restart_dead().await;
    let ready =
        || async { Http::get(&cluster.nodes[leader], "/ready").send().await.status.as_u16() };
    eventually("the old leader to be ready", ready, |status| *status == 200).await;
    // Silently drop all connections between the nodes.
    links.blackhole_connections();
    attack(&battle.a).await;
    attack(&battle.b).await;
    battle.a.message_after(turn.sequence, "TURN_END").await;
}

#[tokio::test]
async fn round_trip_estimates_follow_links_that_slow_down_after_the_start() {
    let (cluster, links) = TestCluster::start_with_latency(0..0, |_, options| options).await;
    cluster.leader(0).await;
    // The connections stay open, so no handshake measures the new latency.
    links.set_latency(LATENCY_MS);
    for node in &cluster.nodes {
        node.wait_for_log("the link to a peer is slow").await;
    }
    links.set_latency(0..0);
    for node in &cluster.nodes {
        node.wait_for_log("the link to a peer is fast again").await;
    }
}

#[tokio::test]
async fn follower_accepts_the_password_of_a_room_that_it_has_not_applied_yet() {
    let (cluster, links) = TestCluster::start_with_latency(0..0, |_, options| options).await;
    let leader = cluster.leader(0).await;
    let host = TestPlayer::new(&cluster.nodes[leader], 0).await;
    let member = TestPlayer::new(&cluster.nodes[(leader + 1) % 3], 1).await;
    // The follower learns of a commit this much later than the leader.
    links.set_latency(60..61);
    let config = json!({"config": {"isPrivate": true, "password": "secret"}});
    let room = host.client.ok("createPrivateRoom", &[config]).await;
    let request = json!({"roomCode": room["roomCode"], "password": "secret"});
    member.client.ok("joinPrivateRoom", &[request]).await;
}
