//! One simulation run: nodes, clients and faults, on one thread and determined by one seed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serverv2_generator::{Generator, Random, builtin_pack, engine};
use serverv2_machine::{NodeId, WallTime};
use serverv2_raft_simulated::simulation::{self, Crash, Disk};
use serverv2_raft_simulated::{ClusterSecret, NodeConfig};
use turmoil::Sim;

use crate::Defect;
use crate::chaos::{self, FaultEvent, HEALED_MS};
use crate::clients::SimClient;
use crate::logs;
use crate::net::{self, Partitions};
use crate::node::{SimNode, converge};
use crate::shared::Shared;
use crate::trace::{self, Verbosity, note_major};

const CLIENTS: RangeInclusive<u64> = 4..=8;
/// Probability that a run has five nodes instead of three.
const FIVE_NODES_PROBABILITY: f64 = 0.2;
/// One in so many seeds ends with a failed transfer of the leadership.
const FAILED_TRANSFER_SEEDS: u64 = 3;
/// Time allowed for the nodes to converge after all faults are healed, in milliseconds.
const CONVERGENCE_TIMEOUT_MS: u64 = 30_000;
/// Delay between a vote and the armed power cut, in milliseconds. Long enough for a node to send the unsynced vote to
/// its peers.
const POWER_CUT_DELAY_MS: u64 = 40;
/// Start of simulated time, in Unix milliseconds.
const EPOCH_MS: u64 = 1_700_000_000_000;
/// Range for the maximum sync duration of a healthy disk, in milliseconds. Chosen once per run.
const SYNC_MS: Range<u64> = 2..30;
/// Range for the initial maximum message latency, in milliseconds.
const LATENCY_MS: Range<u64> = 2..12;
/// Maximum message latency after all faults are healed.
const HEALED_LATENCY: Duration = Duration::from_millis(5);
/// Ranges for the number of entries between snapshots, and for the number kept behind a snapshot.
const SNAPSHOT_ENTRIES: Range<u64> = 20..300;
const KEEP_ENTRIES: Range<u64> = 10..200;
/// Maximum number of writes in flight in one direction of a connection.
const TCP_WRITES_MAX: usize = 1 << 16;
/// Upper bound on simulated time, which no run reaches.
const RUN_MAX: Duration = Duration::from_secs(3_600);
const GRACE_MS: u64 = 1_000;
const NODE_GONE_AFTER_MS: u64 = 1_000;
const PROPOSE_DEADLINE: Duration = Duration::from_secs(2);

/// Configuration of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunConfig {
    pub(crate) seed: u64,
    pub(crate) planted: Option<Defect>,
    pub(crate) verbosity: Verbosity,
}

/// Result of a run.
pub(crate) struct RunReport {
    pub(crate) digest: u64,
    pub(crate) lines: u64,
    /// Summary of the run's statistics.
    pub(crate) summary: String,
    /// The names of the commands that were accepted.
    pub(crate) accepted: Vec<&'static str>,
    pub(crate) violation: Option<String>,
}

/// State of the simulated environment outside the nodes.
struct World<'a> {
    sim: Sim<'a>,
    nodes: u64,
    disks: BTreeMap<u64, Disk>,
    shared: Shared,
    partitions: Partitions,
    down: BTreeMap<u64, Crash>,
    /// Hosts that lose power when their node votes.
    armed: BTreeMap<u64, ArmedPowerCut>,
    /// Number of active partitions per directed link, and of active holds per pair of nodes.
    partition_counts: BTreeMap<(u64, u64), u32>,
    hold_counts: BTreeMap<(u64, u64), u32>,
    /// The pairs of nodes whose messages turmoil is currently holding back.
    held_links: BTreeSet<(u64, u64)>,
    /// Sync duration of a healthy disk.
    sync_ms: Range<u64>,
    counts: FaultCounts,
}

/// A power cut that is armed to trigger on a vote.
struct ArmedPowerCut {
    down_ms: u64,
    /// Time at which the unsynced vote was first seen, in milliseconds.
    voted_at: Option<u64>,
}

