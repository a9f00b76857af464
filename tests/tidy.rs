//! The house rules that no lint knows. Each failure names the file, the line and the rule.

use std::fs;
use std::path::{Path, PathBuf};

/// Longest file, lines: beyond it a file is about more than one thing.
const LINES_MAX: usize = 450;

/// Names of Socket.IO events that mean nothing else anywhere.
const EVENTS: &[&str] = &[
    "joinMatchmaking",
    "cancelMatchmaking",
    "submitPlayerSelection",
    "getAvailableSelection",
    "getServerState",
    "getBattleHistory",
    "reportAnimationEnd",
    "startAnimation",
    "endAnimation",
    "matchSuccess",
    "matchmakingError",
    "battleEvent",
    "battleReconnect",
    "roomClosed",
    "updateState",
    "opponentDisconnected",
    "opponentReconnected",
    "timerEvent",
    "timerSnapshot",
    "reconnectTest",
    "rateLimitWarning",
];

struct Source {
    /// Path from the root of the repository.
    path: String,
    text: String,
}

impl Source {
    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.text.lines().enumerate().map(|(at, line)| (at + 1, line))
    }
}

fn is_server_source(path: &str) -> bool {
    path.starts_with("src/") || path.starts_with("crates/")
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for folder in ["src", "crates", "raft", "storage", "tests", "chaos"] {
        walk(root, &root.join(folder), &mut found);
    }
    assert!(found.len() > 10, "the sources are where this test looks for them");
    found
}

fn walk(root: &Path, folder: &Path, found: &mut Vec<Source>) {
    // A folder may not exist yet.
    let Ok(entries) = fs::read_dir(folder) else { return };
    let mut paths: Vec<PathBuf> =
        entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths {
        let name = path
            .file_name()
            .expect("an entry of a folder has a name")
            .to_string_lossy()
            .into_owned();
        if name.starts_with('.') || name == "node_modules" || name == "target" {
            continue;
        }
        if path.is_dir() {
            walk(root, &path, found);
        } else if name.ends_with(".rs") {
            let text = fs::read_to_string(&path).expect("a source is readable text");
            let path = path
                .strip_prefix(root)
                .expect("the walk began at the root")
                .to_string_lossy()
                .into_owned();
            found.push(Source { path, text });
        }
    }
}

/// Fails with all violations at once.
fn none(rule: &str, violations: &[String]) {
    assert!(violations.is_empty(), "{rule}:\n  {}", violations.join("\n  "));
}

#[test]
fn every_file_says_first_what_it_is_for() {
    let silent: Vec<String> = sources()
        .into_iter()
        .filter(|source| !source.text.starts_with("//! "))
        .map(|source| source.path)
        .collect();
    none("these files do not begin with a module doc", &silent);
}

#[test]
fn no_file_is_longer_than_its_subject() {
    let long: Vec<String> = sources()
        .iter()
        .map(|source| (source, source.text.lines().count()))
        .filter(|(_, lines)| *lines > LINES_MAX)
        .map(|(source, lines)| format!("{}: {lines} lines", source.path))
        .collect();
    none("these files are too long, split them by subject", &long);
}

#[test]
fn nothing_is_left_for_later_in_a_comment() {
    // Written in two parts, so that this file keeps its own rule.
    let words = [
        concat!("FIX", "ME"),
        concat!("TO", "DO"),
        concat!("XX", "X"),
        concat!("HA", "CK"),
        concat!("to", "do!("),
        concat!("unimpl", "emented!("),
        concat!("dbg", "!("),
    ];
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            for word in words.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{}:{number}: {word}", source.path));
            }
        }
    }
    none("do it now, or file an issue", &found);
}

#[test]
fn event_names_stand_in_one_file() {
    let mut found = Vec::new();
    // The demo is a client, and clients of ours share nothing with the server.
    let server = |path: &str| {
        is_server_source(path)
            && path != "crates/base/src/events.rs"
            && !path.starts_with("src/demo")
            && !path.ends_with("/tests.rs")
    };
    for source in sources().iter().filter(|source| server(&source.path)) {
        for (number, line) in source.lines() {
            for event in EVENTS.iter().filter(|event| line.contains(&format!("\"{event}\""))) {
                found.push(format!("{}:{number}: {event}", source.path));
            }
        }
    }
    none("event names belong in crates/base/src/events.rs", &found);
}

