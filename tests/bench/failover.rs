//! Failover benchmark: the length of the outage when a node is killed with `kill -9`, or transfers leadership on
//! shutdown. It uses three real processes with battles in progress, while guests are renamed through all nodes.
//!
//! Run it with `cargo bench --bench failover`. Append `-- 200 200 leader` to set the numbers of battles and kills, and
//! to select one of the three cases. It only prints results and checks nothing, because they depend on the hardware.
//!
//! For a kill, the outage is the time from the signal to the first acknowledgement of a command sent after it, as seen
//! by a client of a surviving node. For a shutdown, it is the longest time between two acknowledgements from the signal
//! until the process exits.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;

use harness::cluster::TestCluster;
use harness::light_player::PlayStyle;
use harness::roaming_players::RoamingPlayers;
use harness::{Http, Server, eventually, guest};

const BATTLES: usize = 50;
const KILLS: usize = 40;
/// Number of callers per node, and the pause between a caller's commands.
const CALLERS: usize = 16;
const PAUSE: Duration = Duration::from_millis(10);
/// Time for the cluster to settle before each kill.
const SETTLE_TIME: Duration = Duration::from_millis(700);

/// Measurements collected from the callers.
#[derive(Default)]
struct CallerStats {
    /// Time of the latest kill, until a command sent after it succeeds.
    killed_at: Mutex<Option<Instant>>,
    gap: Mutex<Option<Duration>>,
    /// Time of the last success, and the longest interval between successes since the last reset.
    success_intervals: Mutex<(Option<Instant>, Duration)>,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

impl CallerStats {
    fn success(&self, sent: Instant) {
        self.succeeded.fetch_add(1, Ordering::Relaxed);
        {
            let (last, longest) = &mut *self.success_intervals.lock();
            let pause = last.map_or(Duration::ZERO, |last| last.elapsed());
            (*last, *longest) = (Some(Instant::now()), pause.max(*longest));
        }
        let mut waiting = self.killed_at.lock();
        if let Some(killed) = waiting.filter(|killed| sent > *killed) {
            *self.gap.lock() = Some(killed.elapsed());
            *waiting = None;
        }
    }
}

/// Renames guests through one node until that node is killed. Renames do not grow the state.
struct RenameLoad(Vec<tokio::task::JoinHandle<()>>);

impl RenameLoad {
    async fn start(node: &Server, observed: &Arc<CallerStats>) -> Self {
        let mut callers = Vec::new();
        for _ in 0..CALLERS {
            let rename = json!({"playerId": guest(node).await, "name": "Renamed"});
            let (address, observed) = (node.address(), observed.clone());
            callers.push(tokio::spawn(async move {
                loop {
                    let sent = Instant::now();
                    let path = "/api/v1/auth/update-player-name";
                    let request = Http::to(address, hyper::Method::PUT, path).json(&rename);
                    match request.exchange().await {
                        Ok(response) if response.status.is_success() => observed.success(sent),
                        _ => drop(observed.failed.fetch_add(1, Ordering::Relaxed)),
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }));
        }
        Self(callers)
    }
}

impl Drop for RenameLoad {
    fn drop(&mut self) {
        self.0.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

/// Selects the node to stop.
#[derive(Clone, Copy, PartialEq)]
enum Victim {
    Leader,
    Follower,
    /// The leader, stopped gracefully.
    Stopped,
}

#[tokio::main]
async fn main() {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let (battles, kills) = (number(BATTLES), number(KILLS));
    let mut cluster = TestCluster::start().await;
    let style = PlayStyle { think_ms: (1_500, 5_500), animate_one_in: 3, time_out_one_in: 0 };
    let roamers = RoamingPlayers::start(&cluster.nodes, battles, style).await;
    let observed = Arc::<CallerStats>::default();
    let mut loads = Vec::new();
    for node in &cluster.nodes {
        loads.push(RenameLoad::start(node, &observed).await);
    }
    println!("{battles} battles");
    println!("victim    kills  p50 ms  p90 ms  p99 ms  max ms  commands/s  failed on survivors");
    let victims =
        [(Victim::Leader, "leader"), (Victim::Follower, "follower"), (Victim::Stopped, "stopped")];
    let is_selected = |name: &str| std::env::args().any(|argument| argument == name);
    let all = !victims.iter().any(|(_, name)| is_selected(name));
    for (victim, name) in victims.into_iter().filter(|(_, name)| all || is_selected(name)) {
        let (mut gaps, mut failed) = (Vec::new(), 0);
        let (started_at, before) = (Instant::now(), observed.succeeded.load(Ordering::Relaxed));
        for _ in 0..kills {
            tokio::time::sleep(SETTLE_TIME).await;
            let leader = cluster.leader(0).await;
            let dying = if victim == Victim::Follower { (leader + 1) % 3 } else { leader };
            // The victim's own callers would only count refused connections.
            loads[dying].0.drain(..).for_each(|caller| caller.abort());
            roamers.addresses.set(dying, None);
            let failed_before = observed.failed.load(Ordering::Relaxed);
            if victim == Victim::Stopped {
                observed.success_intervals.lock().1 = Duration::ZERO;
                assert!(cluster.nodes[dying].terminate().await.success());
                gaps.push(observed.success_intervals.lock().1);
            } else {
                *observed.killed_at.lock() = Some(Instant::now());
                cluster.nodes[dying].kill9();
                let gap = || async { observed.gap.lock().take() };
                gaps.extend(eventually("a command after the kill", gap, Option::is_some).await);
            }
            failed += observed.failed.load(Ordering::Relaxed) - failed_before;
            cluster.nodes[dying].restart().await;
            roamers.addresses.set(dying, Some(cluster.nodes[dying].address()));
            loads[dying] = RenameLoad::start(&cluster.nodes[dying], &observed).await;
        }
        gaps.sort_unstable();
        let at =
            |quantile: f64| gaps[((gaps.len() - 1) as f64 * quantile).ceil() as usize].as_millis();
        let rate = (observed.succeeded.load(Ordering::Relaxed) - before) as f64
            / started_at.elapsed().as_secs_f64();
        println!(
            "{name:8}  {kills:5}  {:6}  {:6}  {:6}  {:6}  {rate:10.0}  {failed:19}",
            at(0.5),
            at(0.9),
            at(0.99),
            at(1.0),
        );
    }
    println!("battle endings, counted per player: {:?}", roamers.ledger.ends.lock());
    println!("rejections: {:?}", roamers.ledger.rejections.lock());
}
