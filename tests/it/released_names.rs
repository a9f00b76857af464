//! Checks that every name in the previous release's `offered.txt` is still offered.
//!
//! Commands, flags and settings are looked up in the program's help. Routes, events and metrics are looked up in the
//! documents that other tests generate from the server and compare with it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::harness::process::binary;

/// The list and its length, so that deleting a line from it fails too.
const LIST: (&str, usize) = ("tests/released/117f915/offered.txt", 2421);

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the type declarations of an npm package.
fn declarations(package: &str) -> String {
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(package));
    let names = files.expect("the package exists").flatten().map(|file| file.file_name());
    let paths = names.map(|name| format!("{package}/{}", name.display()));
    paths.filter(|path| path.ends_with(".d.ts")).map(|path| read(&path)).collect()
}

fn has_word(text: &str, word: &str) -> bool {
    let is_in_word = |c: char| c.is_alphanumeric() || "_-".contains(c);
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_in_word) && !text[at + word.len()..].starts_with(is_in_word)
    })
}

/// Returns the output of `COMMAND --help`; `None` if there is no such command.
fn help(command: &str) -> Option<String> {
    let words = command.split(' ').filter(|word| *word != "(top)");
    let output = Command::new(binary()).args(words).arg("--help").output();
    let output = output.expect("start the server");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn every_released_name_is_still_offered() {
    let openapi: Value = serde_json::from_str(&read("docs/protocol/openapi.json")).expect("JSON");
    let [asyncapi, metrics, rules] =
        ["docs/protocol/asyncapi.json", "docs/metrics.md", "rules/rules.d.ts"].map(read);
    let [client, adapter] = ["web/client", "web/boardgame-io"].map(declarations);
    let mut helps = BTreeMap::new();
    let mut help_has = |command: &str, word: &str| {
        let help = helps.entry(command.to_owned()).or_insert_with(|| help(command));
        help.as_ref().is_some_and(|help| has_word(help, word))
    };
    let list = read(LIST.0);
    assert_eq!(list.lines().count(), LIST.1, "the list must not change");
    let is_offered = |line: &str| match line.split_once(' ') {
        Some(("command", command)) => help_has(command, "Usage"),
        Some(("flag", flag)) => flag.rsplit_once(' ').is_some_and(|(of, it)| help_has(of, it)),
        Some(("setting", name)) => help_has("run", name) || help_has("deploy", name),
        Some(("route", route)) => route.split_once(' ').is_some_and(|(method, path)| {
            openapi["paths"][path][method.to_lowercase()].is_object()
        }),
        Some(("event", name)) => asyncapi.contains(&format!("\"{name}\"")),
        Some(("metric", name)) => has_word(&metrics, name),
        Some(("rules", name)) => has_word(&rules, name),
        Some(("client", name)) => has_word(&client, name),
        Some(("boardgame-io", name)) => has_word(&adapter, name),
        _ => false,
    };
    let missing = list.lines().zip(list.lines().map(is_offered)).filter(|(_, found)| !found);
    let missing: Vec<&str> = missing.map(|(line, _)| line).collect();
    assert!(missing.is_empty(), "the previous release offered these: {missing:#?}");
}
