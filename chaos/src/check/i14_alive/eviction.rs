//! Part of I14: a node that coordinates a live battle and cannot call its peers is marked dead, so that the battle goes on.
//!
//! A leader that is new, or was paused, starts counting again. Only a fault under a steady leader is therefore judged.

use std::collections::BTreeSet;

use crate::check::Findings;
use crate::evidence::{Evidence, Fault, seconds};
use crate::faults::Kind;
use crate::record::Nanos;
use crate::record::ledger::MS;

/// Time that the leader has for noticing that a node is late, and for committing that.
const MARGIN: Nanos = 3_000 * MS;
/// Time for which a node may commit nothing.
const SILENCE_MAX: Nanos = 4_000 * MS + MARGIN;
/// The same, from when the leader starts counting.
const FIRST_SILENCE_MAX: Nanos = 15_000 * MS + MARGIN;
/// A longer interval between two of the leader's samples may hide a pause.
const SAMPLE_INTERVAL_MAX: Nanos = 700 * MS;

pub(super) fn check_evictions(evidence: &Evidence, findings: &mut Findings) {
    for fault in evidence.faults.iter().filter(|it| it.kind == Kind::NoCallsOut.name()) {
        let Some(node) = (0..evidence.header.nodes).find(|it| fault.targets(*it)) else { continue };
        let times = evidence.samples.iter().map(|(at, ..)| *at);
        let mut overdue = times.filter(|at| (fault.begins + SILENCE_MAX..fault.ends).contains(at));
        let Some(at) = overdue.find(|at| is_steady(evidence, fault, *at)) else { continue };
        findings.count_item();
        let name = format!("n{}", evidence.id_at(node, at));
        if let Some(room) = kept_room(evidence, &name, fault.begins, at) {
            let what = format!(
                "node {} still coordinates {room} after {:.1} s in which it could not call out",
                node + 1,
                seconds(at - fault.begins)
            );
            findings.add_violation(at, what);
        }
    }
}

/// Whether one leader has run without a pause or another fault for long enough, and all nodes are applying entries.
fn is_steady(evidence: &Evidence, fault: &Fault, now: Nanos) -> bool {
    let from = now.saturating_sub(FIRST_SILENCE_MAX);
    let samples = |node: usize, from: Nanos| {
        evidence.samples.iter().filter(move |(at, it, _)| *it == node && (from..=now).contains(at))
    };
    let has_led = |node: usize| {
        let (id, term) =
            (evidence.id_at(node, now), samples(node, from).next().map(|it| it.2.term));
        let last = samples(node, from).try_fold(from, |before, (at, _, status)| {
            let leads = status.leader == Some(id) && Some(status.term) == term;
            (leads && at.saturating_sub(before) <= SAMPLE_INTERVAL_MAX).then_some(*at)
        });
        last.is_some_and(|at| now - at <= SAMPLE_INTERVAL_MAX)
    };
    let is_applying = |node: usize| {
        let applied = || samples(node, now - MARGIN).map(|(.., status)| status.applied_index);
        applied().min() < applied().max()
    };
    let interferes = |it: &Fault| {
        it.number != fault.number && it.is_node_fault() && it.begins <= now && it.ends >= from
    };
    let mut nodes = 0..evidence.header.nodes;
    now >= FIRST_SILENCE_MAX
        && !evidence.faults.iter().any(interferes)
        && nodes.clone().any(|it| !fault.targets(it) && has_led(it))
        && nodes.all(is_applying)
}

