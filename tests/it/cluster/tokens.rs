//! Tokens in a cluster: a revocation on one node applies on all nodes, including a partitioned one.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tokio::time::sleep;

use crate::harness::cluster::Trio;
use crate::harness::process::Options;
use crate::harness::{Client, Dial, eventually};
use crate::tokens::{Holder, by, is_cut, is_dismissed, refresh, refusal, verify, wanting_tokens};

async fn trio() -> Trio {
    Trio::start_with(|_, options| wanting_tokens(options)).await
}

#[tokio::test]
async fn a_logout_through_one_node_holds_at_all_of_them() {
    let mut trio = trio().await;
    let ann = Holder::of(&trio.nodes[0]).await;
    let mut clients = Vec::new();
    for node in &trio.nodes {
        let client = ann.dial(node).open().await;
        client.settle().await;
        clients.push(client);
    }
    let logout = by(&ann.access, &trio.nodes[0], Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200, "{logout:?}");
    // No waiting: an acknowledged logout is already in effect everywhere.
    for node in &trio.nodes {
        assert_eq!(verify(&ann.access, node).await, 401);
        assert_eq!(refusal(ann.dial(node)).await, "TOKEN_BLACKLISTED");
        assert_eq!(refresh(&ann.refresh, node).await.0, 401);
    }
    for client in &clients {
        is_dismissed(client).await;
    }

    // The revocation also survives killing all nodes.
    let bob = Holder::of(&trio.nodes[0]).await;
    trio.nodes.iter_mut().for_each(|node| node.kill9());
    trio.nodes.iter_mut().for_each(|node| node.start_again());
    for node in &mut trio.nodes {
        node.until_ready().await;
    }
    for node in &trio.nodes {
        let good = || verify(&bob.access, node);
        eventually("a valid token to be accepted", good, |status| *status == 200).await;
        assert_eq!(verify(&ann.access, node).await, 401);
        assert_eq!(refresh(&ann.refresh, node).await.0, 401);
    }
}

#[tokio::test]
async fn a_refresh_through_two_nodes_at_once_gives_one_pair() {
    let trio = trio().await;
    let ann = Holder::of(&trio.nodes[0]).await;
    let (one, other) =
        tokio::join!(refresh(&ann.refresh, &trio.nodes[1]), refresh(&ann.refresh, &trio.nodes[2]));
    assert_eq!((one.0, other.0), (200, 200));
    assert_eq!(one.1, other.1);
    let text = |pair: &Value, name: &str| pair[name].as_str().expect("a token").to_owned();
    let (access, next) = (text(&one.1, "accessToken"), text(&one.1, "refreshToken"));
    let client = Dial::player(&trio.nodes[0], &ann.id).token(&access).open().await;
    client.settle().await;

    // After the next refresh, any use of the old token must come from a copy.
    assert_eq!(refresh(&next, &trio.nodes[1]).await.0, 200);
    assert_eq!(refresh(&ann.refresh, &trio.nodes[2]).await.0, 401);
    is_dismissed(&client).await;
    let refused = || verify(&access, &trio.nodes[1]);
    eventually("the revocation", refused, |status| *status == 401).await;
}

#[tokio::test]
async fn a_session_is_ended_through_another_node_than_its_own() {
    let trio = trio().await;
    let ann = Holder::of(&trio.nodes[0]).await;
    let client = ann.dial(&trio.nodes[1]).session("tab").open().await;
    client.settle().await;
    let path = format!("/api/v1/sessions/sessions/{}", ann.id);
    let ended = by(&ann.access, &trio.nodes[2], Method::DELETE, &path).send().await;
    assert_eq!(ended.json()["data"]["removedSessionCount"], 1, "{ended:?}");
    is_dismissed(&client).await;
}

#[tokio::test]
async fn who_shows_a_token_while_the_majority_stands_still_is_answered_when_it_goes_on() {
    /// Longer than a node's state stays fresh without a majority.
    const STANDSTILL: Duration = Duration::from_millis(1_100);
    /// Time for a request to reach the node.
    const WAY: Duration = Duration::from_millis(200);
    let trio = trio().await;
    let leader = trio.leader(0).await;
    let node = &trio.nodes[leader];
    let (ann, bob) = (Holder::of(node).await, Holder::of(node).await);
    let logout = by(&bob.access, node, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200, "{logout:?}");

    let others = [1, 2].map(|step| &trio.nodes[(leader + step) % 3]);
    others.iter().for_each(|other| other.pause());
    sleep(STANDSTILL).await;
    assert_eq!(verify(&bob.access, node).await, 401, "a known revocation is reported immediately");
    let go_on = async {
        sleep(WAY).await;
        others.iter().for_each(|other| other.unpause());
    };
    let (status, client, ()) =
        tokio::join!(verify(&ann.access, node), ann.dial(node).open(), go_on);
    assert_eq!(status, 200);
    client.settle().await;
}

#[tokio::test]
async fn a_node_that_is_alone_can_not_say_whether_a_token_counts() {
    let patient = |_, options: Options| wanting_tokens(options).env("NODE_GONE_AFTER_MS", "600000");
    let (trio, links) = Trio::start_apart(patient).await;
    let alone = (trio.leader(0).await + 1) % 3;
    let other = (alone + 1) % 3;
    let ann = Holder::of(&trio.nodes[other]).await;
    let client: Client = ann.dial(&trio.nodes[alone]).open().await;
    client.settle().await;

    links.isolate(alone);
    let node = &trio.nodes[alone];
    let unsure = || verify(&ann.access, node);
    eventually("doubt", unsure, |status| *status == 503).await;
    let told = by(&ann.access, node, Method::GET, "/api/v1/auth/verify").send().await;
    told.assert_error(503, "CLUSTER_UNAVAILABLE", None);
    assert_eq!(refusal(ann.dial(node)).await, "AUTHENTICATION_ERROR");
    // The majority keeps serving, and waits no longer than necessary for the partitioned node.
    assert_eq!(verify(&ann.access, &trio.nodes[other]).await, 200);
    let logout =
        by(&ann.access, &trio.nodes[other], Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200);
    assert_eq!(verify(&ann.access, node).await, 503, "the partitioned node must not accept the token");
    // Clients that authenticated with a token are disconnected, so that they use another node.
    is_cut(&client).await;

    links.heal();
    let refused = || verify(&ann.access, node);
    eventually("the revocation", refused, |status| *status == 401).await;
    assert_eq!(refusal(ann.dial(node)).await, "TOKEN_BLACKLISTED");
}
