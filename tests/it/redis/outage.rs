//! Redis crashes, is flushed, hangs, is unreachable or is full while three nodes are under load. Players are
//! unaffected, nothing is lost, and Redis has the complete state soon after it recovers.
//!
//! Player latency is not measured here. `tests/bench/outage.rs` does that, with longer outages.

mod expected;
mod load;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hyper::Method;
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use self::expected::ExpectedState;
use self::load::{BattleLoad, LoadProgress, PausedBattle, connect_with_retry, player};
use super::connection;
use super::snapshot::CONVERGENCE_TIMEOUT;
use crate::harness::cluster::TestCluster;
use crate::harness::links::Links;
use crate::harness::redis::Redis;
use crate::harness::{Http, HttpResponse, Server, TestBattle, cpu_permit, eventually, within};
use crate::tokens::{
    GuestTokens, assert_disconnected_by_server, request_with_token, require_tokens,
};

/// Fault injected into Redis.
#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// Redis is killed and restarts empty.
    Killed,
    /// Redis is flushed.
    Flushed,
    /// Redis accepts connections but never replies.
    Paused,
    /// The network between the leader and Redis is partitioned.
    PartitionedFromLeader,
    /// Redis rejects writes.
    Full,
}

impl Fault {
    /// Returns the duration of the fault, which exceeds every connection timeout.
    fn duration(self) -> Duration {
        Duration::from_secs(if self == Self::Flushed { 0 } else { 5 })
    }

    /// Whether the fault degrades a node.
    fn degrades(self, is_leader: bool) -> bool {
        match self {
            Self::Killed | Self::Paused | Self::Full => true,
            Self::PartitionedFromLeader => is_leader,
            Self::Flushed => false,
        }
    }

    fn inject(self, redis: &mut Redis, links: &Links, leader: usize) {
        match self {
            Self::Killed => redis.kill(),
            Self::Flushed => redis.query(&redis::cmd("FLUSHALL")),
            Self::Paused => redis.pause(),
            Self::PartitionedFromLeader => links.isolate(leader),
            Self::Full => redis.limit_memory(1),
        }
    }

    async fn end(self, redis: &mut Redis, links: &Links) {
        match self {
            Self::Killed => redis.start_again().await,
            Self::Flushed => redis.query(&redis::cmd("FLUSHALL")),
            Self::Paused => redis.unpause(),
            Self::PartitionedFromLeader => links.heal(),
            Self::Full => redis.limit_memory(0),
        }
    }
}

#[tokio::test]
async fn redis_restart_does_not_affect_players_and_state_is_restored() {
    run_outage(Fault::Killed).await;
}

#[tokio::test]
async fn redis_flush_does_not_affect_players_and_state_is_restored() {
    run_outage(Fault::Flushed).await;
}

#[tokio::test]
async fn redis_hang_does_not_affect_players_and_state_is_restored() {
    run_outage(Fault::Paused).await;
}

// The proxies between the nodes and Redis need their own threads: the test's synchronous Redis queries would stall them
// beyond the nodes' 200 ms command timeout.
#[tokio::test(flavor = "multi_thread")]
async fn redis_partition_does_not_affect_players_and_state_is_restored() {
    run_outage(Fault::PartitionedFromLeader).await;
}

#[tokio::test]
async fn full_redis_does_not_affect_players_and_state_is_restored() {
    run_outage(Fault::Full).await;
}

