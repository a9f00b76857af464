//! I14: a healed cluster serves promptly, no request hangs, nothing panics, and nothing grows without bound.

mod eviction;
mod responses;

use std::collections::BTreeMap;

use self::eviction::check_evictions;
use self::responses::{check_full_redis, check_responses};
use super::Findings;
use crate::evidence::{Evidence, Fault, seconds};
use crate::faults::{FaultEffect, Kind};
use crate::record::{LifecycleEvent, Nanos};

/// Maximum time from the end of the last fault until all nodes have converged.
const CONVERGED_SECONDS: f64 = 10.0;
/// Maximum time after a fault until a leader is known again.
const LEADER_WITHIN: Nanos = 5_000_000_000;
/// Resource limits that no run should need to exceed.
const RESIDENT_KIB_MAX: u64 = 1024 * 1024;
const OPEN_FILES_MAX: u64 = 4_096;
/// Limit on the data directory's size. Snapshots and the retained log are small here, and a directory needs three times
/// their size plus 64 MiB.
const DIR_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Maximum time for which a node with a slow disk may be unresponsive.
const UNRESPONSIVE_MAX: Nanos = 1_500_000_000;
const SLOW_SYNC_FAULT: &str = Kind::SlowSync.name();
/// Exit code of a node that refuses to start because of a corrupt file.
const REFUSAL_EXIT_CODE: i32 = 1;
/// Log fragments that identify a panic in the database engine: its source path, and the message from the thread that
/// called it.
const ENGINE_PANIC_MARKERS: [&str; 3] = ["/lsm-tree-", "/sled-", "log writer panicked"];
pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    check_observations(evidence, &mut findings);
    check_panics(evidence, &mut findings);
    check_exits(evidence, &mut findings);
    check_leaders(evidence, &mut findings);
    check_evictions(evidence, &mut findings);
    check_slow_disks(evidence, &mut findings);
    check_responses(evidence, &mut findings);
    check_full_redis(evidence, &mut findings);
    check_resource_use(evidence, &mut findings);
    findings
}

/// Checks the observations recorded during and at the end of the run.
fn check_observations(evidence: &Evidence, findings: &mut Findings) {
    for observation in &evidence.observations {
        let (at, answer, item) = (observation.at, &observation.result, &observation.item);
        match observation.kind.as_str() {
            "not-ready" => {
                findings
                    .add_violation(at, format!("a node did not become ready ({item}): {answer}"));
            }
            "not-converged" => {
                findings.add_violation(at, format!("nodes did not converge ({item}): {answer}"));
            }
            "no-orderly-stop" | "goes-on-without-a-disk" | "refuses-without-a-reason" => {
                findings.add_violation(at, format!("{}: {item}: {answer}", observation.kind));
            }
            "transfer-not-taken-back" if !follows_overlap(evidence, at) => {
                findings.add_violation(at, format!("{}: {item}: {answer}", observation.kind));
            }
            "converged" | "converged-again" => {
                findings.count_item();
                if answer.parse::<f64>().is_ok_and(|took| took > CONVERGED_SECONDS) {
                    findings.add_violation(at, format!("nodes took {answer} s to converge"));
                }
            }
            "duel" => {
                findings.count_item();
                if !answer.starts_with("Fought") {
                    findings.add_violation(
                        at,
                        format!("a battle on the healed cluster failed: {answer}"),
                    );
                }
            }
            _ => {}
        }
    }
}

/// Whether the node or network fault that lasts at this time has overlapped with another.
fn follows_overlap(evidence: &Evidence, at: Nanos) -> bool {
    let faults = || evidence.faults.iter().filter(|it| it.is_node_fault() && it.begins <= at);
    let since = faults().filter(|it| it.ends >= at).map(|it| it.begins).min().unwrap_or(at);
    faults().filter(|it| it.ends >= since).count() > 1
}

fn check_panics(evidence: &Evidence, findings: &mut Findings) {
    for (node, log) in evidence.logs.iter().enumerate() {
        findings.count_item();
        for line in log.iter().filter(|line| line.text.contains("panicked")) {
            // The database engine panics in its own threads when the disk fails, and the node then exits. It may also
            // panic while opening a corrupt file, which the node turns into a refusal to start.
            let is_engine = ENGINE_PANIC_MARKERS.iter().any(|marker| line.text.contains(marker));
            let is_damaged =
                had_broken_disk(evidence, node, line.at) || had_damage(evidence, node, line.at);
            if is_engine && is_damaged {
                continue;
            }
            let text: String = line.text.chars().take(300).collect();
            findings.add_violation(line.at, format!("node {}: {text}", node + 1));
        }
    }
}

