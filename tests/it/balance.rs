//! Load balancing of new clients: `/api/v1/cluster/assign` and HAProxy agent checks. `tests/js/agent.test.mjs` tests
//! with a real HAProxy.

use futures::future::join_all;
use hyper::Method;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::harness::cluster::TestCluster;
use crate::harness::ports::Port;
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::{Client, Http, HttpResponse, Server, connected_guest, eventually};

const ASSIGN: &str = "/api/v1/cluster/assign";
/// Number of consecutive responses that must meet a condition.
const CONSECUTIVE: usize = 10;

/// Options for nodes with a low connection limit, which are never marked dead during a test.
fn with_low_connection_limit(options: Options) -> Options {
    options.env("CONNECTIONS_MAX", "100").env("NODE_GONE_AFTER_MS", "600000")
}

async fn clients(node: &Server, count: usize) -> Vec<Client> {
    let connecting = (0..count).map(|_| connected_guest(node));
    join_all(connecting).await.into_iter().map(|(_, client)| client).collect()
}

async fn request_assignment(node: &Server) -> HttpResponse {
    Http::get(node, ASSIGN).send().await
}

/// Returns the instance that this node assigns.
async fn assigned(node: &Server) -> String {
    let response = request_assignment(node).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["data"]["instanceId"]
        .as_str()
        .expect("the response has an instance id")
        .to_owned()
}

async fn wait_until_assigned(node: &Server, instance: &str) {
    eventually(instance, || assigned(node), |assigned| assigned == instance).await;
}

/// Waits until this node consistently assigns instances other than the given one.
async fn wait_until_never_assigned(node: &Server, instance: &str) {
    let assignments = || async {
        let mut assignments = Vec::new();
        for _ in 0..CONSECUTIVE {
            assignments.push(assigned(node).await);
        }
        assignments
    };
    let are_all_other_nodes =
        |assignments: &Vec<String>| assignments.iter().all(|assigned| assigned != instance);
    eventually("consecutive assignments of other nodes", assignments, are_all_other_nodes).await;
}

#[tokio::test]
async fn every_node_assigns_the_least_loaded_node_by_its_public_address() {
    let cluster = TestCluster::start_with(|index, options| {
        with_low_connection_limit(options)
            .env("CLUSTER_INSTANCE_HOST", &format!("game{index}.example"))
    })
    .await;
    let (_first, second) =
        (clients(&cluster.nodes[0], 12).await, clients(&cluster.nodes[1], 12).await);
    for node in &cluster.nodes {
        wait_until_assigned(node, "node-3").await;
    }
    let _third = clients(&cluster.nodes[2], 24).await;
    drop(second);
    for node in &cluster.nodes {
        wait_until_assigned(node, "node-2").await;
    }
    let assignment =
        || async { request_assignment(&cluster.nodes[0]).await.json()["data"].clone() };
    let assignment = eventually("node-2 to be assigned", assignment, |assignment| {
        assignment["instanceId"] == "node-2"
    })
    .await;
    let port = cluster.nodes[1].address().port();
    let expected =
        serde_json::json!({"instanceId": "node-2", "host": "game1.example", "port": port});
    assert_eq!(assignment, expected, "the response must not reveal the load");
}

#[tokio::test]
async fn concurrent_assignments_are_spread_across_nodes() {
    let cluster = TestCluster::start_with(|_, options| with_low_connection_limit(options)).await;
    for other in ["node-2", "node-3"] {
        wait_until_assigned(&cluster.nodes[0], other).await;
    }
    let assignments: Vec<_> = join_all((0..60).map(|_| assigned(&cluster.nodes[0]))).await;
    for instance in ["node-1", "node-2", "node-3"] {
        let count = assignments.iter().filter(|assigned| *assigned == instance).count();
        // The share is not exactly a third, because a busy node gets fewer clients.
        assert!((8..=40).contains(&count), "{instance}: {count} of 60");
    }
}