async fn run_outage(fault: Fault) {
    let _permit = cpu_permit().await;
    let mut redis = Redis::start().await;
    // Each node has its own link to Redis.
    let links = Links::to(&[redis.port(); 3]).await;
    let cluster = TestCluster::start_with(|index, options| {
        let link_url = format!("redis://{}", links.address(index, index));
        let url = if fault == Fault::PartitionedFromLeader { &link_url } else { redis.url() };
        // Battles stay idle for as long as the test needs, so turns must not time out.
        require_tokens(options).env("REDIS_URL", url).env("TURN_TIME_LIMIT", "300")
    })
    .await;
    let leader = cluster.leader(0).await;
    let nodes = &cluster.nodes;
    for node in nodes {
        connection::wait_for_status(node, "healthy").await;
    }

    let battle_load = BattleLoad::new();
    let scenario = async {
        let before = log_in_and_out(nodes, 0).await;
        let battle = {
            let _queue_guard = battle_load.lock_queue().await;
            let (a, b) = (player(&nodes[leader], 2), player(&nodes[(leader + 1) % 3], 3));
            let (a, b) = tokio::join!(a, b);
            TestBattle::pair(a, b).await
        };
        battle.ready().await;
        let turn = battle.attack_once(-1).await;
        let waiting = player(&nodes[(leader + 2) % 3], 4).await;
        battle_load.wait_for_more(LoadProgress { ended: 1, ..LoadProgress::default() }).await;

        fault.inject(&mut redis, &links, leader);
        let started = Instant::now();
        wait_for_statuses(nodes, |index| fault.degrades(index == leader)).await;
        let turn = battle.attack_once(turn).await;
        let mut revoked = vec![before];
        for index in 0..3 {
            revoked.push(log_in_and_out(nodes, index).await);
        }
        let logged_in_guest = GuestTokens::create(&nodes[leader]).await;
        battle_load.wait_for_more(LoadProgress { matches: 1, turns: 6, ended: 1 }).await;
        sleep_until(started + fault.duration()).await;
        wait_for_statuses(nodes, |index| fault.degrades(index == leader)).await;
        let queue_guard = battle_load.lock_queue().await;
        waiting.join().await;

        fault.end(&mut redis, &links).await;
        let (recovered_at, recovered_ms) = (Instant::now(), wall_ms());
        let mut paused = battle_load.pause_all(&queue_guard).await;
        paused.push(PausedBattle::of(&battle).await);
        let players = paused.iter().flat_map(|it| it.players.iter().map(|(id, _)| id.clone()));
        let logged_in = players.chain([logged_in_guest.id, waiting.id.clone()]).collect();
        let expected = ExpectedState {
            nodes,
            waiting: &waiting,
            paused,
            logged_in,
            revoked,
            since_ms: recovered_ms,
        };
        let missing = || expected.missing(&redis);
        within(
            CONVERGENCE_TIMEOUT,
            recovered_at,
            "complete state in Redis",
            missing,
            Vec::is_empty,
        )
        .await;
        wait_for_statuses(nodes, |_| false).await;

        waiting.client.ok("cancelMatchmaking", &[]).await;
        battle.play(11, turn, true).await;
        battle_load.end();
    };
    tokio::join!(battle_load.run(nodes), scenario);
}

/// Waits until each node reports degraded or healthy, as expected, and checks that all are ready.
async fn wait_for_statuses(nodes: &[Server], degraded: impl Fn(usize) -> bool) {
    for (index, node) in nodes.iter().enumerate() {
        let status = if degraded(index) { "degraded" } else { "healthy" };
        connection::wait_for_status(node, status).await;
        assert_eq!(Http::get(node, "/ready").send().await.status, 200);
    }
}

/// Logs in, lists sessions, refreshes and logs out, using different nodes, and checks that the logout applies on all of
/// them immediately. Returns the revoked token and its player id.
async fn log_in_and_out(nodes: &[Server], index: usize) -> (String, String) {
    let [first, second, third] = [0, 1, 2].map(|step| &nodes[(index + step) % 3]);
    let tokens = GuestTokens::create(first).await;
    let client = connect_with_retry(tokens.builder(second).session("desk")).await;
    client.settle().await;
    let path = format!("/api/v1/sessions/sessions/{}", tokens.id);
    let list = || request_with_token(&tokens.access, third, Method::GET, &path).send();
    let listed = retry_while_stale(list).await.json();
    assert_eq!(listed["data"]["sessionCount"], 1, "{listed}");
    let refresh_request = |token: &str, node| {
        let form = json!({"refreshToken": token});
        Http::post(node, "/api/v1/auth/refresh").json(&form)
    };
    let pair = retry_while_stale(|| {
        refresh_request(&tokens.refresh, second)
            .header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
            .send()
    })
    .await
    .json();
    let token = |name: &str| pair["data"][name].as_str().expect("a token").to_owned();
    let (access, refresh) = (token("accessToken"), token("refreshToken"));
    let verify =
        |node| request_with_token(&access, node, Method::GET, "/api/v1/auth/verify").send();
    assert_eq!(retry_while_stale(|| verify(third)).await.status, 200);

    let logout = || {
        let request = request_with_token(&access, first, Method::POST, "/api/v1/auth/logout");
        request.header("idempotency-key", "logout").send()
    };
    assert_eq!(retry_while_stale(logout).await.status, 200);
    for node in nodes {
        assert_eq!(
            retry_while_stale(|| verify(node)).await.status,
            401,
            "the logout applies on every node"
        );
        assert_eq!(retry_while_stale(|| refresh_request(&refresh, node).send()).await.status, 401);
    }
    assert_disconnected_by_server(&client).await;
    (access, tokens.id)
}

/// Retries while the node responds with 503 because its state is stale, which can happen briefly on a busy host.
async fn retry_while_stale<F: Future<Output = HttpResponse>>(
    send: impl FnMut() -> F,
) -> HttpResponse {
    eventually("a node with fresh state", send, |response| response.status != 503).await
}

fn wall_ms() -> u64 {
    let wall =
        SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after the Unix epoch");
    u64::try_from(wall.as_millis()).expect("the time fits in a u64")
}
