//! Redis cost and latency benchmark: commands per match and per turn, round trips as measured by the nodes, cross-node
//! announcements and battle events, and mirror lag at 1,000 matches per minute.
//!
//! Run it with `cargo bench --bench redis`. Append `-- 60 500 1000` to set the seconds per load, the number of
//! announcements and the matches per minute. It uses three real processes, which share the host with the clients. It
//! only prints results and checks nothing, because they depend on the hardware.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;
// Code shared by the benchmarks.
#[path = "parts/mod.rs"]
mod parts;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;
use tokio::time::sleep;

use harness::cluster::TestCluster;
use harness::redis::Redis;
use harness::relay::SmtpRelay;
use harness::{Http, Server, guest};
use parts::costs::{RedisCosts, print};
use parts::player::{Player, PlayerEvent};
use parts::player_pair::{BattlePacing, PairGate, PlayerPair};
use parts::recorder::{Recorder, WindowStats};

const SECONDS: usize = 60;
const ANNOUNCEMENTS: usize = 500;
const MATCHES_PER_MINUTE: usize = 1_000;
const ADMIN: &str = "ann@game.example";
const ANNOUNCEMENT_EVENT: &str = "announcement";
/// Number of player pairs. It exceeds the number of concurrent battles, so some are always waiting to queue.
const PLAYER_PAIRS: usize = 120;
/// Two battle lengths, to separate the cost of a turn from that of a match.
const SHORT_BATTLES: BattlePacing = BattlePacing { think_ms: (300, 900), turns_max: 2 };
const LONG_BATTLES: BattlePacing = BattlePacing { think_ms: (300, 900), turns_max: 8 };
/// Warm-up time before measurements start.
const WARM_UP: Duration = Duration::from_secs(10);
/// Pause between announcements.
const PAUSE: Duration = Duration::from_millis(20);

#[tokio::main]
async fn main() {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let span = Duration::from_secs(number(SECONDS) as u64);
    let (announcements, per_minute) = (number(ANNOUNCEMENTS), number(MATCHES_PER_MINUTE));

    let relay = SmtpRelay::start().await;
    for with_redis in [false, true] {
        let redis = Redis::start().await;
        let cluster = TestCluster::start_with(|_, options| {
            let options = relay.configure(options).env("ADMIN_EMAILS", ADMIN);
            if with_redis { options.env("REDIS_URL", redis.url()) } else { options }
        })
        .await;
        announce(&cluster.nodes, &relay, announcements, with_redis).await;
        if with_redis {
            loads(&redis, &cluster, span, per_minute).await;
        }
    }
}

/// Sends sequential announcements through one node to a player on each node.
async fn announce(nodes: &[Server], relay: &SmtpRelay, count: usize, with_redis: bool) {
    let token = admin(&nodes[0], relay).await;
    let recorder = Arc::<Recorder>::default();
    let mut players = Vec::new();
    for node in nodes {
        let id = guest(node).await;
        let mut player = Player::connect(node.address(), &id, None, &recorder)
            .await
            .expect("a guest can connect");
        // The session is open once this is acked.
        player.request("getServerState", &[]).await.expect("the request is acked");
        players.push(player);
    }
    let (mut here, mut there, mut apart) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..count {
        let body = json!({"to": "all", "event": ANNOUNCEMENT_EVENT, "data": number});
        let request = Http::post(&nodes[0], "/api/v1/cluster/announce").json(&body);
        let request = request.header("authorization", &format!("Bearer {token}"));
        let sent = Instant::now();
        let sending = tokio::spawn(request.send());
        let mut received = Vec::new();
        for player in &mut players {
            let is_announcement = |_, received: &mut PlayerEvent| match received {
                PlayerEvent::Other(name, data) => name == ANNOUNCEMENT_EVENT && *data == number,
                _ => false,
            };
            received.push(
                player
                    .until(is_announcement)
                    .await
                    .expect("every player receives the announcement"),
            );
        }
        assert_eq!(sending.await.expect("the request task does not panic").status, 200);
        here.push(received[0] - sent);
        for other in &received[1..] {
            there.push(*other - sent);
            apart.push(other.saturating_duration_since(received[0]));
        }
        sleep(PAUSE).await;
    }
    let transport = if with_redis { "through Redis" } else { "between peers" };
    println!("announcements {transport}: {count}, a socket on each of three nodes");
    print("request to a socket on the same node", &mut here, "ms");
    print("request to a socket on another node", &mut there, "ms");
    print("difference between the two", &mut apart, "ms");
}

