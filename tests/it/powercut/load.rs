//! The workload that runs when the power is cut. Guests are created one by one, and players queue with large teams
//! singly, in pairs and in crowds, so that entries of all sizes are written.
//!
//! Simultaneous requests are batched into one entry while earlier entries are in flight, which slow disks guarantee. Two
//! teams make an entry of 26 KiB, and a crowd fills one of 256 KiB. The Raft log's entry size histogram confirms that
//! they were written.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::teams::team;
use crate::harness::disk::DiskCondition;
use crate::harness::guests::GuestCreators;
use crate::harness::{Http, Server, TestPlayer, eventually};
use crate::metrics::scrape;

/// Number of guest-creating tasks per node.
const GUEST_TASKS: usize = 6;
/// Number of players who queue at once. An entry holds 19 teams, and some requests are still in transit when it is
/// batched.
const CROWD: usize = 34;
/// Number of groups per node that queue just before the power cut. The players of a group queue one by one.
const LATE_GROUPS: usize = 4;
/// Number of players in such a group.
const LATE_GROUP_SIZE: usize = 4;
/// Duration of each fsync during the workload.
const FSYNC_MS: u32 = 60;
/// Durations for which all disks stall while the crowd queues, in successive attempts to fill an entry. A busy host
/// validates only about ten teams a second. The longest is below the timeout of a proposal.
const STALLS_MS: [u32; 12] = [400, 800, 1600, 2400, 3200, 4000, 4000, 4000, 4000, 4000, 4000, 4000];

/// Entry counts by size class: 200 B, 24 KiB and 256 KiB.
pub(super) type EntryCounts = [u64; 3];
/// Bounds of the size classes in bytes: exclusive lower, inclusive upper.
const SIZE_CLASSES: [(f64, f64); 3] =
    [(0.0, 256.0), (24.0 * 1024.0, 32.0 * 1024.0), (240.0 * 1024.0, 256.0 * 1024.0)];

/// Returns the number of entries of each size class that a node has persisted.
async fn sizes(node: &Server) -> EntryCounts {
    let page = scrape(node).await;
    let upto = |bound: f64| {
        let buckets = page.matching("serverv2_log_entry_size_bytes_bucket", &[]);
        let has_bound = |le: &str| le.parse::<f64>().is_ok_and(|le| le == bound);
        let mut buckets = buckets.filter(|bucket| bucket.label("le").is_some_and(has_bound));
        buckets.next().map_or(0, |bucket| bucket.value as u64)
    };
    SIZE_CLASSES.map(|(above, most)| upto(most) - upto(above))
}

/// The operations that were acknowledged.
pub(super) struct Acknowledged {
    pub(super) guests: Vec<String>,
    /// Players whose `joinMatchmaking` was acked. They are still connected if their node is alive.
    pub(super) queued: Vec<TestPlayer>,
}

/// A player who joins the queue.
struct Joiner {
    player: TestPlayer,
    is_queued: bool,
}

impl Joiner {
    async fn new(node: &Server) -> Self {
        let mut player = TestPlayer::new(node, 0).await;
        player.team = team(&player.id);
        Self { player, is_queued: false }
    }

    /// Joins the queue, possibly again. Returns `false` if the connection is closed.
    async fn join(&mut self) -> bool {
        let team = std::slice::from_ref(&self.player.team);
        let ack = self.player.client.request_or_close("joinMatchmaking", team).await;
        self.is_queued |=
            ack.as_ref().is_some_and(|ack| ack["data"] == json!({"status": "QUEUED"}));
        ack.is_some()
    }
}

async fn joiners(node: &Server, count: usize) -> Vec<Joiner> {
    join_all((0..count).map(|_| Joiner::new(node))).await
}

fn set_fsync(nodes: &[Server], ms: u32) {
    nodes.iter().for_each(|node| node.disk().set_condition(DiskCondition::Slow(ms)));
}

/// Lets the crowd queue while no entry can be committed, until its node has written a full entry.
async fn fill_entry(nodes: &[Server], crowded: usize, crowd: &mut [Joiner]) {
    let full_entries = async || sizes(&nodes[crowded]).await[2];
    let before = full_entries().await;
    for ms in STALLS_MS {
        set_fsync(nodes, ms);
        let stall = async {
            tokio::time::sleep(Duration::from_millis(u64::from(ms) / 2)).await;
            // A sync that has begun still takes the whole time.
            set_fsync(nodes, FSYNC_MS);
        };
        tokio::join!(stall, join_all(crowd.iter_mut().map(Joiner::join)));
        if full_entries().await > before {
            return;
        }
    }
}

