//! Checks that the top-level modules of each crate, and the JavaScript modules under `web`, have no import cycle. Between
//! crates, Cargo checks it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::root;
use crate::tidy::web_sources;

/// Modules and the modules that each imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Adds the imports of all sources under `dir`. Tests may import anything.
fn collect(root: &Path, dir: &Path, imports: &mut Imports) {
    for entry in fs::read_dir(dir).expect("list a directory") {
        let path = entry.expect("list a directory").path();
        if path.is_dir() {
            collect(root, &path, imports);
            continue;
        }
        let name = path.strip_prefix(root).expect("it is under the root").to_string_lossy();
        let is_test = name.split(['/', '.']).any(|part| part == "tests");
        if name.ends_with(".rs") && !is_test && name != "lib.rs" && name != "main.rs" {
            let text = fs::read_to_string(&path).expect("read a source file");
            let module = name.split(['/', '.']).next().unwrap_or_default();
            let others = imported(&name, &text).into_iter().filter(|other| other != module);
            imports.entry(module.to_owned()).or_default().extend(others);
        }
    }
}

/// Returns the source without comments and without its inline test module.
fn code(text: &str) -> String {
    let lines = text.lines().collect::<Vec<_>>();
    let opens_module = |line: &str| line.contains("mod ") && line.ends_with('{');
    let end = lines.windows(2).position(|two| two[0] == "#[cfg(test)]" && opens_module(two[1]));
    let lines = lines[..end.unwrap_or(lines.len())].iter();
    lines.map(|line| line.split("//").next().unwrap_or_default()).collect::<Vec<_>>().join("\n")
}

/// Returns the top-level modules that a source file names through `crate::` or a chain of `super::`.
fn imported(path: &str, text: &str) -> BTreeSet<String> {
    let text = code(text);
    let up = "super::".repeat(path.matches('/').count() + 1);
    let first_word = |text: &str| -> String {
        text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
    };
    let mut modules = BTreeSet::new();
    for prefix in ["crate::", &up] {
        for (at, _) in text.match_indices(prefix).filter(|(at, _)| !text[..*at].ends_with("::")) {
            let rest = &text[at + prefix.len()..];
            let list = rest.strip_prefix('{');
            modules.insert(first_word(list.unwrap_or(rest)));
            let mut depth = 0;
            for (at, c) in list.unwrap_or_default().char_indices() {
                match c {
                    '}' if depth == 0 => break,
                    '{' => depth += 1,
                    '}' => depth -= 1,
                    ',' if depth == 0 => drop(modules.insert(first_word(&rest[at + 2..]))),
                    _ => {}
                }
            }
        }
    }
    modules
}

/// Removes modules that import no remaining module, until only cycles and their importers are left.
fn cycles(mut imports: Imports) -> Imports {
    loop {
        let remaining: BTreeSet<String> = imports.keys().cloned().collect();
        imports.values_mut().for_each(|others| others.retain(|it| remaining.contains(it)));
        imports.retain(|_, others| !others.is_empty());
        if imports.len() == remaining.len() {
            return imports;
        }
    }
}

/// Returns the `src` directory of each crate in the workspace that has one.
fn source_dirs() -> Vec<PathBuf> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--workspace", "--depth=0", "--prefix=none"]);
    let output = tree.current_dir(root()).output().expect("run cargo");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    let dirs = text.lines().filter(|line| !line.is_empty()).map(|line| {
        let dir = line.split_once(" (").and_then(|(_, rest)| rest.strip_suffix(')'));
        let dir = dir.map(Path::new).filter(|dir| dir.is_dir());
        dir.unwrap_or_else(|| panic!("no directory in `{line}`")).join("src")
    });
    dirs.filter(|dir| dir.is_dir()).collect()
}

fn imports_in(dir: &Path) -> Imports {
    let mut imports = Imports::new();
    collect(dir, dir, &mut imports);
    imports
}

