//! Tests that a node with a full proposal queue rejects the excess requests promptly and then recovers.

use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::time::timeout;

use super::assert_serves_new_client;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{ClientBuilder, DEADLINE, Http, TestPlayer, eventually, guest};

/// Without a quorum, every request gets a response within 5 s (docs/protocol §3.3). The rest is a margin for transport.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);
/// The smallest queue size that can be configured.
const WAITING_MAX: usize = 16;
const BURST: usize = 8 * WAITING_MAX;

#[tokio::test]
async fn leader_with_full_queue_responds_busy_in_time_and_recovers() {
    burst_without_quorum(true).await;
}

#[tokio::test]
async fn follower_with_full_queue_responds_busy_in_time_and_recovers() {
    burst_without_quorum(false).await;
}

async fn burst_without_quorum(at_leader: bool) {
    let low_limits = |_, options: Options| {
        options
            .env("WAITING_PROPOSALS_MAX", &WAITING_MAX.to_string())
            .env("NODE_GONE_AFTER_MS", "600000")
    };
    let cluster = TestCluster::start_with(low_limits).await;
    let leader = cluster.leader(0).await;
    let target = if at_leader { leader } else { (leader + 1) % 3 };
    let node = &cluster.nodes[target];
    let player = TestPlayer::new(node, 0).await;
    player.client.settle().await;
    let paused = [(target + 1) % 3, (target + 2) % 3].map(|index| &cluster.nodes[index]);

    paused.iter().for_each(|node| node.pause());
    let create = || Http::post(node, "/api/v1/auth/create-guest").send();
    let join = player.client.emit_for_ack("joinMatchmaking", std::slice::from_ref(&player.team));
    let join = join.await;
    let burst = timeout(RESPONSE_TIMEOUT, join_all((0..BURST).map(|_| create())));
    let joined = player.client.ack_within(RESPONSE_TIMEOUT, join, "joinMatchmaking");
    let (responses, joined) = tokio::join!(burst, joined);
    for response in responses.expect("every request of the burst gets a response in time") {
        response.assert_error(503, "CLUSTER_UNAVAILABLE", None);
        assert_eq!(response.header("retry-after"), "1");
    }
    let rejection = json!(["VALIDATION_ERROR", "Failed to add to matchmaking queue"]);
    assert_eq!(json!([joined["code"], joined["details"]]), rejection, "{joined}");

    paused.iter().for_each(|node| node.unpause());
    eventually("successful account creation", create, |response| response.status == 200).await;
    assert_serves_new_client(node).await;
    // The queue has drained. Use only half of it, because the node makes its own requests, such as `CloseSession`.
    let wave = timeout(DEADLINE, join_all((0..WAITING_MAX / 2).map(|_| guest(node))));
    wave.await.expect("the node serves again");
    player.client.settle().await;
}

#[tokio::test]
async fn node_rejects_sockets_while_too_many_session_closes_are_pending() {
    const CONNECTIONS_MAX: usize = 16;
    let low_limits = |_, options: Options| {
        let options = options.env("CONNECTIONS_MAX", &CONNECTIONS_MAX.to_string());
        options.env("NODE_GONE_AFTER_MS", "600000")
    };
    let cluster = TestCluster::start_with(low_limits).await;
    let node = &cluster.nodes[0];
    let player = guest(node).await;
    cluster.nodes[1].pause();
    cluster.nodes[2].pause();
    let connect_error = || async { ClientBuilder::player(node, &player).try_open().await.err() };
    let rejected = Some("AUTHENTICATION_ERROR".to_owned());
    eventually("rejection of a new socket", connect_error, |rejection| *rejection == rejected)
        .await;
    assert_eq!(Http::get(node, "/health").send().await.status, 200);

    cluster.nodes[1].unpause();
    cluster.nodes[2].unpause();
    let connect_error = || async { ClientBuilder::player(node, &player).try_open().await.err() };
    eventually("accepted socket", connect_error, Option::is_none).await;
    eventually(
        "successful account creation",
        || Http::post(node, "/api/v1/auth/create-guest").send(),
        |response| response.status == 200,
    )
    .await;
    assert_serves_new_client(node).await;
}