/// Whether the node had a disk fault at the given time.
fn had_broken_disk(evidence: &Evidence, node: usize, at: Nanos) -> bool {
    had_fault(evidence, FaultEffect::DiskFailure, node, at)
}

/// Whether one of the node's files was corrupted at the given time.
fn had_damage(evidence: &Evidence, node: usize, at: Nanos) -> bool {
    had_fault(evidence, FaultEffect::Corruption, node, at)
}

fn had_fault(evidence: &Evidence, effect: FaultEffect, node: usize, at: Nanos) -> bool {
    evidence.faults.iter().any(|fault| {
        fault.has_effect(effect) && fault.targets(node) && (fault.begins..=fault.ends).contains(&at)
    })
}

/// Checks that a node only exits on its own after a disk failure, or to refuse a corrupt file.
fn check_exits(evidence: &Evidence, findings: &mut Findings) {
    for (at, node, event) in &evidence.lifecycle_events {
        let LifecycleEvent::Died { code, signal } = event else { continue };
        let refused_to_start = *code == Some(REFUSAL_EXIT_CODE) && had_damage(evidence, *node, *at);
        if !refused_to_start && !had_broken_disk(evidence, *node, *at) {
            let what =
                format!("node {} exited unexpectedly (code {code:?}, signal {signal:?})", node + 1);
            findings.add_violation(*at, what);
        }
    }
}

/// Checks that there is a leader soon after each fault, unless another fault overlaps.
fn check_leaders(evidence: &Evidence, findings: &mut Findings) {
    for fault in evidence.faults.iter().filter(|fault| fault.is_node_fault()) {
        let until = fault.ends.saturating_add(LEADER_WITHIN);
        let overlaps = |other: &Fault| {
            other.number != fault.number && other.begins < until && other.ends > fault.ends
        };
        let is_checkable = until <= evidence.end() && !evidence.faults.iter().any(overlaps);
        if !is_checkable {
            continue;
        }
        findings.count_item();
        let has_leader = evidence
            .samples
            .iter()
            .any(|(at, _, status)| (fault.ends..until).contains(at) && status.leader.is_some());
        if !has_leader {
            let what =
                format!("no leader within {:.0} s after {}", seconds(LEADER_WITHIN), fault.kind);
            findings.add_violation(fault.ends, what);
        }
    }
}

/// Checks that a slow disk does not make a node unresponsive: syncs may delay replies but must not block anything else.
fn check_slow_disks(evidence: &Evidence, findings: &mut Findings) {
    for fault in evidence.faults.iter().filter(|fault| fault.kind == SLOW_SYNC_FAULT) {
        findings.count_item();
        let is_affected = |node: &usize| fault.targets(*node);
        let node_samples = evidence.samples.iter().filter(|(_, node, _)| is_affected(node));
        let sample_times: Vec<Nanos> = node_samples.map(|(at, ..)| *at).collect();
        for pair in sample_times.windows(2) {
            let [before, after] = pair else { continue };
            let within = *after > fault.begins && *before < fault.ends;
            if within && after - before > UNRESPONSIVE_MAX {
                let unresponsive_seconds = seconds(after - before);
                let what = format!(
                    "node {} was unresponsive for {unresponsive_seconds:.1} s while its disk was slow",
                    fault.nodes.join(", ")
                );
                findings.add_violation(*before, what);
            }
        }
    }
}

