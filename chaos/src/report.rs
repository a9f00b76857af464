//! Self-contained HTML report of a run, showing when each fault was injected and what clients observed. It loads no
//! external resources.

mod stats;
mod timeline;
mod totals;

use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;

pub(crate) use self::stats::RunStats;
use self::timeline::Timeline;
pub(crate) use self::totals::RunTotals;
use crate::check::{self, CheckResult, Judgement, Verdict};
use crate::error::{ErrorContext as _, HarnessError};
use crate::evidence::Evidence;

/// File name of the report in the evidence directory.
const FILE: &str = "report.html";
/// File name of the machine-readable report.
const JSON: &str = "verdict.json";
const PAGE: &str = include_str!("report/page.html");
const STYLE: &str = include_str!("report/style.css");
const SCRIPT: &str = include_str!("report/script.js");

/// The data shown in the report.
#[derive(Serialize)]
struct ReportData<'a> {
    seed: u64,
    nodes: usize,
    seconds: f64,
    version: &'a str,
    #[serde(rename = "npm")]
    official_clients: u32,
    again: &'a str,
    judgement: &'a Judgement,
    #[serde(rename = "said")]
    results: &'a [CheckResult],
    measures: &'a RunStats,
    timeline: Timeline,
}

/// Checks the evidence in a directory, writes the report there, and prints a summary.
pub(crate) fn generate(dir: &Path) -> Result<(Verdict, RunStats), HarnessError> {
    let started_at = Instant::now();
    let evidence = Evidence::read(dir)?;
    let results = check::all(&evidence);
    let (stats, judgement) =
        (RunStats::from_evidence(&evidence), check::judge(&evidence, &results));
    let page = write(dir, &evidence, &results, &stats, &judgement)?;
    for result in &results {
        let state = match (result.violations.len(), result.items, result.is_expected) {
            (0, _, false) => "not applicable".to_owned(),
            (0, 0, true) => "not exercised".to_owned(),
            (0, ..) => "kept".to_owned(),
            (violations, ..) => format!("VIOLATED {violations} times"),
        };
        println!(
            "  {:<4} {:<18} {:>7} examined   {}",
            result.id, state, result.items, result.invariant
        );
    }
    let Judgement { verdict, reasons } = judgement;
    for reason in &reasons {
        println!("  - {reason}");
    }
    let took = started_at.elapsed().as_secs_f64();
    println!("{verdict}: seed {}, checked in {took:.1} s", evidence.header.seed);
    println!("  {}\n  rerun: {}", page.display(), evidence.header.rerun_command);
    Ok((verdict, stats))
}

/// Writes the HTML and JSON reports, and returns the path of the HTML file.
fn write(
    dir: &Path,
    evidence: &Evidence,
    results: &[CheckResult],
    stats: &RunStats,
    judgement: &Judgement,
) -> Result<PathBuf, HarnessError> {
    let header = &evidence.header;
    let data = ReportData {
        seed: header.seed,
        nodes: header.nodes,
        seconds: header.seconds,
        version: &header.version,
        official_clients: header.official_clients,
        again: &header.rerun_command,
        judgement,
        results,
        measures: stats,
        timeline: Timeline::from_evidence(evidence),
    };
    let json = serde_json::to_string(&data).context("write the report")?;
    // Escape `</`, so that the data cannot close its script element.
    let page = PAGE
        .replace("/* style */", STYLE)
        .replace("/* script */", SCRIPT)
        .replace("\"%data%\"", &json.replace("</", "<\\/"));
    let path = dir.join(FILE);
    std::fs::write(&path, page).context("write the report")?;
    std::fs::write(dir.join(JSON), json).context("write the verdict")?;
    Ok(path)
}
