//! Part of I14: every request gets a response in time, even if it is an error.

use crate::check::Examined;
use crate::evidence::{Evidence, Fault, Op};
use crate::faults::{Effect, Kind};
use crate::record::{Call, Class, Life, Nanos};

/// The fault in which Redis rejects all writes. Players must not be affected.
const REFUSING: &str = Kind::RedisFull.name();
/// A missing response within this time after a node fault may have been caused by that fault.
const AFTERMATH: Nanos = 5_000_000_000;

/// Checks that a node that is able to respond does so in time, even if only to report an unknown outcome.
pub(super) fn answers(evidence: &Evidence, examined: &mut Examined) {
    for op in &evidence.ops {
        if op.returned == Nanos::MAX {
            let what = format!("{} never returned", op.told());
            examined.undecided.push(what);
            continue;
        }
        let is_late = op.code.ends_with("no answer in time");
        let is_excused =
            || was_silenced(evidence, op) || could_not_open(evidence, op) || was_gone(evidence, op);
        if is_late && !is_excused() {
            examined.violation(op.invoked, format!("{}: the node should have responded", op.told()));
        }
    }
}

/// Checks that no response waits for a Redis write: requests must complete normally while Redis is full.
pub(super) fn full_redis(evidence: &Evidence, examined: &mut Examined) {
    let nodes: Vec<&Fault> = evidence.faults.iter().filter(|it| it.is_of_nodes()).collect();
    for fault in evidence.faults.iter().filter(|fault| fault.kind == REFUSING) {
        let is_its = |op: &&Op| op.invoked >= fault.begins && op.returned <= fault.ends;
        let is_of_nodes = |op: &Op| {
            let overlaps = |it: &&Fault| {
                it.begins <= op.returned && it.ends.saturating_add(AFTERMATH) >= op.invoked
            };
            nodes.iter().any(overlaps)
        };
        for op in evidence.ops.iter().filter(is_its).filter(|op| !is_of_nodes(op)) {
            examined.item();
            if op.class == Class::Info {
                examined.violation(op.invoked, format!("{}: should not depend on Redis", op.told()));
            }
        }
    }
}

/// Whether a connection attempt overlapped a partition of its node. Opening a connection needs the Raft log, and a
/// partitioned node retries for longer than clients wait.
fn could_not_open(evidence: &Evidence, op: &Op) -> bool {
    let opens = matches!(op.call, Call::Connect { .. } | Call::Enter { .. });
    let of_node = |fault: &Fault| fault.has(Effect::Parts) && fault.concerns(op.node);
    let meanwhile = |fault: &Fault| fault.begins <= op.returned && fault.ends >= op.invoked;
    opens && evidence.faults.iter().any(|fault| of_node(fault) && meanwhile(fault))
}

fn was_silenced(evidence: &Evidence, op: &Op) -> bool {
    evidence.faults.iter().any(|fault| {
        fault.has(Effect::Silences)
            && fault.concerns(op.node)
            && fault.begins <= op.returned
            && fault.ends >= op.invoked
    })
}

/// Whether the node's process was down for part of the operation. Connections to a stopped container time out instead
/// of being refused.
fn was_gone(evidence: &Evidence, op: &Op) -> bool {
    let mut gone = false;
    for (at, node, life) in &evidence.lives {
        if *at > op.returned {
            break;
        }
        if *node != op.node {
            continue;
        }
        match life {
            Life::Killed | Life::Stopped { .. } | Life::Died { .. } => gone = true,
            Life::Ready if *at < op.invoked => gone = false,
            // The process may be running but not listening yet.
            Life::Started { .. } | Life::Replaced { .. } | Life::Ready => {}
        }
    }
    gone
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::super::tests::examined;
    use super::super::examine;
    use super::super::tests::fault;

    #[test]
    fn only_a_node_that_could_not_answer_may_be_late() {
        let late = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "verify", "family": "p"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "lost: no answer in time"}),
        ];
        let says = |kind: &str| examined(examine, &[&fault(kind)[..], &late].concat()).len();
        assert_eq!(says("pause-any"), 0);
        assert_eq!(says("leader-in-minority"), 1);
        let life = |t: u64, life: &str| json!({"ev": "node", "t": t, "node": 0, "life": life});
        let of_life = |lives: &[Value]| examined(examine, &[lives, &late].concat()).len();
        assert_eq!(of_life(&[life(12, "killed")]), 0);
        assert_eq!(of_life(&[life(12, "killed"), life(20, "ready")]), 0);
        assert_eq!(of_life(&[life(12, "killed"), life(14, "ready")]), 1);
    }

    #[test]
    fn nobody_is_without_an_answer_since_redis_is_full() {
        let unsure = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "verify", "family": "p"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "503"}),
        ];
        let says = |kind: &str| examined(examine, &[&fault(kind)[..], &unsure].concat()).len();
        assert_eq!(says("redis-maxmemory"), 0, "it overlaps a node fault");
        let mut alone = fault("redis-maxmemory");
        alone[0]["lane"] = "redis".into();
        let says = |lines: &[Value]| examined(examine, &[lines, &unsure].concat()).len();
        assert_eq!(says(&alone), 1);
    }

    #[test]
    fn a_node_that_is_cut_off_may_open_no_connection_in_time() {
        let late = [
            json!({"ev": "invoke", "t": 15, "op": 1, "actor": 1, "node": 0, "f": "connect", "player": "p", "session": "s"}),
            json!({"ev": "return", "t": 25, "op": 1, "class": "info", "code": "lost: no answer in time"}),
        ];
        let says = |kind: &str| examined(examine, &[&fault(kind)[..], &late].concat()).len();
        for kind in ["leader-in-majority", "bridge", "narrow-link"] {
            assert_eq!(says(kind), 0, "{kind}");
        }
        assert_eq!(says("slow-link"), 1);
    }
}
