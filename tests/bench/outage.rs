//! Redis outage benchmark: the effect on players when Redis is killed, restarts empty, is flushed, hangs, is
//! unreachable from the leader, or is full. It uses three real processes with ongoing battles and logins, and compares
//! each fault with a baseline window of the same length and load just before it.
//!
//! Run it with `cargo bench --bench outage`. Append `-- 60 30 10` to set the number of battles and the lengths of long
//! and short faults in seconds. Latencies are only printed, because they depend on the host, whose cores the clients
//! share. The program exits with code 1 if a hardware-independent condition fails: nothing may be lost or rejected, and
//! Redis must be resynchronised soon after it recovers.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;
// Code shared by the benchmarks.
#[path = "parts/mod.rs"]
mod parts;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::Method;
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::sleep;

use harness::cluster::TestCluster;
use harness::links::Links;
use harness::redis::Redis;
use harness::{Http, Server, jwt};
use parts::player::Lost;
use parts::player_pair::{BattlePacing, PairGate, PlayerPair};
use parts::recorder::{LatencyKind, Recorder, WindowStats, quantile};

const BATTLES: usize = 60;
const LONG_S: usize = 30;
const SHORT_S: usize = 10;
const PACING: BattlePacing = BattlePacing { think_ms: (500, 1_500), turns_max: 40 };
/// Interval between logins on each node.
const LOGIN_INTERVAL: Duration = Duration::from_millis(500);
/// Warm-up time before measurements start.
const WARM_UP: Duration = Duration::from_secs(10);
/// Time after its recovery within which Redis must be resynchronised.
const RESYNC_LIMIT: Duration = Duration::from_secs(5);
/// Timeout for measuring the resynchronisation.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Acceptable increase of the p99 latency over the baseline, in milliseconds.
const P99_INCREASE_MAX_MS: f64 = 50.0;

/// The Redis faults, in order. Each starts from the state that the previous one left.
#[derive(Clone, Copy, Debug, PartialEq)]
enum RedisFault {
    Killed,
    RestartedEmpty,
    Flushed,
    Paused,
    CutFromLeader,
    Full,
}

impl RedisFault {
    const ALL: [(Self, &str); 6] = [
        (Self::Killed, "killed"),
        (Self::RestartedEmpty, "restarted empty"),
        (Self::Flushed, "FLUSHALL"),
        (Self::Paused, "SIGSTOP"),
        (Self::CutFromLeader, "unreachable (leader)"),
        (Self::Full, "maxmemory reached"),
    ];

    fn duration(self, long: Duration, short: Duration) -> Duration {
        match self {
            Self::Killed | Self::CutFromLeader | Self::Full => long,
            Self::RestartedEmpty | Self::Flushed | Self::Paused => short,
        }
    }

    async fn inject(self, redis: &mut Redis, links: &Links, leader: usize) {
        match self {
            Self::Killed => redis.kill(),
            Self::RestartedEmpty => redis.start_again().await,
            Self::Flushed => redis.query(&redis::cmd("FLUSHALL")),
            Self::Paused => redis.pause(),
            Self::CutFromLeader => links.isolate(leader),
            Self::Full => redis.limit_memory(1),
        }
    }

    /// Whether Redis must be resynchronised from the start of the fault.
    fn resyncs_at_start(self) -> bool {
        matches!(self, Self::RestartedEmpty | Self::Flushed)
    }

    /// Whether Redis must be resynchronised from the end of the fault.
    fn resyncs_at_end(self) -> bool {
        matches!(self, Self::Paused | Self::CutFromLeader | Self::Full)
    }

