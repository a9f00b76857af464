//! Peer identity: only nodes of this cluster with their original data directories are accepted.

use crate::harness::cluster::TestCluster;
use crate::harness::{Server, TestBattle, eventually};

/// Restarts a follower with a change, and asserts that both sides log the reason for rejecting it.
async fn assert_rejected(change: impl FnOnce(&mut Server, usize), reason: &str) {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    // Prefer the lowest id, which forms a cluster if it has none.
    let outsider = if leader == 0 { 1 } else { 0 };
    cluster.nodes[outsider].kill9();
    change(&mut cluster.nodes[outsider], outsider);
    let logged = || async { [leader, outsider].map(|node| cluster.nodes[node].has_logged(reason)) };
    eventually("the rejection in both logs", logged, |logged| *logged == [true, true]).await;
    let battle = TestBattle::paired(&cluster.nodes[leader]).await;
    battle.ready().await;
    assert!(!cluster.nodes[outsider].has_logged("READY"), "the rejected node never becomes ready");
}

#[tokio::test]
async fn wrong_secret_is_rejected_and_logged_on_both_sides() {
    let change = |node: &mut Server, _| {
        node.set_env("CLUSTER_SECRET", "a secret of somebody else");
        node.start_again();
    };
    assert_rejected(change, "the secret does not match").await;
}

#[tokio::test]
async fn wrong_cluster_name_is_rejected_and_logged_on_both_sides() {
    let change = |node: &mut Server, _| {
        node.set_env("CLUSTER_NAME", "staging");
        node.start_again();
    };
    assert_rejected(change, "the cluster name is").await;
}

#[tokio::test]
async fn member_with_an_empty_dir_is_rejected_and_logged_on_both_sides() {
    assert_rejected(|node, _| node.start_with_empty_dir(), "has a different data directory").await;
}

#[tokio::test]
async fn dir_of_another_cluster_is_rejected_and_logged_on_both_sides() {
    let mut other = TestCluster::start().await;
    let change = |node: &mut Server, index: usize| {
        // A directory is bound to its node id, so use the node at the same index.
        other.nodes[index].kill9();
        node.swap_dirs(&mut other.nodes[index]);
        node.start_again();
    };
    assert_rejected(change, "it belongs to another cluster").await;
}

#[tokio::test]
async fn second_cluster_on_the_same_ports_fails_to_start() {
    let cluster = TestCluster::start().await;
    let battle = TestBattle::paired(&cluster.nodes[0]).await;
    for index in 0..3 {
        let second = cluster.options(index).run_to_exit().await;
        let text = String::from_utf8_lossy(&second.stderr).into_owned();
        assert_eq!(second.status.code(), Some(1), "{text}");
        assert!(
            text.contains("listen for peers")
                && text.contains(&cluster.peer_port(index).to_string()),
            "{text}"
        );
    }
    battle.ready().await;
}

#[tokio::test]
async fn new_nodes_cannot_impersonate_dead_members() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let dead = [(leader + 1) % 3, (leader + 2) % 3];
    for node in dead {
        cluster.nodes[node].kill9();
    }
    // If they were accepted, these two would form a majority of a different cluster.
    let outsiders = dead.map(|node| cluster.options(node).launch());
    let reason = "has a different data directory";
    let logged = || async { [outsiders[0].has_logged(reason), outsiders[1].has_logged(reason)] };
    eventually("both nodes to be rejected", logged, |logged| *logged == [true, true]).await;
    assert!(outsiders.iter().all(|outsider| !outsider.has_logged("READY")));
    drop(outsiders);
    cluster.restart_dead().await;
    let battle = TestBattle::paired(&cluster.nodes[leader]).await;
    battle.ready().await;
}

#[tokio::test]
async fn cluster_forms_in_any_start_order() {
    for order in [[0, 1, 2], [1, 2, 0], [2, 1, 0]] {
        let cluster = TestCluster::start_in_order(order).await;
        let formed = || async {
            cluster.nodes.iter().filter(|node| node.has_logged("formed the cluster")).count()
        };
        let formed = eventually("a node to form the cluster", formed, |count| *count > 0).await;
        assert_eq!(formed, 1, "exactly one node forms the cluster");
        let leader = cluster.leader(0).await;
        assert_eq!((cluster.leader(1).await, cluster.leader(2).await), (leader, leader));
    }
}
