//! Failing, full and slow disks under real nodes. Acknowledged writes must survive.
//!
//! A failing disk also loses its unsynced data, so acknowledging a write that is not durable would fail these tests.

use std::collections::BTreeSet;

use crate::harness::cluster::TestCluster;
use crate::harness::disk::DiskCondition;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::process::Options;
use crate::harness::{Http, Server, eventually};

/// Number of concurrent clients per node.
const CLIENTS_PER_NODE: usize = 6;

fn faulty(options: Options) -> Options {
    options.on_faulty_disk().on_power_loss_disk()
}

/// Waits for the node to exit because of a disk error, and checks its error message.
async fn assert_exits(node: &mut Server, cause: &str) {
    let log = node.log();
    let status = node.wait_for_exit().await;
    assert_eq!(status.code(), Some(1), "{}", log.tail());
    let message = log.find(|line| line.contains("the server failed") && line.contains(cause));
    let message =
        message.unwrap_or_else(|| panic!("the node did not log the cause\n{}", log.tail()));
    assert!(
        message.contains("restart it") || message.contains("then restart the node"),
        "the node logged no advice: {message}"
    );
}

async fn check_single_node_exits(disk: DiskCondition, cause: &str) {
    let mut node = [faulty(Options::default()).start().await];
    let creators = GuestCreators::start(&node, CLIENTS_PER_NODE);
    creators.wait_for_more(30).await;
    node[0].disk().set_condition(disk);
    assert_exits(&mut node[0], cause).await;
    let acknowledged = creators.stop().await;
    node[0].roll_back_disk();
    node[0].disk().set_condition(DiskCondition::Healthy);
    node[0].restart().await;
    assert_eq!(missing(&node, &acknowledged).await, Vec::<String>::new());
    GuestCreators::start(&node, CLIENTS_PER_NODE).wait_for_more(10).await;
}

async fn check_cluster_node_exits(disk: DiskCondition, cause: &str, is_leader: bool) {
    let mut cluster = TestCluster::start_with(|_, options| faulty(options)).await;
    let leader = cluster.leader(0).await;
    let victim = if is_leader { leader } else { (leader + 1) % 3 };
    let creators = GuestCreators::start(&cluster.nodes, CLIENTS_PER_NODE);
    creators.wait_for_more(30).await;
    cluster.nodes[victim].disk().set_condition(disk);
    assert_exits(&mut cluster.nodes[victim], cause).await;
    creators.wait_for_more(30).await;
    let acknowledged = creators.stop().await;
    cluster.nodes[victim].roll_back_disk();
    cluster.nodes[victim].disk().set_condition(DiskCondition::Healthy);
    cluster.nodes[victim].restart().await;
    assert_eq!(missing(&cluster.nodes, &acknowledged).await, Vec::<String>::new());
    GuestCreators::start(&cluster.nodes[victim..=victim], CLIENTS_PER_NODE).wait_for_more(10).await;
}

#[tokio::test]
async fn single_node_exits_on_sync_failure_without_data_loss() {
    check_single_node_exits(DiskCondition::Broken, "Input/output error").await;
}

#[tokio::test]
async fn single_node_exits_on_full_disk_without_data_loss() {
    check_single_node_exits(DiskCondition::Full, "No space left on device").await;
}

#[tokio::test]
async fn follower_exits_on_sync_failure_and_cluster_continues() {
    check_cluster_node_exits(DiskCondition::Broken, "Input/output error", false).await;
}

#[tokio::test]
async fn leader_exits_on_sync_failure_and_cluster_continues() {
    check_cluster_node_exits(DiskCondition::Broken, "Input/output error", true).await;
}

#[tokio::test]
async fn follower_exits_on_full_disk_and_cluster_continues() {
    check_cluster_node_exits(DiskCondition::Full, "No space left on device", false).await;
}

#[tokio::test]
async fn leader_exits_on_full_disk_and_cluster_continues() {
    check_cluster_node_exits(DiskCondition::Full, "No space left on device", true).await;
}

/// Returns the distinct pairs of term and leader that the nodes report.
async fn leaderships(cluster: &TestCluster) -> BTreeSet<(u64, Option<u64>)> {
    let mut leaderships = BTreeSet::new();
    for node in &cluster.nodes {
        let status = Http::get(node, "/cluster/status").send().await.json();
        let raft = &status["raft"];
        leaderships.insert((raft["term"].as_u64().expect("a term"), raft["leader"].as_u64()));
    }
    leaderships
}

async fn check_slow_disk_causes_no_election(is_leader: bool) {
    let mut cluster = TestCluster::start_with(|_, options: Options| options.on_faulty_disk()).await;
    let leader = cluster.leader(0).await;
    let victim = if is_leader { leader } else { (leader + 1) % 3 };
    let known = || leaderships(&cluster);
    let before =
        eventually("all nodes to agree on the leader", known, |reported| reported.len() == 1).await;
    cluster.nodes[victim].disk().set_condition(DiskCondition::Slow(200));
    let creators = GuestCreators::start(&cluster.nodes, CLIENTS_PER_NODE);
    creators.wait_for_more(120).await;
    assert_eq!(leaderships(&cluster).await, before);
    let acknowledged = creators.stop().await;
    cluster.nodes[victim].disk().set_condition(DiskCondition::Healthy);
    assert_eq!(missing(&cluster.nodes, &acknowledged).await, Vec::<String>::new());
    cluster.nodes.iter_mut().for_each(Server::kill9);
}

#[tokio::test]
async fn slow_follower_disk_causes_no_election() {
    check_slow_disk_causes_no_election(false).await;
}

#[tokio::test]
async fn slow_leader_disk_causes_no_election() {
    check_slow_disk_causes_no_election(true).await;
}
