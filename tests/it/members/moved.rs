//! Tests of nodes whose addresses change. The membership is authoritative, and `PEERS` is for first contact.

use super::{cluster, join, status, wait_until_listening};
use crate::harness::cluster::TestCluster;
use crate::harness::ports::Port;
use crate::harness::{Duel, Http, Server, TestPlayer, eventually};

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
fn original_entry(trio: &TestCluster, at: usize) -> String {
    format!("{}=127.0.0.1:{}", at + 1, trio.peer_port(at))
}

#[tokio::test]
async fn moved_voter_and_learner_are_reachable_from_any_leader() {
    let mut trio = TestCluster::start().await;
    let mut learner = join(&mut trio, 4, 0).await;
    let leader = trio.leader(0).await;
    let moving = (leader + 1) % 3;
    let known = [original_entry(&trio, leader), original_entry(&trio, (leader + 2) % 3)];
    let ports = [Port::reserve(), Port::reserve()];

    trio.nodes[moving].kill9();
    start_at(&mut trio.nodes[moving], moving + 1, &ports[0], &known).await;
    let output = cluster(&trio.nodes[leader], &["add", &peer_entry(moving + 1, &ports[0])]).await;
    assert!(output.contains("is a member"), "{output}");
    trio.nodes[moving].until_ready().await;

    learner.kill9();
    start_at(&mut learner, 4, &ports[1], &known).await;
    cluster(&trio.nodes[leader], &["add", &peer_entry(4, &ports[1])]).await;
    learner.until_ready().await;

    for to in 1..=3 {
        cluster(&trio.nodes[leader], &["transfer-leader", &to.to_string()]).await;
        let duel = Duel::pair(
            TestPlayer::new(&trio.nodes[moving], 0).await,
            TestPlayer::new(&learner, 1).await,
        );
        let duel = duel.await;
        duel.ready().await;
        duel.attack_once(-1).await;
    }
}

#[tokio::test]
async fn remaining_node_rejoins_after_two_moved_nodes_are_re_added() {
    let mut trio = TestCluster::start().await;
    let ports = [Port::reserve(), Port::reserve()];
    let moved = [peer_entry(2, &ports[0]), peer_entry(3, &ports[1])];
    for at in [1, 2] {
        trio.nodes[at].kill9();
    }
    for at in [1, 2] {
        let others = [original_entry(&trio, 0), moved[2 - at].clone()];
        start_at(&mut trio.nodes[at], at + 1, &ports[at - 1], &others).await;
    }
    for at in [1, 2] {
        trio.nodes[at].until_ready().await;
    }
    // The first node knows only the old addresses, and one of the moved nodes is the leader.
    for peer_entry in &moved {
        cluster(&trio.nodes[0], &["add", peer_entry]).await;
    }
    let ready = || async { Http::get(&trio.nodes[0], "/ready").send().await.status };
    eventually("readiness of the node that did not move", ready, |status| *status == 200).await;
    let (a, b) =
        (TestPlayer::new(&trio.nodes[0], 0).await, TestPlayer::new(&trio.nodes[1], 1).await);
    Duel::pair(a, b).await.ready().await;
    let members = status(&trio.nodes[0]).await["members"].clone();
    for (at, peer_entry) in moved.iter().enumerate() {
        assert!(
            peer_entry
                .ends_with(members[at + 1]["address"].as_str().expect("the address is a string")),
            "{members}"
        );
    }
}

#[tokio::test]
async fn fully_moved_cluster_reconnects_using_peers_setting() {
    let mut trio = TestCluster::start().await;
    let ports = [Port::reserve(), Port::reserve(), Port::reserve()];
    let peer_entries: Vec<String> = (0..3).map(|at| peer_entry(at + 1, &ports[at])).collect();
    for node in &mut trio.nodes {
        node.kill9();
    }
    for (at, port) in ports.iter().enumerate() {
        let others: Vec<String> = peer_entries
            .iter()
            .enumerate()
            .filter(|(it, _)| *it != at)
            .map(|(_, it)| it.clone())
            .collect();
        start_at(&mut trio.nodes[at], at + 1, port, &others).await;
    }
    for node in &mut trio.nodes {
        node.until_ready().await;
    }
    let (a, b) =
        (TestPlayer::new(&trio.nodes[0], 0).await, TestPlayer::new(&trio.nodes[2], 1).await);
    Duel::pair(a, b).await.ready().await;
}
