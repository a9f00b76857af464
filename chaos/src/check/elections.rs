//! Part of I12: some faults must not trigger an election. Timeouts use monotonic clocks, so a wall clock may change.
//! Heartbeats wait for no disk, so reads may be slow.
//!
//! An overloaded host causes elections without any fault. If a run has such elections, those that follow one of these
//! faults are inconclusive.

use super::Findings;
use crate::evidence::{Evidence, Fault};
use crate::faults::FaultEffect;
use crate::record::Nanos;

/// An election within this time after another node or network fault may have been caused by that fault.
const FAULT_WINDOW: Nanos = 5_000_000_000;
/// An election within this time after a clock change or a slow read may have been caused by it.
const CAUSE_WINDOW: Nanos = 1_000_000_000;

pub(super) fn check_no_elections(evidence: &Evidence, findings: &mut Findings) {
    let is_harmless = |fault: &&Fault| {
        fault.has_effect(FaultEffect::ClockJump) || fault.has_effect(FaultEffect::SlowReads)
    };
    let (harmless, others): (Vec<&Fault>, Vec<&Fault>) =
        evidence.faults.iter().filter(|fault| fault.is_node_fault()).partition(is_harmless);
    findings.items += harmless.len();
    let (mut suspects, mut term) = (Vec::new(), None);
    let mut has_unexplained_elections = false;
    // Ignore elections while the cluster forms and after all nodes were killed.
    let (Some(from), Some(to)) = (evidence.phase("faults"), evidence.phase("healed")) else {
        return;
    };
    for (at, _, status) in evidence.samples.iter().filter(|(at, ..)| (from..=to).contains(at)) {
        let is_new_term = *term.get_or_insert(status.term) < status.term;
        term = term.max(Some(status.term));
        let is_during = |fault: &&&Fault, after: Nanos| {
            (fault.begins..=fault.ends.saturating_add(after)).contains(at)
        };
        if !is_new_term || others.iter().any(|fault| is_during(&fault, FAULT_WINDOW)) {
            continue;
        }
        let may_be_cause = |fault: &&&Fault| {
            if fault.has_effect(FaultEffect::SlowReads) {
                return is_during(fault, CAUSE_WINDOW);
            }
            let moments = [fault.begins, fault.ends];
            moments
                .iter()
                .any(|moment| (*moment..=moment.saturating_add(CAUSE_WINDOW)).contains(at))
        };
        match harmless.iter().find(may_be_cause) {
            Some(fault) => suspects.push((*at, *fault, status.term)),
            None => has_unexplained_elections = true,
        }
    }
    for (at, fault, term) in suspects.into_iter().filter(|_| !has_unexplained_elections) {
        let (kind, nodes) = (&fault.kind, fault.nodes.join(", "));
        findings.add_violation(
            at,
            format!("{kind} on node {nodes} caused an election for term {term}"),
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::record::HistoryLine;

    const SECOND: u64 = 1_000_000_000;

    fn fault(number: u64, kind: &str, begins: u64) -> [Value; 2] {
        [
            json!({"ev": "fault-begins", "t": begins * SECOND, "fault": number, "kind": kind, "lane": "nodes", "nodes": ["1"]}),
            json!({"ev": "fault-ends", "t": (begins + 2) * SECOND, "fault": number, "outcome": "installed"}),
        ]
    }

    fn term(at: u64, term: u64) -> Value {
        json!({"ev": "sample", "t": at * SECOND, "node": 0, "ready": true, "leader": 1,
               "term": term, "vote": {"term": term, "node": 1}, "committedIndex": 1,
               "appliedIndex": 1, "snapshotIndex": 0, "members": [1]})
    }

    fn violations(lines: &[Value]) -> usize {
        let lines = lines
            .iter()
            .map(|line| serde_json::from_value(line.clone()).expect("a valid history line"));
        let evidence = Evidence::from_lines(lines.collect::<Vec<HistoryLine>>());
        let mut findings = Findings::default();
        check_no_elections(&evidence, &mut findings);
        findings.violations.len()
    }

    fn violations_in(parts: &[&[Value]]) -> usize {
        let phase = |at: u64, name: &str| json!({"ev": "phase", "t": at * SECOND, "phase": name});
        let phases = [phase(1, "faults"), phase(60, "healed")];
        violations(&[&phases[..], &parts.concat()].concat())
    }

    #[test]
    fn detects_an_election_caused_by_a_clock_change() {
        let fault = fault(1, "clock-back", 10);
        assert_eq!(violations_in(&[&fault, &[term(9, 3), term(14, 4)]]), 0, "long after the fault");
        assert_eq!(violations_in(&[&fault, &[term(9, 3), term(11, 4)]]), 1);
        assert_eq!(
            violations_in(&[&fault, &[term(9, 3), term(13, 4)]]),
            1,
            "when the clock was reset"
        );
    }

    #[test]
    fn detects_an_election_caused_by_slow_reads() {
        let fault = fault(1, "slow-read", 10);
        assert_eq!(violations_in(&[&fault, &[term(9, 3), term(12, 4)]]), 1);
        assert_eq!(violations_in(&[&fault, &[term(9, 3), term(14, 4)]]), 0, "long after the fault");
    }

    #[test]
    fn clock_is_not_blamed_if_the_run_has_unexplained_elections() {
        let elections = [term(2, 2), term(5, 3), term(11, 4)];
        assert_eq!(violations_in(&[&fault(1, "clock-back", 10), &elections]), 0);
    }

    #[test]
    fn clock_is_not_blamed_for_an_election_after_another_fault() {
        let violations_in = |before: u64| {
            let faults = [fault(1, "kill-leader", before), fault(2, "clock-ahead", 20)].concat();
            violations_in(&[&faults, &[term(19, 3), term(21, 4)]])
        };
        assert_eq!(violations_in(17), 0);
        assert_eq!(violations_in(10), 1);
    }

    #[test]
    fn clock_is_not_blamed_for_an_election_during_a_network_fault() {
        let mut partition = fault(1, "one-way-out", 20);
        let clock = fault(2, "clock-ahead", 20);
        let elections = [term(19, 3), term(21, 4)];
        for (lane, expected) in [("network", 0), ("redis", 1)] {
            partition[0]["lane"] = json!(lane);
            assert_eq!(violations_in(&[&partition, &clock, &elections]), expected, "{lane}");
        }
    }
}
