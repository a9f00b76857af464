//! Test helpers for the generated sections of pages in `docs/`. A test next to each source checks its section, so no
//! page can go stale.

use std::fs;
use std::path::Path;

/// Command that regenerates all pages. It selects tests by the suffix of their names.
const UPDATE_COMMAND: &str =
    "UPDATE_GOLDENFILES=1 cargo test --locked --workspace -- is_up_to_date";

/// Reads a page in `docs/`.
fn read(page: &str) -> String {
    fs::read_to_string(path(page)).expect("the page exists")
}

/// Asserts that a page contains these sections, each between the markers with its name. With `UPDATE_GOLDENFILES`,
/// writes them instead.
pub fn check(page: &str, parts: &[(&str, String)]) {
    let found = read(page);
    let expected = parts.iter().fold(found.clone(), |text, (name, part)| {
        let (begin, end) = (format!("<!-- made of the code: {name} -->"), "<!-- until here -->");
        let (head, rest) =
            text.split_once(&begin).expect("the page has the section's start marker");
        let (_, tail) = rest.split_once(end).expect("the page has the section's end marker");
        format!("{head}{begin}\n\n{}\n\n{end}{tail}", part.trim_end())
    });
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(path(page), expected).expect("the page can be written");
    } else {
        assert!(found == expected, "docs/{page} is stale. Regenerate it with: {UPDATE_COMMAND}");
    }
}

/// Asserts that a page equals this JSON document. With `UPDATE_GOLDENFILES`, writes it instead.
pub fn check_document(page: &str, document: &[u8]) {
    let expected: serde_json::Value =
        serde_json::from_slice(document).expect("the document is valid JSON");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(path(page), format!("{expected:#}\n")).expect("the page can be written");
    } else {
        let found: serde_json::Value =
            serde_json::from_str(&read(page)).expect("the page is valid JSON");
        assert!(found == expected, "docs/{page} is stale. Regenerate it with: {UPDATE_COMMAND}");
    }
}

fn path(page: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(page)
}

/// Escapes text for a Markdown table cell, keeping code spans in backticks.
pub fn cell(text: &str) -> String {
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => ['\\', '|', '*', '<']
            .iter()
            .fold(part.to_owned(), |text, it| text.replace(*it, &format!("\\{it}"))),
        _ => code(part),
    };
    text.split('`').enumerate().map(part).collect()
}

/// Formats a value as a code span for a Markdown table cell.
pub fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}