#[test]
fn every_route_is_described_where_it_is_handled() {
    // Routes of the described table come by `.routes(routes!(…))`. Without a description are the documents
    // themselves, what a starting node answers at some of the same paths, the control socket, and pages with what they ask
    // for.
    let apart = [
        "crates/node/src/rest/docs.rs",
        "crates/node/src/rest/starting.rs",
        "crates/node/src/control/routes.rs",
        "crates/node/src/control/starting.rs",
        "crates/node/src/operator.rs",
        "crates/node/src/pages/console.rs",
        "crates/node/src/pages/workbench.rs",
        "crates/node/src/pages/play.rs",
    ];
    let ways = [
        ".route(",
        ".route_service(",
        ".nest_service(",
        ".fallback_service(",
        "OpenApiRouter::from",
    ];
    let mut found = Vec::new();
    let server = |path: &str| is_server_source(path) && !apart.contains(&path);
    for source in sources().iter().filter(|source| server(&source.path)) {
        for (number, line) in source.lines() {
            for way in ways.iter().filter(|way| line.contains(**way)) {
                found.push(format!("{}:{number}: {way}", source.path));
            }
        }
    }
    none("a route needs its `utoipa::path`", &found);
}

#[test]
fn each_engine_is_named_by_one_crate() {
    let owners =
        [("openraft::", "raft/"), ("sled::", "storage/"), ("socketioxide::", "crates/gateway/")];
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            for (engine, owner) in owners {
                let inside =
                    source.path.starts_with(owner) && !source.path.starts_with("raft/machine");
                if line.contains(engine) && !inside && source.path != "tests/tidy.rs" {
                    found.push(format!("{}:{number}: {engine}", source.path));
                }
            }
        }
    }
    none("this crate must not know that library", &found);
}

#[test]
fn the_machine_reads_no_clock_and_touches_nothing() {
    let forbidden = [
        "std::time",
        "std::fs",
        "std::net",
        "std::thread",
        "std::env",
        "tokio",
        "rand::",
        "HashMap",
        "HashSet",
        "println!",
    ];
    let mut found = Vec::new();
    let pure = |path: &str| path.starts_with("raft/machine/src");
    for source in sources().iter().filter(|source| pure(&source.path)) {
        for (number, line) in
            source.lines().filter(|(_, line)| !line.trim_start().starts_with("//"))
        {
            for word in forbidden.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{}:{number}: {word}", source.path));
            }
        }
    }
    none("everything comes to the machine inside a proposal", &found);
}

#[test]
fn no_line_names_a_place_on_one_machine() {
    let places = [concat!("/ho", "me/"), concat!("/ro", "ot/"), concat!("/wo", "rk/")];
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            if places.iter().any(|place| line.contains(place)) {
                found.push(format!("{}:{number}", source.path));
            }
        }
    }
    none("paths are settings, or temporary", &found);
}

#[test]
fn no_server_has_anything_of_the_simulation() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(root.join(path)).expect("it is there");
    // Where it is asked for, it comes into everything that is built together with that.
    for manifest in
        ["Cargo.toml", "raft/Cargo.toml", "raft/machine/Cargo.toml", "storage/Cargo.toml"]
    {
        let text = read(manifest);
        let asks = |line: &&str| line.contains("simulation") && !line.starts_with('#');
        let found: Vec<&str> = text.lines().filter(asks).collect();
        let declared: &[&str] =
            if manifest == "raft/Cargo.toml" { &["simulation = []"] } else { &[] };
        assert_eq!(found, declared, "{manifest}");
    }
    let binary = fs::read(env!("CARGO_BIN_EXE_serverv2")).expect("the server is built");
    let sources = ["disk/simulated.rs", "disk.rs"].map(|file| read(&format!("raft/src/{file}")));
    for words in ["the disk is gone", "the snapshot is not whole", "a snapshot of another disk"] {
        assert!(
            sources.iter().any(|source| source.contains(words)),
            "the simulation says: {words}"
        );
        assert_eq!(memchr::memmem::find(&binary, words.as_bytes()), None, "{words}");
    }
}

#[test]
fn the_simulation_compiles_the_same_library() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(root.join(path)).expect("it is there");
    let (real, simulated) = (read("raft/Cargo.toml"), read("raft/sim/Cargo.toml"));
    let dependencies = real.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    for line in dependencies.take_while(|line| !line.is_empty()) {
        assert!(simulated.lines().any(|other| other == line), "raft/sim/Cargo.toml lacks: {line}");
    }
}

