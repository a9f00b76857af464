//! Black-box tests of docs/protocol/limits.md: input at a limit is accepted, input just above it is rejected as
//! documented, and a server with little memory survives all of it.
//!
//! Each row of that page is tested either here, with the documented number, or by a test listed in `elsewhere.rs`.

mod bodies;
mod elsewhere;
mod players;
mod sockets;
mod texts;
mod timeouts;

use std::fs;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;

use crate::harness::process::Options;
use crate::harness::{Server, connected_guest};

/// Tests one row against a server, given the documented limit.
type LimitCheck = for<'a> fn(&'a Server, usize) -> BoxFuture<'a, ()>;

/// Checks, keyed by the text in the first column of their rows.
type LimitChecks = &'static [(&'static str, LimitCheck)];

const ALL: &[LimitChecks] = &[
    bodies::CHECKS,
    bodies::RATE_CHECKS,
    timeouts::CHECKS,
    players::CHECKS,
    players::SPECTATOR_CHECKS,
    sockets::CHECKS,
    sockets::POLLING_CHECKS,
    sockets::EVENT_QUEUE_CHECKS,
    texts::CHECKS,
];

/// Memory limit of the server in MiB. An idle server needs 80. Request bodies being read may use 128, plus as much
/// again for buffer growth.
const MEMORY_MIB: u32 = 512;

/// A row of a limits table: its description and the maximum that is accepted.
#[derive(Debug)]
struct LimitRow {
    title: String,
    limit: usize,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Parses all rows of the page.
fn rows() -> Vec<LimitRow> {
    let page = fs::read_to_string(root().join("docs/protocol/limits.md")).expect("read limits.md");
    let cells = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| What |"));
    let rows = cells.map(|line| {
        let cells: Vec<&str> = line.split(" | ").collect();
        let title = cells[0].trim_start_matches("| ").to_owned();
        LimitRow { limit: number(cells[1]), title }
    });
    rows.collect()
}

/// Parses `10 MiB`, `4,000,000 bytes`, `30 s` or `64`, ignoring any trailing text.
fn number(text: &str) -> usize {
    let mut words = text.split(' ');
    let number = words.next().unwrap_or_default().replace(',', "");
    let number: usize =
        number.parse().unwrap_or_else(|_| panic!("{text} does not start with a number"));
    match words.next() {
        Some("KiB") => number << 10,
        Some("MiB") => number << 20,
        Some("min") => number * 60,
        _ => number,
    }
}

/// Returns the documented limit for a row.
fn limit(title: &str) -> usize {
    let row = rows().into_iter().find(|row| row.title == title);
    row.unwrap_or_else(|| panic!("limits.md has no row for {title}")).limit
}

fn with_memory_limit(options: Options) -> Options {
    options.memory_mib(MEMORY_MIB)
}

/// Runs these checks in sequence, then verifies that the server still serves clients.
async fn run_checks(server: &Server, checks: LimitChecks) {
    for (title, check) in checks {
        eprintln!("checking: {title}");
        check(server, limit(title)).await;
    }
    let (_, client) = connected_guest(server).await;
    client.settle().await;
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("list the directory").flatten() {
        match entry.path() {
            path if path.ends_with("node_modules") => {}
            path if path.is_dir() => files(&path, found),
            path => found.push(path),
        }
    }
}

#[test]
fn every_documented_limit_has_a_test() {
    let (rows, mut paths) = (rows(), Vec::new());
    assert!(rows.len() > 60, "too few rows found: has the format of limits.md changed?");
    for dir in ["src", "crates", "machine", "platform", "raft", "rules/src", "tests/it", "tests/js"]
    {
        files(&root().join(dir), &mut paths);
    }
    let is_code = |path: &&PathBuf| path.extension().is_some_and(|it| it == "rs");
    let read = |path| fs::read_to_string(path).expect("read a source file");
    let sources: String = paths.iter().filter(is_code).map(read).collect();
    // A golden script of the state machine also counts as a test, and so does a file of JavaScript tests.
    let exists = |test: &str| {
        sources.contains(&format!("fn {test}(")) || paths.iter().any(|path| path.ends_with(test))
    };
    let tested_here: Vec<&str> = ALL.iter().copied().flatten().map(|(title, _)| *title).collect();
    let elsewhere = elsewhere::TESTED_BY.iter();
    let missing: Vec<_> = elsewhere.clone().filter(|(_, test)| !exists(test)).collect();
    assert!(
        missing.is_empty(),
        "tests/it/limits/elsewhere.rs lists tests that do not exist: {missing:?}"
    );
    let tested: Vec<&str> =
        tested_here.into_iter().chain(elsewhere.map(|(title, _)| *title)).collect();
    let untested: Vec<_> = rows.iter().filter(|row| !tested.contains(&&*row.title)).collect();
    assert!(untested.is_empty(), "these rows of limits.md have no test: {untested:#?}");
    let unknown: Vec<_> =
        tested.iter().filter(|title| rows.iter().all(|row| row.title != **title)).collect();
    assert!(unknown.is_empty(), "limits.md has no row for these checks: {unknown:#?}");
}

#[tokio::test]
async fn look_size_is_limited() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("pack.json", r#"{"id": "a", "version": "1", "rules": "rules.js", "look": "look.js"}"#);
    let rules = "{ start: () => ({}), choices: () => ['go'], choose() {}, end: () => false }";
    write("rules.js", &format!("export default {rules}"));
    let options = Server::with("PACKS_DIR", dir.path().to_str().unwrap());
    let largest = "x".repeat(limit("Look of a pack"));
    write("look.js", &largest);
    options.clone().start().await;

    write("look.js", &format!("{largest}x"));
    let output = options.run_to_exit().await;
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("look.js"), "{error}");
}