#[tokio::test]
async fn hung_draining_and_dead_nodes_are_not_assigned() {
    let mut cluster = TestCluster::start_with(|_, options| {
        with_low_connection_limit(options).env("DRAIN_NOTICE", "3")
    })
    .await;
    let leader = cluster.leader(0).await;
    let [second, third] = [(leader + 1) % 3, (leader + 2) % 3];
    let instance = |index: usize| format!("node-{}", index + 1);
    let _clients =
        (clients(&cluster.nodes[leader], 8).await, clients(&cluster.nodes[second], 8).await);
    wait_until_assigned(&cluster.nodes[leader], &instance(third)).await;
    cluster.nodes[third].pause();
    wait_until_never_assigned(&cluster.nodes[leader], &instance(third)).await;
    cluster.nodes[third].unpause();
    wait_until_assigned(&cluster.nodes[leader], &instance(third)).await;

    let draining = cluster.nodes[third].address();
    let surviving_address = &cluster.nodes[leader].address();
    let assigned_by = |address| async move {
        Http::to(address, Method::GET, ASSIGN).send().await.json()["data"]["instanceId"].clone()
    };
    let watching = async {
        let ready = || async { Http::to(draining, Method::GET, "/ready").send().await.status };
        eventually("the node to be unready", ready, |ready| *ready == 503).await;
        for _ in 0..CONSECUTIVE {
            assert_ne!(
                assigned_by(draining).await,
                instance(third),
                "a draining node stops assigning itself immediately"
            );
        }
        let assignments = || async {
            let mut assignments = Vec::new();
            for _ in 0..CONSECUTIVE {
                assignments.push(assigned_by(*surviving_address).await);
            }
            assignments
        };
        let are_all_other_nodes =
            |assignments: &Vec<_>| assignments.iter().all(|assigned| *assigned != instance(third));
        eventually("consecutive assignments of other nodes", assignments, are_all_other_nodes)
            .await;
        assert_eq!(ready().await, 503, "the draining node was still running");
    };
    let (status, ()) = tokio::join!(cluster.nodes[third].terminate(), watching);
    assert!(status.success());

    cluster.nodes[third].restart().await;
    wait_until_assigned(&cluster.nodes[leader], &instance(third)).await;
    cluster.nodes[third].kill9();
    wait_until_never_assigned(&cluster.nodes[leader], &instance(third)).await;
    cluster.nodes[second].kill9();
    let request = || request_assignment(&cluster.nodes[leader]);
    let rejection =
        eventually("a node that cannot serve", request, |response| response.status == 503).await;
    rejection.assert_error(503, "NO_INSTANCE_AVAILABLE", Some("暂无可用实例"));
    assert_eq!(rejection.header("retry-after"), "1");
}

#[tokio::test]
async fn full_node_is_not_assigned_and_single_node_assigns_itself() {
    let full = Options::default().env("CONNECTIONS_MAX", "8").start().await;
    assert_eq!(assigned(&full).await, "node-1");
    // Polling sessions hold no TCP connection, which leaves one free for the request.
    let mut sessions = Vec::new();
    for _ in 0..8 {
        let id = crate::harness::guest(&full).await;
        let poll = format!("/socket.io/?EIO=4&transport=polling&playerId={id}");
        let opened = Http::get(&full, &poll).send().await;
        let text = String::from_utf8_lossy(&opened.body).into_owned();
        let sid = text.split("\"sid\":\"").nth(1).and_then(|it| it.split('"').next());
        let sid = sid.unwrap_or_else(|| panic!("{text}")).to_owned();
        let join = Http::post(&full, &format!("{poll}&sid={sid}")).body("40").send().await;
        assert_eq!(join.status, 200, "{join:?}");
        sessions.push(sid);
    }
    let refused = || request_assignment(&full);
    let rejection = eventually("a full node", refused, |response| response.status == 503).await;
    rejection.assert_error(503, "NO_INSTANCE_AVAILABLE", None);

    let standalone = Server::with("CLUSTER_ENABLED", "false").start().await;
    assert_eq!(assigned(&standalone).await, "node-1", "also with cluster mode disabled");
}

#[tokio::test]
async fn assignment_is_unaffected_by_a_hung_or_dead_redis() {
    let mut redis = Redis::start().await;
    let cluster = TestCluster::start_with(|_, options| {
        with_low_connection_limit(options).env("REDIS_URL", redis.url())
    })
    .await;
    let first = clients(&cluster.nodes[0], 12).await;
    wait_until_assigned(&cluster.nodes[0], "node-3").await;
    redis.pause();
    let _third = clients(&cluster.nodes[2], 12).await;
    wait_until_assigned(&cluster.nodes[0], "node-2").await;
    redis.unpause();
    redis.kill();
    let _second = clients(&cluster.nodes[1], 12).await;
    drop(first);
    for node in &cluster.nodes {
        wait_until_assigned(node, "node-1").await;
    }
}

