//! Reports when nodes are killed as a battle ends, or miss the battle entirely.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    assert_complete_report, get, last_report, reports_of, stats, surrender, wait_for_counts,
};
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::cluster::snapshot::purge_beyond;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Server, TestBattle};
use crate::metrics::raft_index;

for_each_account_storage! {
    single_node_killed_at_the_end_renders_the_report_on_restart
    another_node_renders_the_report_if_the_coordinator_is_killed
    killing_the_leader_at_the_end_loses_no_report
    log_replay_after_killing_all_nodes_counts_the_battle_once
}

/// Failpoint that blocks report rendering for the whole test.
const BLOCK_RENDERING: (&str, &str) = ("FAILPOINTS", "reports=sleep(600000)");

/// Asserts that both players have exactly one battle, won by B, and that all running nodes report it identically.
pub(super) async fn assert_reported_once(nodes: &[Server], a: &str, b: &str) {
    let mut distinct = BTreeSet::new();
    for node in nodes.iter().filter(|node| node.is_running()) {
        let report = last_report(node, a).await;
        assert_complete_report(&report);
        assert_eq!(report["winner_id"], json!(b));
        assert_eq!(reports_of(node, a).await.len(), 1);
        wait_for_counts(node, a, [1, 0, 1, 0]).await;
        wait_for_counts(node, b, [1, 1, 0, 0]).await;
        let row = json!([report, stats(node, b).await, get(node, "/statistics").await]);
        distinct.insert(row.to_string());
    }
    assert_eq!(distinct.len(), 1, "all nodes return the same data");
}

async fn single_node_killed_at_the_end_renders_the_report_on_restart(store: AccountStorage) {
    let mut server =
        store.configure(Server::with(BLOCK_RENDERING.0, BLOCK_RENDERING.1)).start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    if let AccountStorage::Embedded = store {
        let seen = reports_of(&server, &battle.a.id).await.remove(0);
        assert_eq!(
            seen["battle_result"], "player_b_wins",
            "the result is in the Raft log immediately"
        );
    }
    server.kill9();
    server.set_env(BLOCK_RENDERING.0, "");
    server.restart().await;
    assert_reported_once(&[server], &battle.a.id, &battle.b.id).await;
}

async fn another_node_renders_the_report_if_the_coordinator_is_killed(store: AccountStorage) {
    let start = TestCluster::start_with(|index, options: Options| {
        let options = store.configure(options).env("NODE_GONE_AFTER_MS", "1500");
        if index == 0 { options.env(BLOCK_RENDERING.0, BLOCK_RENDERING.1) } else { options }
    });
    let mut cluster = start.await;
    // The coordinator is the node of A's socket.
    let battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    surrender(&battle.a, &battle.b).await;
    cluster.nodes[0].kill9();
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
    cluster.nodes[0].restart().await;
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
}

async fn killing_the_leader_at_the_end_loses_no_report(store: AccountStorage) {
    let mut cluster = TestCluster::start_with(|_, options| {
        store.configure(options).env("NODE_GONE_AFTER_MS", "1500")
    })
    .await;
    let leader = cluster.leader(0).await;
    // The leader is also the coordinator.
    let battle =
        TestBattle::started_on(&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]).await;
    battle.b.attack().await;
    battle.a.submit(&battle.a.surrender()).await;
    cluster.nodes[leader].kill9();
    battle.b.message("BATTLE_END").await;
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
    cluster.nodes[leader].restart().await;
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
}

async fn log_replay_after_killing_all_nodes_counts_the_battle_once(store: AccountStorage) {
    let mut cluster = TestCluster::start_with(|_, options| {
        store.configure(options).env(BLOCK_RENDERING.0, BLOCK_RENDERING.1)
    })
    .await;
    let battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    surrender(&battle.a, &battle.b).await;
    for node in &mut cluster.nodes {
        node.kill9();
        node.set_env(BLOCK_RENDERING.0, "");
    }
    cluster.restart_dead().await;
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
}

#[tokio::test]
async fn snapshot_includes_the_reports() {
    let short_log = |options: Options| {
        options.env("RAFT_SNAPSHOT_ENTRIES", "100").env("RAFT_KEEP_ENTRIES", "100")
    };
    let mut cluster = TestCluster::start_with(|_, options| short_log(options)).await;
    let leader = cluster.leader(0).await;
    let [lagging, third] = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.nodes[lagging].kill9();
    let battle = TestBattle::started(&cluster.nodes[third]).await;
    surrender(&battle.a, &battle.b).await;
    let report = last_report(&cluster.nodes[leader], &battle.a.id).await;
    let known = raft_index(&cluster.nodes[leader], "applied").await;
    purge_beyond([&cluster.nodes[leader], &cluster.nodes[third]], known).await;
    cluster.nodes[lagging].restart().await;
    cluster.nodes[lagging].wait_for_log("installed a snapshot from a peer").await;
    let same: Value = last_report(&cluster.nodes[lagging], &battle.a.id).await;
    assert_eq!(same, report);
    assert_reported_once(&cluster.nodes, &battle.a.id, &battle.b.id).await;
}
