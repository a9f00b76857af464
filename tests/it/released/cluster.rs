//! A released cluster of three nodes, killed under load, continues whichever of its Raft logs counts.

use std::path::Path;

use serde_json::{Value, json};

use super::{
    assert_level, fixtures, node_with, read_json, rendered_report, text, unpacked, upgrade,
};
use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, Server};

/// Node 1 has the shortest log. Node 2 has every committed entry. Node 3 was the leader, and has further entries.
#[tokio::test]
async fn majority_with_the_longest_log_continues() {
    assert_continues([0, 2], 1).await;
}

#[tokio::test]
async fn majority_without_the_longest_log_continues() {
    assert_continues([0, 1], 2).await;
}

/// Starts a majority, and kills it during the raise. The third node comes last, and the battles end on it.
async fn assert_continues(majority: [usize; 2], late: usize) {
    for stored in fixtures("cluster.json") {
        let planned = TestCluster::planned();
        let mut nodes = [0, 1, 2].map(|at| node(&planned, &stored, at));
        let [first, second] = nodes.get_disjoint_mut(majority).expect("two different nodes");
        first.start_again();
        first.wait_for_log("no leader: 2 of 3 voters are required").await;
        second.start_again();
        // The state lists the third node as live, with its old feature level.
        second.wait_for_log("waiting until an older node is upgraded or marked dead").await;
        first.kill9();
        second.kill9();
        tokio::join!(first.restart(), second.restart());
        assert_level(first, 15).await;

        nodes[late].restart().await;
        upgrade(&nodes[late]).await;
        let expected = read_json(&stored.join("cluster.json"));
        for battle in expected["battles"].as_array().expect("a list of battles") {
            finish(&nodes[late], battle).await;
        }
    }
}

fn node(cluster: &TestCluster, stored: &Path, at: usize) -> Server {
    node_with(cluster.options(at), unpacked(&stored.join(format!("node-{}.tar.gz", at + 1))))
}

/// The players take turns to write a word, and `win` wins. One word may follow those that were acknowledged.
async fn finish(server: &Server, battle: &Value) {
    let mut clients = Vec::new();
    for player in battle["players"].as_array().expect("two players") {
        let builder = ClientBuilder::player(server, text(&player["id"]));
        let builder = builder.session(text(&player["sessionId"])).token(text(&player["token"]));
        clients.push(builder.open().await);
    }
    let view = clients[0].resume().await;
    let mut words = view["words"].as_array().expect("the view has words").clone();
    let acknowledged = battle["words"].as_array().expect("a list of words");
    assert!(words.starts_with(acknowledged) && words.len() <= acknowledged.len() + 1, "{view}");

    clients[words.len() % 2].ok("submitPlayerSelection", &[json!("win")]).await;
    words.push(json!("win"));
    let report = rendered_report(server, &battle["roomId"]).await;
    assert_eq!(report["final_state"]["words"], json!(words));
}
