//! I12: each index has one entry. Leadership and votes only move to a higher term, or to a higher node id within a
//! term. Terms and votes never regress, even across a restart. The commit and applied indexes never regress within one
//! process.

use std::collections::BTreeMap;

use super::{Findings, elections, votes};
use crate::evidence::Evidence;
use crate::record::{LifecycleEvent, Nanos};
use crate::record::{RaftStatus, Vote};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings { items: evidence.samples.len(), ..Findings::default() };
    check_leaders(evidence, &mut findings);
    for node in 0..evidence.header.nodes {
        check_monotonic(evidence, node, &mut findings);
    }
    check_entry_terms(evidence, &mut findings);
    votes::check_votes_persisted(evidence, &mut findings);
    elections::check_no_elections(evidence, &mut findings);
    findings
}

/// Leaders are identified by term and node id. Within a term, a node with a higher id may take over, and no node
/// returns to the earlier leader. Nodes may learn of the change at different times.
fn check_leaders(evidence: &Evidence, findings: &mut Findings) {
    let mut followed: BTreeMap<(usize, u64), u64> = BTreeMap::new();
    for (at, node, status) in &evidence.samples {
        let Some(leader) = status.leader else { continue };
        let previous = followed.entry((*node, status.term)).or_insert(leader);
        if leader < *previous {
            let (node, term) = (node + 1, status.term);
            let what = format!("in term {term} node {node} followed {previous}, and then {leader}");
            findings.add_violation(*at, what);
        }
        *previous = leader;
    }
}

fn check_monotonic(evidence: &Evidence, node: usize, findings: &mut Findings) {
    let starts: Vec<Nanos> = evidence
        .lifecycle_events
        .iter()
        .filter(|(_, sampled_node, event)| {
            *sampled_node == node && matches!(event, LifecycleEvent::Started { .. })
        })
        .map(|(at, ..)| *at)
        .collect();
    let starts_until = |at: Nanos| starts.iter().take_while(|start| **start <= at).count();
    let mut votes: BTreeMap<u64, Vote> = BTreeMap::new();
    let mut before: Option<(Nanos, &RaftStatus)> = None;
    let node_samples = evidence.samples.iter().filter(|(_, sampled_node, _)| *sampled_node == node);
    for (at, _, status) in node_samples {
        // A wiped directory belongs to a new node, which has no earlier votes.
        let is_new = before.is_some_and(|(since, _)| {
            evidence.last_wipe(node, *at) != evidence.last_wipe(node, since)
        });
        if is_new {
            votes.clear();
            before = None;
        }
        let vote = votes.entry(status.vote.term).or_insert(status.vote);
        // Of two candidates in one term, the one with the higher id may take the other's votes.
        let is_taken_over = status.vote.node >= vote.node;
        let previous = std::mem::replace(vote, status.vote);
        if !is_taken_over {
            let what = format!("node {} voted {previous:?} and then {:?}", node + 1, status.vote);
            findings.add_violation(*at, what);
        }
        let applied_too_far = status.applied_index > status.committed_index;
        if applied_too_far || status.snapshot_index > status.applied_index {
            findings.add_violation(*at, format!("node {}: {status:?}", node + 1));
        }
        if let Some((since, previous)) = before {
            let is_same_process = starts_until(since) == starts_until(*at);
            let (earlier, later) = (raft_progress(previous), raft_progress(status));
            let regressed = earlier.vote > later.vote
                || (is_same_process
                    && (earlier.term > later.term
                        || earlier.committed > later.committed
                        || earlier.applied > later.applied));
            if regressed {
                let what = format!("node {} regressed from {earlier:?} to {later:?}", node + 1);
                findings.add_violation(*at, what);
            }
        }
        before = Some((*at, status));
    }
}

#[derive(Debug)]
struct RaftProgress {
    vote: u64,
    term: u64,
    committed: u64,
    applied: u64,
}

fn raft_progress(status: &RaftStatus) -> RaftProgress {
    RaftProgress {
        vote: status.vote.term,
        term: status.term,
        committed: status.committed_index,
        applied: status.applied_index,
    }
}

/// Checks that each index has one term, and that terms do not decrease with the index.
fn check_entry_terms(evidence: &Evidence, findings: &mut Findings) {
    let mut last = 0;
    for (index, reports) in &evidence.applied_log.merged {
        let at = evidence.applied_log.first_logged_at.get(index).copied();
        let terms = reports.iter().map(|report| report.term);
        let (Some(low), Some(high)) = (terms.clone().min(), terms.max()) else { continue };
        if low != high || low < last {
            findings.add_violation(
                at,
                format!("index {index} has terms {low} to {high}, after term {last}"),
            );
        }
        last = last.max(high);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn sample(t: u64, node: usize, leader: u64, term: u64, vote: u64, index: u64) -> Value {
        json!({"ev": "sample", "t": t, "node": node, "ready": true, "leader": leader, "term": term,
               "vote": {"term": term, "node": vote}, "committedIndex": index, "appliedIndex": index,
               "snapshotIndex": 0, "members": [1, 2, 3]})
    }

    #[test]
    fn detects_regressing_leaders_votes_and_terms() {
        let run = json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": [], "redis": false});
        let count_violations = |samples: &[Value]| {
            violations_of(examine, &[std::slice::from_ref(&run), samples].concat()).len()
        };
        assert_eq!(
            count_violations(&[
                sample(1, 0, 1, 1, 1, 5),
                sample(2, 1, 1, 1, 1, 5),
                sample(3, 0, 2, 2, 2, 6)
            ]),
            0
        );
        assert_eq!(
            count_violations(&[sample(1, 0, 1, 1, 1, 5), sample(2, 0, 2, 1, 2, 5)]),
            0,
            "a higher id takes over"
        );
        let stale = [sample(1, 0, 2, 1, 2, 5), sample(2, 1, 1, 1, 1, 5), sample(3, 1, 2, 1, 2, 5)];
        assert_eq!(count_violations(&stale), 0, "another node learns of it later");
        assert_eq!(
            count_violations(&[sample(1, 0, 2, 1, 2, 5), sample(2, 0, 1, 1, 2, 5)]),
            1,
            "return to the earlier leader"
        );
        assert_eq!(
            count_violations(&[sample(1, 0, 2, 1, 2, 5), sample(2, 0, 2, 1, 1, 5)]),
            1,
            "a vote regresses"
        );
        assert_eq!(
            count_violations(&[sample(1, 0, 2, 1, 1, 5), sample(2, 0, 2, 1, 2, 5)]),
            0,
            "a higher id"
        );
        assert_eq!(
            count_violations(&[sample(1, 0, 1, 1, 1, 5), sample(2, 0, 1, 1, 1, 4)]),
            1,
            "an index regresses"
        );
        let restart =
            json!({"ev": "node", "t": 2, "node": 0, "life": "started", "number": 2, "pid": 1});
        let late = [sample(1, 0, 1, 1, 1, 5), restart, sample(3, 0, 1, 1, 1, 4)];
        assert_eq!(count_violations(&late), 0, "a new process starts at its snapshot");
        let wiped = json!({"ev": "node", "t": 2, "node": 0, "life": "replaced", "id": 4});
        let forgets = |lifecycle: &[Value]| {
            count_violations(
                &[&[sample(1, 0, 1, 5, 1, 5)], lifecycle, &[sample(3, 0, 1, 4, 1, 4)]].concat(),
            )
        };
        assert_eq!(forgets(&[]), 1, "the node forgets a vote");
        assert_eq!(forgets(&[wiped]), 0, "it is a different node");
    }
}
