//! Tests of nodes whose addresses change. The membership is authoritative, and `PEERS` is for first contact.

use super::{cluster, join, listens, status};
use crate::harness::cluster::Trio;
use crate::harness::ports::Port;
use crate::harness::{Duel, Fighter, Http, Server, eventually};

fn place(id: usize, port: &Port) -> String {
    format!("{id}=127.0.0.1:{}", port.number)
}

/// Restarts a node at an address that no other node knows, with these other peers configured.
async fn start_at(node: &mut Server, id: usize, port: &Port, others: &[String]) {
    let own = place(id, port);
    node.change("PEER_BIND", &format!("127.0.0.1:{}", port.number));
    node.change("PEERS", &[others, std::slice::from_ref(&own)].concat().join(","));
    node.start_again();
    listens(&own).await;
}

/// Returns a node's original peer entry.
fn old(trio: &Trio, at: usize) -> String {
    format!("{}=127.0.0.1:{}", at + 1, trio.peer_port(at))
}

#[tokio::test]
async fn a_voter_and_a_learner_that_moved_are_reached_where_they_were_added_whoever_leads() {
    let mut trio = Trio::start().await;
    let mut learner = join(&mut trio, 4, 0).await;
    let leader = trio.leader(0).await;
    let moving = (leader + 1) % 3;
    let known = [old(&trio, leader), old(&trio, (leader + 2) % 3)];
    let ports = [Port::take(), Port::take()];

    trio.nodes[moving].kill9();
    start_at(&mut trio.nodes[moving], moving + 1, &ports[0], &known).await;
    let said = cluster(&trio.nodes[leader], &["add", &place(moving + 1, &ports[0])]).await;
    assert!(said.contains("is a member"), "{said}");
    trio.nodes[moving].until_ready().await;

    learner.kill9();
    start_at(&mut learner, 4, &ports[1], &known).await;
    cluster(&trio.nodes[leader], &["add", &place(4, &ports[1])]).await;
    learner.until_ready().await;

    for to in 1..=3 {
        cluster(&trio.nodes[leader], &["transfer-leader", &to.to_string()]).await;
        let duel =
            Duel::pair(Fighter::new(&trio.nodes[moving], 0).await, Fighter::new(&learner, 1).await);
        let duel = duel.await;
        duel.ready().await;
        duel.attack_once(-1).await;
    }
}

#[tokio::test]
async fn two_of_three_that_moved_lead_the_third_one_there_by_one_command_each() {
    let mut trio = Trio::start().await;
    let ports = [Port::take(), Port::take()];
    let moved = [place(2, &ports[0]), place(3, &ports[1])];
    for at in [1, 2] {
        trio.nodes[at].kill9();
    }
    for at in [1, 2] {
        let others = [old(&trio, 0), moved[2 - at].clone()];
        start_at(&mut trio.nodes[at], at + 1, &ports[at - 1], &others).await;
    }
    for at in [1, 2] {
        trio.nodes[at].until_ready().await;
    }
    // The first node knows only the old addresses, and one of the moved nodes is the leader.
    for place in &moved {
        cluster(&trio.nodes[0], &["add", place]).await;
    }
    let ready = || async { Http::get(&trio.nodes[0], "/ready").send().await.status };
    eventually("readiness of the node that did not move", ready, |status| *status == 200).await;
    let (a, b) = (Fighter::new(&trio.nodes[0], 0).await, Fighter::new(&trio.nodes[1], 1).await);
    Duel::pair(a, b).await.ready().await;
    let members = status(&trio.nodes[0]).await["members"].clone();
    for (at, place) in moved.iter().enumerate() {
        assert!(place.ends_with(members[at + 1]["address"].as_str().expect("the address is a string")), "{members}");
    }
}

#[tokio::test]
async fn a_cluster_that_moved_as_a_whole_finds_itself_by_its_settings() {
    let mut trio = Trio::start().await;
    let ports = [Port::take(), Port::take(), Port::take()];
    let places: Vec<String> = (0..3).map(|at| place(at + 1, &ports[at])).collect();
    for node in &mut trio.nodes {
        node.kill9();
    }
    for (at, port) in ports.iter().enumerate() {
        let others: Vec<String> = places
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
    let (a, b) = (Fighter::new(&trio.nodes[0], 0).await, Fighter::new(&trio.nodes[2], 1).await);
    Duel::pair(a, b).await.ready().await;
}