#[test]
fn what_the_page_of_failures_says_is_shown_by_a_test_is() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let text = fs::read_to_string(root.join("docs/failures.md")).expect("it is there");
    let rows: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("| ") && !line.starts_with("| What happens |"))
        .collect();
    assert!(rows.len() > 10, "the tables are where this test looks for them");
    let sources = sources();
    for row in rows {
        let shown = row.trim_end_matches([' ', '|']).rsplit('|').next().unwrap_or_default();
        let names: Vec<&str> = shown.split('`').skip(1).step_by(2).collect();
        assert!(!names.is_empty(), "no test is named: {row}");
        for name in names {
            let is_there = root.join(name).is_file()
                || sources.iter().any(|source| source.text.contains(&format!("fn {name}")));
            assert!(is_there, "docs/failures.md names `{name}`, which is not there");
        }
    }
}

/// Errors with which a server refuses to start, or ends.
const ENDS: &[&str] = &[
    "crates/stores/src/credentials/secret.rs",
    "crates/battle/src/engines.rs",
    "src/cli/serve.rs",
    "src/cli/several.rs",
    "crates/node/src/mail.rs",
    "crates/stores/src/records/postgres/migrations.rs",
    "crates/stores/src/redis/mirror.rs",
    "crates/node/src/server/start.rs",
    "raft/src/types/error.rs",
    "storage/src/error.rs",
];

/// Where codes for clients and operators come from.
const CODES: &[&str] = &[
    "crates/battle/src/team.rs",
    "crates/node/src/pages/console.rs",
    "crates/node/src/control",
    "crates/gateway/src/socketio",
    "crates/node/src/operator",
    "crates/node/src/rest",
    "raft/machine/src/applied.rs",
    "raft/src/types/members.rs",
];

#[test]
fn whatever_wakes_somebody_is_explained() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("docs/troubleshooting.md")).expect("it is there");
    // A text may go on in the next line there.
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_server = |path: &str| {
        let ours = ["src/", "crates/", "raft/src/", "raft/machine/src/", "storage/src/"];
        ours.iter().any(|folder| path.starts_with(folder)) && !path.contains("tests")
    };
    let (mut missing, mut seen) = (Vec::new(), 0);
    for source in sources().iter().filter(|source| is_server(&source.path)) {
        let is_in = |paths: &[&str]| paths.iter().any(|path| source.path.starts_with(path));
        let text = source.text.split("mod tests {").next().unwrap_or_default();
        let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let text = lines.collect::<Vec<_>>().join("\n");
        let mut calls = vec!["warn!(", "error!(", "seldom!(warn", "seldom!(error"];
        if is_in(ENDS) {
            calls.push("#[error(");
        }
        let texts = calls.iter().flat_map(|call| text.split(call).skip(1)).map(longest_text);
        let parts: Vec<&str> = text.split('"').collect();
        let is_code = |text: &str| {
            text.contains('_')
                && text.bytes().all(|it| matches!(it, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
        };
        let codes = parts.windows(2).filter(|it| is_code(it[1]) && !it[0].ends_with("env!("));
        let codes = codes.filter(|_| is_in(CODES)).map(|it| format!("`{}`", it[1]));
        for text in texts.chain(codes) {
            seen += 1;
            if !page.contains(&text) {
                missing.push(format!("{}: {text}", source.path));
            }
        }
    }
    assert!(seen > 200, "the texts are where this test looks for them");
    none("docs/troubleshooting.md does not say what these mean", &missing);
}

/// The longest piece of the texts in a macro's parentheses that is always the same; `call` begins behind the first one.
fn longest_text(call: &str) -> String {
    let (mut texts, mut text, mut open) = (Vec::new(), None::<String>, 1);
    let mut letters = call.chars().peekable();
    while let Some(letter) = letters.next() {
        match (text.as_mut(), letter) {
            (Some(_), '"') => texts.extend(text.take()),
            (Some(text), '\\') => match letters.next() {
                Some('\n') => while letters.next_if(|it| it.is_whitespace()).is_some() {},
                escaped => text.extend(escaped),
            },
            (Some(text), letter) => text.push(letter),
            (None, '"') => text = Some(String::new()),
            (None, '(') => open += 1,
            (None, ')') if open == 1 => break,
            (None, ')') => open -= 1,
            (None, _) => {}
        }
    }
    let pieces = texts.iter().flat_map(|text| text.split('{'));
    let pieces = pieces.map(|piece| piece.rsplit_once('}').map_or(piece, |(_, rest)| rest).trim());
    pieces.max_by_key(|piece| piece.len()).unwrap_or_default().to_owned()
}