/// The running workload.
pub(super) struct Workload {
    guest_creators: GuestCreators,
    joining: JoinSet<Vec<Joiner>>,
    /// Signals the late groups to start.
    late: watch::Sender<bool>,
    stop: Arc<AtomicBool>,
    before: Vec<EntryCounts>,
}

impl Workload {
    /// Starts the workload. The crowd connects to the node with index `crowded`.
    pub(super) async fn start(nodes: &[Server], crowded: usize) -> Self {
        for node in nodes {
            // A node that has just restarted may briefly have no leader.
            let create_guest = || Http::post(node, "/api/v1/auth/create-guest").send();
            eventually("new guest", create_guest, |response| response.status == 200).await;
        }
        let (late, stop) = (watch::Sender::new(false), Arc::<AtomicBool>::default());
        let mut joining = JoinSet::new();
        let mut crowd = joiners(&nodes[crowded], CROWD).await;
        let pair = joiners(&nodes[crowded], 2).await;
        let late_groups = nodes.iter().flat_map(|node| [node; LATE_GROUPS]);
        let late_groups = join_all(late_groups.map(|node| joiners(node, LATE_GROUP_SIZE))).await;
        let before = join_all(nodes.iter().map(sizes)).await;
        let guest_creators = GuestCreators::start(nodes, GUEST_TASKS);
        fill_entry(nodes, crowded, &mut crowd).await;
        joining.spawn(join_together([crowd, pair], stop.clone()));
        for group in late_groups {
            joining.spawn(join_one_by_one(group, late.subscribe(), stop.clone()));
        }
        Self { guest_creators, joining, late, stop, before }
    }

    /// Waits until every node has written entries of every size, then starts the late groups.
    pub(super) async fn wait_for_all_sizes(&self, nodes: &[Server]) -> EntryCounts {
        let new = || async {
            let now = join_all(nodes.iter().map(sizes)).await;
            let grown = now.iter().zip(&self.before);
            grown
                .map(|(now, before)| [0, 1, 2].map(|index| now[index] - before[index]))
                .collect::<Vec<_>>()
        };
        let has_all_sizes = |new: &Vec<EntryCounts>| new.iter().flatten().all(|count| *count > 0);
        let written = eventually("entries of all sizes on all nodes", new, has_all_sizes).await;
        self.late.send_replace(true);
        [0, 1, 2].map(|index| written.iter().map(|sizes| sizes[index]).sum())
    }

    /// Stops the workload, restores normal disk speed and returns what was acknowledged.
    pub(super) async fn stop(self, nodes: &[Server]) -> Acknowledged {
        nodes.iter().for_each(|node| node.disk().set_condition(DiskCondition::Healthy));
        self.stop.store(true, Ordering::Relaxed);
        self.late.send_replace(true);
        let guests = self.guest_creators.stop().await;
        let joiners = self.joining.join_all().await.into_iter().flatten();
        let queued = joiners.filter(|joiner| joiner.is_queued).map(|joiner| joiner.player);
        Acknowledged { guests, queued: queued.collect() }
    }
}

/// Repeatedly queues all players of each group at once.
async fn join_together(mut groups: [Vec<Joiner>; 2], stop: Arc<AtomicBool>) -> Vec<Joiner> {
    let mut connected = true;
    while connected && !stop.load(Ordering::Relaxed) {
        for group in &mut groups {
            connected &= join_all(group.iter_mut().map(Joiner::join)).await.contains(&true);
        }
    }
    groups.into_iter().flatten().collect()
}

async fn join_one_by_one(
    mut joiners: Vec<Joiner>,
    mut late: watch::Receiver<bool>,
    stop: Arc<AtomicBool>,
) -> Vec<Joiner> {
    // The sender is only dropped if the test has already failed.
    let _ = late.wait_for(|late| *late).await;
    for joiner in &mut joiners {
        if stop.load(Ordering::Relaxed) || !joiner.join().await {
            break;
        }
    }
    joiners
}
