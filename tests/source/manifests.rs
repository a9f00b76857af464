//! Checks that every dependency in a `Cargo.toml` is used by the code, and that tests need no second build of one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::{read, root};

/// The workspace's crates, with their source directories. The simulation also compiles `raft/src`.
const CRATES: [(&str, &[&str]); 17] = [
    (".", &["src", "tests"]),
    ("crates/base", &["crates/base/src"]),
    ("crates/battle", &["crates/battle/src"]),
    ("crates/boardgame", &["crates/boardgame/src"]),
    ("crates/config", &["crates/config/src"]),
    ("crates/gateway", &["crates/gateway/src"]),
    ("crates/node", &["crates/node/src"]),
    ("crates/service", &["crates/service/src"]),
    ("crates/stores", &["crates/stores/src"]),
    ("crates/testkit", &["crates/testkit/src"]),
    ("chaos", &["chaos/src"]),
    ("raft", &["raft/src", "raft/tests"]),
    ("generator", &["generator/src"]),
    ("machine", &["machine/src", "machine/tests"]),
    ("raft/sim", &["raft/sim/src", "raft/sim/tests"]),
    ("raft/sim/raft", &["raft/src"]),
    ("storage", &["storage/src", "storage/tests"]),
];

fn read_all(dir: &Path, text: &mut String) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            read_all(&path, text);
        } else if path.extension().is_some_and(|it| it == "rs") {
            text.push_str(&fs::read_to_string(&path).expect("a source file is valid UTF-8"));
        }
    }
}

/// Returns a manifest's dependencies.
fn dependencies(manifest: &str) -> Vec<&str> {
    let (mut found, mut depends) = (Vec::new(), false);
    for line in manifest.lines() {
        if line.starts_with('[') {
            depends = line.ends_with("dependencies]") && line != "[workspace.dependencies]";
        }
        let name = line.split(['=', '.', ' ']).next().unwrap_or_default();
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic());
        if depends && is_name {
            found.push(name);
        }
    }
    found
}

#[test]
fn every_dependency_is_used() {
    let root = root();
    let mut unused = Vec::new();
    for (crate_dir, dirs) in CRATES {
        let mut code = String::new();
        dirs.iter().for_each(|dir| read_all(&root.join(dir), &mut code));
        let manifest = read(format!("{crate_dir}/Cargo.toml"));
        let named = dependencies(&manifest);
        assert!(!named.is_empty(), "no dependencies found in {crate_dir}/Cargo.toml");
        for name in named {
            let word = name.replace('-', "_");
            let patterns = [format!("{word}::"), format!("use {word}"), format!("{word}!")];
            if !patterns.iter().any(|pattern| code.contains(pattern)) {
                unused.push(format!("{crate_dir}/Cargo.toml: {name}"));
            }
        }
    }
    assert!(unused.is_empty(), "unused dependencies:\n  {}", unused.join("\n  "));
}

/// Returns each package with its features, when the whole workspace is built with these kinds of dependency.
fn features(edges: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args([
        "tree",
        "--locked",
        "--workspace",
        "--prefix=none",
        "--format={p} {f}",
        "--edges",
        edges,
    ]);
    tree.arg("--features=serverv2-battle/failpoints,serverv2-stores/failpoints");
    let output = tree.current_dir(root()).output().expect("run cargo");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// Cargo applies the features that `dev-dependencies` ask for only when it builds tests. It would then compile the
/// package a second time, with everything that depends on it.
#[test]
fn tests_reuse_the_dependencies_of_the_demo() {
    let (demo, tests) = (features("normal,build"), features("normal,build,dev"));
    assert!(demo.len() > 100, "too few packages found");
    let rebuilt: Vec<_> = demo.difference(&tests).collect();
    assert!(
        rebuilt.is_empty(),
        "tests enable more features of these packages. Make the test library that enables them a dependency of \
         crates/testkit: {rebuilt:#?}"
    );
}
