//! Soak test for log purges racing with applies. Three real processes take a snapshot every few entries and retain very
//! little log, under constant load, while they are repeatedly killed and restarted.
//!
//! openraft is known to have panicked on two-core hosts when a purge overtook a queued apply (openraft issue 2116). A
//! process exiting on its own is therefore expected here: it is counted and restarted, and must recover with nothing
//! missing. After each disturbance, the test checks that every node has all acknowledged commands and none that were
//! never sent.
//!
//! `make soak` runs it for a minute, and `cargo bench --bench soak -- 1800` for half an hour with a release server.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hyper::Method;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use harness::cluster::TestCluster;
use harness::process::Options;
use harness::{Http, Server, eventually, guest};

const SECONDS: u64 = 60;
/// Number of callers per node.
const CALLERS: usize = 16;
/// Range of the time under load before each disturbance.
const LOAD_PHASE_MS: std::ops::Range<u64> = 500..4_000;
const SNAPSHOT_ENTRIES: &str = "100";
const KEEP_ENTRIES: &str = "100";
/// Delay before a caller retries after a failure.
const PAUSE: Duration = Duration::from_millis(20);

/// A caller that repeatedly renames its own guest to the next number.
struct Caller {
    guest: String,
    /// The last number that was acknowledged, and the last that was requested.
    acknowledged: AtomicU64,
    requested: AtomicU64,
    busy: AtomicBool,
}

/// State shared by the callers.
#[derive(Default)]
struct SoakLoad {
    /// Each node's address, or `None` while it is down.
    nodes: [Mutex<Option<SocketAddr>>; 3],
    paused: AtomicBool,
    acknowledged: AtomicU64,
    failed: AtomicU64,
}

#[derive(Debug, Default)]
struct SoakCounts {
    kills: u64,
    kills_of_all: u64,
    unexpected_exits: u64,
    panics: u64,
    checks: u64,
}

#[tokio::main]
async fn main() {
    let argument = |skip: usize| {
        std::env::args().filter_map(|argument| argument.parse::<u64>().ok()).nth(skip)
    };
    let seconds = argument(0).unwrap_or(SECONDS);
    let seed = argument(1).unwrap_or_else(|| rand::rng().random());
    println!("{seconds} s, seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let frequent_snapshots = |_, options: Options| {
        let options = options.env("RAFT_SNAPSHOT_ENTRIES", SNAPSHOT_ENTRIES).may_panic(&[""]);
        options.env("RAFT_KEEP_ENTRIES", KEEP_ENTRIES)
    };
    let mut cluster = TestCluster::start_with(frequent_snapshots).await;
    let load = Arc::<SoakLoad>::default();
    let mut callers = Vec::new();
    for at in 0..3 {
        *load.nodes[at].lock() = Some(cluster.nodes[at].address());
        for _ in 0..CALLERS {
            let guest = guest(&cluster.nodes[at]).await;
            let caller = Arc::new(Caller {
                guest,
                acknowledged: AtomicU64::new(0),
                requested: AtomicU64::new(0),
                busy: AtomicBool::new(false),
            });
            callers.push(caller.clone());
            tokio::spawn(call(caller, at, load.clone()));
        }
    }
    let (started_at, mut counts, mut lines) = (Instant::now(), SoakCounts::default(), 0);
    while started_at.elapsed() < Duration::from_secs(seconds) {
        tokio::time::sleep(Duration::from_millis(rng.random_range(LOAD_PHASE_MS))).await;
        disturb(&mut cluster, &load, &mut rng, &mut counts).await;
        check(&cluster, &load, &callers).await;
        counts.checks += 1;
        if started_at.elapsed().as_secs() / 60 >= lines {
            lines += 1;
            print_progress(started_at, &load, &counts, &cluster).await;
        }
    }
    print_progress(started_at, &load, &counts, &cluster).await;
}

