//! `serverv2 dev --nodes 3`: a local cluster on one host, for trying out cluster mode.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::email::access_token;
use crate::harness::process::{Options, address_of, run_to_exit, signal};
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually, guest};
use crate::tokens::verify;

async fn start_three_nodes() -> Server {
    Options::default().arg("--nodes").arg("3").start().await
}

/// Returns each node's address and pid.
fn nodes(server: &Server) -> Vec<(SocketAddr, u32)> {
    let nodes = server.ready()["nodes"].as_array().expect("the ready line lists the nodes");
    let node = |node: &Value| {
        let pid = node["pid"].as_u64().and_then(|pid| pid.try_into().ok());
        (address_of(&node["http"]), pid.expect("each node has a pid"))
    };
    nodes.iter().map(node).collect()
}

async fn wait_until_all_stopped(addresses: &[(SocketAddr, u32)]) {
    let serving = || async {
        let mut serving = Vec::new();
        for (address, _) in addresses {
            if TcpStream::connect(address).await.is_ok() {
                serving.push(*address);
            }
        }
        serving
    };
    eventually("all nodes to exit", serving, Vec::is_empty).await;
}

#[tokio::test]
async fn one_command_starts_a_cluster_and_one_signal_stops_it() {
    let mut server = start_three_nodes().await;
    let nodes = nodes(&server);
    assert_eq!(nodes.len(), 3);
    let player = guest(&server).await;
    for (address, _) in &nodes {
        let path = format!("/api/v1/auth/check-player/{player}");
        let known = || Http::to(*address, hyper::Method::GET, &path).send();
        eventually("the guest on each node", known, |response| response.status == 200).await;
    }
    assert!(server.terminate().await.success());
    wait_until_all_stopped(&nodes).await;
}

#[tokio::test]
async fn killed_node_is_restarted_while_the_others_serve() {
    let mut server = start_three_nodes().await;
    let (_, pid) = nodes(&server)[1];
    let battle = TestBattle::started(&server).await;
    signal("KILL", pid);
    battle.attack_once(-1).await;
    server.wait_for_log("node 2 is ready again").await;
    assert!(server.terminate().await.success());
}

#[tokio::test]
async fn nodes_exit_with_a_killed_supervisor_and_keep_their_state_and_tokens() {
    let mut server = start_three_nodes().await;
    let before = nodes(&server);
    let mut waiting = TestPlayer::new(&server, 0).await;
    waiting.join().await;
    let create = Http::post(&server, "/api/v1/auth/create-guest").json(&json!({"token": true}));
    let created = create.send().await.json();
    server.kill9();
    wait_until_all_stopped(&before).await;
    server.restart().await;
    let verified = || verify(access_token(&created["data"]), &server);
    assert_eq!(eventually("a fresh state", verified, |status| *status != 503).await, 200);
    waiting.reconnect(&server).await;
    waiting.join().await;
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    assert_eq!(waiting.matched().await, other.matched().await, "the ticket survived");
}

#[tokio::test]
async fn startup_failure_of_one_node_stops_all() {
    let taken = Server::start().await;
    let port = taken.address().port().to_string();
    let output = run_to_exit(&["dev", "--nodes", "2", "--port", &port], &[]).await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    // The next port may also be in use, by another test's server.
    assert!(text.contains("exited before it was ready") && text.contains(&port), "{text}");
}

#[tokio::test]
async fn invalid_counts_and_single_node_options_are_rejected() {
    for (args, expected) in [
        (&["--nodes", "0"][..], "0 is not in 1..=7"),
        (&["--nodes", "8"], "8 is not in 1..=7"),
        (&["--nodes", "three"], "three"),
        (&["--nodes", "3", "--node-id", "2"], "NODE_ID"),
        (&["--nodes", "3", "--port", "65535"], "PORT"),
        (&["--nodes", "3", "--cluster-enabled", "false"], "CLUSTER_ENABLED"),
    ] {
        let output = run_to_exit(&[&["dev"], args].concat(), &[]).await;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{args:?}: {text}");
        assert!(text.contains(expected), "{args:?}: {text}");
    }
}
