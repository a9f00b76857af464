//! The fault schedule, which is derived from the seed alone before anything is started.
//!
//! A seed reproduces the plan but not thread timing: two runs with one seed get the same faults at the same times, and
//! may still behave differently.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::{Kind, Lane};

/// Fault-free period at the start of a run.
pub(crate) const WARM_UP: Duration = Duration::from_secs(5);
/// Range of a fault's duration, unless its kind has a fixed one.
const DURATION_MS: Range<u64> = 1_500..4_000;
/// Range of the pause between two faults in one lane.
const PAUSE_MS: Range<u64> = 2_000..4_000;
/// Range of the pause between Redis faults, which overlap with the others.
const REDIS_PAUSE_MS: Range<u64> = 6_000..12_000;
/// Extra time allowed for each fault, for example for a restart.
const ALLOWANCE: Duration = Duration::from_secs(2);

/// Determines which lanes form a group. At most one fault per group is active at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultOverlap {
    /// One node or network fault at a time, with Redis faults in parallel.
    Sequential,
    /// Each lane runs independently, so all three can have a fault at once.
    Concurrent,
}

impl FaultOverlap {
    /// Returns the groups, each with its own RNG stream so that they do not affect each other's plans.
    fn groups(self) -> &'static [(u64, &'static [Lane])] {
        match self {
            Self::Sequential => &[(0, &[Lane::Nodes, Lane::Network]), (1, &[Lane::Redis])],
            Self::Concurrent => &[(0, &[Lane::Nodes]), (1, &[Lane::Redis]), (2, &[Lane::Network])],
        }
    }
}

/// A scheduled fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedFault {
    /// Earliest start time. The fault starts later if the previous one in its group overruns.
    pub(crate) at: Duration,
    pub(crate) kind: Kind,
    pub(crate) duration: Duration,
    /// Seed for choosing the fault's targets.
    pub(crate) salt: u64,
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (at, duration) = (self.at.as_secs_f64(), self.duration.as_secs_f64());
        write!(
            f,
            "{at:6.1} s  {:<20} for {duration:.1} s: {}",
            self.kind.name(),
            self.kind.description()
        )
    }
}

/// All scheduled faults, in time order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FaultPlan {
    pub(crate) seed: u64,
    pub(crate) steps: Vec<PlannedFault>,
    overlap: FaultOverlap,
}

impl FaultPlan {
    /// Plans faults of the given kinds for a run of the given length. Every kind occurs once before any is repeated.
    pub(crate) fn generate(
        seed: u64,
        length: Duration,
        kinds: &[Kind],
        overlap: FaultOverlap,
    ) -> Self {
        let mut steps = Vec::new();
        for (stream, lanes) in overlap.groups() {
            let group_kinds: Vec<Kind> =
                kinds.iter().copied().filter(|kind| lanes.contains(&kind.lane())).collect();
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(*stream);
            let pauses = if lanes.contains(&Lane::Redis) { REDIS_PAUSE_MS } else { PAUSE_MS };
            steps.extend(plan_group(&group_kinds, pauses, length, &mut rng));
        }
        steps.sort_by_key(|step| step.at);
        Self { seed, steps, overlap }
    }

    /// Leaves out every third fault of the nodes and of the network, at different times. Two faults at once mostly cost the
    /// majority, which stops all clocks, so each kind must also occur alone.
    pub(crate) fn thin_out(&mut self) {
        for (lane, left_out) in [(Lane::Network, 0), (Lane::Nodes, 2)] {
            let mut places = (0..3).cycle();
            self.steps.retain(|step| step.kind.lane() != lane || places.next() != Some(left_out));
        }
    }

    /// Returns each group's sequence of steps, with their numbers in the plan.
    pub(crate) fn sequences(&self) -> impl Iterator<Item = Vec<(u32, PlannedFault)>> {
        self.overlap.groups().iter().map(|(_, lanes)| {
            let numbered = (1..).zip(self.steps.iter().cloned());
            numbered.filter(|(_, step)| lanes.contains(&step.kind.lane())).collect()
        })
    }
}

