//! Tokens in a cluster: a revocation on one node applies on all nodes, including a partitioned one.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tokio::time::sleep;

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Client, ClientBuilder, eventually};
use crate::tokens::{
    GuestTokens, assert_connection_lost, assert_disconnected_by_server, handshake_rejection,
    refresh, request_with_token, require_tokens, verify,
};

async fn start_cluster() -> TestCluster {
    TestCluster::start_with(|_, options| require_tokens(options)).await
}

#[tokio::test]
async fn logout_on_one_node_applies_on_all_nodes() {
    let mut cluster = start_cluster().await;
    let ann = GuestTokens::create(&cluster.nodes[0]).await;
    let mut clients = Vec::new();
    for node in &cluster.nodes {
        let client = ann.builder(node).open().await;
        client.settle().await;
        clients.push(client);
    }
    let logout =
        request_with_token(&ann.access, &cluster.nodes[0], Method::POST, "/api/v1/auth/logout")
            .send()
            .await;
    assert_eq!(logout.status, 200, "{logout:?}");
    // No waiting: an acknowledged logout is already in effect everywhere.
    for node in &cluster.nodes {
        assert_eq!(verify(&ann.access, node).await, 401);
        assert_eq!(handshake_rejection(ann.builder(node)).await, "TOKEN_BLACKLISTED");
        assert_eq!(refresh(&ann.refresh, node).await.0, 401);
    }
    for client in &clients {
        assert_disconnected_by_server(client).await;
    }

    // The revocation also survives killing all nodes.
    let bob = GuestTokens::create(&cluster.nodes[0]).await;
    cluster.nodes.iter_mut().for_each(|node| node.kill9());
    cluster.nodes.iter_mut().for_each(|node| node.start_again());
    for node in &mut cluster.nodes {
        node.until_ready().await;
    }
    for node in &cluster.nodes {
        let verify_valid = || verify(&bob.access, node);
        eventually("a valid token to be accepted", verify_valid, |status| *status == 200).await;
        assert_eq!(verify(&ann.access, node).await, 401);
        assert_eq!(refresh(&ann.refresh, node).await.0, 401);
    }
}

#[tokio::test]
async fn concurrent_refresh_on_two_nodes_yields_one_token_pair() {
    let cluster = start_cluster().await;
    let ann = GuestTokens::create(&cluster.nodes[0]).await;
    let (one, other) = tokio::join!(
        refresh(&ann.refresh, &cluster.nodes[1]),
        refresh(&ann.refresh, &cluster.nodes[2])
    );
    assert_eq!((one.0, other.0), (200, 200));
    assert_eq!(one.1, other.1);
    let text = |pair: &Value, name: &str| pair[name].as_str().expect("a token").to_owned();
    let (access, next) = (text(&one.1, "accessToken"), text(&one.1, "refreshToken"));
    let client = ClientBuilder::player(&cluster.nodes[0], &ann.id).token(&access).open().await;
    client.settle().await;

    // After the next refresh, any use of the old token must come from a copy.
    assert_eq!(refresh(&next, &cluster.nodes[1]).await.0, 200);
    assert_eq!(refresh(&ann.refresh, &cluster.nodes[2]).await.0, 401);
    assert_disconnected_by_server(&client).await;
    let refused = || verify(&access, &cluster.nodes[1]);
    eventually("the revocation", refused, |status| *status == 401).await;
}

#[tokio::test]
async fn session_can_be_ended_through_another_node() {
    let cluster = start_cluster().await;
    let ann = GuestTokens::create(&cluster.nodes[0]).await;
    let client = ann.builder(&cluster.nodes[1]).session("tab").open().await;
    client.settle().await;
    let path = format!("/api/v1/sessions/sessions/{}", ann.id);
    let ended =
        request_with_token(&ann.access, &cluster.nodes[2], Method::DELETE, &path).send().await;
    assert_eq!(ended.json()["data"]["removedSessionCount"], 1, "{ended:?}");
    assert_disconnected_by_server(&client).await;
}

#[tokio::test]
async fn token_check_waits_for_a_paused_majority_to_resume() {
    /// Longer than a node's state stays fresh without a majority.
    const PAUSE_DURATION: Duration = Duration::from_millis(1_100);
    /// Time for a request to reach the node.
    const REQUEST_DELAY: Duration = Duration::from_millis(200);
    let cluster = start_cluster().await;
    let leader = cluster.leader(0).await;
    let node = &cluster.nodes[leader];
    let (ann, bob) = (GuestTokens::create(node).await, GuestTokens::create(node).await);
    let logout =
        request_with_token(&bob.access, node, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200, "{logout:?}");

    let others = [1, 2].map(|step| &cluster.nodes[(leader + step) % 3]);
    others.iter().for_each(|other| other.pause());
    sleep(PAUSE_DURATION).await;
    assert_eq!(verify(&bob.access, node).await, 401, "a known revocation is reported immediately");
    let resume = async {
        sleep(REQUEST_DELAY).await;
        others.iter().for_each(|other| other.unpause());
    };
    let (status, client, ()) =
        tokio::join!(verify(&ann.access, node), ann.builder(node).open(), resume);
    assert_eq!(status, 200);
    client.settle().await;
}

#[tokio::test]
async fn partitioned_node_cannot_validate_tokens() {
    let never_mark_dead =
        |_, options: Options| require_tokens(options).env("NODE_GONE_AFTER_MS", "600000");
    let (cluster, links) = TestCluster::start_with_links(never_mark_dead).await;
    let isolated = (cluster.leader(0).await + 1) % 3;
    let other = (isolated + 1) % 3;
    let ann = GuestTokens::create(&cluster.nodes[other]).await;
    let client: Client = ann.builder(&cluster.nodes[isolated]).open().await;
    client.settle().await;

    links.isolate(isolated);
    let node = &cluster.nodes[isolated];
    let verify_status = || verify(&ann.access, node);
    eventually("a 503 from the stale node", verify_status, |status| *status == 503).await;
    let response =
        request_with_token(&ann.access, node, Method::GET, "/api/v1/auth/verify").send().await;
    response.assert_error(503, "CLUSTER_UNAVAILABLE", None);
    assert_eq!(handshake_rejection(ann.builder(node)).await, "AUTHENTICATION_ERROR");
    // The majority keeps serving, and waits no longer than necessary for the partitioned node.
    assert_eq!(verify(&ann.access, &cluster.nodes[other]).await, 200);
    let logout =
        request_with_token(&ann.access, &cluster.nodes[other], Method::POST, "/api/v1/auth/logout")
            .send()
            .await;
    assert_eq!(logout.status, 200);
    assert_eq!(
        verify(&ann.access, node).await,
        503,
        "the partitioned node must not accept the token"
    );
    // Clients that authenticated with a token are disconnected, so that they use another node.
    assert_connection_lost(&client).await;

    links.heal();
    let refused = || verify(&ann.access, node);
    eventually("the revocation", refused, |status| *status == 401).await;
    assert_eq!(handshake_rejection(ann.builder(node)).await, "TOKEN_BLACKLISTED");
}
