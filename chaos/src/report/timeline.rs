//! Time series of a run, for the report's charts.

use std::collections::BTreeMap;

use serde::Serialize;

use super::stats::quantile;
use crate::evidence::{Evidence, seconds};
use crate::record::{LifecycleEvent, Nanos, OutcomeClass};

/// Width of a time bucket.
const BUCKET_WIDTH: Nanos = 500_000_000;
const NANOS_PER_MILLI: f64 = 1e6;

/// The time series of a run.
#[derive(Default, Serialize)]
pub(super) struct Timeline {
    step_s: f64,
    end_s: f64,
    /// Operations per bucket that succeeded, failed, or have an unknown outcome (`info`).
    ok: Vec<u32>,
    fail: Vec<u32>,
    info: Vec<u32>,
    p50_ms: Vec<f64>,
    p99_ms: Vec<f64>,
    /// Start and end times of each node's processes.
    #[serde(rename = "lives")]
    uptimes: Vec<Vec<(f64, f64)>>,
    /// Each node's reported status over time: time in seconds, term, whether it is the leader, and whether it knows a
    /// leader.
    #[serde(rename = "standing")]
    raft_statuses: Vec<Vec<(f64, u64, bool, bool)>>,
    resident_mib: Vec<Vec<(f64, f64)>>,
    redis: Vec<(f64, bool)>,
    phases: Vec<(f64, String)>,
}

impl Timeline {
    pub(super) fn from_evidence(evidence: &Evidence) -> Self {
        let end = evidence.end();
        let buckets = usize::try_from(end / BUCKET_WIDTH).unwrap_or_default() + 1;
        let mut timeline = Self {
            step_s: seconds(BUCKET_WIDTH),
            end_s: seconds(end),
            ok: vec![0; buckets],
            fail: vec![0; buckets],
            info: vec![0; buckets],
            p50_ms: vec![0.0; buckets],
            p99_ms: vec![0.0; buckets],
            ..Self::default()
        };
        timeline.count(evidence);
        let nodes = 0..evidence.header.nodes;
        timeline.uptimes = nodes.clone().map(|node| uptimes(evidence, node)).collect();
        timeline.raft_statuses = nodes.clone().map(|node| status_changes(evidence, node)).collect();
        timeline.resident_mib = nodes.map(|node| resident(evidence, node)).collect();
        timeline.redis =
            evidence.mirror.iter().map(|sample| (seconds(sample.at), sample.up)).collect();
        timeline.phases =
            evidence.phases.iter().map(|(at, it)| (seconds(*at), it.clone())).collect();
        timeline
    }

    fn count(&mut self, evidence: &Evidence) {
        let mut times: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
        for op in evidence.ops.iter().filter(|op| op.returned != Nanos::MAX) {
            let Ok(bucket) = usize::try_from(op.returned / BUCKET_WIDTH) else { continue };
            let counts = match op.class {
                OutcomeClass::Ok => {
                    times
                        .entry(bucket)
                        .or_default()
                        .push((op.returned - op.invoked) as f64 / NANOS_PER_MILLI);
                    &mut self.ok
                }
                OutcomeClass::Fail => &mut self.fail,
                OutcomeClass::Unknown => &mut self.info,
            };
            if let Some(count) = counts.get_mut(bucket) {
                *count += 1;
            }
        }
        for (bucket, mut times) in times {
            times.sort_by(f64::total_cmp);
            if let (Some(p50), Some(p99)) =
                (self.p50_ms.get_mut(bucket), self.p99_ms.get_mut(bucket))
            {
                (*p50, *p99) = (quantile(&times, 0.5), quantile(&times, 0.99));
            }
        }
    }
}

fn uptimes(evidence: &Evidence, node: usize) -> Vec<(f64, f64)> {
    let (mut uptimes, mut started_at) = (Vec::new(), None);
    for (at, _, lifecycle) in
        evidence.lifecycle_events.iter().filter(|(_, event_node, _)| *event_node == node)
    {
        match lifecycle {
            LifecycleEvent::Started { .. } => started_at = Some(*at),
            LifecycleEvent::Ready => {}
            _ => uptimes
                .extend(started_at.take().map(|started_at| (seconds(started_at), seconds(*at)))),
        }
    }
    uptimes.extend(started_at.map(|started_at| (seconds(started_at), seconds(evidence.end()))));
    uptimes
}

/// Returns a node's Raft status at each point where it changes.
fn status_changes(evidence: &Evidence, node: usize) -> Vec<(f64, u64, bool, bool)> {
    let node_samples = evidence.samples.iter().filter(|(_, sampled_node, _)| *sampled_node == node);
    let mut changes: Vec<(f64, u64, bool, bool)> = Vec::new();
    for (at, _, status) in node_samples {
        let leads = status.leader == Some(evidence.id_at(node, *at));
        let now = (status.term, leads, status.leader.is_some());
        if changes.last().is_none_or(|(_, term, leads, led)| (*term, *leads, *led) != now) {
            changes.push((seconds(*at), now.0, now.1, now.2));
        }
    }
    changes
}

fn resident(evidence: &Evidence, node: usize) -> Vec<(f64, f64)> {
    let node_samples = evidence.resource_samples.iter().filter(|it| it.node == node);
    node_samples.map(|it| (seconds(it.at), it.resident_kib as f64 / 1024.0)).collect()
}
