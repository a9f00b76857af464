//! The performance targets, as ratios of our results to a peer's.

use std::fmt::Write as _;

use crate::sides::{LOCK, OURS};
use crate::table::{Row, Table, short};

/// A limit on the ratio of ours to a peer: a minimum for matches per second, and a maximum for the rest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) row: Row,
    pub(crate) peer: &'static str,
    limit: f64,
}

pub(crate) const TARGETS: [Target; 4] = [
    Target { row: Row::BusyP99, peer: LOCK, limit: 1.0 },
    Target { row: Row::Matches, peer: LOCK, limit: 3.0 },
    Target { row: Row::SteadyMedian, peer: LOCK, limit: 0.9 },
    Target { row: Row::IdleSocketMemory, peer: LOCK, limit: 0.8 },
];

impl Target {
    /// Returns the ratio of the medians, if both servers were measured.
    pub(crate) fn ratio(self, table: &Table) -> Option<f64> {
        Some(table.value(OURS, self.row)? / table.value(self.peer, self.row)?)
    }

    pub(crate) fn is_met(self, ratio: f64) -> bool {
        if self.row == Row::Matches { ratio >= self.limit } else { ratio <= self.limit }
    }

    pub(crate) fn wanted(self) -> String {
        format!("{} {:.1}", if self.row == Row::Matches { "≥" } else { "≤" }, self.limit)
    }
}

/// Formats the table of targets.
pub(crate) fn report(table: &Table) -> String {
    let mut report = String::new();
    let mut print = |[what, ours, peer, ratio, wanted, result]: [&str; 6]| {
        let _ = writeln!(report, "{what:46} {ours:>8} {peer:>14} {ratio:>6} {wanted:>7}  {result}");
    };
    print(["target", "ours", "peer", "ratio", "wanted", "result"]);
    for target in TARGETS {
        let [ours, peer] = [OURS, target.peer]
            .map(|side| table.value(side, target.row).map(short).unwrap_or_default());
        let ratio = target.ratio(table);
        let result = match ratio {
            Some(ratio) if target.is_met(ratio) => "met",
            Some(_) => "NOT MET",
            None => "not measured",
        };
        let peer = format!("{} {peer}", target.peer);
        let ratio = ratio.map(short).unwrap_or_default();
        print([target.row.name(), &ours, &peer, &ratio, &target.wanted(), result]);
    }
    report
}
