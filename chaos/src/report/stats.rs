//! Statistics of a run: operation counts and latencies, write outages, and the faults survived.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::evidence::{Evidence, Fault, Op, seconds};
use crate::faults::FaultEffect;
use crate::record::{Call, FaultOutcome, LifecycleEvent, Nanos, OutcomeClass};

/// A write outage within this time after a fault's end is attributed to that fault.
const FAULT_WINDOW: Nanos = 1_000_000_000;
const NANOS_PER_MILLI: f64 = 1e6;

/// Statistics for one kind of operation.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct OperationStats {
    pub(crate) ok: usize,
    pub(crate) fail: usize,
    /// Operations with an unknown outcome, which Jepsen calls `info`.
    pub(crate) info: usize,
    /// Latency of successful operations, in milliseconds.
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
}

/// A fault, and the longest time without an acknowledged write that it caused.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct WriteOutage {
    pub(crate) fault: u32,
    pub(crate) kind: String,
    pub(crate) nodes: Vec<String>,
    pub(crate) begins_s: f64,
    pub(crate) ends_s: f64,
    pub(crate) outcome: FaultOutcome,
    pub(crate) gap_ms: f64,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct RunStats {
    pub(crate) kinds: BTreeMap<&'static str, OperationStats>,
    pub(crate) gaps: Vec<WriteOutage>,
    /// Numbers of process kills and restarts.
    pub(crate) kills: usize,
    pub(crate) restarts: usize,
    pub(crate) power_cuts: usize,
    pub(crate) elections: u64,
    pub(crate) battles: usize,
    pub(crate) messages: usize,
    pub(crate) log_index: u64,
    pub(crate) resident_mib_max: u64,
    #[serde(rename = "folder_mib_max")]
    pub(crate) dir_mib_max: u64,
}

impl RunStats {
    pub(crate) fn from_evidence(evidence: &Evidence) -> Self {
        let mut kinds: BTreeMap<&'static str, (OperationStats, Vec<f64>)> = BTreeMap::new();
        for op in &evidence.ops {
            let (kind, times) = kinds.entry(op.call.name()).or_default();
            match op.class {
                OutcomeClass::Ok => {
                    kind.ok += 1;
                    times.push((op.returned - op.invoked) as f64 / NANOS_PER_MILLI);
                }
                OutcomeClass::Fail => kind.fail += 1,
                OutcomeClass::Unknown => kind.info += 1,
            }
        }
        let by_kind = kinds.into_iter().map(|(name, (kind, mut times))| {
            times.sort_by(f64::total_cmp);
            let latency = |fraction: f64| quantile(&times, fraction);
            (
                name,
                OperationStats {
                    p50_ms: latency(0.5),
                    p99_ms: latency(0.99),
                    max_ms: latency(1.0),
                    ..kind
                },
            )
        });
        // Exclude the kills at the end of the run, which have no restart.
        let end = evidence.phase("end").unwrap_or(Nanos::MAX);
        let count_events = |wanted: fn(&LifecycleEvent) -> bool| {
            evidence
                .lifecycle_events
                .iter()
                .filter(|(at, _, event)| *at < end && wanted(event))
                .count()
        };
        let power = evidence.faults.iter().filter(|fault| fault.has_effect(FaultEffect::PowerCut));
        let terms = evidence.samples.iter().map(|(_, _, status)| status.term);
        let peak = |value: fn(&crate::evidence::ResourceSample) -> u64| {
            evidence.resource_samples.iter().map(value).max().unwrap_or_default()
        };
        Self {
            kinds: by_kind.collect(),
            gaps: gaps(evidence),
            kills: count_events(|event| matches!(event, LifecycleEvent::Killed)),
            restarts: count_events(
                |event| matches!(event, LifecycleEvent::Started { number, .. } if *number > 1),
            ),
            power_cuts: power.map(|fault| fault.nodes.len()).sum(),
            elections: terms.max().unwrap_or_default(),
            battles: evidence.replay.rooms.values().filter(|room| room.ended.is_some()).count(),
            messages: evidence.events.len(),
            log_index: evidence
                .samples
                .iter()
                .map(|(_, _, it)| it.applied_index)
                .max()
                .unwrap_or_default(),
            resident_mib_max: peak(|it| it.resident_kib) / 1024,
            dir_mib_max: peak(|it| it.dir_bytes) / 1024 / 1024,
        }
    }
}

/// Returns the given quantile of sorted values.
pub(crate) fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    let last = sorted.len().saturating_sub(1);
    sorted.get((last as f64 * fraction).ceil() as usize).copied().unwrap_or_default()
}

fn gaps(evidence: &Evidence) -> Vec<WriteOutage> {
    let is_probe = |op: &&Op| op.is_ok() && matches!(op.call, Call::Guest { request: None });
    let mut acked: Vec<Nanos> =
        evidence.ops.iter().filter(is_probe).map(|op| op.returned).collect();
    acked.sort_unstable();
    let mut faults: Vec<&Fault> = evidence.faults.iter().collect();
    faults.sort_by_key(|fault| fault.begins);
    let gap = |fault: &Fault| WriteOutage {
        fault: fault.number,
        kind: fault.kind.clone(),
        nodes: fault.nodes.clone(),
        begins_s: seconds(fault.begins),
        ends_s: seconds(fault.ends.min(evidence.end())),
        outcome: fault.outcome.clone(),
        gap_ms: longest_outage(&acked, fault.begins, fault.ends.saturating_add(FAULT_WINDOW)),
    };
    faults.into_iter().map(gap).collect()
}

/// Returns the longest interval without an acknowledged write that overlaps the given range, in milliseconds.
fn longest_outage(acked: &[Nanos], from: Nanos, to: Nanos) -> f64 {
    let pairs = acked.windows(2).filter_map(|pair| match pair {
        [before, after] if *after >= from && *before <= to => {
            Some((after - before) as f64 / NANOS_PER_MILLI)
        }
        _ => None,
    });
    pairs.fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_counts_if_it_overlaps_the_fault() {
        let acked = [0, 1_000_000, 51_000_000, 52_000_000, 99_000_000];
        assert_eq!(longest_outage(&acked, 2_000_000, 60_000_000), 50.0);
        assert_eq!(longest_outage(&acked, 51_500_000, 51_600_000), 1.0);
        assert_eq!(longest_outage(&[], 0, 1), 0.0);
    }

    #[test]
    fn quantiles_are_elements_of_the_input() {
        let values = [1.0, 2.0, 3.0, 4.0];
        assert_eq!(
            [quantile(&values, 0.0), quantile(&values, 0.5), quantile(&values, 1.0)],
            [1.0, 3.0, 4.0]
        );
        assert_eq!(quantile(&[], 0.5), 0.0);
    }
}