fn plan_group(
    kinds: &[Kind],
    pauses: Range<u64>,
    length: Duration,
    rng: &mut ChaCha8Rng,
) -> Vec<PlannedFault> {
    let (mut steps, mut remaining_kinds, mut at) = (Vec::new(), Vec::new(), WARM_UP);
    while !kinds.is_empty() {
        if remaining_kinds.is_empty() {
            remaining_kinds = kinds.to_vec();
            remaining_kinds.shuffle(rng);
        }
        let Some(kind) = remaining_kinds.pop() else { break };
        let duration = Duration::from_millis(rng.random_range(DURATION_MS));
        let pause = Duration::from_millis(rng.random_range(pauses.clone()));
        if at + duration + ALLOWANCE > length {
            break;
        }
        steps.push(PlannedFault { at, kind, duration, salt: rng.random() });
        at += duration + pause + ALLOWANCE;
    }
    steps
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[test]
    fn plan_is_determined_by_the_seed() {
        for overlap in [FaultOverlap::Sequential, FaultOverlap::Concurrent] {
            let plan = |seed| FaultPlan::generate(seed, LONG, Kind::ALL, overlap);
            assert_eq!(plan(7), plan(7));
            assert_ne!(plan(7).steps, plan(8).steps);
        }
    }

    #[test]
    fn plan_for_a_known_seed_is_stable() {
        let kinds = [Kind::KillAny, Kind::Bridge, Kind::RedisFlush];
        let plan =
            FaultPlan::generate(7, Duration::from_secs(25), &kinds, FaultOverlap::Sequential);
        let steps = plan.steps.iter().map(|step| {
            (step.at.as_millis(), step.kind.name(), step.duration.as_millis(), step.salt)
        });
        let known = [
            (5_000, "bridge", 1_955, 666_034_544_554_242_233),
            (5_000, "redis-flush", 3_980, 13_311_386_896_195_443_538),
            (11_495, "kill-any", 1_677, 4_464_677_583_010_614_691),
            (17_034, "redis-flush", 2_820, 10_988_084_868_446_676_440),
            (18_793, "kill-any", 3_623, 18_261_768_682_022_118_775),
        ];
        assert_eq!(steps.collect::<Vec<_>>(), known);
    }

    #[test]
    fn redis_faults_do_not_affect_the_node_fault_plan() {
        let without: Vec<Kind> =
            Kind::ALL.iter().copied().filter(|kind| kind.lane() != Lane::Redis).collect();
        let nodes = |kinds: &[Kind]| -> Vec<PlannedFault> {
            let plan = FaultPlan::generate(7, LONG, kinds, FaultOverlap::Sequential);
            plan.steps.into_iter().filter(|step| step.kind.lane() != Lane::Redis).collect()
        };
        assert_eq!(nodes(Kind::ALL), nodes(&without));
    }

    #[test]
    fn every_kind_occurs_before_any_repeats_and_all_end_in_time() {
        for overlap in [FaultOverlap::Sequential, FaultOverlap::Concurrent] {
            let plan = FaultPlan::generate(7, LONG, Kind::ALL, overlap);
            for (sequence, (_, lanes)) in plan.sequences().zip(overlap.groups()) {
                let all = Kind::ALL.iter().filter(|kind| lanes.contains(&kind.lane())).count();
                let first: BTreeSet<Kind> =
                    sequence[..all].iter().map(|(_, step)| step.kind).collect();
                assert_eq!(first.len(), all);
            }
            let is_in_time =
                |step: &PlannedFault| step.at >= WARM_UP && step.at + step.duration < LONG;
            assert!(plan.steps.iter().all(is_in_time));
        }
    }

    #[test]
    fn concurrent_groups_overlap_and_contain_every_step_once() {
        let plan = FaultPlan::generate(7, LONG, Kind::ALL, FaultOverlap::Concurrent);
        let sequences: Vec<_> = plan.sequences().collect();
        assert_eq!(sequences.iter().map(Vec::len).sum::<usize>(), plan.steps.len());
        let overlaps = |(a, b): (&PlannedFault, &PlannedFault)| {
            a.at < b.at + b.duration && b.at < a.at + a.duration
        };
        let pairs =
            sequences[0].iter().flat_map(|a| sequences[2].iter().map(move |b| (&a.1, &b.1)));
        assert!(pairs.into_iter().any(overlaps));
    }
}
