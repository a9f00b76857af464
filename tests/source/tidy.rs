//! Checks project conventions that no lint covers. Each failure names the file, the line and the rule.

use std::fs;
use std::path::{Path, PathBuf};

use crate::{read, root};

/// Socket.IO event names that are not also used for anything else.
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
    "sessionOpened",
    "sessionClosing",
    "battleDetails",
    "battleStep",
];

pub(crate) struct Source {
    /// Path relative to the repository root.
    pub(crate) path: String,
    pub(crate) text: String,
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
    sources_in(
        &["src", "crates", "generator", "machine", "platform", "raft", "storage", "tests", "chaos"],
        ".rs",
    )
}

/// Returns our own JavaScript for browsers and npm.
pub(crate) fn web_sources() -> Vec<Source> {
    sources_in(&["web"], ".js")
}

pub(crate) fn sources_in(dirs: &[&str], extension: &str) -> Vec<Source> {
    let root = root();
    let mut found = Vec::new();
    for dir in dirs {
        walk(root, &root.join(dir), extension, &mut found);
    }
    assert!(found.len() > 10, "too few source files found: have they moved?");
    found
}

fn walk(root: &Path, dir: &Path, extension: &str, found: &mut Vec<Source>) {
    // The directory may not exist.
    let Ok(entries) = fs::read_dir(dir) else { return };
    let mut paths: Vec<PathBuf> =
        entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths {
        let name =
            path.file_name().expect("a directory entry has a name").to_string_lossy().into_owned();
        if name.starts_with('.') || ["node_modules", "target", "vendor"].contains(&&*name) {
            continue;
        }
        if path.is_dir() {
            walk(root, &path, extension, found);
        } else if name.ends_with(extension) {
            let text = fs::read_to_string(&path).expect("a source file is valid UTF-8");
            let path = path
                .strip_prefix(root)
                .expect("the path is under the root")
                .to_string_lossy()
                .into_owned();
            found.push(Source { path, text });
        }
    }
}

/// Asserts that there are no violations, and lists all of them otherwise.
pub(crate) fn assert_no_violations(rule: &str, violations: &[String]) {
    assert!(violations.is_empty(), "{rule}:\n  {}", violations.join("\n  "));
}

#[test]
fn every_file_starts_with_a_module_doc_comment() {
    let undocumented: Vec<String> = sources()
        .into_iter()
        .filter(|source| !source.text.starts_with("//! "))
        .map(|source| source.path)
        .collect();
    assert_no_violations("these files do not start with a module doc comment", &undocumented);
}

#[test]
fn no_unfinished_work_markers() {
    // Each marker is split in two, so that this file passes the check.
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
    assert_no_violations("unfinished work: finish it or file an issue", &found);
}

#[test]
fn event_names_are_defined_in_one_file() {
    let mut found = Vec::new();
    // The demo is exempt: it is a client, and our clients share no code with the server.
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
    assert_no_violations("event names belong in crates/base/src/events.rs", &found);
}

#[test]
fn only_code_for_two_players_names_a_seat() {
    // The encoding, the built-in engine, and released formats with the columns A and B.
    let exempt = "src/seats/ /replay/ /ids.rs /builtin /queries.rs /inspect.rs test fuzz /sim/";
    let mut found = Vec::new();
    for source in
        sources().iter().filter(|it| !exempt.split(' ').any(|part| it.path.contains(part)))
    {
        let product = source.lines().take_while(|(_, line)| !line.ends_with("mod tests {"));
        let named = product.filter(|(_, line)| {
            line.replace("::ALL", "").contains("Seat::A") || line.contains("Seat::B")
        });
        found.extend(named.map(|(number, _)| format!("{}:{number}", source.path)));
    }
    assert_no_violations("take a battle's seats from its `Seats`", &found);
}

