//! Battle replicas that fail, diverge or are no longer needed. At worst, a failure or divergence ends the battle; it
//! never leaves a room stuck.

use serde_json::json;

use crate::harness::battle::messages;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::visibility::assert_same_messages;
use crate::harness::{Http, Server, TestBattle, eventually};
use crate::metrics::scrape;

/// Panics in the middle of the second turn, when A has received more of it than B. The failpoint `told` is reached
/// whenever a replica delivers a message.
const PANIC_MID_TURN: &str = "told=40*off->1*panic";
/// Log text that identifies a failpoint panic.
const FAILPOINT: &str = "failpoint ";
const FAULTS_METRIC: &str = "serverv2_battle_replica_faults_total";

async fn faults(server: &Server, fault: &str) -> f64 {
    scrape(server).await.sum(FAULTS_METRIC, &[("fault", fault)])
}

/// Waits until a node has counted at least `times` faults of a kind.
async fn wait_for_faults(server: &Server, fault: &str, times: f64) {
    eventually(fault, || faults(server, fault), |count| *count >= times).await;
}

/// Starts a cluster in which the node at the given index has these failpoints.
async fn start_cluster_with(faulty_node: usize, failpoints: &str) -> TestCluster {
    TestCluster::start_with(|node, options: Options| match node {
        _ if node == faulty_node => options.env("FAILPOINTS", failpoints).may_panic(&[FAILPOINT]),
        _ => options,
    })
    .await
}

/// Starts a battle with A on the first node, which is the coordinator, and B on the second.
async fn battle_on(cluster: &TestCluster) -> TestBattle {
    TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await
}

async fn play_to_normal_end(battle: &TestBattle) {
    let (end_a, end_b) = battle.play(5, -1, false).await;
    assert_eq!(end_a.data, end_b.data);
    assert_same_messages(&messages(&battle.a.client), &messages(&battle.b.client));
    for player in [&battle.a, &battle.b] {
        player.client.event("roomClosed").await;
    }
}

/// Asserts that both players get `roomClosed` without a winner and can queue again, and that the report shows an
/// abandoned battle.
async fn assert_aborted(battle: &TestBattle, server: &Server) {
    for player in [&battle.a, &battle.b] {
        let closed = player.client.event("roomClosed").await;
        assert_eq!(*closed.arg(), json!({"roomId": battle.room}));
        assert!(messages(&player.client).iter().all(|message| message.kind != "BATTLE_END"));
        player.join().await;
        player.client.ok("cancelMatchmaking", &[]).await;
    }
    let path = format!("/api/v1/players/{}/battles", battle.a.id);
    let results = || async {
        let reports = Http::get(server, &path).send().await.json();
        let reports = reports["data"].as_array().cloned().unwrap_or_default();
        let ended = reports.into_iter().filter(|report| !report["ended_at"].is_null());
        ended.map(|report| report["battle_result"].clone()).collect::<Vec<_>>()
    };
    let abandoned = json!("abandoned");
    eventually("an abandoned report", results, |all| all.contains(&abandoned)).await;
}

#[tokio::test]
async fn engine_that_fails_once_is_rebuilt_transparently() {
    let server = Server::with("FAILPOINTS", &format!("{PANIC_MID_TURN}->off"))
        .may_panic(&[FAILPOINT])
        .start()
        .await;
    let battle = TestBattle::started(&server).await;
    play_to_normal_end(&battle).await;
    wait_for_faults(&server, "rebuilt", 1.0).await;
    assert!(faults(&server, "given_up").await < 1.0);
}

#[tokio::test]
async fn battle_is_aborted_when_its_engine_keeps_failing() {
    let server = Server::with("FAILPOINTS", &format!("{PANIC_MID_TURN}->panic"))
        .may_panic(&[FAILPOINT])
        .start()
        .await;
    let battle = TestBattle::started(&server).await;
    battle.attack_once(-1).await;
    battle.a.attack().await;
    let last = battle.b.available().await.swap_remove(0);
    battle.b.client.request("submitPlayerSelection", &[last]).await;
    assert_aborted(&battle, &server).await;
    wait_for_faults(&server, "given_up", 1.0).await;
    eventually("the logged panic", || async { server.has_panicked() }, |found| *found).await;
}

#[tokio::test]
async fn diverged_replica_is_rebuilt_and_converges() {
    let cluster = start_cluster_with(1, "diverge=5*off->1*return->off").await;
    let battle = battle_on(&cluster).await;
    play_to_normal_end(&battle).await;
    wait_for_faults(&cluster.nodes[1], "rebuilt", 1.0).await;
    assert!(
        faults(&cluster.nodes[1], "differed").await < 2.0,
        "it diverged once, and not at the end"
    );
    assert!(faults(&cluster.nodes[0], "rebuilt").await < 1.0);
}

#[tokio::test]
async fn diverged_coordinator_is_rebuilt_and_converges() {
    let cluster = start_cluster_with(0, "diverge=5*off->1*return->off").await;
    let battle = battle_on(&cluster).await;
    play_to_normal_end(&battle).await;
    wait_for_faults(&cluster.nodes[0], "rebuilt", 1.0).await;
    assert!(faults(&cluster.nodes[0], "given_up").await < 1.0);
}

#[tokio::test]
async fn battle_is_aborted_when_replicas_keep_diverging() {
    let cluster = start_cluster_with(1, "diverge=return").await;
    let battle = battle_on(&cluster).await;
    let mut rounds = -1;
    while battle.a.client.events("roomClosed").is_empty() {
        // The battle may be aborted in any turn.
        for player in [&battle.a, &battle.b] {
            let choices = player.client.request("getAvailableSelection", &[]).await;
            let first = choices["data"].as_array().and_then(|choices| choices.first()).cloned();
            if let Some(choice) = first {
                player.client.request("submitPlayerSelection", &[choice]).await;
            }
        }
        rounds += 1;
        assert!(rounds < 200, "the battle was never aborted");
    }
    assert_aborted(&battle, &cluster.nodes[2]).await;
}

#[tokio::test]
async fn replica_is_dropped_when_players_leave_and_rebuilt_on_demand() {
    let cluster = TestCluster::start().await;
    let mut battle = battle_on(&cluster).await;
    let prompt = battle.attack_once(-1).await;
    let replica_count = |index: usize| {
        let node = &cluster.nodes[index];
        move || async move { scrape(node).await.sum("serverv2_battle_replicas", &[]) }
    };
    eventually("a replica on B's node", replica_count(1), |count| *count > 0.5).await;
    battle.b.reconnect(&cluster.nodes[2]).await;
    eventually("no replica on the node that B left", replica_count(1), |count| *count < 0.5).await;
    // The coordinator keeps its replica even without a socket.
    battle.a.reconnect(&cluster.nodes[2]).await;
    battle.b.reconnect(&cluster.nodes[1]).await;
    battle.a.client.event("reconnectTest").await;
    battle.b.client.event("reconnectTest").await;
    battle.attack_once(prompt).await;
    battle.b.assert_state_in_sync().await;
    assert!(replica_count(0)().await > 0.5, "the coordinator keeps its replica");
}
