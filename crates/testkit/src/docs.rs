//! Pages of `docs/` with parts that are made of what the code knows. A test beside each source compares them, so no
//! page can be stale.

use std::fs;
use std::path::Path;

/// Writes the parts of all pages anew; the tests' names end so.
const RENEW: &str = "UPDATE_GOLDENFILES=1 cargo test --locked --workspace -- on_its_page";

/// Where a page of `docs/` is.
fn read(page: &str) -> String {
    fs::read_to_string(path(page)).expect("the page is there")
}

/// Fails unless a page has these parts, each between the marks with its name; or puts them there.
pub fn check(page: &str, parts: &[(&str, String)]) {
    let found = read(page);
    let right = parts.iter().fold(found.clone(), |text, (name, part)| {
        let (begin, end) = (format!("<!-- made of the code: {name} -->"), "<!-- until here -->");
        let (head, rest) = text.split_once(&begin).expect("the part's mark is on the page");
        let (_, tail) = rest.split_once(end).expect("the part has an end");
        format!("{head}{begin}\n\n{}\n\n{end}{tail}", part.trim_end())
    });
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(path(page), right).expect("the page can be written");
    } else {
        assert!(found == right, "docs/{page} is stale. This writes it anew: {RENEW}");
    }
}

/// Fails unless a page is this JSON document; or makes it so.
pub fn check_document(page: &str, document: &[u8]) {
    let right: serde_json::Value = serde_json::from_slice(document).expect("it is JSON");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(path(page), format!("{right:#}\n")).expect("the page can be written");
    } else {
        let found: serde_json::Value = serde_json::from_str(&read(page)).expect("it is JSON");
        assert!(found == right, "docs/{page} is stale. This writes it anew: {RENEW}");
    }
}

fn path(page: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(page)
}

/// A plain text for a cell of a table: nothing in it means anything to Markdown but code in backticks.
pub fn cell(text: &str) -> String {
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => ['\\', '|', '*', '<']
            .iter()
            .fold(part.to_owned(), |text, it| text.replace(*it, &format!("\\{it}"))),
        _ => code(part),
    };
    text.split('`').enumerate().map(part).collect()
}

/// A value for a cell of a table, as it is typed.
pub fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}
