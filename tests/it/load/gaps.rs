//! Tests of gaps in the effect feed, which occur after installing a snapshot or when a node delivers effects too
//! slowly. The node must catch up from the state without its players noticing.

use std::slice;

use futures::future::join_all;
use hyper::Method;
use tokio::sync::Mutex;

use super::slow_workers::play_two_battles;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Server, TestBattle, TestPlayer};
use crate::tokens::{
    GuestTokens, assert_connection_lost, assert_disconnected_by_server, request_with_token,
    require_tokens,
};

const BATTLES: usize = 6;

/// Starts three nodes whose effect feeds drop effects at this rate.
async fn start_cluster_with_feed_gaps(rate: &str) -> TestCluster {
    let failpoint = format!("feed={rate}return");
    TestCluster::start_with(|_, options: Options| options.env("FAILPOINTS", &failpoint)).await
}

async fn assert_all_events_are_delivered(nodes: &[Server]) {
    let mut battles = Vec::new();
    for index in 0..BATTLES {
        let [one, other] = [index, index + 1].map(|index| &nodes[index % nodes.len()]);
        battles.push(
            TestBattle::pair(TestPlayer::new(one, 0).await, TestPlayer::new(other, 1).await).await,
        );
    }
    let queue = Mutex::new(());
    join_all(battles.into_iter().map(|battle| play_two_battles(battle, &queue))).await;
}

#[tokio::test]
async fn events_arrive_once_and_in_order_when_a_third_of_effects_are_dropped() {
    assert_all_events_are_delivered(&start_cluster_with_feed_gaps("30%").await.nodes).await;
}

#[tokio::test]
async fn events_arrive_once_and_in_order_when_all_effects_are_dropped() {
    let server = Server::with("FAILPOINTS", "feed=return").start().await;
    assert_all_events_are_delivered(slice::from_ref(&server)).await;
}

#[tokio::test]
async fn ended_sessions_and_revoked_tokens_disconnect_despite_feed_gaps() {
    let server = require_tokens(Options::default()).env("FAILPOINTS", "feed=return").start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let first = ann.builder(&server).session("tab-1").open().await;
    let second = ann.builder(&server).session("tab-2").open().await;
    let other = bob.builder(&server).open().await;
    for client in [&first, &second, &other] {
        client.settle().await;
    }
    let one = format!("/api/v1/sessions/{}/tab-1", ann.id);
    assert_eq!(
        request_with_token(&ann.access, &server, Method::DELETE, &one).send().await.status,
        200
    );
    assert_connection_lost(&first).await;
    second.settle().await;
    let logout =
        request_with_token(&bob.access, &server, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200);
    assert_disconnected_by_server(&other).await;
    second.settle().await;
}
