//! Black-box tests of docs/protocol/limits.md: input at a limit is accepted, input just above it is rejected as
//! documented, and a server with little memory survives all of it.
//!
//! Each row of that page is tested either here, with the documented number, or by a test listed in `elsewhere.rs`.

mod bodies;
mod elsewhere;
mod late;
mod players;
mod sockets;
mod texts;

use std::fs;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;

use crate::harness::process::Options;
use crate::harness::{Server, connected_guest};

/// Tests one row against a server, given the documented limit.
type Trial = for<'a> fn(&'a Server, usize) -> BoxFuture<'a, ()>;

/// Checks, keyed by the text in the first column of their rows.
type Trials = &'static [(&'static str, Trial)];

const ALL: &[Trials] = &[
    bodies::TRIALS,
    bodies::RATES,
    late::TRIALS,
    players::TRIALS,
    players::CROWDS,
    sockets::TRIALS,
    sockets::FEW_PLACES,
    sockets::HASTY,
    texts::TRIALS,
];

/// Memory limit of the server in MiB. An idle server needs 80. Request bodies being read may use 128, plus as much
/// again for buffer growth.
const MEMORY_MIB: u32 = 512;

/// A row of a limits table: its description and the maximum that is accepted.
#[derive(Debug)]
struct Row {
    what: String,
    most: usize,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Parses all rows of the page.
fn rows() -> Vec<Row> {
    let page = fs::read_to_string(root().join("docs/protocol/limits.md")).expect("read limits.md");
    let cells = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| What |"));
    let rows = cells.map(|line| {
        let cells: Vec<&str> = line.split(" | ").collect();
        let what = cells[0].trim_start_matches("| ").to_owned();
        Row { most: number(cells[1]), what }
    });
    rows.collect()
}

/// Parses `10 MiB`, `4,000,000 bytes`, `30 s` or `64`, ignoring any trailing text.
fn number(text: &str) -> usize {
    let mut words = text.split(' ');
    let number = words.next().unwrap_or_default().replace(',', "");
    let number: usize = number.parse().unwrap_or_else(|_| panic!("{text} does not start with a number"));
    match words.next() {
        Some("KiB") => number << 10,
        Some("MiB") => number << 20,
        Some("min") => number * 60,
        _ => number,
    }
}

/// Returns the documented limit for a row.
fn most(what: &str) -> usize {
    let row = rows().into_iter().find(|row| row.what == what);
    row.unwrap_or_else(|| panic!("limits.md has no row for {what}")).most
}

fn poor(options: Options) -> Options {
    options.memory_mib(MEMORY_MIB)
}

/// Runs these checks in sequence, then verifies that the server still serves clients.
async fn try_each(server: &Server, trials: Trials) {
    for (what, trial) in trials {
        eprintln!("checking: {what}");
        trial(server, most(what)).await;
    }
    let (_, client) = connected_guest(server).await;
    client.settle().await;
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("list the directory").flatten() {
        match entry.path() {
            path if path.is_dir() => files(&path, found),
            path => found.push(path),
        }
    }
}

#[test]
fn each_limit_is_tried() {
    let (rows, mut paths) = (rows(), Vec::new());
    assert!(rows.len() > 60, "too few rows found: has the format of limits.md changed?");
    for folder in ["src", "crates", "raft", "rules/src", "tests/it"] {
        files(&root().join(folder), &mut paths);
    }
    let is_code = |path: &&PathBuf| path.extension().is_some_and(|it| it == "rs");
    let read = |path| fs::read_to_string(path).expect("read a source file");
    let sources: String = paths.iter().filter(is_code).map(read).collect();
    // A golden script of the state machine also counts as a test.
    let is_there = |test: &str| {
        sources.contains(&format!("fn {test}(")) || paths.iter().any(|path| path.ends_with(test))
    };
    let here: Vec<&str> = ALL.iter().copied().flatten().map(|(what, _)| *what).collect();
    let elsewhere = elsewhere::TRIED_BY.iter();
    let gone: Vec<_> = elsewhere.clone().filter(|(_, test)| !is_there(test)).collect();
    assert!(gone.is_empty(), "tests/it/limits/elsewhere.rs lists tests that do not exist: {gone:?}");
    let tried: Vec<&str> = here.into_iter().chain(elsewhere.map(|(what, _)| *what)).collect();
    let untried: Vec<_> = rows.iter().filter(|row| !tried.contains(&&*row.what)).collect();
    assert!(untried.is_empty(), "these rows of limits.md have no test: {untried:#?}");
    let unknown: Vec<_> =
        tried.iter().filter(|what| rows.iter().all(|row| row.what != **what)).collect();
    assert!(unknown.is_empty(), "limits.md has no row for these checks: {unknown:#?}");
}
