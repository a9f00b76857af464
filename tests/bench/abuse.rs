//! Abuse benchmark: the effect of 2,000 abusive sockets on 200 battles, and how quickly a ban disconnects a player
//! under that load.
//!
//! Run it with `make abuse`, or with `make abuse ABUSE="500 50 20"` to set the number of abusive sockets, battles and
//! seconds. The battles are played three times, each on three new nodes: without abuse, with abuse under the default
//! settings (which admit all the sockets), and with abuse under a per-address limit. The clients share the host with
//! the nodes. A last run has one node with large views, and a slow spectator for every ten abusive sockets.
//!
//! Where the host allows it, each node runs in a control group with 512 MiB. With `SERVERV2_BIN`, the clients
//! are built like the tests, because an optimised build would compile the server too.
//!
//! Latencies are printed, together with their ratio to the baseline run. The program exits with code 1 if a
//! hardware-independent condition fails: there must be no election, no legitimate player disconnected or rejected, no
//! battle ended other than by play, and no node above its memory limit.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;
#[path = "abuse/hostile.rs"]
mod hostile;
#[path = "abuse/spectators.rs"]
mod spectators;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use harness::cgroup::{ControlGroup, children};
use harness::cluster::TestCluster;
use harness::light_player::{LightPlayer, PlayStats, PlayStyle};
use harness::process::run_to_exit;
use harness::{ClientBuilder, DEADLINE, Http, Server};
use hostile::{AbuseLoad, AbusiveClient};

const CONCURRENT_REQUESTS: usize = 32;
/// The memory limit of a node's control group, and the most that the node itself may use at any time.
const GROUP_MIB: u64 = 512;
const MEMORY_MIB_MAX: u64 = 400;
/// Number of IP addresses that the abusive sockets use. Legitimate players share an address in groups of ten.
const HOSTILE_ADDRESSES: usize = 11;
/// Number of players banned at the end, each with a socket on every node.
const BANS: usize = 10;

#[derive(Clone, Copy)]
struct BenchSize {
    hostile: usize,
    battles: usize,
    seconds: usize,
}

/// Results of one run.
struct RunResult {
    /// Ack latencies by event, sorted in ascending order.
    acks: BTreeMap<&'static str, Vec<Duration>>,
    failures: Vec<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let size = BenchSize { hostile: number(2_000), battles: number(200), seconds: number(60) };

