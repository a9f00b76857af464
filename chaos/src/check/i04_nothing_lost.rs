//! I4: acknowledged writes are not lost. Every acknowledged guest exists on the queried nodes at the end of the run,
//! and again after all nodes were killed. Every acknowledged join has a log entry.

use std::collections::BTreeSet;

use super::Findings;
use crate::evidence::Evidence;
use crate::record::{Call, OutcomeClass};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    check_guests(evidence, &mut findings);
    findings
}

pub(super) fn check_guests(evidence: &Evidence, findings: &mut Findings) {
    let created = evidence.ops.iter().filter_map(|op| match op.call {
        Call::Guest { .. } if op.class == OutcomeClass::Ok => op.out["player"].as_str(),
        _ => None,
    });
    let created: BTreeSet<&str> = created.collect();
    let mut queried = BTreeSet::new();
    for found in evidence.observations.iter().filter(|found| found.kind.starts_with("guest ")) {
        findings.count_item();
        queried.insert(found.item.as_str());
        match found.result.as_str() {
            "404" => {
                let (item, node) = (&found.item, found.node + 1);
                let what = format!("guest {item} was acknowledged but is missing on node {node}");
                findings.add_violation(found.at, what);
            }
            "no answer" => {
                let why = format!(
                    "node {} did not respond to the query for {}",
                    found.node + 1,
                    found.item
                );
                findings.undecided.push(why);
            }
            _ => {}
        }
    }
    // The guests of the final battle are created after the last query.
    let since = evidence.phase("final-reads").unwrap_or_default();
    let early = evidence.ops.iter().filter(|op| op.is_ok() && op.returned < since);
    for op in early.filter(|op| matches!(op.call, Call::Guest { .. })) {
        if let Some(player) = op.out["player"].as_str().filter(|player| !queried.contains(player)) {
            findings.undecided.push(format!("no node was queried for guest {player}"));
        }
    }
    debug_assert!(created.len() >= queried.len(), "only created guests are queried");
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::violations_of;
    use super::*;

    #[test]
    fn guest_missing_on_one_node_is_lost() {
        let found = |node: usize, answer: &str| json!({"ev": "found", "t": 9, "about": "guest last-reads", "node": node, "item": "p", "answer": answer});
        let created = [
            json!({"ev": "invoke", "t": 1, "op": 1, "actor": 1, "node": 0, "f": "guest", "request": null}),
            json!({"ev": "return", "t": 2, "op": 1, "class": "ok", "out": {"player": "p"}}),
        ];
        let violations = |reads: [serde_json::Value; 2]| {
            violations_of(examine, &[&created[..], &reads].concat())
        };
        assert_eq!(violations([found(0, "200"), found(1, "200")]), [""; 0]);
        assert_eq!(violations([found(0, "200"), found(1, "404")]).len(), 1);
    }
}
