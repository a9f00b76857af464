//! A node that cannot serve yet reports which peers it is waiting for, and why.

use std::net::SocketAddr;

use serde_json::Value;
use tokio::net::TcpListener;

use crate::control::{operate, refused, said};
use crate::harness::cluster::Trio;
use crate::harness::ports::Port;
use crate::harness::process::run_to_end;
use crate::harness::{Duel, Http, Server, eventually};

/// Returns the output of `cluster status` on the node.
async fn status(node: &Server) -> String {
    String::from_utf8_lossy(&operate(node, &["cluster", "status"]).await.stdout).into_owned()
}

/// Returns the node's `/ready` response while it is not ready.
async fn not_ready(node: &Server) -> Value {
    let mark = "url=http://";
    let line = || async { node.log().find(|line| line.contains(mark)) };
    let line = eventually("the log line with the listen address", line, Option::is_some).await;
    let line = line.expect("the line was found");
    let address = line.split(mark).nth(1).and_then(|rest| rest.split_whitespace().next());
    let address: SocketAddr = address.and_then(|it| it.parse().ok()).expect("an address");
    let answer = Http::to(address, hyper::Method::GET, "/ready").send().await;
    assert_eq!(answer.status, 503);
    answer.json()
}

/// Waits until the reason appears in `cluster status`, in `/ready` and in the logs.
async fn says(node: &Server, why: &str) {
    eventually(why, || status(node), |status| status.contains(why)).await;
    let ready =
        eventually(why, || not_ready(node), |it| it["waitsFor"].to_string().contains(why)).await;
    assert_eq!((&ready["status"], &ready["state"]), (&"not_ready".into(), &"starting".into()));
    eventually(why, || async { node.says(why) }, |says| *says).await;
}

#[tokio::test]
async fn a_first_cluster_says_whom_it_waits_for_until_it_forms() {
    let plan = Trio::planned();
    let mut first = plan.options(0).launch();
    let missing = |at: usize| {
        format!("node {} at 127.0.0.1:{}: connection refused", at + 1, plan.peer_port(at))
    };
    says(&first, &missing(1)).await;
    says(&first, &missing(2)).await;
    let why = refused(&operate(&first, &["ready"]).await);
    assert!(why.contains("node 1 is starting") && why.contains(&missing(1)), "{why}");
    let why = refused(&operate(&first, &["cluster", "promote", "2"]).await);
    assert!(why.contains("(STARTING)"), "{why}");

    let mut second = plan.options(1).launch();
    says(&second, &missing(2)).await;
    let mut third = plan.options(2).launch();
    for node in [&mut first, &mut second, &mut third] {
        node.until_ready().await;
    }
    assert!(!status(&first).await.contains("waiting: "));
    assert!(Http::get(&first, "/ready").send().await.json().get("waitsFor").is_none());
    Duel::paired(&first).await.ready().await;
}

#[tokio::test]
async fn each_mistake_in_the_settings_of_a_first_cluster_is_called_by_its_name() {
    let plan = Trio::planned();
    let places: Vec<String> =
        (0..3).map(|at| format!("{}=127.0.0.1:{}", at + 1, plan.peer_port(at))).collect();
    let first = plan.options(0).launch();

    let stranger = plan.options(1).env("CLUSTER_SECRET", "the secret of somebody else").launch();
    says(&first, "wrong cluster secret").await;
    says(&stranger, "wrong cluster secret").await;
    drop(stranger);

    let other_list = plan.options(1).env("PEERS", &places[..2].join(",")).launch();
    says(&first, "{1, 2} on node 2: all nodes need the same list").await;
    drop(other_list);

    let twin = plan.options(1).env("NODE_ID", "3").launch();
    says(&first, "reached node 3 instead of node 2").await;
    drop(twin);

    let lone = plan.options(1).env("PEERS", "").start().await;
    says(&first, "its data directory is not empty").await;
    says(&first, &format!("serverv2 cluster add {}", places[0])).await;
    drop(lone);

    let silent = TcpListener::bind(("127.0.0.1", plan.peer_port(1))).await.expect("the port is free");
    says(&first, "it accepts the connection but does not respond").await;
    drop(silent);
}

#[tokio::test]
async fn wrong_addresses_are_called_by_their_name() {
    let plan = Trio::planned();
    let server = Server::start().await;
    let nobody = Port::take();
    let wrong = nobody.number;
    let peers = format!("1=127.0.0.1:{wrong},2={},3=nowhere.invalid:18102", server.address());
    let first = plan.options(0).env("PEERS", &peers).launch();
    let port = plan.peer_port(0);
    says(&first, &format!("this node listens on {port} but PEERS lists {wrong}")).await;
    says(&first, "serves HTTP").await;
    says(&first, "its host name cannot be resolved").await;
}

#[tokio::test]
async fn a_cluster_without_a_majority_says_who_is_missing() {
    let mut trio = Trio::start().await;
    for node in &mut trio.nodes {
        node.kill9();
    }
    trio.nodes[1].start_again();
    says(&trio.nodes[1], "no leader: 2 of 3 voters are required, 1 reachable").await;
    says(&trio.nodes[1], &format!("node 1 at 127.0.0.1:{}: connection refused", trio.peer_port(0)))
        .await;
    trio.restart_dead().await;
    trio.nodes[1].until_ready().await;
}

#[tokio::test]
async fn a_node_that_waits_to_be_taken_in_says_how() {
    let mut trio = Trio::start().await;
    let newcomer = trio.newcomer(4);
    let node = newcomer.options.launch();
    says(&node, &format!("serverv2 cluster add {}", newcomer.place)).await;
}

#[tokio::test]
async fn a_node_that_has_not_started_can_be_drained() {
    let plan = Trio::planned();
    let mut first = plan.options(0).launch();
    eventually("the control socket", || status(&first), |status| status.contains("waiting: ")).await;
    assert!(said(&operate(&first, &["drain"]).await).contains("node 1 has exited"));
    assert!(first.died().await.success());
    let none = run_to_end(&["cluster", "status"], &[]).await;
    assert!(refused(&none).contains("--data-dir"));
}

#[tokio::test]
async fn the_last_of_three_is_not_ready_whether_it_led_or_followed_and_is_again_with_a_second() {
    for led in [true, false] {
        let mut trio = Trio::start().await;
        let leader = trio.leader(0).await;
        let last = if led { leader } else { (leader + 1) % 3 };
        let others = [(last + 1) % 3, (last + 2) % 3];
        for at in others {
            trio.nodes[at].kill9();
        }
        says(&trio.nodes[last], "2 of 3 voters are required, 1 reachable").await;
        trio.nodes[others[0]].restart().await;
        let ready = || async { Http::get(&trio.nodes[last], "/ready").send().await.status };
        eventually("the node to be ready again", ready, |status| *status == 200).await;
    }
}
