//! Self-contained HTML report of a run, showing when each fault was injected and what clients observed. It loads no
//! external resources.

mod measures;
mod timeline;
mod track;

use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;

pub(crate) use self::measures::Measures;
use self::timeline::Timeline;
pub(crate) use self::track::Track;
use crate::broken::{Broken, Doing as _};
use crate::check::{self, Judgement, Said, Verdict};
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
struct Shown<'a> {
    seed: u64,
    nodes: usize,
    seconds: f64,
    version: &'a str,
    npm: u32,
    again: &'a str,
    judgement: &'a Judgement,
    said: &'a [Said],
    measures: &'a Measures,
    timeline: Timeline,
}

/// Checks the evidence in a directory, writes the report there, and prints a summary.
pub(crate) fn make(folder: &Path) -> Result<(Verdict, Measures), Broken> {
    let began = Instant::now();
    let evidence = Evidence::read(folder)?;
    let said = check::all(&evidence);
    let (measures, judgement) = (Measures::of(&evidence), check::judge(&evidence, &said));
    let page = write(folder, &evidence, &said, &measures, &judgement)?;
    for said in &said {
        let state = match (said.violations.len(), said.items, said.wanted) {
            (0, _, false) => "not applicable".to_owned(),
            (0, 0, true) => "not exercised".to_owned(),
            (0, ..) => "kept".to_owned(),
            (broken, ..) => format!("VIOLATED {broken} times"),
        };
        println!("  {:<4} {:<18} {:>7} examined   {}", said.id, state, said.items, said.promise);
    }
    let Judgement { verdict, reasons } = judgement;
    for reason in &reasons {
        println!("  - {reason}");
    }
    let took = began.elapsed().as_secs_f64();
    println!("{verdict}: seed {}, checked in {took:.1} s", evidence.head.seed);
    println!("  {}\n  rerun: {}", page.display(), evidence.head.again);
    Ok((verdict, measures))
}

/// Writes the HTML and JSON reports, and returns the path of the HTML file.
fn write(
    folder: &Path,
    evidence: &Evidence,
    said: &[Said],
    measures: &Measures,
    judgement: &Judgement,
) -> Result<PathBuf, Broken> {
    let head = &evidence.head;
    let shown = Shown {
        seed: head.seed,
        nodes: head.nodes,
        seconds: head.seconds,
        version: &head.version,
        npm: head.npm,
        again: &head.again,
        judgement,
        said,
        measures,
        timeline: Timeline::of(evidence),
    };
    let json = serde_json::to_string(&shown).doing("write the report")?;
    // Escape `</`, so that the data cannot close its script element.
    let page = PAGE
        .replace("/* style */", STYLE)
        .replace("/* script */", SCRIPT)
        .replace("\"%data%\"", &json.replace("</", "<\\/"));
    let path = folder.join(FILE);
    std::fs::write(&path, page).doing("write the report")?;
    std::fs::write(folder.join(JSON), json).doing("write the verdict")?;
    Ok(path)
}
