//! Tests of nodes whose addresses change. The membership is authoritative, and `PEERS` is for first contact.

use super::{join, run_cluster_command, status, wait_until_listening};
use crate::harness::cluster::TestCluster;
use crate::harness::ports::Port;
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually};

fn peer_entry(id: usize, port: &Port) -> String {
    format!("{id}=127.0.0.1:{}", port.number)
}

/// Restarts a node at an address that no other node knows, with these other peers configured.
async fn start_at(node: &mut Server, id: usize, port: &Port, others: &[String]) {
    let own = peer_entry(id, port);
    node.set_env("PEER_BIND", &format!("127.0.0.1:{}", port.number));
    node.set_env("PEERS", &[others, std::slice::from_ref(&own)].concat().join(","));
    node.start_again();
    wait_until_listening(&own).await;
}

/// Returns a node's original peer entry.
fn original_entry(cluster: &TestCluster, index: usize) -> String {
    format!("{}=127.0.0.1:{}", index + 1, cluster.peer_port(index))
}

#[tokio::test]
async fn moved_voter_and_learner_are_reachable_from_any_leader() {
    let mut cluster = TestCluster::start().await;
    let mut learner = join(&mut cluster, 4, 0).await;
    let leader = cluster.leader(0).await;
    let moving = (leader + 1) % 3;
    let known = [original_entry(&cluster, leader), original_entry(&cluster, (leader + 2) % 3)];
    let ports = [Port::reserve(), Port::reserve()];

    cluster.nodes[moving].kill9();
    start_at(&mut cluster.nodes[moving], moving + 1, &ports[0], &known).await;
    let output =
        run_cluster_command(&cluster.nodes[leader], &["add", &peer_entry(moving + 1, &ports[0])])
            .await;
    assert!(output.contains("is a member"), "{output}");
    cluster.nodes[moving].until_ready().await;

    learner.kill9();
    start_at(&mut learner, 4, &ports[1], &known).await;
    run_cluster_command(&cluster.nodes[leader], &["add", &peer_entry(4, &ports[1])]).await;
    learner.until_ready().await;

    for to in 1..=3 {
        run_cluster_command(&cluster.nodes[leader], &["transfer-leader", &to.to_string()]).await;
        let battle = TestBattle::pair(
            TestPlayer::new(&cluster.nodes[moving], 0).await,
            TestPlayer::new(&learner, 1).await,
        );
        let battle = battle.await;
        battle.ready().await;
        battle.attack_once(-1).await;
    }
}

#[tokio::test]
async fn remaining_node_rejoins_after_two_moved_nodes_are_re_added() {
    let mut cluster = TestCluster::start().await;
    let ports = [Port::reserve(), Port::reserve()];
    let moved = [peer_entry(2, &ports[0]), peer_entry(3, &ports[1])];
    for index in [1, 2] {
        cluster.nodes[index].kill9();
    }
    for index in [1, 2] {
        let others = [original_entry(&cluster, 0), moved[2 - index].clone()];
        start_at(&mut cluster.nodes[index], index + 1, &ports[index - 1], &others).await;
    }
    for index in [1, 2] {
        cluster.nodes[index].until_ready().await;
    }
    // The first node knows only the old addresses, and one of the moved nodes is the leader.
    for peer_entry in &moved {
        run_cluster_command(&cluster.nodes[0], &["add", peer_entry]).await;
    }
    let ready = || async { Http::get(&cluster.nodes[0], "/ready").send().await.status };
    eventually("readiness of the node that did not move", ready, |status| *status == 200).await;
    let (a, b) =
        (TestPlayer::new(&cluster.nodes[0], 0).await, TestPlayer::new(&cluster.nodes[1], 1).await);
    TestBattle::pair(a, b).await.ready().await;
    let members = status(&cluster.nodes[0]).await["members"].clone();
    for (index, peer_entry) in moved.iter().enumerate() {
        assert!(
            peer_entry.ends_with(
                members[index + 1]["address"].as_str().expect("the address is a string")
            ),
            "{members}"
        );
    }
}

#[tokio::test]
async fn fully_moved_cluster_reconnects_using_peers_setting() {
    let mut cluster = TestCluster::start().await;
    let ports = [Port::reserve(), Port::reserve(), Port::reserve()];
    let peer_entries: Vec<String> =
        (0..3).map(|index| peer_entry(index + 1, &ports[index])).collect();
    for node in &mut cluster.nodes {
        node.kill9();
    }
    for (index, port) in ports.iter().enumerate() {
        let others: Vec<String> = peer_entries
            .iter()
            .enumerate()
            .filter(|(it, _)| *it != index)
            .map(|(_, it)| it.clone())
            .collect();
        start_at(&mut cluster.nodes[index], index + 1, port, &others).await;
    }
    for node in &mut cluster.nodes {
        node.until_ready().await;
    }
    let (a, b) =
        (TestPlayer::new(&cluster.nodes[0], 0).await, TestPlayer::new(&cluster.nodes[2], 1).await);
    TestBattle::pair(a, b).await.ready().await;
}