    println!("{} battles for {} s, without abuse", size.battles, size.seconds);
    let baseline = run(BenchSize { hostile: 0, ..size }, "0").await;
    let mut passed = baseline.report(&baseline);
    for per_address in ["0", "60"] {
        println!(
            "\nwith {} abusive sockets, ADDRESS_EVENTS_PER_SECOND={per_address}",
            size.hostile
        );
        passed &= run(size, per_address).await.report(&baseline);
    }
    println!("\nwith {} slow spectators of large views", size.hostile / 10);
    passed &= spectators::run(size.hostile / 10, size.seconds).await;
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn confine(node: &Server) -> Option<ControlGroup> {
    let group = ControlGroup::with_memory(GROUP_MIB)?;
    group.add(node.pid());
    children(node.pid()).into_iter().for_each(|rules| group.add(rules));
    Some(group)
}

async fn run(BenchSize { hostile, battles, seconds }: BenchSize, per_address: &str) -> RunResult {
    let cluster = TestCluster::start_with(|_, it| {
        it.env("TRUST_PROXY", "127.0.0.1").env("ADDRESS_EVENTS_PER_SECOND", per_address)
    })
    .await;
    let _groups: Vec<_> = cluster.nodes.iter().map(confine).collect();
    let abusers =
        guests(&cluster, hostile).await.into_iter().enumerate().map(|(at, player)| AbusiveClient {
            node: cluster.nodes[at % 3].address(),
            player,
            from: address(200, at % HOSTILE_ADDRESSES),
        });
    let (terms, started_at) = (cluster.terms().await, Instant::now());
    let abuse = AbuseLoad::start(abusers.collect());
    let ledger = Arc::<PlayStats>::default();
    let mut fights = fight(&cluster, battles, &ledger).await;
    // Start measuring once all clients are connected.
    sleep(hostile::CONNECTION_PERIOD).await;
    let ready_players = ledger.acks_of("ready");
    ledger.acks.lock().clear();
    let mut memory = 0;
    for _ in 0..seconds {
        sleep(Duration::from_secs(1)).await;
        memory = cluster.nodes.iter().map(|node| node.resident_kib() / 1024).fold(memory, u64::max);
    }
    let mut acks = ledger.acks.lock().clone();
    acks.values_mut().for_each(|took| took.sort_unstable());
    let ban = slowest_ban(&cluster).await;

    let (early, refusals) =
        (ledger.ended_other_than("all_pet_fainted"), ledger.rejections.lock().clone());
    let checks = [
        (cluster.terms().await == terms, "there was an election".to_owned()),
        (memory <= MEMORY_MIB_MAX, "a node used too much memory".to_owned()),
        (ready_players >= 2 * battles, format!("only {ready_players} players became ready")),
        (early == 0, format!("battles ended early for {early} players")),
        (fights.try_join_next().is_none(), "a legitimate player was disconnected".to_owned()),
        (refusals.is_empty(), format!("legitimate players were rejected: {refusals:?}")),
    ];
    let counters = abuse.finish();
    let rate = |count: &AtomicU64| {
        count.load(Ordering::Relaxed) as f64 / started_at.elapsed().as_secs_f64()
    };
    if hostile > 0 {
        let (attempts, accepted) = (rate(&counters.attempts), rate(&counters.accepted));
        let (messages, mb) = (rate(&counters.messages), rate(&counters.bytes) / 1e6);
        println!(
            "  per second: {attempts:.0} handshakes, {accepted:.0} accepted, {messages:.0} messages, {mb:.1} MB"
        );
    }
    println!("  peak node memory: {memory} MiB; slowest of {BANS} bans: {} ms", ban.as_millis());
    let failures = checks.into_iter().filter(|(holds, _)| !holds).map(|(_, text)| text);
    RunResult { acks, failures: failures.collect() }
}

impl RunResult {
    /// Prints the results, and returns whether all checks passed.
    fn report(&self, baseline: &Self) -> bool {
        println!(
            "  {:24} {:>7} {:>8} {:>8} {:>10}",
            "ack of", "count", "p50 ms", "p99 ms", "p99 ratio"
        );
        // The 99th percentile needs at least 100 samples.
        for (name, took) in self.acks.iter().filter(|(_, took)| took.len() >= 100) {
            let Some(baseline_times) = baseline.acks.get(name) else { continue };
            let (p50, p99) = (ms_at(took, 0.5), ms_at(took, 0.99));
            let ratio = p99 / ms_at(baseline_times, 0.99);
            println!("  {name:24} {:7} {p50:8.1} {p99:8.1} {ratio:10.1}", took.len());
        }
        match self.failures.is_empty() {
            true => println!("  all checks passed"),
            false => println!("  FAILED: {}", self.failures.join("; ")),
        }
        self.failures.is_empty()
    }
}

/// Starts legitimate players that play one battle after another. A task only ends if its player is disconnected.
async fn fight(cluster: &TestCluster, battles: usize, ledger: &Arc<PlayStats>) -> JoinSet<()> {
    let style = PlayStyle { think_ms: (1_500, 5_500), animate_one_in: 3, time_out_one_in: 0 };
    let mut fights = JoinSet::new();
    for (at, id) in guests(cluster, 2 * battles).await.iter().enumerate() {
        let mut player =
            LightPlayer::connect(&cluster.nodes[at % 3], id, address(100, at / 10)).await;
        let ledger = ledger.clone();
        fights.spawn(
            async move { while player.play_one_battle(at, style, &ledger).await.is_ok() {} },
        );
    }
    fights
}

/// Returns the longest time from starting the ban command until all of the player's sockets are closed.
async fn slowest_ban(cluster: &TestCluster) -> Duration {
    let mut slowest = Duration::ZERO;
    for (at, id) in guests(cluster, BANS).await.iter().enumerate() {
        let open = async |node: &Server| {
            let client = ClientBuilder::player(node, id).open().await;
            client.settle().await;
            client
        };
        let clients = join_all(cluster.nodes.iter().map(open)).await;
        let dir = cluster.nodes[at % 3].dir().to_string_lossy();
        let started_at = Instant::now();
        run_to_exit(&["ban", "player", "--data-dir", &dir, "--", id], &[]).await;
        join_all(clients.iter().map(|client| client.closed_within(DEADLINE))).await;
        slowest = slowest.max(started_at.elapsed());
    }
    slowest
}

/// Creates guest accounts, from many different IP addresses.
async fn guests(cluster: &TestCluster, count: usize) -> Vec<String> {
    let make = async |at: usize| {
        let request = Http::post(&cluster.nodes[at % 3], "/api/v1/auth/create-guest");
        let response = request.header("x-forwarded-for", &address(50, at).to_string()).send().await;
        response.json()["data"]["playerId"].as_str().expect("a guest is created").to_owned()
    };
    futures::stream::iter((0..count).map(make)).buffered(CONCURRENT_REQUESTS).collect().await
}

fn address(network: u8, at: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, network, 0, 1 + u8::try_from(at % 250).unwrap_or_default())
}

fn ms_at(sorted: &[Duration], quantile: f64) -> f64 {
    let at = sorted.len().saturating_sub(1) as f64 * quantile;
    sorted.get(at as usize).map_or(0.0, |took| took.as_secs_f64() * 1_000.0)
}