    fn heal(self, redis: &Redis, links: &Links) {
        match self {
            Self::Killed | Self::RestartedEmpty | Self::Flushed => {}
            Self::Paused => redis.unpause(),
            Self::CutFromLeader => links.heal(),
            Self::Full => redis.limit_memory(0),
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let battles = number(BATTLES);
    let [long, short] =
        [number(LONG_S), number(SHORT_S)].map(|seconds| Duration::from_secs(seconds as u64));

    let mut redis = Redis::start().await;
    // Each node reaches Redis through its own proxy, in all windows.
    let links = Links::to(&[redis.port(); 3]).await;
    let cluster = TestCluster::start_with(|at, options| {
        let url = format!("redis://{}", links.address(at, at));
        options.env("GUEST_AUTH", "token").env("REDIS_URL", &url)
    })
    .await;
    let recorder = Arc::<Recorder>::default();
    let nodes = &cluster.nodes;
    let queue = PairGate::new(Duration::ZERO);
    let load = async {
        let duos =
            futures::future::join_all((0..battles).map(|at| fight(nodes, at, &queue, &recorder)));
        let account_loops =
            futures::future::join_all((0..3).map(|at| run_account_requests(nodes, at, &recorder)));
        tokio::join!(duos, account_loops);
    };
    println!("{battles} battles; faults of {} s and {} s", long.as_secs(), short.as_secs());
    let mut report = Report::default();
    let faults = async {
        sleep(WARM_UP).await;
        report.add(
            "warming up",
            &WindowStats::default(),
            &recorder.take(),
            ResyncResult::NotMeasured,
        );
        let mut revoked = Vec::new();
        for (fault, name) in RedisFault::ALL {
            let duration = fault.duration(long, short);
            // Redis is still down from the previous fault, so there is no baseline window.
            if fault != RedisFault::RestartedEmpty {
                sleep(duration).await;
            }
            let before = recorder.take();
            let leader = cluster.leader(0).await;
            fault.inject(&mut redis, &links, leader).await;
            let started_at = Instant::now();
            let mut resync = ResyncResult::NotMeasured;
            if fault.resyncs_at_start() {
                resync = wait_for_resync(&redis, nodes, leader, &revoked).await;
            }
            revoked.push(log_out(&nodes[leader]).await);
            sleep(duration.saturating_sub(started_at.elapsed())).await;
            let during = recorder.take();
            fault.heal(&redis, &links);
            if fault.resyncs_at_end() {
                resync = wait_for_resync(&redis, nodes, leader, &revoked).await;
            }
            report.add(name, &before, &during, resync);
        }
    };
    tokio::select! {
        () = load => {}
        () = faults => {}
    }
    report.finish()
}

/// Plays successive battles between two players on two nodes.
async fn fight(nodes: &[Server], at: usize, queue: &PairGate, recorder: &Arc<Recorder>) {
    let addresses = [0, 1].map(|further| nodes[(at + further) % nodes.len()].address());
    for attempt in 0..usize::MAX {
        let mut rng = StdRng::seed_from_u64((at + 1_000 * attempt) as u64);
        // Start again with new players after a loss, which has already been recorded.
        let Err(Lost) = play_until_lost(addresses, queue, &mut rng, recorder).await;
    }
}

async fn play_until_lost(
    addresses: [SocketAddr; 2],
    queue: &PairGate,
    rng: &mut StdRng,
    recorder: &Arc<Recorder>,
) -> Result<Infallible, Lost> {
    let players = [account(addresses[0]).await, account(addresses[1]).await];
    let mut duo = PlayerPair::connect(addresses, &players, recorder).await?;
    loop {
        duo.fight(queue, PACING, rng).await?;
    }
}

/// Creates a guest and returns the player id and access token.
async fn account(node: SocketAddr) -> (String, Option<String>) {
    let path = "/api/v1/auth/create-guest";
    let created = Http::to(node, Method::POST, path).send().await.json();
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let data = &created["data"];
    (text(&data["playerId"]), Some(text(&data["auth"]["accessToken"])))
}

/// Repeatedly logs in, refreshes the token, lists sessions and logs out on one node.
async fn run_account_requests(nodes: &[Server], at: usize, recorder: &Arc<Recorder>) {
    let node = &nodes[at];
    let timed = async |request: Http| -> Value {
        let started_at = Instant::now();
        match request.exchange().await {
            Ok(response) => {
                recorder.record_latency(LatencyKind::Account, started_at.elapsed());
                if !response.status.is_success() {
                    recorder.record_rejection(response.status.to_string());
                }
                serde_json::from_slice(&response.body).unwrap_or_default()
            }
            Err(_) => {
                recorder.lost();
                Value::Null
            }
        }
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    loop {
        let created = timed(Http::post(node, "/api/v1/auth/create-guest")).await;
        let token = json!({"refreshToken": created["data"]["auth"]["refreshToken"]});
        let next = timed(Http::post(node, "/api/v1/auth/refresh").json(&token)).await;
        let bearer = format!("Bearer {}", text(&next["data"]["accessToken"]));
        let path = format!("/api/v1/sessions/sessions/{}", text(&created["data"]["playerId"]));
        timed(Http::get(node, &path).header("authorization", &bearer)).await;
        let logout = Http::post(node, "/api/v1/auth/logout").header("authorization", &bearer);
        timed(logout).await;
        sleep(LOGIN_INTERVAL).await;
    }
}

/// Logs a new guest out through this node, and returns the revoked token.
async fn log_out(node: &Server) -> String {
    let (_, token) = account(node.address()).await;
    let token = token.expect("guests have tokens here");
    let bearer = format!("Bearer {token}");
    let logout = Http::post(node, "/api/v1/auth/logout").header("authorization", &bearer);
    assert_eq!(logout.send().await.status, 200);
    token
}

/// Measures the time until Redis is up to date: the mirror's index, the given revocations, and a heartbeat from each
/// instance.
async fn wait_for_resync(
    redis: &Redis,
    nodes: &[Server],
    leader: usize,
    revoked: &[String],
) -> ResyncResult {
    let (started_at, wall_s) = (Instant::now(), jwt::now());
    let health = Http::get(&nodes[leader], "/health").send().await.json();
    let applied = health["cluster"]["details"]["raft"]["appliedIndex"].as_u64().expect("an index");
    let query = |command: &mut redis::Cmd| -> Option<u64> { redis.query(command) };
    while started_at.elapsed() < TIMEOUT {
        let index = query(redis::cmd("HGET").arg("arcadia:mirror:applied").arg("index"));
        let is_blacklisted = |token: &String| {
            let key = format!("arcadia:auth:blacklist:{}", jwt::id(token));
            query(redis::cmd("EXISTS").arg(key)) == Some(1)
        };
        let has_heartbeat = |node: usize| {
            let key = format!("arcadia:service:instance:node-{}", node + 1);
            let at = query(redis::cmd("HGET").arg(key).arg("lastHeartbeat"));
            at.is_some_and(|at| at >= wall_s * 1_000)
        };
        if index >= Some(applied)
            && revoked.iter().all(is_blacklisted)
            && (0..nodes.len()).all(has_heartbeat)
        {
            return ResyncResult::After(started_at.elapsed());
        }
        sleep(POLL_INTERVAL).await;
    }
    ResyncResult::Never
}

/// Result of waiting for Redis to be resynchronised.
#[derive(Clone, Copy)]
enum ResyncResult {
    NotMeasured,
    After(Duration),
    Never,
}

/// Prints the results and collects the failed checks.
#[derive(Default)]
struct Report {
    rows: usize,
    failures: Vec<String>,
    slowdowns: Vec<String>,
}

impl Report {
    fn add(
        &mut self,
        name: &str,
        before: &WindowStats,
        during: &WindowStats,
        resync: ResyncResult,
    ) {
        if self.rows == 0 {
            println!(
                "\nfault                what                 count   p50 ms   p99 ms   before: count   p50 ms   \
                 p99 ms   p99 increase"
            );
        }
        self.rows += 1;
        for (of, times) in &during.times {
            let at = |share| quantile(times, share);
            print!(
                "{name:20} {:18} {:7}  {:7.1}  {:7.1}",
                of.name(),
                times.len(),
                at(0.5),
                at(0.99)
            );
            let Some(baseline) = before.times.get(of).filter(|baseline| baseline.len() > 1) else {
                println!();
                continue;
            };
            let increase = at(0.99) - quantile(baseline, 0.99);
            let (p50, p99) = (quantile(baseline, 0.5), quantile(baseline, 0.99));
            println!("   {:13}  {p50:7.1}  {p99:7.1}   {increase:12.1}", baseline.len());
            if increase > P99_INCREASE_MAX_MS {
                self.slowdowns.push(format!("{name}, {}: {increase:.0} ms", of.name()));
            }
        }
        let WindowStats { matches, turns, lost, refusals, .. } = during;
        println!("{name:20} {matches} matches, {turns} turns; lost {lost}, rejected {refusals:?}");
        for (when, of) in [("before", before), ("amid", during)] {
            if of.lost > 0 || !of.refusals.is_empty() {
                self.failures
                    .push(format!("{when} {name}: lost {}, rejected {:?}", of.lost, of.refusals));
            }
        }
        match resync {
            ResyncResult::NotMeasured => {}
            ResyncResult::After(time) => {
                println!("{name:20} resynchronised {:.1} s after recovery", time.as_secs_f64());
                if time > RESYNC_LIMIT {
                    self.failures.push(format!("{name}: resynchronised only after {time:?}"));
                }
            }
            ResyncResult::Never => {
                self.failures.push(format!("{name}: not resynchronised within {TIMEOUT:?}"));
            }
        }
    }

    fn finish(self) -> ExitCode {
        println!("p99 increased by more than {P99_INCREASE_MAX_MS} ms: {:?}", self.slowdowns);
        if self.failures.is_empty() {
            println!("all checks passed");
            return ExitCode::SUCCESS;
        }
        eprintln!("FAILED: {}", self.failures.join("; "));
        ExitCode::FAILURE
    }
}
