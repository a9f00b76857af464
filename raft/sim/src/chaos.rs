//! The fault schedule of a run, generated from its seed before the run starts.

use std::fmt;
use std::ops::Range;

use rand::RngExt;
use rand::rngs::StdRng;
use serverv2_raft_simulated::simulation::Crash;

/// Initial period without faults, so that the cluster can form, in milliseconds.
pub(crate) const WARM_UP_MS: u64 = 1_500;
/// Time after which no faults occur, in milliseconds.
pub(crate) const HEALED_MS: u64 = 11_000;

/// Interval between faults, in milliseconds. Faults often last longer, so they overlap.
const FAULT_INTERVAL_MS: Range<u64> = 100..1_400;
const PARTITION_MS: Range<u64> = 100..2_500;
const HELD_MS: Range<u64> = 50..1_200;
const DOWN_MS: Range<u64> = 50..2_500;
const SLOW_MS: Range<u64> = 500..3_000;
/// Sync duration of a slow disk, in milliseconds.
const SLOW_SYNC_MS: Range<u64> = 30..250;
/// How long a power cut stays armed to trigger on a node's vote, and the node's sync duration meanwhile, in
/// milliseconds.
const ARMED_MS: Range<u64> = 1_000..4_000;
const ARMED_SYNC_MS: u64 = 250;
/// Maximum one-way message latency, in milliseconds.
const LATENCY_MS: Range<u64> = 1..60;

/// An event that injects or heals a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultEvent {
    Crash(u64, Crash),
    Start(u64),
    /// On the node's next vote, its host loses power before the vote is synced and stays down for `down_ms`.
    Arm {
        node: u64,
        down_ms: u64,
    },
    Disarm(u64),
    Partition {
        from: u64,
        to: u64,
    },
    Heal {
        from: u64,
        to: u64,
    },
    /// Holds back all messages between two nodes, until the matching `Release`.
    Hold(u64, u64),
    Release(u64, u64),
    /// Sets a node's maximum sync duration, in milliseconds.
    SlowDisk(u64, u64),
    NormalDisk(u64),
    Latency(u64),
}

impl fmt::Display for FaultEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(node, Crash::Kill) => write!(f, "kill n{node}"),
            Self::Crash(node, Crash::PowerCut) => write!(f, "power off n{node}"),
            Self::Start(node) => write!(f, "start n{node}"),
            Self::Arm { node, .. } => write!(f, "arm a power cut on the next vote of n{node}"),
            Self::Disarm(node) => write!(f, "disarm the power cut of n{node}"),
            Self::Partition { from, to } => write!(f, "partition n{from} → n{to}"),
            Self::Heal { from, to } => write!(f, "heal n{from} → n{to}"),
            Self::Hold(a, b) => write!(f, "hold n{a} – n{b}"),
            Self::Release(a, b) => write!(f, "release n{a} – n{b}"),
            Self::SlowDisk(node, ms) => write!(f, "n{node} syncs in up to {ms} ms"),
            Self::NormalDisk(node) => write!(f, "n{node} syncs at normal speed"),
            Self::Latency(ms) => write!(f, "messages take up to {ms} ms"),
        }
    }
}

/// Returns all fault events of a run with their times in milliseconds, in time order.
pub(crate) fn plan(rng: &mut StdRng, nodes: u64) -> Vec<(u64, FaultEvent)> {
    let mut plan = Vec::new();
    let mut at = WARM_UP_MS;
    while at < HEALED_MS {
        plan_fault(rng, nodes, at, &mut plan);
        at += rng.random_range(FAULT_INTERVAL_MS);
    }
    plan.retain(|(at, _)| *at < HEALED_MS);
    plan.sort_by_key(|(at, _)| *at);
    plan
}

fn plan_fault(rng: &mut StdRng, nodes: u64, at: u64, plan: &mut Vec<(u64, FaultEvent)>) {
    let target = rng.random_range(1..=nodes);
    let other = (target + rng.random_range(0..nodes - 1)) % nodes + 1;
    let others = (1..=nodes).filter(|node| *node != target);
    let mut down = |node: u64, crash: Crash, rng: &mut StdRng| {
        plan.push((at, FaultEvent::Crash(node, crash)));
        plan.push((at + rng.random_range(DOWN_MS), FaultEvent::Start(node)));
    };
    match rng.random_range(0..22) {
        0..3 => down(target, Crash::Kill, rng),
        3..6 => down(target, Crash::PowerCut, rng),
        6 => [target, other].into_iter().for_each(|node| down(node, Crash::PowerCut, rng)),
        7 => (1..=nodes).for_each(|node| down(node, Crash::Kill, rng)),
        8 | 9 => (1..=nodes).for_each(|node| down(node, Crash::PowerCut, rng)),
        kind @ 10..16 => {
            let links: Vec<(u64, u64)> = match kind {
                10 => vec![(target, other)],
                11 => vec![(target, other), (other, target)],
                12 => others.map(|other| (target, other)).collect(),
                13 => others.map(|other| (other, target)).collect(),
                _ => others.flat_map(|other| [(target, other), (other, target)]).collect(),
            };
            let until = at + rng.random_range(PARTITION_MS);
            for (from, to) in links {
                plan.push((at, FaultEvent::Partition { from, to }));
                plan.push((until, FaultEvent::Heal { from, to }));
            }
        }
        16 | 17 => {
            plan.push((at, FaultEvent::Hold(target, other)));
            plan.push((at + rng.random_range(HELD_MS), FaultEvent::Release(target, other)));
        }
        18 => {
            plan.push((at, FaultEvent::SlowDisk(target, rng.random_range(SLOW_SYNC_MS))));
            plan.push((at + rng.random_range(SLOW_MS), FaultEvent::NormalDisk(target)));
        }
        19 | 20 => {
            let until = at + rng.random_range(ARMED_MS);
            plan.push((at, FaultEvent::SlowDisk(target, ARMED_SYNC_MS)));
            plan.push((at, FaultEvent::Arm { node: target, down_ms: rng.random_range(DOWN_MS) }));
            plan.push((until, FaultEvent::Disarm(target)));
            plan.push((until, FaultEvent::NormalDisk(target)));
        }
        _ => plan.push((at, FaultEvent::Latency(rng.random_range(LATENCY_MS)))),
    }
}