fn check_resource_use(evidence: &Evidence, findings: &mut Findings) {
    let mut worst: BTreeMap<(usize, &str), (u64, Nanos)> = BTreeMap::new();
    for usage in &evidence.resource_samples {
        findings.count_item();
        let over = [
            ("resident KiB", usage.resident_kib, RESIDENT_KIB_MAX),
            ("open files", usage.open_files, OPEN_FILES_MAX),
            ("bytes in its data directory", usage.dir_bytes, DIR_BYTES_MAX),
        ];
        for (what, value, max) in over {
            if value > max {
                let known = worst.entry((usage.node, what)).or_insert((value, usage.at));
                *known = (*known).max((value, usage.at));
            }
        }
    }
    for ((node, what), (value, at)) in worst {
        findings.add_violation(at, format!("node {} used {value} {what}", node + 1));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    pub(super) fn fault(kind: &str) -> [Value; 2] {
        [
            json!({"ev": "fault-begins", "t": 10, "fault": 1, "kind": kind, "lane": "nodes", "nodes": ["1"]}),
            json!({"ev": "fault-ends", "t": 30, "fault": 1, "outcome": "installed"}),
        ]
    }

    #[test]
    fn only_a_disk_fault_excuses_an_exit() {
        let died =
            json!({"ev": "node", "t": 20, "node": 0, "life": "died", "code": 1, "signal": null});
        let count_violations = |kind: &str| {
            violations_of(examine, &[&fault(kind)[..], std::slice::from_ref(&died)].concat()).len()
        };
        assert_eq!(count_violations("fsync-error"), 0);
        assert_eq!(count_violations("slow-link"), 1);
    }

    #[test]
    fn corruption_must_cause_a_clean_refusal_not_a_crash() {
        let count_violations = |code: &Value, signal: &Value| {
            let died = json!({"ev": "node", "t": 20, "node": 0, "life": "died", "code": code, "signal": signal});
            violations_of(examine, &[&fault("bit-flip")[..], &[died]].concat()).len()
        };
        assert_eq!(count_violations(&json!(1), &Value::Null), 0);
        assert_eq!(count_violations(&json!(101), &Value::Null), 1);
        assert_eq!(count_violations(&Value::Null, &json!(6)), 1);
    }

    #[test]
    fn detects_panics_except_engine_panics_during_disk_faults() {
        let count_violations = |kind: &str, text: &str| {
            let lines =
                fault(kind).map(|line| serde_json::from_value(line).expect("a valid history line"));
            let mut evidence = Evidence::from_lines(lines.to_vec());
            let text = text.to_owned();
            evidence.logs =
                vec![vec![crate::record::log::LogLine { at: 20, start_number: 1, text }]];
            examine(&evidence).violations.len()
        };
        let engine_panic = "panicked: x, panic.place: /registry/lsm-tree-3.1.10/src/x.rs";
        assert_eq!(count_violations("fsync-error", engine_panic), 0);
        assert_eq!(count_violations("disk-full", "the Raft log writer panicked"), 0);
        assert_eq!(count_violations("slow-link", engine_panic), 1);
        assert_eq!(count_violations("slow-link", "the Raft log writer panicked"), 1);
        assert_eq!(
            count_violations("fsync-error", "panicked: x, panic.place: src/battle/host.rs"),
            1
        );
        assert_eq!(count_violations("bit-flip", engine_panic), 0);
        assert_eq!(
            count_violations("bit-flip", "panicked: x, panic.place: storage/src/log_store.rs"),
            1
        );
    }

    #[test]
    fn detects_a_node_made_unresponsive_by_a_slow_disk() {
        let sample = |t: u64| {
            json!({"ev": "sample", "t": t, "node": 0, "ready": true, "leader": 1, "term": 1,
                   "vote": {"term": 1, "node": 1}, "committedIndex": 1, "appliedIndex": 1,
                   "snapshotIndex": 0, "members": [1]})
        };
        let count_violations = |kind: &str, after: u64| {
            violations_of(examine, &[&fault(kind)[..], &[sample(20), sample(20 + after)]].concat())
                .len()
        };
        assert_eq!(count_violations("slow-fsync", UNRESPONSIVE_MAX), 0);
        assert_eq!(count_violations("slow-fsync", UNRESPONSIVE_MAX + 1), 1);
        assert_eq!(
            count_violations("pause-any", UNRESPONSIVE_MAX + 1),
            0,
            "a paused node cannot respond"
        );
    }

    #[test]
    fn detects_failures_of_the_healed_cluster() {
        let found = |about: &str, answer: &str| json!({"ev": "found", "t": 1, "about": about, "node": 0, "item": "i", "answer": answer});
        let good = [found("converged", "0.1"), found("duel", "Fought { room: \"r\" }")];
        assert_eq!(violations_of(examine, &good), [""; 0]);
        for bad in [
            found("converged", "11"),
            found("duel", "the battle did not end in time"),
            found("not-ready", "x"),
        ] {
            assert_eq!(violations_of(examine, &[bad]).len(), 1);
        }
    }
}
