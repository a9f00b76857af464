//! Tests of battle coordinators, the nodes that propose first for a battle. No room stalls when its coordinator hangs,
//! is paused or drains.

use crate::harness::cluster::TestCluster;
use crate::harness::process::{Options, signal};
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually};
use crate::metrics::scrape;

async fn coordinated_rooms(server: &Server) -> f64 {
    scrape(server).await.sum("serverv2_home_rooms", &[])
}

/// Pairs A, on the first node, with B, on the second. The first node becomes the coordinator.
async fn pair_on(cluster: &TestCluster) -> TestBattle {
    let a = TestPlayer::new(&cluster.nodes[0], 0).await;
    let b = TestPlayer::new(&cluster.nodes[1], 1).await;
    TestBattle::pair(a, b).await
}

#[tokio::test]
async fn hung_coordinator_does_not_stall_turns_or_battle_end() {
    let cluster = TestCluster::start_with(|index, options: Options| {
        let options = options.env("TURN_TIME_LIMIT", "2");
        if index == 0 { options.env("FAILPOINTS", "battles=sleep(600000)") } else { options }
    })
    .await;
    let a = TestPlayer::new(&cluster.nodes[0], 0).await;
    let b = TestPlayer::new(&cluster.nodes[1], 1).await;
    let mut battle = TestBattle::pair(a, b).await;
    // The node is still live, so it remains the coordinator.
    battle.a.reconnect(&cluster.nodes[2]).await;
    battle.ready().await;
    // Neither player chooses, so another node proposes the timeout.
    let turn = battle.b.message("TURN_END").await;
    assert_eq!(battle.a.message("TURN_END").await.sequence, turn.sequence);
    battle.b.submit(&battle.b.surrender()).await;
    for player in [&battle.a, &battle.b] {
        player.message("BATTLE_END").await;
        player.client.event("roomClosed").await;
    }
    assert!(
        !cluster.nodes[1].has_logged("marked an unresponsive node dead"),
        "the node should stay live"
    );
}

#[tokio::test]
async fn paused_coordinator_does_not_stall_turns() {
    let cluster = TestCluster::start_with(|_, options| options.env("TURN_TIME_LIMIT", "2")).await;
    let mut battle = pair_on(&cluster).await;
    battle.ready().await;
    cluster.nodes[0].pause();
    // The paused node's player is unreachable, so their clock waits for them.
    battle.a.reconnect(&cluster.nodes[2]).await;
    let state = battle.a.client.event("battleReconnect").await.arg()["fullBattleState"].clone();
    let seen = state["sequenceId"].as_i64().expect("the battle has begun");
    let next = battle.b.message_after(seen, "TURN_END").await;
    battle.a.message_after(seen, "TURN_END").await;
    // It is A's new node if A reconnected before the paused node was marked dead, and otherwise B's.
    eventually(
        "another node coordinates the battle",
        || async {
            coordinated_rooms(&cluster.nodes[1]).await + coordinated_rooms(&cluster.nodes[2]).await
        },
        |count| *count > 0.5,
    )
    .await;
    cluster.nodes[0].unpause();
    battle.b.message_after(next.sequence, "TURN_END").await;
}

#[tokio::test]
async fn draining_node_hands_over_its_battles_and_gets_no_new_ones() {
    let cluster = TestCluster::start_with(|index, options: Options| match index {
        // Longer than the rest of the test, so that no client is disconnected meanwhile.
        0 => options.env("DRAIN_NOTICE", "60"),
        _ => options,
    })
    .await;
    let battle = pair_on(&cluster).await;
    battle.ready().await;
    eventually(
        "A's node coordinates the battle",
        || coordinated_rooms(&cluster.nodes[0]),
        |count| *count > 0.5,
    )
    .await;
    let c = TestPlayer::new(&cluster.nodes[0], 2).await;
    let d = TestPlayer::new(&cluster.nodes[1], 3).await;
    let (draining, second) = (&cluster.nodes[0], &cluster.nodes[1]);
    signal("TERM", draining.pid());
    let ready =
        || async { Http::to(draining.address(), hyper::Method::GET, "/ready").send().await.status };
    eventually("not ready", ready, |status| *status == 503).await;
    eventually(
        "B's node coordinates the battle",
        || coordinated_rooms(second),
        |count| *count > 0.5,
    )
    .await;
    assert!(
        !battle.a.client.is_closed(),
        "the coordinator moves before any client is disconnected"
    );
    // The draining node's sockets can still play, including new battles.
    let new = TestBattle::pair(c, d).await;
    new.ready().await;
    eventually(
        "B's node coordinates the new battle",
        || coordinated_rooms(second),
        |count| *count > 1.5,
    )
    .await;
    assert!(!new.a.client.is_closed());
}
