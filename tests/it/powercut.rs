//! Simulated power cuts on real nodes: one, two or all at once. Acknowledged data must survive, and so must each node's
//! Raft vote.
//!
//! Before each cut, every node's metrics must show that it has written entries of 200 B, 24 KiB and 256 KiB. Set
//! `POWERCUT_CYCLES` for more cuts, and `SEED` to reproduce a run.

mod load;
mod queued;
mod teams;
mod votes;

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use self::load::{EntryCounts, Workload};
use self::queued::not_queued;
use self::teams::LongPack;
use self::votes::VoteTracker;
use crate::harness::cluster::TestCluster;
use crate::harness::guests::missing;
use crate::harness::process::Options;
use crate::harness::{Server, TestBattle, cpu_permit};

const CYCLES: usize = 3;

#[tokio::test]
async fn single_node_keeps_acknowledged_data_across_power_cuts() {
    let _permit = cpu_permit().await;
    let pack = LongPack::new();
    let mut node = [on_volatile_disk(Options::default(), &pack).start().await];
    let outcome = run_power_cuts(&mut node, |_, _| vec![0], restart_alone).await;
    outcome.assert_nothing_lost();
}

#[tokio::test]
async fn cluster_keeps_acknowledged_data_across_power_cuts() {
    let _permit = cpu_permit().await;
    let pack = LongPack::new();
    let mut cluster = TestCluster::start_with(|_, options| on_volatile_disk(options, &pack)).await;
    let outcome = run_power_cuts(&mut cluster.nodes, pick_victims, restart_three).await;
    outcome.assert_nothing_lost();
    assert!(outcome.new_votes > 0, "no node had voted just before a cut: {outcome:?}");
}

#[tokio::test]
async fn data_loss_is_detected_when_disks_ignore_fsync() {
    let _permit = cpu_permit().await;
    let pack = LongPack::new();
    let ignoring_fsync = |_, options| on_volatile_disk(options, &pack).env("POWERCUT_LIES", "1");
    let mut cluster = TestCluster::start_with(ignoring_fsync).await;
    let mut votes = VoteTracker::default();
    let load = Workload::start(&cluster.nodes, 0).await;
    votes.start_polling(&cluster.nodes);
    load.wait_for_all_sizes(&cluster.nodes).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    cut_power(&mut cluster.nodes, &[0, 1, 2], async {}).await;
    let acknowledged = load.stop(&cluster.nodes).await;
    assert!(!acknowledged.guests.is_empty() && !acknowledged.queued.is_empty());
    // The nodes have lost all state and form a new cluster.
    cluster.restart_dead().await;
    votes.check(&cluster.nodes, &[0, 1, 2]).await;
    assert_eq!(votes.violations.len(), 3, "every node lost its vote: {:?}", votes.violations);
    assert_eq!(
        missing(&cluster.nodes, &acknowledged.guests).await.len(),
        acknowledged.guests.len(),
        "all guests are lost"
    );
    let lost = not_queued(&cluster.nodes, &acknowledged.queued).await;
    assert_eq!(lost.len(), acknowledged.queued.len(), "all tickets are lost");
}

#[tokio::test]
async fn choice_survives_power_cut_of_all_nodes() {
    let mut cluster =
        TestCluster::start_with(|_, options: Options| options.on_power_loss_disk()).await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    let last = battle.attack_once(-1).await;
    battle.a.attack().await;
    cut_power(&mut cluster.nodes, &[0, 1, 2], async {}).await;
    cluster.restart_dead().await;
    battle.a.reconnect(&cluster.nodes[2]).await;
    battle.b.reconnect(&cluster.nodes[0]).await;
    battle.a.client.resume().await;
    battle.b.client.resume().await;
    battle.b.attack().await;
    let turn = battle.b.message_after(last, "TURN_END").await;
    assert_eq!(battle.a.message_after(last, "TURN_END").await.sequence, turn.sequence);
}

/// Configures a disk that loses unsynced writes and can be slowed down.
fn on_volatile_disk(options: Options, pack: &LongPack) -> Options {
    let packs = pack.dir().to_str().expect("the temporary path is valid UTF-8");
    let options = options.on_power_loss_disk().on_faulty_disk();
    // A long grace period keeps the tickets of a dead node's players while all guests are being checked.
    let options = options.env("DISCONNECT_GRACE_PERIOD_TTL", "600");
    options.env("PACKS_DIR", packs).env("LOG_FORMAT", "json")
}