#[derive(Default)]
struct FaultCounts {
    kills: u32,
    power_cuts: u32,
    lost_writes: usize,
    partitions: u32,
}

static PANICS: AtomicUsize = AtomicUsize::new(0);

/// Runs one seed to completion.
pub(crate) fn run(run: RunConfig) -> RunReport {
    trace::set_verbosity(run.verbosity);
    if run.verbosity == Verbosity::Everything {
        logs::show();
    }
    std::panic::set_hook(Box::new(|panic| {
        PANICS.fetch_add(1, Ordering::Relaxed);
        eprintln!("{panic}");
    }));
    if let Some(defect) = run.planted.and_then(Defect::disk_defect) {
        simulation::plant(defect);
    }
    simulation::set_wall(|| {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default();
        WallTime(EPOCH_MS + u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
    });
    let mut rng = StdRng::seed_from_u64(run.seed);
    let nodes = if rng.random_bool(FIVE_NODES_PROBABILITY) { 5 } else { 3 };
    let shared = Shared::new(run.planted == Some(Defect::RepeatedAsNew));
    let observer = shared.clone();
    simulation::observe(move |seen| observer.checker(|checker| checker.applied(seen)));
    let mut world = World::new(run.seed, nodes, shared, &mut rng);
    let clients = rng.random_range(CLIENTS);
    note_major!("seed {}: {nodes} nodes, {clients} clients", run.seed);
    world.spawn_clients(run.seed, clients);
    let plan = chaos::plan(&mut rng, nodes);
    world.run_schedule(&plan);
    world.report()
}

impl World<'_> {
    fn new(seed: u64, nodes: u64, shared: Shared, rng: &mut StdRng) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(SystemTime::UNIX_EPOCH + Duration::from_millis(EPOCH_MS))
            .simulation_duration(RUN_MAX)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(rng.random_range(LATENCY_MS)))
            .tcp_capacity(TCP_WRITES_MAX)
            .enable_random_order()
            .build();
        let snapshot_entries = rng.random_range(SNAPSHOT_ENTRIES);
        let keep_entries = rng.random_range(KEEP_ENTRIES);
        let sync_ms = 1..rng.random_range(SYNC_MS);
        let partitions = Partitions::default();
        // The node that activates the first pack raises the feature level. Without one, the clients do.
        let has_pack = seed.is_multiple_of(2) && !Generator::new(seed).is_replayed();
        let mut disks = BTreeMap::new();
        for node in 1..=nodes {
            let disk = Disk::new(rng.random());
            disk.set_sync_ms(sync_ms.clone());
            disks.insert(node, disk.clone());
            let peers = (1..=nodes).map(|peer| (NodeId(peer), net::address(peer))).collect();
            let config = NodeConfig {
                peers,
                packs: Vec::from_iter(has_pack.then(builtin_pack)),
                engines: vec![engine()],
                cluster_secret: ClusterSecret("a secret of the simulation".into()),
                snapshot_entries,
                keep_entries,
                grace_ms: GRACE_MS,
                propose_deadline: PROPOSE_DEADLINE,
                node_gone_after_ms: NODE_GONE_AFTER_MS,
                ..NodeConfig::new(NodeId(node), "nowhere".into())
            };
            let node =
                SimNode { config, disk, partitions: partitions.clone(), shared: shared.clone() };
            let node = Rc::new(node);
            sim.host(net::name(node.config.node.0), move || node.clone().run());
        }
        let (down, partition_counts, hold_counts) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let (armed, held_links, counts) =
            (BTreeMap::new(), BTreeSet::new(), FaultCounts::default());
        Self {
            sim,
            nodes,
            disks,
            shared,
            partitions,
            down,
            armed,
            partition_counts,
            hold_counts,
            held_links,
            sync_ms,
            counts,
        }
    }

    /// Starts the clients and the task that waits for convergence.
    fn spawn_clients(&mut self, seed: u64, clients: u64) {
        let (shared, nodes) = (self.shared.clone(), self.nodes);
        let firewall = seed.is_multiple_of(FAILED_TRANSFER_SEEDS).then(|| self.partitions.clone());
        self.sim.client("clients", async move {
            let (generator, seeds) = (Rc::new(Generator::new(seed)), Random::new(seed));
            for number in 1..=clients {
                let (generator, shared, random) =
                    (generator.clone(), shared.clone(), Random::new(seeds.number()));
                tokio::task::spawn_local(
                    SimClient { number, nodes, generator, random, shared }.run(),
                );
            }
            converge(&shared, nodes, firewall).await;
            Ok(())
        });
    }

    /// Steps the simulation and applies the fault schedule until the run ends.
    fn run_schedule(&mut self, plan: &[(u64, FaultEvent)]) {
        let mut plan = plan.iter().peekable();
        let mut restarts: BTreeMap<u64, u64> = BTreeMap::new();
        let mut is_healed = false;
        loop {
            let now = u64::try_from(self.sim.elapsed().as_millis()).unwrap_or(u64::MAX);
            trace::set_now(now.into());
            while let Some((_, event)) = plan.next_if(|(at, _)| *at <= now) {
                self.apply_fault(*event);
            }
            restarts.extend(self.trigger_armed_power_cuts(now));
            restarts.retain(|node, due| {
                let is_due = *due <= now;
                if is_due && self.down.contains_key(node) {
                    self.apply_fault(FaultEvent::Start(*node));
                }
                !is_due
            });
            if now >= HEALED_MS && !is_healed {
                is_healed = true;
                self.heal();
            }
            let over = self.shared.has_converged()
                || self.shared.checker(|checker| checker.violation().is_some());
            if over {
                return;
            }
            if PANICS.load(Ordering::Relaxed) > 0 {
                return self
                    .shared
                    .checker(|checker| checker.report_violation("a task panicked".into()));
            }
            if now > HEALED_MS + CONVERGENCE_TIMEOUT_MS {
                let message = "the nodes did not converge after all faults were healed";
                return self.shared.checker(|checker| checker.report_violation(message.into()));
            }
            if let Err(error) = self.sim.step() {
                return self.shared.checker(|checker| {
                    checker.report_violation(format!("a node stopped: {error}"));
                });
            }
        }
    }

    fn apply_fault(&mut self, event: FaultEvent) {
        let count = |counts: &mut BTreeMap<_, u32>, link, increment: bool| {
            let count = counts.entry(link).or_default();
            *count = if increment { *count + 1 } else { count.saturating_sub(1) };
        };
        let ordered = |a: u64, b: u64| (a.min(b), a.max(b));
        match event {
            FaultEvent::Crash(node, crash) if !self.down.contains_key(&node) => {
                self.crash(node, crash);
            }
            FaultEvent::Start(node) if self.down.contains_key(&node) => self.start(node),
            FaultEvent::Crash(..) | FaultEvent::Start(_) => return,
            FaultEvent::Arm { node, down_ms } => {
                self.armed.insert(node, ArmedPowerCut { down_ms, voted_at: None });
            }
            FaultEvent::Disarm(node) => drop(self.armed.remove(&node)),
            FaultEvent::Partition { from, to } => {
                self.counts.partitions += 1;
                count(&mut self.partition_counts, (from, to), true);
            }
            FaultEvent::Heal { from, to } => count(&mut self.partition_counts, (from, to), false),
            FaultEvent::Hold(a, b) => count(&mut self.hold_counts, ordered(a, b), true),
            FaultEvent::Release(a, b) => count(&mut self.hold_counts, ordered(a, b), false),
            FaultEvent::SlowDisk(node, ms) => self.disks[&node].set_sync_ms(ms / 2..ms + 1),
            FaultEvent::NormalDisk(node) => self.disks[&node].set_sync_ms(self.sync_ms.clone()),
            FaultEvent::Latency(ms) => {
                self.sim.set_max_message_latency(Duration::from_millis(ms));
            }
        }
        note_major!("{event}");
        self.update_links();
    }

    /// Triggers the armed power cuts of nodes that have voted. Returns those nodes with their restart times.
    fn trigger_armed_power_cuts(&mut self, now: u64) -> Vec<(u64, u64)> {
        let (disks, mut triggered) = (&self.disks, Vec::new());
        self.armed.retain(|node, armed| {
            if !disks[node].has_unsynced_vote() {
                armed.voted_at = None;
                return true;
            }
            let voted_at = *armed.voted_at.get_or_insert(now);
            if now < voted_at + POWER_CUT_DELAY_MS {
                return true;
            }
            triggered.push((*node, now + armed.down_ms));
            false
        });
        for (node, _) in &triggered {
            self.apply_fault(FaultEvent::Crash(*node, Crash::PowerCut));
        }
        triggered
    }

    /// Crashes a node. The kernel closes a killed process's sockets, whereas a host without power sends nothing.
    fn crash(&mut self, node: u64, crash: Crash) {
        self.down.insert(node, crash);
        self.update_links();
        self.shared.unregister(node);
        self.sim.crash(net::name(node));
        let disk = &self.disks[&node];
        let lost = disk.crash(crash);
        self.shared.checker(|checker| checker.check_stored_vote(NodeId(node), disk.vote()));
        match crash {
            Crash::Kill => self.counts.kills += 1,
            Crash::PowerCut => self.counts.power_cuts += 1,
        }
        self.counts.lost_writes += lost;
        note_major!("n{node} is down; {lost} writes were lost");
    }

    fn start(&mut self, node: u64) {
        self.down.remove(&node);
        self.update_links();
        self.sim.bounce(net::name(node));
    }

    fn heal(&mut self) {
        note_major!("all faults are healed");
        self.partition_counts.clear();
        self.hold_counts.clear();
        self.armed.clear();
        for node in 1..=self.nodes {
            self.disks[&node].set_sync_ms(self.sync_ms.clone());
            if self.down.contains_key(&node) {
                self.start(node);
            }
        }
        self.sim.set_max_message_latency(HEALED_LATENCY);
        self.update_links();
        self.shared.end();
    }

    /// Updates the simulated network to match the current partitions, holds and power cuts.
    fn update_links(&mut self) {
        let without_power = |node: u64| self.down.get(&node) == Some(&Crash::PowerCut);
        let mut partitions = BTreeSet::new();
        for a in 1..=self.nodes {
            for b in a + 1..=self.nodes {
                let (one, other) = (net::name(a), net::name(b));
                if self.hold_counts.get(&(a, b)).is_some_and(|count| *count > 0) {
                    if self.held_links.insert((a, b)) {
                        self.sim.hold(one, other);
                    }
                    partitions.extend([(a, b), (b, a)]);
                    continue;
                }
                if self.held_links.remove(&(a, b)) {
                    self.sim.release(one, other);
                }
                for (from, to) in [(a, b), (b, a)] {
                    let is_partitioned =
                        self.partition_counts.get(&(from, to)).is_some_and(|count| *count > 0);
                    if is_partitioned || without_power(from) || without_power(to) {
                        partitions.insert((from, to));
                        self.sim.partition_oneway(net::name(from), net::name(to));
                    } else {
                        self.sim.repair_oneway(net::name(from), net::name(to));
                    }
                }
            }
        }
        self.partitions.set(partitions);
    }

    fn report(self) -> RunReport {
        let (digest, lines) = trace::digest();
        let [entries, acknowledged, inputs, rooms, unloaded] =
            self.shared.checker(|checker| checker.counts());
        let FaultCounts { kills, power_cuts, lost_writes, partitions } = self.counts;
        let summary = format!(
            "{} nodes, {entries} entries, {acknowledged} replies, {rooms} rooms, {unloaded} unloads, {inputs} selections; {kills} \
             kills, {power_cuts} power cuts, {lost_writes} lost writes, {partitions} partitions; {} ms",
            self.nodes,
            trace::now_ms(),
        );
        let violation = self.shared.checker(|checker| checker.violation().map(str::to_owned));
        let accepted = self.shared.checker(|checker| checker.accepted.iter().copied().collect());
        RunReport { digest, lines, summary, accepted, violation }
    }
}
