//! Records the effects that each node logs for each Raft log entry, to print each effect once and to check that all
//! nodes agree.

use std::collections::BTreeMap;

type Entries = BTreeMap<u64, Vec<String>>;

/// Effects by log index: as first reported by any node, and per node since its last start.
#[derive(Default)]
pub(super) struct EffectLedger {
    expected: Entries,
    reported: BTreeMap<u64, Entries>,
}

impl EffectLedger {
    /// Records an effect that a node reported for an entry. Returns `true` if no node has reported it before.
    pub(super) fn record(&mut self, node: u64, index: u64, text: &str) -> bool {
        let reported = self.reported.entry(node).or_default().entry(index).or_default();
        let position = reported.len();
        reported.push(text.to_owned());
        let expected = self.expected.entry(index).or_default();
        let is_new = expected.len() <= position;
        if is_new {
            expected.push(text.to_owned());
        }
        is_new
    }

    /// Forgets a node's reports when it restarts. It reports the entries that it applies from then on.
    pub(super) fn reset_node(&mut self, node: u64) {
        self.reported.remove(&node);
    }

    /// Checks that the node reported exactly the known effects from its first entry onwards. Returns their number, or a
    /// description of the difference.
    pub(super) fn compare(&self, node: u64) -> Result<usize, String> {
        let Some((reported, first)) = self
            .reported
            .get(&node)
            .and_then(|reported| Some((reported, *reported.first_key_value()?.0)))
        else {
            return Err(format!("node {node} has reported no effects"));
        };
        for (index, expected) in self.expected.range(first..) {
            let reported = reported.get(index).map(Vec::as_slice).unwrap_or_default();
            if reported != expected {
                return Err(format!(
                    "at log index {index} node {node} reported {reported:?}, expected {expected:?}"
                ));
            }
        }
        Ok(reported.values().map(Vec::len).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effect_is_new_only_for_the_first_node_that_reports_it() {
        let mut ledger = EffectLedger::default();
        let reports =
            [(1, 7, "a"), (2, 7, "a"), (2, 7, "a"), (1, 7, "a"), (1, 8, "b"), (2, 8, "b")];
        let new = reports.map(|(node, index, text)| ledger.record(node, index, text));
        assert_eq!(
            new,
            [true, false, true, false, true, false],
            "an entry may have the same effect twice"
        );
        assert_eq!((ledger.compare(1), ledger.compare(2)), (Ok(3), Ok(3)));
    }

    #[test]
    fn different_or_missing_effects_are_detected() {
        let mut ledger = EffectLedger::default();
        for (node, index, text) in [(1, 7, "a"), (1, 8, "b"), (2, 7, "a"), (2, 8, "c"), (3, 7, "a")]
        {
            ledger.record(node, index, text);
        }
        assert_eq!(ledger.compare(1), Ok(2));
        assert!(ledger.compare(2).unwrap_err().contains("index 8 node 2"));
        assert!(ledger.compare(3).unwrap_err().contains("index 8 node 3"));
        assert!(ledger.compare(4).unwrap_err().contains("no effects"));
    }

    #[test]
    fn restarted_node_is_compared_from_its_restart() {
        let mut ledger = EffectLedger::default();
        ledger.record(1, 7, "a");
        ledger.record(2, 7, "a");
        ledger.record(2, 8, "b");
        ledger.reset_node(1);
        assert!(ledger.compare(1).is_err());
        ledger.record(1, 8, "b");
        assert_eq!(ledger.compare(1), Ok(1));
    }
}
