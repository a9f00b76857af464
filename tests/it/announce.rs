//! Admin announcements to the sockets on all nodes: with Redis, without Redis, and while Redis is down.

use hyper::Method;
use serde_json::{Value, json};

use crate::email::{access_token, register};
use crate::harness::cluster::TestCluster;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::redis::{Redis, RedisCluster, with_long_timeout};
use crate::harness::relay::SmtpRelay;
use crate::harness::{
    Client, Http, HttpResponse, Server, TestBattle, TestPlayer, connected_guest, eventually,
};
use crate::metrics::wait_for_metric;
use crate::tokens::{assert_disconnected_by_server, request_with_token};

const EMAIL: &str = "ann@game.example";
const ANNOUNCEMENT_EVENT: &str = "announcement";
const NOTICES_METRIC: &str = "serverv2_notices_total";
/// Number of announcements per phase, all of which must be delivered.
const BATCH_SIZE: usize = 8;

/// Three nodes, an admin, and a guest with a socket on each node.
struct AnnounceFixture {
    cluster: TestCluster,
    token: String,
    guests: Vec<(String, Client)>,
    _relay: SmtpRelay,
}

impl AnnounceFixture {
    async fn start(change: impl Fn(Options) -> Options) -> Self {
        Self::start_each(|_, options| change(options)).await
    }

    /// Starts the fixture with options that may depend on the node's index.
    async fn start_each(change: impl Fn(usize, Options) -> Options) -> Self {
        let relay = SmtpRelay::start().await;
        let cluster = TestCluster::start_with(|index, options| {
            change(index, relay.configure(options).env("ADMIN_EMAILS", EMAIL))
        })
        .await;
        let (_, bound) = register(&cluster.nodes[0], &relay, EMAIL).await;
        let token = access_token(&bound).to_owned();
        let mut guests = Vec::new();
        for node in &cluster.nodes {
            guests.push(connected_guest(node).await);
        }
        for (_, client) in &guests {
            client.settle().await;
        }
        Self { cluster, token, guests, _relay: relay }
    }

    async fn with_redis(redis: &Redis) -> Self {
        Self::start(|options| options.env("REDIS_URL", redis.url())).await
    }

    async fn post(&self, index: usize, path: &str, body: &Value) -> HttpResponse {
        let path = format!("/api/v1/cluster/{path}");
        request_with_token(&self.token, &self.cluster.nodes[index], Method::POST, &path)
            .json(body)
            .send()
            .await
    }

    /// Announces a number through the given node, and asserts that all nodes were reached.
    async fn announce(&self, index: usize, to: Value, number: usize) {
        let body = json!({"to": to, "event": ANNOUNCEMENT_EVENT, "data": {"number": number, "of": [index]}});
        let response = self.post(index, "announce", &body).await;
        assert_eq!(response.status, 200, "{response:?}");
        let data = &response.json()["data"];
        assert_eq!(*data, json!({"nodesReached": 3, "nodes": 3}));
    }

    /// Waits until every guest has received exactly these numbers, in any order.
    async fn assert_all_received(&self, numbers: &[usize]) {
        for (_, client) in &self.guests {
            assert_received(client, numbers).await;
        }
    }
}

async fn assert_received(client: &Client, numbers: &[usize]) {
    let actual = || async { received_numbers(client) };
    let mut actual =
        eventually("the announcements", actual, |actual| actual.len() >= numbers.len()).await;
    // A node's own announcement can overtake an earlier one that is on its way from another node.
    actual.sort_unstable();
    assert_eq!(actual, numbers);
}

fn received_numbers(client: &Client) -> Vec<usize> {
    let number = |event: &Value| event["number"].as_u64().expect("a number") as usize;
    client.events(ANNOUNCEMENT_EVENT).iter().map(|event| number(event.arg())).collect()
}

/// Waits until the node has counted exactly these numbers of notices, by outcome, and asserts that it lost none.
async fn wait_for_notices(node: &Server, expected: [(&str, u64); 2]) {
    for (outcome, count) in expected {
        let page = wait_for_metric(node, NOTICES_METRIC, &[("outcome", outcome)], count).await;
        let lost = page.matching(NOTICES_METRIC, &[("outcome", "lost")]).map(|it| it.value);
        assert_eq!(lost.collect::<Vec<_>>(), [0.0]);
    }
}

