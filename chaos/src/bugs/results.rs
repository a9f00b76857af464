//! Results of the planted bug runs, one table row per bug.

use std::path::Path;

use serde::Serialize;

use crate::error::{ErrorContext as _, HarnessError};

/// Result for one bug.
#[derive(Debug, Serialize)]
pub(super) struct BugResult {
    pub(super) bug: &'static str,
    pub(super) seed: u64,
    pub(super) runs: u64,
    /// Time of the first detected violation in the last run. `None` if the bug was not detected.
    pub(super) seconds: Option<f64>,
    /// Total duration of all runs in seconds, including startup and checking.
    pub(super) took: f64,
    /// The violated invariants, each with the file that checks it. Expected invariants come first, then earlier
    /// violations.
    pub(super) seen_by: Vec<String>,
    pub(super) what: String,
}

impl BugResult {
    /// Formats the result as a Markdown table row.
    pub(super) fn row(&self) -> String {
        let Self { bug, seed, runs, took, seen_by, .. } = self;
        let seconds =
            self.seconds.map_or_else(|| "NOT DETECTED".to_owned(), |at| format!("{at:.1}"));
        let seen_by: Vec<String> = seen_by.iter().map(|by| format!("`{by}`")).collect();
        format!("| {bug} | {seed} | {runs} | {seconds} | {took:.0} | {} |", seen_by.join(", "))
    }
}

/// Formats all results as a Markdown table.
pub(super) fn table(results: &[BugResult]) -> String {
    let mut text =
        "| Bug | Seed | Runs | Seconds to first violation | Total seconds | Detected by |\n"
            .to_owned();
    text.push_str("|---|---|---|---|---|---|\n");
    for result in results {
        text.push_str(&result.row());
        text.push('\n');
    }
    text
}

/// Writes the results to the directory as Markdown and JSON.
pub(super) fn write(out: &Path, results: &[BugResult]) -> Result<(), HarnessError> {
    let json = serde_json::to_vec_pretty(results).context("write the table")?;
    std::fs::write(out.join("bugs.json"), json).context("write the table")?;
    std::fs::write(out.join("bugs.md"), table(results)).context("write the table")
}