#[test]
fn modules_have_no_import_cycles() {
    let dirs = source_dirs();
    assert!(dirs.len() > 10, "too few crates found");
    for dir in dirs {
        let mut imports = imports_in(&dir);
        // The state machine's features are parts of one state, and call each other.
        imports.retain(|it, _| !dir.ends_with("machine/src") || MACHINE_BASE.contains(&&**it));
        assert_eq!(cycles(imports), Imports::new(), "import cycle in {}", dir.display());
    }
}

const MACHINE_BASE: [&str; 9] =
    ["clock", "codec", "ids", "levels", "limits", "networks", "ord_map", "records", "seats"];

#[test]
fn state_machine_has_its_base_below_the_features_and_replay_above_them() {
    let imports = imports_in(&root().join("machine/src"));
    for base in MACHINE_BASE {
        assert!(imports[base].iter().all(|it| MACHINE_BASE.contains(&&**it)), "{base}");
    }
    let importers = imports.iter().filter(|(_, all)| all.contains("replay"));
    assert_eq!(Vec::from_iter(importers.map(|(module, _)| module)), ["commands"]);
}

#[test]
fn battle_host_sees_games_only_through_the_engine_interface() {
    let imports = imports_in(&root().join("crates/battle/src"));
    let importers = |names: &[&str]| -> Vec<&str> {
        let found = imports.iter().filter(|(_, all)| names.iter().any(|it| all.contains(*it)));
        found.map(|(module, _)| module.as_str()).filter(|it| !names.contains(it)).collect()
    };
    assert_eq!(importers(&["builtin", "BuiltinEngine", "scripted"]), ["engines"]);
    assert_eq!(
        importers(&["arcadia", "Pack"]),
        ["admission", "builtin", "engine", "engines", "scripted"]
    );
}

#[test]
fn routes_leave_proposals_to_the_use_cases() {
    let mut dirs = ["rest", "operator"].map(|it| root().join("crates/node/src").join(it)).to_vec();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("list a directory") {
            let path = entry.expect("list a directory").path();
            if path.file_stem().is_some_and(|it| it == "tests") {
                continue;
            }
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            let text = code(&fs::read_to_string(&path).expect("read a source file"));
            let proposes = text.contains(".propose(") || text.contains(".submit");
            assert!(!proposes, "{} proposes a command: call a method of `Service`", path.display());
        }
    }
}

#[test]
fn web_modules_have_no_import_cycles() {
    let imports = web_sources().into_iter().map(|source| {
        let dir = source.path.rsplit_once('/').map_or("", |(dir, _)| dir);
        // Imports in comments are only for types.
        let lines = source.text.lines().filter(|line| !line.trim_start().starts_with(['/', '*']));
        let paths = lines.filter_map(|line| line.split_once(" from '")?.1.strip_suffix('\''));
        let files = paths.map(|path| match path.strip_prefix("./") {
            Some(file) => format!("{dir}/{file}"),
            // The pages are served beside `/web/`.
            None => format!("web/{}", path.trim_start_matches("../").trim_start_matches("web/")),
        });
        (source.path.clone(), files.collect())
    });
    let imports: Imports = imports.collect();
    assert!(imports["web/play/main.js"].contains("web/client/util.js"), "no imports were found");
    assert_eq!(cycles(imports), Imports::new(), "import cycle in web");
}

#[test]
fn a_cycle_is_reported() {
    let imports = [("a", "b"), ("b", "a"), ("c", "std")];
    let imports = imports.map(|(from, to)| (from.to_owned(), BTreeSet::from([to.to_owned()])));
    assert_eq!(cycles(imports.into()).into_keys().collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn imports_are_found_in_every_form() {
    let text = "use crate::{a::{b, c}, d};\nuse super::super::e::F;\n// crate::g\nfn x() { crate::h::i() }\n\
                #[cfg(test)]\nmod tests {\n    use crate::j;\n}\n";
    assert_eq!(Vec::from_iter(imported("one/two.rs", text)), ["a", "d", "e", "h"]);
}
