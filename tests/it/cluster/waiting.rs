//! A node that cannot serve yet reports which peers it is waiting for, and why.

use std::net::SocketAddr;

use serde_json::Value;
use tokio::net::TcpListener;

use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::ports::Port;
use crate::harness::process::run_to_exit;
use crate::harness::{Http, Server, TestBattle, eventually};

/// Returns the output of `cluster status` on the node.
async fn status(node: &Server) -> String {
    String::from_utf8_lossy(&run_cli(node, &["cluster", "status"]).await.stdout).into_owned()
}

/// Returns the node's `/ready` response while it is not ready.
async fn not_ready(node: &Server) -> Value {
    let url_prefix = "url=http://";
    let line = || async { node.log().find(|line| line.contains(url_prefix)) };
    let line = eventually("the log line with the listen address", line, Option::is_some).await;
    let line = line.expect("the line was found");
    let address = line.split(url_prefix).nth(1).and_then(|rest| rest.split_whitespace().next());
    let address: SocketAddr = address.and_then(|it| it.parse().ok()).expect("an address");
    let response = Http::to(address, hyper::Method::GET, "/ready").send().await;
    assert_eq!(response.status, 503);
    response.json()
}

/// Waits until the reason appears in `cluster status`, in `/ready` and in the logs.
async fn wait_for_reason(node: &Server, reason: &str) {
    eventually(reason, || status(node), |status| status.contains(reason)).await;
    let ready =
        eventually(reason, || not_ready(node), |it| it["waitsFor"].to_string().contains(reason))
            .await;
    assert_eq!((&ready["status"], &ready["state"]), (&"not_ready".into(), &"starting".into()));
    eventually(reason, || async { node.has_logged(reason) }, |found| *found).await;
}

#[tokio::test]
async fn new_cluster_reports_missing_peers_until_it_forms() {
    let plan = TestCluster::planned();
    let mut first = plan.options(0).launch();
    let missing = |index: usize| {
        format!("node {} at 127.0.0.1:{}: connection refused", index + 1, plan.peer_port(index))
    };
    wait_for_reason(&first, &missing(1)).await;
    wait_for_reason(&first, &missing(2)).await;
    let reason = failure_output(&run_cli(&first, &["ready"]).await);
    assert!(reason.contains("node 1 is starting") && reason.contains(&missing(1)), "{reason}");
    let reason = failure_output(&run_cli(&first, &["cluster", "promote", "2"]).await);
    assert!(reason.contains("(STARTING)"), "{reason}");

    let mut second = plan.options(1).launch();
    wait_for_reason(&second, &missing(2)).await;
    let mut third = plan.options(2).launch();
    for node in [&mut first, &mut second, &mut third] {
        node.until_ready().await;
    }
    assert!(!status(&first).await.contains("waiting: "));
    assert!(Http::get(&first, "/ready").send().await.json().get("waitsFor").is_none());
    TestBattle::paired(&first).await.ready().await;
}

#[tokio::test]
async fn new_cluster_reports_each_configuration_mistake() {
    let plan = TestCluster::planned();
    let peer_specs: Vec<String> =
        (0..3).map(|index| format!("{}=127.0.0.1:{}", index + 1, plan.peer_port(index))).collect();
    let first = plan.options(0).launch();

    let wrong_secret =
        plan.options(1).env("CLUSTER_SECRET", "the secret of somebody else").launch();
    wait_for_reason(&first, "wrong cluster secret").await;
    wait_for_reason(&wrong_secret, "wrong cluster secret").await;
    drop(wrong_secret);

    let other_list = plan.options(1).env("PEERS", &peer_specs[..2].join(",")).launch();
    wait_for_reason(&first, "{1, 2} on node 2: all nodes need the same list").await;
    drop(other_list);

    let wrong_id = plan.options(1).env("NODE_ID", "3").launch();
    wait_for_reason(&first, "reached node 3 instead of node 2").await;
    drop(wrong_id);

    let lone = plan.options(1).env("PEERS", "").start().await;
    wait_for_reason(&first, "its data directory is not empty").await;
    wait_for_reason(&first, &format!("serverv2 cluster add {}", peer_specs[0])).await;
    drop(lone);

    let silent =
        TcpListener::bind(("127.0.0.1", plan.peer_port(1))).await.expect("the port is free");
    wait_for_reason(&first, "it accepts the connection but does not respond").await;
    drop(silent);
}

#[tokio::test]
async fn wrong_peer_addresses_are_diagnosed() {
    let plan = TestCluster::planned();
    let server = Server::start().await;
    let unused_port = Port::reserve();
    let wrong = unused_port.number;
    let peers = format!("1=127.0.0.1:{wrong},2={},3=nowhere.invalid:18102", server.address());
    let first = plan.options(0).env("PEERS", &peers).launch();
    let port = plan.peer_port(0);
    wait_for_reason(&first, &format!("this node listens on {port} but PEERS lists {wrong}")).await;
    wait_for_reason(&first, "serves HTTP").await;
    wait_for_reason(&first, "its host name cannot be resolved").await;
}

#[tokio::test]
async fn cluster_without_a_majority_reports_the_missing_nodes() {
    let mut cluster = TestCluster::start().await;
    for node in &mut cluster.nodes {
        node.kill9();
    }
    cluster.nodes[1].start_again();
    wait_for_reason(&cluster.nodes[1], "no leader: 2 of 3 voters are required, 1 reachable").await;
    wait_for_reason(
        &cluster.nodes[1],
        &format!("node 1 at 127.0.0.1:{}: connection refused", cluster.peer_port(0)),
    )
    .await;
    cluster.restart_dead().await;
    cluster.nodes[1].until_ready().await;
}

#[tokio::test]
async fn node_waiting_to_be_added_reports_the_command() {
    let mut cluster = TestCluster::start().await;
    let newcomer = cluster.joining_node(4);
    let node = newcomer.options.launch();
    wait_for_reason(&node, &format!("serverv2 cluster add {}", newcomer.member_spec)).await;
}

#[tokio::test]
async fn starting_node_can_be_drained() {
    let plan = TestCluster::planned();
    let mut first = plan.options(0).launch();
    eventually("the control socket", || status(&first), |status| status.contains("waiting: "))
        .await;
    assert!(success_output(&run_cli(&first, &["drain"]).await).contains("node 1 has exited"));
    assert!(first.wait_for_exit().await.success());
    let none = run_to_exit(&["cluster", "status"], &[]).await;
    assert!(failure_output(&none).contains("--data-dir"));
}

#[tokio::test]
async fn last_of_three_nodes_is_unready_until_a_second_returns() {
    for was_leader in [true, false] {
        let mut cluster = TestCluster::start().await;
        let leader = cluster.leader(0).await;
        let last = if was_leader { leader } else { (leader + 1) % 3 };
        let others = [(last + 1) % 3, (last + 2) % 3];
        for index in others {
            cluster.nodes[index].kill9();
        }
        wait_for_reason(&cluster.nodes[last], "2 of 3 voters are required, 1 reachable").await;
        cluster.nodes[others[0]].restart().await;
        let ready = || async { Http::get(&cluster.nodes[last], "/ready").send().await.status };
        eventually("the node to be ready again", ready, |status| *status == 200).await;
    }
}
