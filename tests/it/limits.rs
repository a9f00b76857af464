//! docs/protocol/limits.md, tried from outside: what is at a limit is taken, what is just beyond it is refused as the page
//! says, and a server with little memory lives through all of it.
//!
//! Each row of the page is tried here, with the number that stands there, or by a test that `elsewhere.rs` names.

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

/// Tries one row on a server, with the number that the page says.
type Trial = for<'a> fn(&'a Server, usize) -> BoxFuture<'a, ()>;

/// By the words of their rows.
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

/// What a server may write to, MiB. An empty one needs 80. The bodies that it reads at once may have 128, and as much room
/// to grow.
const MEMORY_MIB: u32 = 512;

/// A row of a table: what it limits, and how much of that is taken.
#[derive(Debug)]
struct Row {
    what: String,
    most: usize,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All rows of the page.
fn rows() -> Vec<Row> {
    let page = fs::read_to_string(root().join("docs/protocol/limits.md")).expect("it is there");
    let cells = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| What |"));
    let rows = cells.map(|line| {
        let cells: Vec<&str> = line.split(" | ").collect();
        let what = cells[0].trim_start_matches("| ").to_owned();
        Row { most: number(cells[1]), what }
    });
    rows.collect()
}

/// Reads `10 MiB`, `4,000,000 bytes`, `30 s` or `64`, whatever stands behind it.
fn number(text: &str) -> usize {
    let mut words = text.split(' ');
    let number = words.next().unwrap_or_default().replace(',', "");
    let number: usize = number.parse().unwrap_or_else(|_| panic!("{text} begins with a number"));
    match words.next() {
        Some("KiB") => number << 10,
        Some("MiB") => number << 20,
        Some("min") => number * 60,
        _ => number,
    }
}

/// How much the page says is taken.
fn most(what: &str) -> usize {
    let row = rows().into_iter().find(|row| row.what == what);
    row.unwrap_or_else(|| panic!("the page says nothing of {what}")).most
}

fn poor(options: Options) -> Options {
    options.memory_mib(MEMORY_MIB)
}

/// Tries these one after the other, and that the server serves on.
async fn try_each(server: &Server, trials: Trials) {
    for (what, trial) in trials {
        eprintln!("tries: {what}");
        trial(server, most(what)).await;
    }
    let (_, client) = connected_guest(server).await;
    client.settle().await;
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the folder can be listed").flatten() {
        match entry.path() {
            path if path.is_dir() => files(&path, found),
            path => found.push(path),
        }
    }
}

#[test]
fn each_limit_is_tried() {
    let (rows, mut paths) = (rows(), Vec::new());
    assert!(rows.len() > 60, "the tables are where this test looks for them");
    for folder in ["src", "crates", "raft", "rules/src", "tests/it"] {
        files(&root().join(folder), &mut paths);
    }
    let is_code = |path: &&PathBuf| path.extension().is_some_and(|it| it == "rs");
    let read = |path| fs::read_to_string(path).expect("a source is text");
    let sources: String = paths.iter().filter(is_code).map(read).collect();
    // A transcript of the machine is a test, too.
    let is_there = |test: &str| {
        sources.contains(&format!("fn {test}(")) || paths.iter().any(|path| path.ends_with(test))
    };
    let here: Vec<&str> = ALL.iter().copied().flatten().map(|(what, _)| *what).collect();
    let elsewhere = elsewhere::TRIED_BY.iter();
    let gone: Vec<_> = elsewhere.clone().filter(|(_, test)| !is_there(test)).collect();
    assert!(gone.is_empty(), "tests/it/limits/elsewhere.rs names tests that are gone: {gone:?}");
    let tried: Vec<&str> = here.into_iter().chain(elsewhere.map(|(what, _)| *what)).collect();
    let untried: Vec<_> = rows.iter().filter(|row| !tried.contains(&&*row.what)).collect();
    assert!(untried.is_empty(), "nobody tries these rows of limits.md: {untried:#?}");
    let unknown: Vec<_> =
        tried.iter().filter(|what| rows.iter().all(|row| row.what != **what)).collect();
    assert!(unknown.is_empty(), "limits.md has no row for these trials: {unknown:#?}");
}
