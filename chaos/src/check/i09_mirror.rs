//! I9: the Redis mirror never regresses unless Redis is emptied. At the end of the run it has caught up with the Raft
//! log and shows the same queue.

use super::Findings;
use crate::evidence::Evidence;
use crate::faults::FaultEffect;
use crate::record::Nanos;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let mut highest: Option<(&str, u64, Nanos)> = None;
    for sample in evidence.mirror.iter().filter(|sample| sample.up && !sample.cluster.is_empty()) {
        findings.count_item();
        if let Some((cluster, applied, since)) = highest {
            let emptied = evidence.faults.iter().any(|fault| {
                fault.has_effect(FaultEffect::RedisDataLoss)
                    && fault.begins <= sample.at
                    && fault.ends >= since
            });
            if cluster != sample.cluster {
                let what =
                    format!("the mirror changed from cluster {cluster} to {}", sample.cluster);
                findings.add_violation(sample.at, what);
            } else if sample.applied < applied && !emptied {
                findings.add_violation(
                    sample.at,
                    format!("the mirror regressed from {applied} to {}", sample.applied),
                );
            }
        }
        highest = Some((&sample.cluster, sample.applied, sample.requested_at));
    }
    for found in &evidence.observations {
        match found.kind.as_str() {
            "mirror-alike" => findings.count_item(),
            "mirror-differs" => {
                findings.add_violation(
                    found.at,
                    format!("the mirror did not catch up in time: {}", found.result),
                );
            }
            _ => {}
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn sample(t: u64, applied: u64) -> Value {
        json!({"ev": "mirror", "t": t, "up": true, "cluster": "c", "applied": applied})
    }

    #[test]
    fn mirror_may_regress_only_after_redis_is_emptied() {
        assert_eq!(violations_of(examine, &[sample(1, 5), sample(9, 6)]), [""; 0]);
        assert_eq!(violations_of(examine, &[sample(1, 5), sample(9, 4)]).len(), 1);
        let flush = [
            json!({"ev": "fault-begins", "t": 3, "fault": 1, "kind": "redis-flush", "lane": "redis", "nodes": []}),
            json!({"ev": "fault-ends", "t": 4, "fault": 1, "outcome": "installed"}),
        ];
        assert_eq!(
            violations_of(examine, &[&flush[..], &[sample(1, 5), sample(9, 4)]].concat()),
            [""; 0]
        );
        // A response can arrive after Redis was emptied and still show the earlier state.
        let mut late = sample(5, 5);
        assert_eq!(
            violations_of(examine, &[&flush[..], &[late.clone(), sample(9, 4)]].concat()).len(),
            1
        );
        late["asked"] = 2.into();
        assert_eq!(violations_of(examine, &[&flush[..], &[late, sample(9, 4)]].concat()), [""; 0]);
    }
}
