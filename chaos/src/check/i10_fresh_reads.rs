//! I10: reads reflect all previously acknowledged writes. A player's name is a register that must be linearizable
//! across all nodes. A player's view of their battle is never older than the messages already received on the same
//! connection.
//!
//! A node that cannot reach a majority or the leader in time returns a known player's name from its local state. Such
//! reads may be stale, so the check skips reads during or soon after a fault, reads during a leader change, and reads
//! that took 500 ms or longer.

use std::collections::BTreeMap;
use std::ops::Range;

use porcupine_rs::{Model, Operation};

use super::Findings;
use super::linear::{check, operation};
use crate::evidence::{Evidence, Op};
use crate::faults::Kind;
use crate::record::{Call, Nanos, OutcomeClass, ServerEvent};

/// How long after a fault a node may still be unable to reach a majority.
const FAULT_WINDOW: Nanos = 3_000_000_000;
/// Time after which a node that has not reached the leader falls back to a local read.
const LOCAL_READ_AFTER: Nanos = 500_000_000;
/// Faults that do not prevent any node from reaching a majority.
const HARMLESS: [&str; 4] = [
    Kind::RedisKill.name(),
    Kind::RedisFlush.name(),
    Kind::RedisPause.name(),
    Kind::RedisCut.name(),
];

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    check_names(evidence, &mut findings);
    check_views(evidence, &mut findings);
    findings
}

#[derive(Clone, Debug)]
enum NameOp {
    Rename(String),
    Read(String),
}

#[derive(Clone, Debug)]
struct NameModel;

impl Model for NameModel {
    /// The name, once observed. A guest's initial name is unknown.
    type State = Option<String>;
    type Op = NameOp;
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(name: &Self::State, name_op: &NameOp) -> (bool, Self::State) {
        match name_op {
            NameOp::Rename(to) => (true, Some(to.clone())),
            NameOp::Read(observed) => match name {
                None => (true, Some(observed.clone())),
                Some(name) => (name == observed, Some(name.clone())),
            },
        }
    }
}

fn check_names(evidence: &Evidence, findings: &mut Findings) {
    let mut players: BTreeMap<&str, Vec<Operation<NameModel>>> = BTreeMap::new();
    let leader_changes = leader_changes(evidence);
    // All attempts of a request form one operation, from the first invocation to the first success.
    let mut renames: BTreeMap<(&str, &str), Op> = BTreeMap::new();
    for op in &evidence.ops {
        match &op.call {
            Call::Rename { player, request, .. } if op.class != OutcomeClass::Fail => {
                let merged = renames.entry((player, request)).or_insert_with(|| op.clone());
                if op.is_ok() {
                    merged.returned =
                        if merged.is_ok() { merged.returned.min(op.returned) } else { op.returned };
                    merged.class = OutcomeClass::Ok;
                }
            }
            Call::Name { player } if op.is_ok() && had_majority(evidence, &leader_changes, op) => {
                let observed = op.out["name"].as_str().unwrap_or_default().to_owned();
                players.entry(player).or_default().push(operation(
                    op,
                    NameOp::Read(observed),
                    true,
                ));
            }
            _ => {}
        }
    }
    for ((player, _), op) in &renames {
        let Call::Rename { name, .. } = &op.call else { continue };
        let name_op = operation(op, NameOp::Rename(name.clone()), op.is_ok());
        players.entry(player).or_default().push(name_op);
    }
    for (player, history) in players {
        check::<NameModel>(&format!("name of {player}"), &history, findings);
    }
}

/// Returns the intervals in which some node saw a leader change or had no leader. An overloaded host causes these
/// without any fault.
fn leader_changes(evidence: &Evidence) -> Vec<Range<Nanos>> {
    let mut last: BTreeMap<usize, (Nanos, u64, Option<u64>)> = BTreeMap::new();
    let mut leader_changes = Vec::new();
    for (at, node, status) in &evidence.samples {
        let now = (*at, status.term, status.leader);
        let before = last.insert(*node, now).unwrap_or(now);
        if status.leader.is_none() || (before.1, before.2) != (now.1, now.2) {
            leader_changes.push(before.0..at.saturating_add(FAULT_WINDOW));
        }
    }
    leader_changes
}