/// Binds the admin's email address to a new player, and returns the access token.
async fn admin(node: &Server, relay: &SmtpRelay) -> String {
    let id = guest(node).await;
    let body = json!({"email": ADMIN, "playerId": id, "purpose": "bind"});
    let sent = Http::post(node, "/api/v1/email/send-verification-code").json(&body).send().await;
    assert_eq!(sent.status, 200, "{sent:?}");
    let code = relay.code_to(ADMIN).await;
    let code = json!({"email": ADMIN, "code": code, "playerId": id});
    let bound = Http::post(node, "/api/v1/email/bind").json(&code).send().await;
    bound.json()["auth"]["accessToken"].as_str().expect("an access token").to_owned()
}

/// Runs matches at a steady rate, first with few turns and then with many.
async fn loads(redis: &Redis, cluster: &TestCluster, span: Duration, per_minute: usize) {
    let idle = RedisCosts::measure(redis, cluster, span, WindowStats::default).await;
    println!("\nidle: {}", idle.rates());
    let mut loads = Vec::new();
    for pacing in [SHORT_BATTLES, LONG_BATTLES] {
        let (recorder, stop) = (Arc::<Recorder>::default(), AtomicBool::new(false));
        let queue = PairGate::new(Duration::from_secs(60) / u32::try_from(per_minute).unwrap_or(1));
        let duos =
            (0..PLAYER_PAIRS).map(|at| fight(&cluster.nodes, at, pacing, &queue, &recorder, &stop));
        let measured = async {
            sleep(WARM_UP).await;
            drop(recorder.take());
            let costs = RedisCosts::measure(redis, cluster, span, || recorder.take()).await;
            stop.store(true, Ordering::Relaxed);
            costs
        };
        let (_, mut costs) = tokio::join!(futures::future::join_all(duos), measured);
        let WindowStats { times, matches, turns, lost, refusals, .. } = &mut costs.player_stats;
        println!(
            "\n{:.0} matches per minute, {:.1} turns each; lost {lost}, rejected {refusals:?}",
            *matches as f64 / costs.seconds * 60.0,
            *turns as f64 / (*matches).max(1) as f64,
        );
        for (of, times) in times {
            print(of.name(), times, "ms");
        }
        println!("  {}", costs.rates());
        costs.print_times();
        loads.push(costs);
    }
    println!("\ncost per match and per turn, above that of three idle nodes:");
    print_unit_costs("commands, including in scripts", &idle, &loads, |costs| {
        costs.commands.values().sum()
    });
    print_unit_costs("mirror scripts", &idle, &loads, |costs| {
        costs.commands.get("evalsha").copied().unwrap_or_default()
    });
    print_unit_costs("round trips", &idle, &loads, |costs| costs.trips.values().sum());
}

/// Solves for the cost per match and per turn, from two loads with different numbers of each.
fn print_unit_costs(
    what: &str,
    idle: &RedisCosts,
    loads: &[RedisCosts],
    of: impl Fn(&RedisCosts) -> f64,
) {
    let [few, many] = loads else { return };
    let idle_rate = of(idle) / idle.seconds;
    let above = |costs: &RedisCosts| of(costs) - idle_rate * costs.seconds;
    let numbers =
        |costs: &RedisCosts| (costs.player_stats.matches as f64, costs.player_stats.turns as f64);
    let ((m1, t1), (m2, t2)) = (numbers(few), numbers(many));
    let determinant = m1 * t2 - m2 * t1;
    let per_match = (above(few) * t2 - above(many) * t1) / determinant;
    let per_turn = (m1 * above(many) - m2 * above(few)) / determinant;
    println!(
        "  {what:36} idle {idle_rate:6.1}/s; per match {per_match:6.2}, per turn {per_turn:6.2}"
    );
}

/// Plays battles until `over` is set.
async fn fight(
    nodes: &[Server],
    at: usize,
    pacing: BattlePacing,
    queue: &PairGate,
    recorder: &Arc<Recorder>,
    stop: &AtomicBool,
) {
    let mut rng = StdRng::seed_from_u64(at as u64);
    let [here, there] = [0, 1].map(|further| &nodes[(at + further) % nodes.len()]);
    let players = [(guest(here).await, None), (guest(there).await, None)];
    let nodes = [here.address(), there.address()];
    // The lost connection has already been recorded.
    let Ok(mut duo) = PlayerPair::connect(nodes, &players, recorder).await else { return };
    while !stop.load(Ordering::Relaxed) && duo.fight(queue, pacing, &mut rng).await.is_ok() {}
}
