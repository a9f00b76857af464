//! Redis crashes, is flushed, hangs, is unreachable or is full while three nodes are under load. Players are
//! unaffected, nothing is lost, and Redis has the complete state soon after it recovers.
//!
//! Player latency is not measured here. `tests/bench/outage.rs` does that, with longer outages.

mod arena;
mod whole;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hyper::Method;
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use self::arena::{Arena, Score, Standing, fighter, let_in};
use self::whole::Truth;
use super::connection;
use super::seen::PROMISED;
use crate::harness::cluster::Trio;
use crate::harness::links::Links;
use crate::harness::redis::Redis;
use crate::harness::{Answer, Duel, Http, Server, eventually, turn, within};
use crate::tokens::{Holder, by, is_dismissed, wanting_tokens};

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
    CutFromLeader,
    /// Redis rejects writes.
    Full,
}

impl Fault {
    /// Returns the duration of the fault, which exceeds every connection timeout.
    fn lasts(self) -> Duration {
        Duration::from_secs(if self == Self::Flushed { 0 } else { 5 })
    }

    /// Whether the fault degrades a node.
    fn hurts(self, is_leader: bool) -> bool {
        match self {
            Self::Killed | Self::Paused | Self::Full => true,
            Self::CutFromLeader => is_leader,
            Self::Flushed => false,
        }
    }

    fn begin(self, redis: &mut Redis, links: &Links, leader: usize) {
        match self {
            Self::Killed => redis.kill(),
            Self::Flushed => redis.ask(&redis::cmd("FLUSHALL")),
            Self::Paused => redis.pause(),
            Self::CutFromLeader => links.isolate(leader),
            Self::Full => redis.limit_memory(1),
        }
    }

    async fn end(self, redis: &mut Redis, links: &Links) {
        match self {
            Self::Killed => redis.start_again().await,
            Self::Flushed => redis.ask(&redis::cmd("FLUSHALL")),
            Self::Paused => redis.unpause(),
            Self::CutFromLeader => links.heal(),
            Self::Full => redis.limit_memory(0),
        }
    }
}

#[tokio::test]
async fn a_redis_that_is_killed_and_comes_back_empty_costs_nobody_anything_and_is_told_all() {
    live_through(Fault::Killed).await;
}

#[tokio::test]
async fn a_redis_that_somebody_empties_costs_nobody_anything_and_is_told_all() {
    live_through(Fault::Flushed).await;
}

#[tokio::test]
async fn a_redis_that_hangs_costs_nobody_anything_and_is_told_all() {
    live_through(Fault::Paused).await;
}

#[tokio::test]
async fn a_redis_that_the_leader_can_not_reach_costs_nobody_anything_and_is_told_all() {
    live_through(Fault::CutFromLeader).await;
}

#[tokio::test]
async fn a_redis_that_is_full_costs_nobody_anything_and_is_told_all() {
    live_through(Fault::Full).await;
}