/// Whether the node could reach a majority throughout the read.
fn had_majority(evidence: &Evidence, leader_changes: &[Range<Nanos>], op: &Op) -> bool {
    let leader_changed =
        leader_changes.iter().any(|when| when.start <= op.returned && op.invoked <= when.end);
    let in_time = op.returned.saturating_sub(op.invoked) < LOCAL_READ_AFTER;
    in_time
        && !leader_changed
        && evidence.faults.iter().all(|fault| {
            HARMLESS.contains(&fault.kind.as_str())
                || fault.ends.saturating_add(FAULT_WINDOW) < op.invoked
                || fault.begins > op.returned
        })
}

fn check_views(evidence: &Evidence, findings: &mut Findings) {
    // Times and sequence numbers of the battle messages that each connection received.
    let mut received: BTreeMap<&str, Vec<(Nanos, i64)>> = BTreeMap::new();
    for event in &evidence.events {
        let sequence = match event.event {
            ServerEvent::Battle { sequence, .. } => sequence,
            // A rematch uses the same connection, and its sequence numbers start again.
            ServerEvent::RoomClosed { .. } => -1,
            _ => continue,
        };
        received.entry(&event.socket).or_default().push((event.at, sequence));
    }
    for op in evidence.ops.iter().filter(|op| op.is_ok()) {
        let (Call::State { .. }, Some(socket)) = (&op.call, &op.socket) else { continue };
        let Some(sequence) = op.out["sequence"].as_i64() else { continue };
        let before = received.get(socket.as_str()).and_then(|received| {
            received
                .iter()
                .take_while(|(at, _)| *at < op.invoked)
                .map(|(_, sequence)| *sequence)
                .last()
        });
        findings.count_item();
        if let Some(before) = before.filter(|before| *before > sequence) {
            let what = format!(
                "{} returned the state at message {sequence}, but message {before} was already received",
                op.describe()
            );
            findings.add_violation(op.invoked, what);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn op(id: u64, f: &str, from: u64, to: u64, name: &str) -> [Value; 2] {
        [
            json!({"ev": "invoke", "t": from, "op": id, "actor": id, "node": 0, "f": f, "player": "p",
                   "name": name, "request": format!("r{id}")}),
            json!({"ev": "return", "t": to, "op": id, "class": "ok", "out": {"name": name}}),
        ]
    }

    #[test]
    fn detects_a_stale_name_unless_no_majority_was_reachable() {
        let rename = [op(1, "rename", 10, 20, "a"), op(2, "rename", 30, 40, "b")].concat();
        let with = |read: [Value; 2]| [&rename[..], &read].concat();
        assert_eq!(violations_of(examine, &with(op(3, "name", 50, 60, "b"))), [""; 0]);
        assert_eq!(
            violations_of(examine, &with(op(3, "name", 35, 60, "a"))),
            [""; 0],
            "concurrent with the rename"
        );
        let stale = with(op(3, "name", 50, 60, "a"));
        assert_eq!(violations_of(examine, &stale).len(), 1);
        let late = with(op(3, "name", 50, 50 + LOCAL_READ_AFTER, "a"));
        assert_eq!(violations_of(examine, &late), [""; 0], "the leader was not reached in time");
        let status = |t: u64, term: u64| {
            json!({"ev": "sample", "t": t, "node": 0,
                "ready": true, "leader": 1, "term": term, "vote": {"term": term, "node": 1},
                "committedIndex": 1, "appliedIndex": 1, "snapshotIndex": 0, "members": [1, 2, 3]})
        };
        let steady = [status(5, 1), status(55, 1)];
        assert_eq!(violations_of(examine, &[&steady[..], &stale].concat()).len(), 1);
        let elected = [status(5, 1), status(55, 2)];
        assert_eq!(violations_of(examine, &[&elected[..], &stale].concat()), [""; 0]);
        let partition = [
            json!({"ev": "fault-begins", "t": 45, "fault": 1, "kind": "isolate", "lane": "nodes", "nodes": ["1"]}),
            json!({"ev": "fault-ends", "t": 70, "fault": 1, "outcome": "installed"}),
        ];
        assert_eq!(violations_of(examine, &[&partition[..], &stale].concat()), [""; 0]);
    }
}
