//! Tests that a removed node detects its removal, does not disrupt the cluster and cannot rejoin.

use super::{cluster, join, status, voters, wait_until_listening};
use crate::control::{failure_output, run_cli};
use crate::harness::cluster::TestCluster;
use crate::harness::{Duel, Http, Server, TestPlayer, connected_guest, eventually};
use crate::tokens::assert_connection_lost;

const REMOVED_MESSAGE: &str = "was removed from the cluster";

async fn assert_reports_removed(node: &Server) {
    let state = || async { Http::get(node, "/ready").send().await };
    let ready = eventually("removed", state, |it| it.json()["state"] == "removed").await;
    assert_eq!(ready.status, 503);
    node.wait_for_log(REMOVED_MESSAGE).await;
}

#[tokio::test]
async fn node_removed_while_paused_does_not_disrupt_cluster() {
    let mut trio = TestCluster::start().await;
    let leader = trio.leader(0).await;
    let [gone, other] = [(leader + 1) % 3, (leader + 2) % 3];
    let (_, client) = connected_guest(&trio.nodes[gone]).await;
    let a = TestPlayer::new(&trio.nodes[leader], 0).await;
    let duel = Duel::pair(a, TestPlayer::new(&trio.nodes[other], 1).await).await;
    duel.ready().await;
    let prompt = duel.attack_once(-1).await;
    let term = status(&trio.nodes[leader]).await["term"].clone();

    trio.nodes[gone].pause();
    cluster(&trio.nodes[other], &["remove", &(gone + 1).to_string()]).await;
    trio.nodes[gone].unpause();
    assert_reports_removed(&trio.nodes[gone]).await;
    assert_connection_lost(&client).await;
    let poll = "/socket.io/?EIO=4&transport=polling&playerId=x";
    assert_eq!(
        Http::get(&trio.nodes[gone], poll).send().await.status,
        503,
        "a removed node must accept no clients"
    );
    let prompt = duel.attack_once(prompt).await;
    assert!(trio.nodes[gone].terminate().await.success());

    trio.nodes[gone].start_again();
    let logged = || async { trio.nodes[gone].has_logged(REMOVED_MESSAGE) };
    eventually("removal log line after the restart", logged, |logged| *logged).await;
    assert!(!trio.nodes[gone].has_logged("READY"));
    duel.attack_once(prompt).await;
    assert_eq!(status(&trio.nodes[leader]).await["term"], term, "no election may have occurred");
    assert!(
        trio.nodes[gone].terminate().await.success(),
        "a removed node must keep running and stop cleanly"
    );
    let healthy = || async { trio.stats(leader).await["instances"]["healthy"].as_u64() };
    eventually("count of two healthy nodes", healthy, |healthy| *healthy == Some(2)).await;
}

#[tokio::test]
async fn removed_learner_reports_it_and_its_id_cannot_be_reused() {
    let mut trio = TestCluster::start().await;
    let four = join(&mut trio, 4, 0).await;
    // Send the command to the node that is being removed.
    cluster(&four, &["remove", "4"]).await;
    assert_reports_removed(&four).await;
    drop(four);
    let again = trio.joining_node(4);
    let _fresh = again.options.launch();
    wait_until_listening(&again.member_spec).await;
    let output = run_cli(&trio.nodes[0], &["cluster", "add", &again.member_spec]).await;
    assert!(failure_output(&output).contains("NODE_REMOVED"));
    assert!(cluster(&trio.nodes[1], &["remove", "4"]).await.contains("nothing to do"));
}

#[tokio::test]
async fn node_with_wiped_disk_is_replaced_under_new_id() {
    let mut trio = TestCluster::start().await;
    let leader = trio.leader(0).await;
    let lost = (leader + 1) % 3;
    trio.nodes[lost].kill9();
    trio.nodes[lost].start_with_empty_dir();
    let message = "Start the new directory under a new node id";
    let logged = || async { trio.nodes[lost].has_logged(message) };
    eventually("log line with the remedy", logged, |logged| *logged).await;
    let peer = format!("{}=127.0.0.1:{}", lost + 1, trio.peer_port(lost));
    let message = failure_output(&run_cli(&trio.nodes[leader], &["cluster", "add", &peer]).await);
    assert!(
        message.contains("NODE_FOREIGN") && message.contains("has a different data directory"),
        "{message}"
    );
    trio.nodes[lost].kill9();

    let four = join(&mut trio, 4, leader).await;
    cluster(&four, &["promote", "4"]).await;
    cluster(&four, &["remove", &(lost + 1).to_string()]).await;
    let voters = voters(&trio.nodes[leader]).await;
    assert!(voters.len() == 3 && voters.contains(&4), "{voters:?}");
    // The cluster again tolerates the loss of any one node.
    trio.nodes[leader].kill9();
    let duel = Duel::paired(&four).await;
    duel.ready().await;
}