async fn live_through(fault: Fault) {
    let _turn = turn().await;
    let mut redis = Redis::start().await;
    // Each node has its own link to Redis.
    let links = Links::to(&[redis.port(); 3]).await;
    let trio = Trio::start_with(|at, options| {
        let way = format!("redis://{}", links.address(at, at));
        let url = if fault == Fault::CutFromLeader { &way } else { redis.url() };
        // Battles stay idle for as long as the test needs, so turns must not time out.
        wanting_tokens(options).env("REDIS_URL", url).env("TURN_TIME_LIMIT", "300")
    })
    .await;
    let leader = trio.leader(0).await;
    let nodes = &trio.nodes;
    for node in nodes {
        connection::until(node, "healthy").await;
    }

    let arena = Arena::new();
    let story = async {
        let before = log_in_and_out(nodes, 0).await;
        let duel = {
            let _quiet = arena.quiet().await;
            let (a, b) = (fighter(&nodes[leader], 2), fighter(&nodes[(leader + 1) % 3], 3));
            let (a, b) = tokio::join!(a, b);
            Duel::pair(a, b).await
        };
        duel.ready().await;
        let turn = duel.attack_once(-1).await;
        let waiting = fighter(&nodes[(leader + 2) % 3], 4).await;
        arena.more(Score { ended: 1, ..Score::default() }).await;

        fault.begin(&mut redis, &links, leader);
        let begun = Instant::now();
        are_as(nodes, |at| fault.hurts(at == leader)).await;
        let turn = duel.attack_once(turn).await;
        let mut revoked = vec![before];
        for at in 0..3 {
            revoked.push(log_in_and_out(nodes, at).await);
        }
        let stays = Holder::of(&nodes[leader]).await;
        arena.more(Score { matches: 1, turns: 6, ended: 1 }).await;
        sleep_until(begun + fault.lasts()).await;
        are_as(nodes, |at| fault.hurts(at == leader)).await;
        let quiet = arena.quiet().await;
        waiting.join().await;

        fault.end(&mut redis, &links).await;
        let (back, back_ms) = (Instant::now(), wall_ms());
        let mut standing = arena.rest(&quiet).await;
        standing.push(Standing::of(&duel).await);
        let players = standing.iter().flat_map(|it| it.players.iter().map(|(id, _)| id.clone()));
        let logged_in = players.chain([stays.id, waiting.id.clone()]).collect();
        let truth =
            Truth { nodes, waiting: &waiting, standing, logged_in, revoked, since_ms: back_ms };
        let missing = || truth.missing(&redis);
        within(PROMISED, back, "complete state in Redis", missing, Vec::is_empty).await;
        are_as(nodes, |_| false).await;

        waiting.client.ok("cancelMatchmaking", &[]).await;
        duel.play(11, turn, true).await;
        arena.end();
    };
    tokio::join!(arena.fight(nodes), story);
}

/// Waits until each node reports degraded or healthy, as expected, and checks that all are ready.
async fn are_as(nodes: &[Server], degraded: impl Fn(usize) -> bool) {
    for (at, node) in nodes.iter().enumerate() {
        let status = if degraded(at) { "degraded" } else { "healthy" };
        connection::until(node, status).await;
        assert_eq!(Http::get(node, "/ready").send().await.status, 200);
    }
}

/// Logs in, lists sessions, refreshes and logs out, using different nodes, and checks that the logout applies on all of
/// them immediately. Returns the revoked token and its player id.
async fn log_in_and_out(nodes: &[Server], at: usize) -> (String, String) {
    let [here, there, elsewhere] = [0, 1, 2].map(|further| &nodes[(at + further) % 3]);
    let holder = Holder::of(here).await;
    let client = let_in(holder.dial(there).session("desk")).await;
    client.settle().await;
    let path = format!("/api/v1/sessions/sessions/{}", holder.id);
    let list = || by(&holder.access, elsewhere, Method::GET, &path).send();
    let listed = sure(list).await.json();
    assert_eq!(listed["data"]["sessionCount"], 1, "{listed}");
    let next = |token: &str, node| {
        let form = json!({"refreshToken": token});
        Http::post(node, "/api/v1/auth/refresh").json(&form)
    };
    let pair =
        sure(|| next(&holder.refresh, there).header("idempotency-key", "next").send()).await.json();
    let token = |name: &str| pair["data"][name].as_str().expect("a token").to_owned();
    let (access, refresh) = (token("accessToken"), token("refreshToken"));
    let verify = |node| by(&access, node, Method::GET, "/api/v1/auth/verify").send();
    assert_eq!(sure(|| verify(elsewhere)).await.status, 200);

    let logout = || {
        let request = by(&access, here, Method::POST, "/api/v1/auth/logout");
        request.header("idempotency-key", "logout").send()
    };
    assert_eq!(sure(logout).await.status, 200);
    for node in nodes {
        assert_eq!(sure(|| verify(node)).await.status, 401, "the logout applies on every node");
        assert_eq!(sure(|| next(&refresh, node).send()).await.status, 401);
    }
    is_dismissed(&client).await;
    (access, holder.id)
}

/// Retries while the node responds with 503 because its state is stale, which can happen briefly on a busy host.
async fn sure<F: Future<Output = Answer>>(ask: impl FnMut() -> F) -> Answer {
    eventually("a node with fresh state", ask, |answer| answer.status != 503).await
}

fn wall_ms() -> u64 {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after the Unix epoch");
    u64::try_from(wall.as_millis()).expect("the time fits in a u64")
}