#[tokio::test]
async fn assignment_is_rate_limited_per_client() {
    let options = Options::default().env("RATE_LIMIT_ASSIGN", "2").env("TRUST_PROXY", "127.0.0.1");
    let server = options.start().await;
    for _ in 0..2 {
        assert_eq!(request_assignment(&server).await.status, 200);
    }
    let refused = request_assignment(&server).await;
    refused.assert_error(429, "RATE_LIMIT_EXCEEDED", None);
    let other = Http::get(&server, ASSIGN).header("x-forwarded-for", "203.0.113.9").send().await;
    assert_eq!(other.status, 200);
    assert_eq!(Http::get(&server, "/cluster/status").send().await.status, 200);
}

/// Returns the agent's response on this port.
async fn agent(port: u16) -> String {
    let mut text = String::new();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the agent listens");
    stream.read_to_string(&mut text).await.expect("the response is text");
    text
}

/// Parses the weight from an agent response.
fn weight(reply: &str) -> Option<u32> {
    reply.strip_prefix("ready up ")?.strip_suffix("%\n")?.parse().ok()
}

#[tokio::test]
async fn agent_check_reports_free_capacity_draining_and_down() {
    let ports: Vec<Port> = (0..3).map(|_| Port::reserve()).collect();
    let bind = |index: usize| format!("127.0.0.1:{}", ports[index].number);
    let mut cluster = TestCluster::start_with(|index, options| {
        options
            .env("CONNECTIONS_MAX", "40")
            .env("AGENT_BIND", &bind(index))
            .env("DRAIN_NOTICE", "2")
    })
    .await;
    let [first, second, third] = [0, 1, 2].map(|index| ports[index].number);
    let idle = |reply: &String| {
        weight(reply).is_some_and(|free_percent| (60..=100).contains(&free_percent))
    };
    for port in [first, second, third] {
        eventually("an idle node", || agent(port), idle).await;
    }
    let open_clients = clients(&cluster.nodes[0], 20).await;
    let half =
        |reply: &String| weight(reply).is_some_and(|free_percent| (1..=50).contains(&free_percent));
    eventually("half of a node", || agent(first), half).await;
    drop(open_clients);
    eventually("an idle node", || agent(first), idle).await;

    let address = cluster.nodes[0].address();
    let watching = async {
        eventually("a node that drains", || agent(first), |reply| reply == "drain\n").await;
        let ready = Http::to(address, Method::GET, "/ready").send().await;
        assert_eq!(ready.json()["state"], "draining");
    };
    let (status, ()) = tokio::join!(cluster.nodes[0].terminate(), watching);
    assert!(status.success());
    cluster.nodes[1].kill9();
    let third_reply = || agent(third);
    eventually("a node without a majority", third_reply, |reply| reply == "down #unhealthy\n")
        .await;
    cluster.restart_dead().await;
    eventually("an idle node", || agent(first), idle).await;
}

#[tokio::test]
async fn leader_death_keeps_other_nodes_up_in_agent_checks() {
    let ports: Vec<Port> = (0..3).map(|_| Port::reserve()).collect();
    let bind = |index: usize| format!("127.0.0.1:{}", ports[index].number);
    let mut cluster =
        TestCluster::start_with(|index, options| options.env("AGENT_BIND", &bind(index))).await;
    let leader = cluster.leader(0).await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let agent_reply = |index: usize| agent(ports[index].number);
    for index in others {
        let serves = |reply: &String| weight(reply).is_some();
        eventually("a node that serves", || agent_reply(index), serves).await;
    }
    let addresses = others.map(|index| cluster.nodes[index].address());
    cluster.nodes[leader].kill9();
    let has_other_leader = |address| async move {
        let status = Http::to(address, Method::GET, "/cluster/status").send().await.json();
        let reported = status["raft"]["leader"].as_u64();
        status["raft"]["ready"] == true && reported.is_some_and(|id| id != leader as u64 + 1)
    };
    let is_replaced = || async {
        for index in others {
            let reply = agent_reply(index).await;
            assert!(weight(&reply).is_some(), "node-{} says {reply:?}", index + 1);
        }
        has_other_leader(addresses[0]).await && has_other_leader(addresses[1]).await
    };
    eventually("another leader", is_replaced, |replaced| *replaced).await;
}

#[tokio::test]
async fn agent_address_in_use_fails_startup() {
    let port = Port::reserve();
    let address = format!("127.0.0.1:{}", port.number);
    let _first = Server::with("AGENT_BIND", &address).start().await;
    let output = Options::default().env("AGENT_BIND", &address).run_to_exit().await;
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(text.contains(&format!("listen on {address}")), "{text}");
}
