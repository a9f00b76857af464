//! Part of I12: the vote that a node reads from disk at startup is not older than any vote that it previously reported
//! as persisted.

use super::Findings;
use crate::evidence::Evidence;

/// Message of the log line in which a node reports its persisted state at startup.
const OPENED: &str = "opened the data directory";

pub(super) fn check_votes_persisted(evidence: &Evidence, findings: &mut Findings) {
    for (node, log) in evidence.logs.iter().enumerate() {
        for line in log.iter().filter(|line| line.text.contains(OPENED)) {
            let Ok(fields) = serde_json::from_str::<serde_json::Value>(&line.text) else {
                continue;
            };
            let found = fields["raft.vote_term"].as_u64().unwrap_or_default();
            // Votes from before the directory was wiped do not count.
            let since = evidence.last_wipe(node, line.at).map_or(0, |(at, _)| at);
            let before = evidence.samples.iter().filter(|(at, sampled_node, _)| {
                *sampled_node == node && (since..line.at).contains(at)
            });
            let Some(term) = before.map(|(.., status)| status.vote.term).max() else { continue };
            findings.count_item();
            if found < term {
                let what = format!(
                    "node {} had voted in term {term}, but on start {} it read a vote for term {found}",
                    node + 1,
                    line.start_number
                );
                findings.add_violation(line.at, what);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::record::HistoryLine;
    use crate::record::log::LogLine;

    fn violations(found: &serde_json::Value) -> usize {
        let lines = [
            json!({"ev": "run", "seed": 1, "nodes": 1, "seconds": 1.0, "version": "", "plan": [], "redis": false}),
            json!({"ev": "sample", "t": 5, "node": 0, "ready": true, "leader": 1, "term": 3,
                "vote": {"term": 3, "node": 1}, "committedIndex": 5, "appliedIndex": 5,
                "snapshotIndex": 0, "members": [1]}),
        ];
        let lines = lines
            .into_iter()
            .map(|line| serde_json::from_value(line).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect::<Vec<HistoryLine>>());
        let text = json!({"message": OPENED, "raft.vote_term": found}).to_string();
        evidence.logs = vec![vec![LogLine { at: 9, start_number: 2, text }]];
        let mut findings = Findings::default();
        check_votes_persisted(&evidence, &mut findings);
        findings.violations.len()
    }

    #[test]
    fn detects_a_vote_lost_in_a_restart() {
        assert_eq!(violations(&json!(3)), 0);
        assert_eq!(violations(&json!(4)), 0, "the node may have voted since");
        assert_eq!(violations(&json!(2)), 1);
        assert_eq!(violations(&json!(null)), 1, "the node finds no vote");
    }
}