#[derive(Debug, Default)]
struct PowerCutOutcome {
    /// Number of nodes that had just reported a new vote when the power was cut.
    new_votes: usize,
    guests: usize,
    queued: usize,
    rolled_back: usize,
    /// Number of entries written before the cuts, summed over all nodes.
    entries: EntryCounts,
    votes: usize,
    /// Number of terms that had several successive leaders.
    shared_terms: usize,
    lost: Vec<String>,
}

impl PowerCutOutcome {
    fn assert_nothing_lost(&self) {
        assert_eq!(self.lost, Vec::<String>::new());
        let totals = [self.rolled_back, self.guests, self.queued, self.votes];
        assert!(!totals.contains(&0), "the test must have had data to lose: {self:?}");
    }
}

/// Picks one, three and two random nodes in successive cycles.
fn pick_victims(cycle: usize, rng: &mut StdRng) -> Vec<usize> {
    let mut nodes = vec![0, 1, 2];
    nodes.shuffle(rng);
    nodes.truncate([1, 3, 2][cycle % 3]);
    nodes
}

async fn restart_alone(nodes: &mut [Server]) {
    nodes[0].restart().await;
}

async fn restart_three(nodes: &mut [Server]) {
    let dead = nodes.iter_mut().filter(|node| !node.is_running());
    futures::future::join_all(dead.map(Server::restart)).await;
}

/// Runs cycles of applying load, cutting the power of some nodes, restarting them and checking for lost data.
async fn run_power_cuts(
    nodes: &mut [Server],
    victims: impl Fn(usize, &mut StdRng) -> Vec<usize>,
    restart: impl AsyncFn(&mut [Server]),
) -> PowerCutOutcome {
    let from_env = |name: &str| std::env::var(name).ok()?.parse::<u64>().ok();
    let seed = from_env("SEED").unwrap_or_else(|| rand::rng().random());
    let cycles = from_env("POWERCUT_CYCLES").map_or(CYCLES, |cycles| cycles as usize);
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let (mut outcome, mut votes, mut guests) =
        (PowerCutOutcome::default(), VoteTracker::default(), Vec::new());
    for cycle in 0..cycles {
        let load = Workload::start(nodes, rng.random_range(0..nodes.len())).await;
        votes.start_polling(nodes);
        let written = load.wait_for_all_sizes(nodes).await;
        tokio::time::sleep(Duration::from_millis(rng.random_range(20..400))).await;
        let mut victims = victims(cycle, &mut rng);
        if victims.len() == 1 || cycle.is_multiple_of(2) {
            outcome.rolled_back += cut_power(nodes, &victims, async {}).await;
        } else {
            // Cut the leader first, and the others just after they have voted for a new one.
            let (leader, count) = (votes.leader(), victims.len());
            victims.retain(|victim| *victim != leader);
            victims.insert(0, leader);
            victims.truncate(count);
            let delay = Duration::from_millis(rng.random_range(0..30));
            let elected = async { outcome.new_votes += votes.wait_for_newer_vote(delay).await };
            outcome.rolled_back += cut_power(nodes, &victims, elected).await;
        }
        let acknowledged = load.stop(nodes).await;
        restart(nodes).await;
        votes.check(nodes, &victims).await;
        outcome.lost = not_queued(nodes, &acknowledged.queued).await;
        outcome.lost.extend(missing(nodes, &acknowledged.guests).await);
        outcome.lost.extend(std::mem::take(&mut votes.violations));
        outcome.entries = [0, 1, 2].map(|index| outcome.entries[index] + written[index]);
        outcome.queued += acknowledged.queued.len();
        guests.extend(acknowledged.guests);
        if !outcome.lost.is_empty() {
            break;
        }
    }
    (outcome.guests, outcome.votes) = (guests.len(), votes.recovered);
    outcome.shared_terms = votes.shared_terms();
    outcome.lost.extend(missing(nodes, &guests).await);
    println!("{cycles} cycles: {outcome:?}");
    outcome
}

/// Cuts the power of the first victim, awaits `pause`, and cuts the power of the others. Returns the amount of unsynced
/// work that was rolled back.
async fn cut_power(
    nodes: &mut [Server],
    victims: &[usize],
    pause: impl Future<Output = ()>,
) -> usize {
    let (first, others) = victims.split_first().expect("there is at least one victim");
    nodes[*first].kill9();
    pause.await;
    others.iter().for_each(|victim| nodes[*victim].kill9());
    victims.iter().map(|victim| nodes[*victim].roll_back_disk()).sum()
}
