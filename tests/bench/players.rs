//! Benchmark with many accounts: memory, disk, checkpoints, startup time, and catch-up of one node while the others
//! serve.
//!
//! Run it with `cargo bench --bench players`. Append `-- 200000` to set the number of accounts, which is a million by
//! default. The nodes run in this process, so the reported memory includes the callers. It only prints results and
//! checks nothing, because they depend on the hardware.

#![expect(clippy::unwrap_used, reason = "a panic is the right way for a benchmark to fail")]

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serverv2_machine::{CreatePlayer, NanoId, NodeId, PlayerId, RenamePlayer};
use serverv2_raft::{Cluster, ClusterSecret, NodeConfig};

const PLAYERS: u64 = 1_000_000;
const CALLERS: u64 = 1_024;
/// Number of accounts per output line.
const ACCOUNTS_PER_LINE: u64 = 100_000;
/// The stopped node misses the number of accounts divided by this.
const MISSED_DIVISOR: u64 = 3;
const PROBES: usize = 500;

fn main() {
    let subscriber = tracing_subscriber::fmt().with_env_filter("serverv2_raft=info");
    subscriber.with_ansi(false).with_writer(std::io::stdout).init();
    let players = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(PLAYERS);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(bench_single_node(players));
    runtime.block_on(bench_catch_up(players / MISSED_DIVISOR));
}

async fn bench_single_node(players: u64) {
    println!("one node: accounts, accounts/s, memory MiB, disk MiB");
    let dir = tempfile::tempdir().unwrap();
    let config = NodeConfig::new(NodeId(1), dir.path().to_path_buf());
    let cluster = start(&config).await;
    let mut created = 0;
    while created < players {
        let until = (created + ACCOUNTS_PER_LINE).min(players);
        let started_at = Instant::now();
        create(&cluster, created..until).await;
        let rate = (until - created) as f64 / started_at.elapsed().as_secs_f64();
        created = until;
        println!("{created:>9} {rate:>8.0} {:>6} {:>6}", memory_mib(), disk_mib(dir.path()));
    }
    // Few of these accounts are in memory.
    let mut reads = Vec::new();
    for number in (0..players).step_by((players / 1_000) as usize) {
        let started_at = Instant::now();
        assert!(cluster.read(|_, records| records.player(player(number))).value.is_some());
        reads.push(started_at.elapsed());
    }
    println!("reads of accounts: {}", quantiles(&mut reads));
    cluster.shutdown().await;
    drop(cluster);
    let before = memory_mib();
    let started_at = Instant::now();
    let cluster = start(&config).await;
    let took = started_at.elapsed();
    let count = cluster.read(|_, records| records.player_count()).value;
    println!("start with {count} accounts: {took:?}, memory {before} -> {} MiB", memory_mib());
    cluster.shutdown().await;
}

async fn bench_catch_up(missed: u64) {
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let listeners: Vec<_> =
        (0..3).map(|_| Arc::new(TcpListener::bind("127.0.0.1:0").unwrap())).collect();
    let address = |listener: &Arc<TcpListener>| listener.local_addr().unwrap().to_string();
    let peers: BTreeMap<_, _> = (1..).map(NodeId).zip(listeners.iter().map(address)).collect();
    let config = |at: usize| NodeConfig {
        peers: peers.clone(),
        peer_listener: Some(listeners[at].clone()),
        cluster_secret: ClusterSecret("a secret of the bench".into()),
        snapshot_entries: 500,
        keep_entries: 100,
        ..NodeConfig::new(NodeId(at as u64 + 1), dirs[at].path().to_path_buf())
    };
    let configs = [config(0), config(1), config(2)];
    let (first, second, lagging) =
        tokio::join!(start(&configs[0]), start(&configs[1]), start(&configs[2]));
    lagging.shutdown().await;
    drop(lagging);
    create(&first, 0..missed).await;
    let mut before = probe(&first, || true).await;
    println!(
        "three nodes: one missed {missed} accounts; commit latency of the others: {}",
        quantiles(&mut before)
    );
    let applied = first.status().applied;
    let started_at = Instant::now();
    let returning = config(2);
    let returning = tokio::spawn(async move { start(&returning).await });
    let mut during = probe(&first, || returning.is_finished()).await;
    let node = returning.await.unwrap();
    while node.status().applied < applied {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    println!(
        "it caught up after {:?}; commit latency meanwhile: {}",
        started_at.elapsed(),
        quantiles(&mut during)
    );
    assert_eq!(node.read(|_, records| records.player_count()).value, missed);
    for cluster in [&node, &first, &second] {
        cluster.shutdown().await;
    }
}

async fn start(config: &NodeConfig) -> Cluster {
    let (cluster, mut feed) = Cluster::start(config.clone()).await.unwrap();
    tokio::spawn(async move { while feed.recv().await.is_some() {} });
    cluster
}

/// Creates accounts from many concurrent callers.
async fn create(cluster: &Cluster, numbers: std::ops::Range<u64>) {
    let next = Arc::new(AtomicU64::new(numbers.start));
    let callers = (0..CALLERS).map(|_| {
        let (cluster, next, end) = (cluster.clone(), next.clone(), numbers.end);
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= end {
                    return;
                }
                let name = format!("Player {number}").into();
                let create = CreatePlayer { player: player(number), name };
                while cluster.propose(create.clone(), None).await.is_err() {}
            }
        })
    });
    for caller in callers.collect::<Vec<_>>() {
        caller.await.unwrap();
    }
}

/// Measures the latency of sequential commands.
async fn probe(cluster: &Cluster, is_done: impl Fn() -> bool) -> Vec<Duration> {
    let mut took = Vec::new();
    while took.len() < PROBES || !is_done() {
        let started_at = Instant::now();
        let rename = RenamePlayer { player: player(1), name: "Probe".into() };
        cluster.propose(rename, None).await.unwrap();
        took.push(started_at.elapsed());
    }
    took
}

fn player(number: u64) -> PlayerId {
    // Spread the ids over the whole range, like random ids.
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut entropy = [0; 32];
    entropy[..8].copy_from_slice(&mixed.to_be_bytes());
    entropy[8..16].copy_from_slice(&number.to_be_bytes());
    PlayerId(NanoId::from_entropy(&entropy))
}

fn quantiles(took: &mut [Duration]) -> String {
    took.sort_unstable();
    let at = |share: f64| took[((took.len() - 1) as f64 * share) as usize];
    format!("p50 {:?}, p99 {:?}, max {:?} of {}", at(0.5), at(0.99), at(1.0), took.len())
}

fn memory_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap_or_default();
    let kib: Option<u64> = line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok());
    kib.unwrap_or_default() / 1024
}

fn disk_mib(path: &Path) -> u64 {
    let bytes = |path: &Path| -> u64 {
        let mut sum = 0;
        let mut dirs = vec![path.to_path_buf()];
        while let Some(dir) = dirs.pop() {
            for item in std::fs::read_dir(dir).into_iter().flatten().flatten() {
                match item.metadata() {
                    Ok(metadata) if metadata.is_dir() => dirs.push(item.path()),
                    Ok(metadata) => sum += metadata.len(),
                    Err(_) => {}
                }
            }
        }
        sum
    };
    bytes(path) / 1024 / 1024
}
