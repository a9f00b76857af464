//! I15: all nodes produce the same result for each entry: the same effects in the same order and the same term, also
//! when they replay it after a restart. A contiguous range that a node logs has no gaps.

use super::Findings;
use crate::evidence::Evidence;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    for segment in &evidence.applied_log.segments {
        let Some((first, last)) = segment.span() else { continue };
        let node = segment.node + 1;
        for (index, agreed) in evidence.applied_log.merged.range(first..=last) {
            let at = evidence.applied_log.first_logged_at.get(index).copied();
            let logged = segment.entries.get(index).map(Vec::as_slice).unwrap_or_default();
            findings.count_item();
            // The last entry of a range may be truncated because the node died.
            let is_same =
                logged == agreed.as_slice() || (*index == last && agreed.starts_with(logged));
            if !is_same {
                let what = format!(
                    "at index {index}, node {node} (run {}) logged {logged:?}, but others logged {agreed:?}",
                    segment.start_number
                );
                findings.add_violation(at, what);
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::applied_log::tests::line;

    fn count_violations(logs: Vec<Vec<(u64, &str)>>) -> usize {
        let logs = logs
            .into_iter()
            .map(|log| log.into_iter().map(|(index, text)| line(1, index, text)).collect());
        let mut evidence = Evidence { logs: logs.collect(), ..Evidence::default() };
        evidence.analyse_logs();
        examine(&evidence).violations.len()
    }

    #[test]
    fn detects_a_node_with_different_or_missing_effects() {
        let full = vec![(1, "a"), (2, "b"), (2, "c"), (3, "d")];
        assert_eq!(count_violations(vec![full.clone(), full.clone()]), 0);
        assert_eq!(
            count_violations(vec![full.clone(), vec![(1, "a"), (2, "b")]]),
            0,
            "the node died there"
        );
        assert_eq!(
            count_violations(vec![full.clone(), vec![(1, "a"), (3, "d")]]),
            1,
            "an entry is missing"
        );
        assert_eq!(
            count_violations(vec![full.clone(), vec![(1, "x"), (2, "b"), (2, "c"), (3, "d")]]),
            1
        );
        assert_eq!(
            count_violations(vec![full, vec![(2, "c"), (2, "b"), (3, "d")]]),
            1,
            "the order differs"
        );
    }
}
