//! Totals across a series of runs. They are rewritten after each run, so that they exist however the series ends.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use serde::Serialize;

use super::stats::{RunStats, quantile};
use crate::check::Verdict;
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::FaultOutcome;

/// File names in the evidence directory.
const PAGE: &str = "track.md";
const JSON: &str = "track.json";

/// Totals of a series of runs.
#[derive(Debug, Default, Serialize)]
pub(crate) struct RunTotals {
    pub(crate) runs: usize,
    pub(crate) valid: usize,
    /// Seeds and verdicts of the runs that were not valid.
    pub(crate) others: Vec<(u64, Verdict)>,
    /// Runs without a verdict because the chaos tool itself failed.
    pub(crate) failed: usize,
    /// Processes killed, and how many of those also lost their unsynced writes.
    kills: usize,
    power_cuts: usize,
    restarts: usize,
    elections: u64,
    battles: usize,
    operations: OperationCounts,
    faults: BTreeMap<String, FaultTotals>,
}

/// Operation counts by outcome.
#[derive(Debug, Default, Serialize)]
struct OperationCounts {
    ok: usize,
    fail: usize,
    /// Operations with an unknown outcome.
    info: usize,
}

/// Totals for one kind of fault across all runs.
#[derive(Debug, Default, Serialize)]
struct FaultTotals {
    installed: usize,
    others: usize,
    /// Longest write outage of each installed fault, in milliseconds, sorted.
    gaps_ms: Vec<f64>,
}

impl RunTotals {
    /// Adds a run.
    pub(crate) fn add(&mut self, seed: u64, verdict: Verdict, stats: &RunStats) {
        self.runs += 1;
        match verdict {
            Verdict::Valid => self.valid += 1,
            Verdict::Invalid | Verdict::Unknown => self.others.push((seed, verdict)),
        }
        self.kills += stats.kills;
        self.power_cuts += stats.power_cuts;
        self.restarts += stats.restarts;
        self.elections += stats.elections;
        self.battles += stats.battles;
        for kind in stats.kinds.values() {
            self.operations.ok += kind.ok;
            self.operations.fail += kind.fail;
            self.operations.info += kind.info;
        }
        for gap in &stats.gaps {
            let fault_totals = self.faults.entry(gap.kind.clone()).or_default();
            if gap.outcome == FaultOutcome::Installed {
                fault_totals.installed += 1;
                let position = fault_totals.gaps_ms.partition_point(|known| *known <= gap.gap_ms);
                fault_totals.gaps_ms.insert(position, gap.gap_ms);
            } else {
                fault_totals.others += 1;
            }
        }
    }

    /// Writes the totals as Markdown and JSON.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), HarnessError> {
        std::fs::create_dir_all(dir).context("write the run totals")?;
        let json = serde_json::to_vec_pretty(self).context("write the run totals")?;
        std::fs::write(dir.join(JSON), json).context("write the run totals")?;
        std::fs::write(dir.join(PAGE), self.page()).context("write the run totals")
    }

    fn page(&self) -> String {
        let Self { runs, valid, failed, kills, power_cuts, restarts, elections, battles, .. } =
            self;
        let OperationCounts { ok, fail, info } = self.operations;
        let others: Vec<String> =
            self.others.iter().map(|(seed, verdict)| format!("{seed} {verdict}")).collect();
        let others = if others.is_empty() { "none".to_owned() } else { others.join(", ") };
        let mut page = format!(
            "| | |\n|---|---|\n| runs | {runs}, of which {valid} valid; others: {others}; not completed: {failed} \
             |\n| kills | {kills} (restarts {restarts}, terms {elections}) |\n| node power cuts | {power_cuts} \
             |\n| operations | {} ({ok} succeeded, {fail} rejected, {info} unknown) |\n| battles completed | \
             {battles} |\n\n| Fault | Installed | Not installed | Outage p50, ms | p99, ms | Longest, ms \
             |\n|---|---|---|---|---|---|\n",
            ok + fail + info
        );
        for (kind, fault_totals) in &self.faults {
            let outage_ms = |fraction| quantile(&fault_totals.gaps_ms, fraction);
            let FaultTotals { installed, others, .. } = fault_totals;
            // Writing to a `String` cannot fail.
            let _ = writeln!(
                page,
                "| `{kind}` | {installed} | {others} | {:.0} | {:.0} | {:.0} |",
                outage_ms(0.5),
                outage_ms(0.99),
                outage_ms(1.0)
            );
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::stats::WriteOutage;

    fn gap(outcome: FaultOutcome, gap_ms: f64) -> WriteOutage {
        let (kind, nodes) = ("kill-any".to_owned(), vec!["1".to_owned()]);
        WriteOutage { fault: 1, kind, nodes, begins_s: 1.0, ends_s: 2.0, outcome, gap_ms }
    }

    #[test]
    fn totals_add_up_and_count_only_installed_faults() {
        let skipped = FaultOutcome::Skipped { reason: "r".to_owned() };
        let gaps = vec![
            gap(FaultOutcome::Installed, 300.0),
            gap(skipped, 900.0),
            gap(FaultOutcome::Installed, 100.0),
        ];
        let stats = RunStats { gaps, kills: 2, power_cuts: 1, ..RunStats::default() };
        let mut totals = RunTotals::default();
        totals.add(7, Verdict::Valid, &stats);
        totals.add(8, Verdict::Unknown, &stats);
        assert_eq!((totals.kills, totals.power_cuts, totals.valid), (4, 2, 1));
        let page = totals.page();
        assert!(page.contains("| `kill-any` | 4 | 2 | 300 | 300 | 300 |"), "{page}");
        assert!(page.contains("others: 8 unknown"), "{page}");
    }
}
