//! Tests that a removed node detects its removal, does not disrupt the cluster and cannot rejoin.

use super::{join, run_cluster_command, status, voters};
use crate::control::{failure_output, run_cli};
use crate::harness::cluster::TestCluster;
use crate::harness::{Http, Server, TestBattle, TestPlayer, connected_guest, eventually};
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
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let [removed, other] = [(leader + 1) % 3, (leader + 2) % 3];
    let (_, client) = connected_guest(&cluster.nodes[removed]).await;
    let a = TestPlayer::new(&cluster.nodes[leader], 0).await;
    let battle = TestBattle::pair(a, TestPlayer::new(&cluster.nodes[other], 1).await).await;
    battle.ready().await;
    let prompt = battle.attack_once(-1).await;
    let term = status(&cluster.nodes[leader]).await["term"].clone();

    cluster.nodes[removed].pause();
    run_cluster_command(&cluster.nodes[other], &["remove", &(removed + 1).to_string()]).await;
    cluster.nodes[removed].unpause();
    assert_reports_removed(&cluster.nodes[removed]).await;
    assert_connection_lost(&client).await;
    let poll = "/socket.io/?EIO=4&transport=polling&playerId=x";
    assert_eq!(
        Http::get(&cluster.nodes[removed], poll).send().await.status,
        503,
        "a removed node must accept no clients"
    );
    let prompt = battle.attack_once(prompt).await;
    assert!(cluster.nodes[removed].terminate().await.success());

    cluster.nodes[removed].start_again();
    cluster.nodes[removed].wait_for_log(REMOVED_MESSAGE).await;
    assert!(!cluster.nodes[removed].has_logged("READY"));
    battle.attack_once(prompt).await;
    assert_eq!(status(&cluster.nodes[leader]).await["term"], term, "no election may have occurred");
    assert!(
        cluster.nodes[removed].terminate().await.success(),
        "a removed node must keep running and stop cleanly"
    );
    let healthy = || async { cluster.stats(leader).await["instances"]["healthy"].as_u64() };
    eventually("count of two healthy nodes", healthy, |healthy| *healthy == Some(2)).await;
}

#[tokio::test]
async fn removed_learner_reports_it_and_its_id_cannot_be_reused() {
    let mut cluster = TestCluster::start().await;
    let four = join(&mut cluster, 4, 0).await;
    // Send the command to the node that is being removed.
    run_cluster_command(&four, &["remove", "4"]).await;
    assert_reports_removed(&four).await;
    drop(four);
    let again = cluster.joining_node(4);
    // It learns of the removal from its first handshake, and may close its peer port at once.
    let fresh = again.options.launch();
    fresh.wait_for_log(REMOVED_MESSAGE).await;
    let output = run_cli(&cluster.nodes[0], &["cluster", "add", &again.member_spec]).await;
    assert!(failure_output(&output).contains("NODE_REMOVED"));
    assert!(
        run_cluster_command(&cluster.nodes[1], &["remove", "4"]).await.contains("nothing to do")
    );
}

#[tokio::test]
async fn node_with_wiped_disk_is_replaced_under_new_id() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let lost = (leader + 1) % 3;
    cluster.nodes[lost].kill9();
    cluster.nodes[lost].start_with_empty_dir();
    let message = "Start the new directory under a new node id";
    cluster.nodes[lost].wait_for_log(message).await;
    let peer = format!("{}=127.0.0.1:{}", lost + 1, cluster.peer_port(lost));
    let message =
        failure_output(&run_cli(&cluster.nodes[leader], &["cluster", "add", &peer]).await);
    assert!(
        message.contains("NODE_FOREIGN") && message.contains("has a different data directory"),
        "{message}"
    );
    cluster.nodes[lost].kill9();

    let four = join(&mut cluster, 4, leader).await;
    run_cluster_command(&four, &["promote", "4"]).await;
    run_cluster_command(&four, &["remove", &(lost + 1).to_string()]).await;
    let voters = voters(&cluster.nodes[leader]).await;
    assert!(voters.len() == 3 && voters.contains(&4), "{voters:?}");
    // The cluster again tolerates the loss of any one node.
    cluster.nodes[leader].kill9();
    let battle = TestBattle::paired(&four).await;
    battle.ready().await;
}