async fn assert_every_target_is_reached(fixture: &AnnounceFixture) {
    for index in 0..3 {
        fixture.announce(index, json!("all"), index).await;
        fixture.assert_all_received(&(0..=index).collect::<Vec<_>>()).await;
    }
    let (id, target_client) = &fixture.guests[2];
    fixture.announce(0, json!({"player": id}), 3).await;
    assert_received(target_client, &[0, 1, 2, 3]).await;

    let nodes = &fixture.cluster.nodes;
    let (ann, bob) = (TestPlayer::new(&nodes[0], 0).await, TestPlayer::new(&nodes[1], 1).await);
    let battle = TestBattle::pair(ann, bob).await;
    fixture.announce(2, json!({"room": battle.room}), 4).await;
    assert_received(&battle.a.client, &[4]).await;
    assert_received(&battle.b.client, &[4]).await;
    fixture.announce(1, json!("all"), 5).await;
    assert_received(&battle.a.client, &[4, 5]).await;
    assert_received(&fixture.guests[0].1, &[0, 1, 2, 5]).await;
    assert_received(target_client, &[0, 1, 2, 3, 5]).await;
}

#[tokio::test]
async fn announcement_reaches_all_nodes_without_redis() {
    assert_every_target_is_reached(&AnnounceFixture::start(|options| options).await).await;
}

#[tokio::test]
async fn announcement_reaches_all_nodes_through_redis() {
    let redis = Redis::start().await;
    let fixture =
        AnnounceFixture::start(|options| with_long_timeout(options).env("REDIS_URL", redis.url()))
            .await;
    let channels = || async {
        let found: Vec<String> = redis.query(redis::cmd("PUBSUB").arg("CHANNELS"));
        let count: (String, usize) = match found.first() {
            Some(channel) => redis.query(redis::cmd("PUBSUB").arg("NUMSUB").arg(channel)),
            None => Default::default(),
        };
        (found.len(), count)
    };
    let (_, (channel, _)) =
        eventually("three subscriptions", channels, |(all, it)| *all == 1 && it.1 == 3).await;
    let id = channel.strip_prefix("arcadia:serverv2:").and_then(|it| it.strip_suffix(":notices"));
    assert_eq!(
        id.map(str::len),
        Some(32),
        "the channel names the product and the cluster: {channel}"
    );
    assert_every_target_is_reached(&fixture).await;
    for node in &fixture.cluster.nodes {
        // A node's own notices come back from Redis. Nothing was sent over peer connections.
        wait_for_notices(node, [("done", 6), ("repeated", 2)]).await;
    }
}

#[tokio::test]
async fn announcement_reaches_all_nodes_through_a_redis_cluster() {
    let redis = RedisCluster::start().await;
    // Each node subscribes at the first address in its URL, which differs per node.
    let fixture = AnnounceFixture::start_each(|index, options| {
        with_long_timeout(options).env("REDIS_URL", &redis.url_from(index))
    })
    .await;
    let subscribed = || async { redis.masters.iter().map(subscribers).sum::<usize>() };
    eventually("three subscriptions", subscribed, |count| *count == 3).await;
    assert_every_target_is_reached(&fixture).await;
    for node in &fixture.cluster.nodes {
        // Each notice arrives twice, through Redis and over a peer connection, whichever masters are involved.
        wait_for_notices(node, [("done", 6), ("repeated", 6)]).await;
    }
}

/// Returns the number of subscribers to the notice channel on this Redis server.
fn subscribers(redis: &Redis) -> usize {
    let found: Vec<String> = redis.query(redis::cmd("PUBSUB").arg("CHANNELS"));
    let Some(channel) = found.first() else { return 0 };
    redis.query::<(String, usize)>(redis::cmd("PUBSUB").arg("NUMSUB").arg(channel)).1
}