/// Returns a live battle that this node has coordinated throughout the interval, unless it was marked dead.
fn kept_room<'a>(evidence: &'a Evidence, node: &str, from: Nanos, to: Nanos) -> Option<&'a str> {
    let (log, mut rooms) = (&evidence.applied_log, BTreeSet::new());
    for (index, effects) in &log.merged {
        let at = *log.first_logged_at.get(index)?;
        if at > to {
            break;
        }
        for effect in effects {
            match effect.text.split(' ').collect::<Vec<_>>()[..] {
                ["room-opened", room, .., coordinator]
                | ["coordinator-moved", room, "to", coordinator] => {
                    rooms.remove(room);
                    if at <= from && coordinator.trim_start_matches("coordinator=") == node {
                        rooms.insert(room);
                    }
                }
                ["node-counted-out", process] if process.split('.').next() == Some(node) => {
                    rooms.clear();
                }
                _ => {}
            }
        }
    }
    let logged_at = |index: u64| log.first_logged_at.get(&index).copied();
    rooms.into_iter().find(|room| {
        evidence.replay.rooms.get(*room).is_some_and(|it| {
            it.ended.and_then(logged_at).is_none_or(|at| at > to)
                && logged_at(it.opened).is_some_and(|at| !log.overlaps_gap(at, to))
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::log::LogLine;

    /// Node 1 leads for 30 s. Node 2 coordinates a battle, and cannot call out from 20 s on.
    fn history() -> Vec<Value> {
        let sample = |ms: u64, node: usize| {
            json!({"ev": "sample", "t": ms * MS, "node": node, "ready": true, "leader": 1, "term": 1,
                   "vote": {"term": 1, "node": 1}, "committedIndex": ms, "appliedIndex": ms,
                   "snapshotIndex": 0, "members": [1, 2, 3]})
        };
        let samples = (0..60).flat_map(|it| (0..3).map(move |node| sample(it * 500, node)));
        samples.chain([fault(1, "no-calls-out", 20_000)]).collect()
    }

    fn fault(number: u32, kind: &str, ms: u64) -> Value {
        json!({"ev": "fault-begins", "t": ms * MS, "fault": number, "kind": kind, "lane": "network", "nodes": ["2"]})
    }

    /// Whether the history is a violation if this effect is logged after 24 s.
    fn is_violation(history: Vec<Value>, effect: &str) -> bool {
        let parse = |it| serde_json::from_value(it).expect("a valid history line");
        let mut evidence = Evidence::from_lines(history.into_iter().map(parse).collect());
        evidence.header.nodes = 3;
        let later = LogLine { at: 24_000 * MS, ..line(1, 2, effect) };
        evidence.logs = vec![vec![line(1, 1, "room-opened r A=ann B=bob coordinator=n2"), later]];
        evidence.analyse_logs();
        let mut findings = Findings::default();
        check_evictions(&evidence, &mut findings);
        !findings.violations.is_empty()
    }

    #[test]
    fn node_that_cannot_call_out_must_lose_its_live_battles() {
        assert!(is_violation(history(), "queue-held"));
        assert!(is_violation(history(), "node-counted-out n3.1"));
        for effect in ["node-counted-out n2.1", "coordinator-moved r to n3", "battle-aborted r"] {
            assert!(!is_violation(history(), effect), "{effect}");
        }
    }

    #[test]
    fn only_a_long_fault_under_a_steady_leader_is_judged() {
        let with = |line| [history(), vec![line]].concat();
        let ends =
            json!({"ev": "fault-ends", "t": 26_000 * MS, "fault": 1, "outcome": "installed"});
        let changed = |key: &str, value: u64| {
            let mut lines = history();
            let samples = lines.iter_mut().filter(|it| it["ev"] == "sample");
            samples.skip(3 * 30).for_each(|it| it[key] = value.into());
            lines
        };
        let paused = history().into_iter().filter(|it| it["t"] != 15_000 * MS).collect();
        for (why, history) in [
            ("the fault is short", with(ends)),
            ("another fault overlaps", with(fault(2, "slow-link", 25_000))),
            ("there was an election", changed("term", 2)),
            ("nothing commits", changed("appliedIndex", 15_000)),
            ("the leader was paused", paused),
        ] {
            assert!(!is_violation(history, "queue-held"), "{why}");
        }
    }
}