async fn print_progress(
    started_at: Instant,
    load: &SoakLoad,
    counts: &SoakCounts,
    cluster: &TestCluster,
) {
    let status = Http::get(&cluster.nodes[0], "/cluster/status").send().await.json();
    let elapsed = started_at.elapsed();
    let acknowledged = load.acknowledged.load(Ordering::Relaxed);
    println!(
        "{:5.0} s: {acknowledged} acknowledged ({:.0}/s), {} failed, {counts:?}, term {}, index {}, \
         snapshot {}",
        elapsed.as_secs_f64(),
        acknowledged as f64 / elapsed.as_secs_f64(),
        load.failed.load(Ordering::Relaxed),
        status["raft"]["term"],
        status["raft"]["appliedIndex"],
        status["raft"]["snapshotIndex"],
    );
}

/// Sends renames back to back, pausing only after a failure.
async fn call(caller: Arc<Caller>, node: usize, load: Arc<SoakLoad>) {
    loop {
        caller.busy.store(true, Ordering::SeqCst);
        let address = *load.nodes[node].lock();
        let Some(address) = address.filter(|_| !load.paused.load(Ordering::SeqCst)) else {
            caller.busy.store(false, Ordering::SeqCst);
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let number = caller.requested.fetch_add(1, Ordering::SeqCst) + 1;
        let rename = json!({"playerId": caller.guest, "name": format!("n{number}")});
        let request = Http::to(address, Method::PUT, "/api/v1/auth/update-player-name");
        match request.json(&rename).exchange().await {
            Ok(response) if response.status.is_success() => {
                caller.acknowledged.store(number, Ordering::SeqCst);
                load.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            _ => {
                load.failed.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Kills zero, one or all nodes, then restarts every node that is down.
async fn disturb(
    cluster: &mut TestCluster,
    load: &SoakLoad,
    rng: &mut StdRng,
    counts: &mut SoakCounts,
) {
    let victims = match rng.random_range(0..8) {
        0 => vec![0, 1, 2],
        1 => Vec::new(),
        _ => vec![rng.random_range(0..3)],
    };
    counts.kills += victims.len() as u64;
    counts.kills_of_all += u64::from(victims.len() == 3);
    for (at, node) in cluster.nodes.iter_mut().enumerate() {
        let (has_ended, has_panicked) = (node.has_exited(), node.has_panicked());
        counts.panics += u64::from(has_panicked);
        counts.unexpected_exits += u64::from(has_ended);
        if has_ended {
            println!("node {} exited on its own\n{}", at + 1, node.log().tail());
        }
        if has_ended || victims.contains(&at) {
            *load.nodes[at].lock() = None;
            node.kill9();
        }
    }
    tokio::time::sleep(Duration::from_millis(rng.random_range(0..1_500))).await;
    cluster.restart_dead().await;
    for (address_slot, node) in load.nodes.iter().zip(&cluster.nodes) {
        *address_slot.lock() = Some(node.address());
    }
}

/// Pauses the callers and checks that every node has all acknowledged renames.
async fn check(cluster: &TestCluster, load: &SoakLoad, callers: &[Arc<Caller>]) {
    load.paused.store(true, Ordering::SeqCst);
    let any_busy = || async { callers.iter().any(|caller| caller.busy.load(Ordering::SeqCst)) };
    eventually("rest", any_busy, |any_busy| !any_busy).await;
    for caller in callers {
        for node in &cluster.nodes {
            let acknowledged = caller.acknowledged.load(Ordering::SeqCst);
            let requested = caller.requested.load(Ordering::SeqCst);
            let known = |number: &Option<u64>| {
                number.is_some_and(|number| (acknowledged..=requested).contains(&number))
            };
            let what = format!("number from {acknowledged} to {requested} of {}", caller.guest);
            eventually(&what, || number(node, &caller.guest), known).await;
        }
    }
    load.paused.store(false, Ordering::SeqCst);
}

/// Returns the number in a guest's name on a node, or 0 if the guest still has its initial name.
async fn number(node: &Server, guest: &str) -> Option<u64> {
    let path = format!("/api/v1/auth/check-player/{guest}");
    let response = Http::get(node, &path).exchange().await.ok()?;
    if !response.status.is_success() {
        return None;
    }
    let name = response.json()["data"]["playerName"].as_str()?.to_owned();
    Some(name.strip_prefix('n').and_then(|number| number.parse().ok()).unwrap_or(0))
}