#[test]
fn every_route_has_an_openapi_description() {
    // Documented routes are added with `.routes(routes!(…))`. These are exempt: the API documents themselves, the
    // responses of a starting node at some of the same paths, the control socket, the route of `serverv2 deploy`,
    // boardgame.io's lobby, and the web pages with the routes that they call.
    let exempt = [
        "crates/boardgame/src/lobby.rs",
        "crates/node/src/rest/docs.rs",
        "crates/node/src/rest/starting.rs",
        "crates/node/src/control/routes.rs",
        "crates/node/src/control/starting.rs",
        "crates/node/src/deploy/route.rs",
        "crates/node/src/operator.rs",
        "crates/node/src/operator/console_tokens.rs",
        "crates/node/src/operator/erasures.rs",
        "crates/node/src/operator/webhooks.rs",
        "crates/node/src/pages/console.rs",
        "crates/node/src/pages/files.rs",
        "crates/node/src/pages/workbench.rs",
        "crates/node/src/pages/play.rs",
    ];
    let calls = [
        ".route(",
        ".route_service(",
        ".nest_service(",
        ".fallback_service(",
        "OpenApiRouter::from",
    ];
    let mut found = Vec::new();
    let server = |path: &str| is_server_source(path) && !exempt.contains(&path);
    for source in sources().iter().filter(|source| server(&source.path)) {
        for (number, line) in source.lines() {
            for call in calls.iter().filter(|call| line.contains(**call)) {
                found.push(format!("{}:{number}: {call}", source.path));
            }
        }
    }
    assert_no_violations("these routes need a `utoipa::path` attribute", &found);
}

#[test]
fn wrapped_libraries_are_used_by_one_crate() {
    let owners = [
        ("openraft::", "raft/"),
        ("sled::", "storage/"),
        ("lsm_tree::", "storage/"),
        ("socketioxide::", "crates/gateway/"),
    ];
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            for (library, owner) in owners {
                let inside = source.path.starts_with(owner);
                if line.contains(library) && !inside && source.path != "tests/source/tidy.rs" {
                    found.push(format!("{}:{number}: {library}", source.path));
                }
            }
        }
    }
    assert_no_violations(
        "these libraries must not be used outside the crate that wraps them",
        &found,
    );
}

#[test]
fn state_machine_is_deterministic() {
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
    let pure = |path: &str| path.starts_with("machine/src");
    for source in sources().iter().filter(|source| pure(&source.path)) {
        for (number, line) in
            source.lines().filter(|(_, line)| !line.trim_start().starts_with("//"))
        {
            for word in forbidden.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{}:{number}: {word}", source.path));
            }
        }
    }
    assert_no_violations(
        "the state machine must be deterministic: pass all input in a proposal",
        &found,
    );
}

#[test]
fn no_host_specific_paths() {
    let prefixes = [concat!("/ho", "me/"), concat!("/ro", "ot/"), concat!("/wo", "rk/")];
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.lines() {
            if prefixes.iter().any(|prefix| line.contains(prefix)) {
                found.push(format!("{}:{number}", source.path));
            }
        }
    }
    assert_no_violations("host-specific paths: use a setting or a temporary directory", &found);
}

#[test]
fn no_manifest_of_the_server_enables_the_simulation() {
    // Cargo unifies features: if one crate enables `simulation`, every crate in the same build gets it.
    for manifest in ["Cargo.toml", "raft/Cargo.toml", "machine/Cargo.toml", "storage/Cargo.toml"] {
        let text = read(manifest);
        let mentions_feature = |line: &&str| line.contains("simulation") && !line.starts_with('#');
        let found: Vec<&str> = text.lines().filter(mentions_feature).collect();
        let declared: &[&str] =
            if manifest == "raft/Cargo.toml" { &["simulation = []"] } else { &[] };
        assert_eq!(found, declared, "{manifest}");
    }
}

#[test]
fn simulation_has_the_same_dependencies() {
    let (real, simulated) = (read("raft/Cargo.toml"), read("raft/sim/raft/Cargo.toml"));
    let dependencies = real.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    for line in dependencies.take_while(|line| !line.is_empty()) {
        assert!(
            simulated.lines().any(|other| other == line),
            "raft/sim/raft/Cargo.toml lacks: {line}"
        );
    }
}