#[tokio::test]
async fn no_announcement_is_lost_across_a_redis_outage() {
    let mut redis = Redis::start().await;
    let fixture = AnnounceFixture::with_redis(&redis).await;
    let batch = |from: usize| async move { from..from + BATCH_SIZE };
    for number in batch(0).await {
        fixture.announce(number % 3, json!("all"), number).await;
    }
    redis.kill();
    for number in batch(BATCH_SIZE).await {
        fixture.announce(number % 3, json!("all"), number).await;
    }
    fixture.assert_all_received(&(0..2 * BATCH_SIZE).collect::<Vec<_>>()).await;

    redis.start_again().await;
    let subscribed = || async { subscribers(&redis) };
    eventually("three subscriptions", subscribed, |count| *count == 3).await;
    let connected = || async {
        let mut up = 0;
        for node in &fixture.cluster.nodes {
            let health = Http::get(node, "/health").send().await.json();
            up += usize::from(health["cluster"]["status"] == "healthy");
        }
        up
    };
    eventually("three connections", connected, |up| *up == 3).await;
    for number in batch(2 * BATCH_SIZE).await {
        fixture.announce(number % 3, json!("all"), number).await;
    }
    fixture.assert_all_received(&(0..3 * BATCH_SIZE).collect::<Vec<_>>()).await;
    for node in &fixture.cluster.nodes {
        wait_for_notices(node, [("sent", BATCH_SIZE as u64), ("done", 3 * BATCH_SIZE as u64)])
            .await;
    }
}

#[tokio::test]
async fn hung_redis_does_not_delay_local_announcements() {
    let redis = Redis::start().await;
    let fixture = AnnounceFixture::with_redis(&redis).await;
    redis.pause();
    let announcing = fixture.announce(0, json!("all"), 0);
    let receiving = assert_received(&fixture.guests[0].1, &[0]);
    tokio::join!(announcing, receiving);
    fixture.assert_all_received(&[0]).await;
    redis.unpause();
}

#[tokio::test]
async fn disconnect_and_socket_count_work_across_nodes() {
    let mut fixture = AnnounceFixture::start(|options| options).await;
    let count = || async {
        let path = "/api/v1/cluster/sockets";
        request_with_token(&fixture.token, &fixture.cluster.nodes[0], Method::GET, path)
            .send()
            .await
            .json()["data"]
            .clone()
    };
    let node_count = |node: u64, sockets: u64| json!({"nodeId": node, "sockets": sockets});
    let counted = |third: u64| {
        let nodes = [node_count(1, 1), node_count(2, 1), node_count(3, third)];
        json!({"total": 2 + third, "complete": true, "nodes": nodes})
    };
    // A node that responds slowly is left out, which `complete` reports.
    let actual = eventually("counts from all nodes", count, |now| now["complete"] == true).await;
    assert_eq!(actual, counted(1));
    let (id, client) = &fixture.guests[2];
    let disconnect =
        || async { fixture.post(0, "disconnect", &json!({"playerId": id})).await.json() };
    let all = json!({"nodesReached": 3, "nodes": 3});
    eventually("all three nodes to be reached", disconnect, |actual| actual["data"] == all).await;
    assert_disconnected_by_server(client).await;
    eventually("two sockets", count, |now| *now == counted(0)).await;
    assert!(!fixture.guests[0].1.is_closed() && !fixture.guests[1].1.is_closed());

    fixture.cluster.nodes[2].kill9();
    let response =
        fixture.post(0, "announce", &json!({"to": "all", "event": ANNOUNCEMENT_EVENT})).await;
    assert_eq!(response.status, 200, "the remaining nodes are still reached");
    fixture.guests[1].1.event(ANNOUNCEMENT_EVENT).await;
}

#[tokio::test]
async fn only_allowed_events_can_be_announced() {
    let fixture =
        AnnounceFixture::start(|options| options.env("ANNOUNCE_EVENTS", "shop,news")).await;
    for event in [ANNOUNCEMENT_EVENT, "matchSuccess", "battleEvent", "ping", ""] {
        let response = fixture.post(1, "announce", &json!({"to": "all", "event": event})).await;
        response.assert_error(403, "EVENT_NOT_ALLOWED", None);
    }
    let large = json!({"to": "all", "event": "shop", "data": "x".repeat(70_000)});
    fixture.post(1, "announce", &large).await.assert_error(413, "PAYLOAD_TOO_LARGE", None);
    let response = fixture.post(1, "announce", &json!({"to": "all", "event": "shop"})).await;
    assert_eq!(response.status, 200);
    assert_eq!(fixture.guests[0].1.event("shop").await.args, [Value::Null]);
    let bad = [("ANNOUNCE_EVENTS", "roomClosed"), ("NODE_INTEROP", "true")];
    for setting in bad {
        let output = run_to_exit(&["dev", "--port", "0", "--data-dir", "."], &[setting]).await;
        assert_eq!(output.status.code(), Some(2), "{setting:?}");
    }
}
