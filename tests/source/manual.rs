//! Checks that the manual agrees with the numbers and lists in the code, and that its index is complete.

use std::fs;

use crate::{read, root};

/// Returns the number or version that follows `prefix` in a file.
fn number_after(path: &str, prefix: &str) -> String {
    let text = read(path);
    let (_, rest) = text.split_once(prefix).unwrap_or_else(|| panic!("{path} lacks `{prefix}`"));
    let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '-'));
    let number = &rest[..end.unwrap_or(rest.len())];
    assert!(number.starts_with(char::is_numeric), "{path}: no number follows `{prefix}`");
    number.to_owned()
}

/// Returns the names of the entries in a directory.
fn entries(dir: &str) -> Vec<String> {
    let entries = fs::read_dir(root().join(dir)).expect("list the directory").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Fails unless each page contains its text, wherever the lines are wrapped.
#[track_caller]
fn assert_pages_say(expected: &[(&str, String)]) {
    let lacks = |(page, text): &&(&str, String)| {
        !read(page).split_whitespace().collect::<Vec<_>>().join(" ").contains(text)
    };
    let missing: Vec<_> = expected.iter().filter(lacks).collect();
    assert!(missing.is_empty(), "these pages lack these texts: {missing:#?}");
}

#[test]
fn counts_of_the_test_suites_match_the_code() {
    let runner = |prefix| number_after("tests/js/runner/suites.mjs", prefix);
    let shares = runner("SHARES = ");
    let cases = runner("], env: { PROPTEST_CASES: '");
    let threads = number_after("tests/js/runner/slots.mjs", "TEST_THREADS || ");
    let invariants = read("chaos/src/check.rs");
    let (_, rows) = invariants.split_once("\nchecks! {\n").expect("the table of invariants");
    let rows = rows.lines().take_while(|line| *line != "}");
    let invariants = rows.filter(|line| line.starts_with("    \"")).count();
    let bugs = entries("chaos/bugs").iter().filter(|name| name.ends_with(".patch")).count();
    assert_pages_say(&[
        ("docs/testing.md", format!("one of {shares} shares")),
        ("docs/testing.md", format!("tries {cases} cases")),
        ("docs/testing.md", format!("By default, {threads} tests run at once")),
        ("docs/testing.md", format!("| {invariants} invariants")),
        ("docs/testing.md", format!("detects {bugs} [planted bugs]")),
    ]);
}

#[test]
fn versions_match_the_code() {
    let version = number_after("Cargo.toml", "\nversion = \"");
    let rust = number_after("Cargo.toml", "\nrust-version = \"");
    let level = number_after("machine/src/levels.rs", "const LATEST_LEVEL: u32 = ");
    assert_pages_say(&[
        ("CHANGELOG.md", format!("## {version} ")),
        ("packaging/npm/package.json", format!("\"version\": \"{version}\"")),
        ("README.md", format!("serverv2-{version}.tgz")),
        ("docs/boardgame-io.md", format!("serverv2-{version}.tgz")),
        ("docs/upgrade.md", format!("| | {level} | ")),
        ("README.md", format!(") {rust} or newer")),
        ("CONTRIBUTING.md", format!("Rust {rust} or newer")),
        ("docs/install.md", format!("Rust {rust} or newer")),
    ]);
    assert_pages_say(&["lsm-tree", "sled", "bincode", "openraft"].map(|name| {
        let pinned = number_after("Cargo.lock", &format!("name = \"{name}\"\nversion = \""));
        ("docs/design/dependencies.md", format!("| {name} `={pinned}` |"))
    }));
}

#[test]
fn every_page_is_in_its_index() {
    for dir in ["docs", "docs/design", "docs/protocol"] {
        let index = format!("{dir}/README.md");
        let pages = entries(dir).into_iter().filter(|it| it.ends_with(".md") && it != "README.md");
        let links: Vec<_> = pages.map(|page| (&*index, format!("]({page})"))).collect();
        assert_pages_say(&links);
    }
}

#[test]
fn architecture_names_the_services_and_the_web_directories() {
    let mut names = entries("web");
    names.retain(|name| !name.contains('.') && !["vendor", "node_modules"].contains(&&**name));
    for name in ["node", "gateway", "service", "stores"] {
        let source = read(format!("crates/{name}/src/lib.rs"));
        let lines = source.lines().map(|line| line.trim_start_matches("pub "));
        let modules = lines.filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';'));
        names.extend(modules.map(str::to_owned));
    }
    let spans: Vec<_> = names.iter().map(|name| ("ARCHITECTURE.md", format!("`{name}`"))).collect();
    assert_pages_say(&spans);
}
