//! Part of I14: every request gets a response in time, even if it is an error.

use crate::check::Findings;
use crate::evidence::{Evidence, Fault, Op};
use crate::faults::{FaultEffect, Kind};
use crate::record::{Call, LifecycleEvent, Nanos, OutcomeClass};

/// The fault in which Redis rejects all writes. Players must not be affected.
const REDIS_FULL_FAULT: &str = Kind::RedisFull.name();
/// A missing response within this time after a node fault may have been caused by that fault.
const FAULT_WINDOW: Nanos = 5_000_000_000;

/// Checks that a node that is able to respond does so in time, even if only to report an unknown outcome.
pub(super) fn check_responses(evidence: &Evidence, findings: &mut Findings) {
    for op in &evidence.ops {
        if op.returned == Nanos::MAX {
            let what = format!("{} never returned", op.describe());
            findings.undecided.push(what);
            continue;
        }
        let is_late = op.code.ends_with("no answer in time");
        let is_excused = || {
            was_made_unresponsive(evidence, op)
                || connected_during_partition(evidence, op)
                || was_down(evidence, op)
                || waited_for_owner(evidence, op)
        };
        if is_late && !is_excused() {
            findings.add_violation(
                op.invoked,
                format!("{}: the node should have responded", op.describe()),
            );
        }
    }
}

/// Checks that no response waits for a Redis write: requests must complete normally while Redis is full.
pub(super) fn check_full_redis(evidence: &Evidence, findings: &mut Findings) {
    let nodes: Vec<&Fault> = evidence.faults.iter().filter(|it| it.is_node_fault()).collect();
    for fault in evidence.faults.iter().filter(|fault| fault.kind == REDIS_FULL_FAULT) {
        let is_during_fault = |op: &&Op| op.invoked >= fault.begins && op.returned <= fault.ends;
        let overlaps_node_fault = |op: &Op| {
            let overlaps = |it: &&Fault| {
                it.begins <= op.returned && it.ends.saturating_add(FAULT_WINDOW) >= op.invoked
            };
            nodes.iter().any(overlaps)
        };
        for op in evidence.ops.iter().filter(is_during_fault).filter(|op| !overlaps_node_fault(op))
        {
            findings.count_item();
            if op.class == OutcomeClass::Unknown {
                findings.add_violation(
                    op.invoked,
                    format!("{}: should not depend on Redis", op.describe()),
                );
            }
        }
    }
}

/// Whether a connection attempt overlapped a partition of its node. Opening a connection needs the Raft log, and a
/// partitioned node retries for longer than clients wait.
fn connected_during_partition(evidence: &Evidence, op: &Op) -> bool {
    let opens = matches!(op.call, Call::Connect { .. } | Call::ConnectWithToken { .. });
    let partitions_node =
        |fault: &Fault| fault.has_effect(FaultEffect::Partition) && fault.targets(op.node);
    let overlaps_op = |fault: &Fault| fault.begins <= op.returned && fault.ends >= op.invoked;
    opens && evidence.faults.iter().any(|fault| partitions_node(fault) && overlaps_op(fault))
}

/// Whether a choice overlapped a suspension of its battle that has ended since. A node keeps such a choice for longer than
/// clients wait.
fn waited_for_owner(evidence: &Evidence, op: &Op) -> bool {
    let Call::Submit { room, .. } = &op.call else { return false };
    let Some(room) = evidence.replay.rooms.get(room) else { return false };
    let mut suspended_at = None;
    room.inputs.values().any(|(index, _, text)| {
        let Some(at) = evidence.applied_log.first_logged_at.get(index) else { return false };
        if text.starts_with("suspend") {
            suspended_at.get_or_insert(*at);
        }
        text == "resume"
            && suspended_at.take().is_some_and(|from| from < op.returned && *at > op.invoked)
    })
}

fn was_made_unresponsive(evidence: &Evidence, op: &Op) -> bool {
    evidence.faults.iter().any(|fault| {
        fault.has_effect(FaultEffect::Unresponsive)
            && fault.targets(op.node)
            && fault.begins <= op.returned
            && fault.ends >= op.invoked
    })
}

/// Whether the node's process was down for part of the operation. Connections to a stopped container time out instead
/// of being refused.
fn was_down(evidence: &Evidence, op: &Op) -> bool {
    let mut down = false;
    for (at, node, event) in &evidence.lifecycle_events {
        if *at > op.returned {
            break;
        }
        if *node != op.node {
            continue;
        }
        match event {
            LifecycleEvent::Killed
            | LifecycleEvent::Stopped { .. }
            | LifecycleEvent::Died { .. } => down = true,
            LifecycleEvent::Ready if *at < op.invoked => down = false,
            // The process may be running but not listening yet.
            LifecycleEvent::Started { .. }
            | LifecycleEvent::Replaced { .. }
            | LifecycleEvent::Ready => {}
        }
    }
    down
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::super::tests::violations_of;
    use super::super::examine;
    use super::super::tests::fault;

    #[test]
    fn only_a_node_that_could_not_respond_may_time_out() {
        let late = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "verify", "family": "p"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "lost: no answer in time"}),
        ];
        let count_violations =
            |kind: &str| violations_of(examine, &[&fault(kind)[..], &late].concat()).len();
        assert_eq!(count_violations("pause-any"), 0);
        assert_eq!(count_violations("leader-in-minority"), 1);
        let lifecycle =
            |t: u64, lifecycle: &str| json!({"ev": "node", "t": t, "node": 0, "life": lifecycle});
        let count_with_lifecycle =
            |events: &[Value]| violations_of(examine, &[events, &late].concat()).len();
        assert_eq!(count_with_lifecycle(&[lifecycle(12, "killed")]), 0);
        assert_eq!(count_with_lifecycle(&[lifecycle(12, "killed"), lifecycle(20, "ready")]), 0);
        assert_eq!(count_with_lifecycle(&[lifecycle(12, "killed"), lifecycle(14, "ready")]), 1);
    }

    #[test]
    fn full_redis_must_not_fail_requests() {
        let unknown_outcome = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "verify", "family": "p"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "503"}),
        ];
        let count_violations = |kind: &str| {
            violations_of(examine, &[&fault(kind)[..], &unknown_outcome].concat()).len()
        };
        assert_eq!(count_violations("redis-maxmemory"), 0, "it overlaps a node fault");
        let mut alone = fault("redis-maxmemory");
        alone[0]["lane"] = "redis".into();
        let count_violations =
            |lines: &[Value]| violations_of(examine, &[lines, &unknown_outcome].concat()).len();
        assert_eq!(count_violations(&alone), 1);
    }

    #[test]
    fn partitioned_node_may_time_out_on_connect() {
        let late = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "connect", "player": "p", "session": "s"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "lost: no answer in time"}),
        ];
        let count_violations =
            |kind: &str| violations_of(examine, &[&fault(kind)[..], &late].concat()).len();
        for kind in ["leader-in-majority", "bridge", "narrow-link"] {
            assert_eq!(count_violations(kind), 0, "{kind}");
        }
        assert_eq!(count_violations("slow-link"), 1);
    }
}
