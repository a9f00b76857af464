//! Checks that an operator can act on every warning, fatal error and error code.
//!
//! A message either says what to do or is quoted in docs/troubleshooting.md. A code is in the manual or its API documents.

use crate::read;
use crate::tidy::{assert_no_violations, sources_in};

/// Files that define the errors with which a server refuses to start or exits. Storage errors are not among them,
/// because the compiler makes `StorageError::advice` cover each one.
const FATAL_ERROR_FILES: &[&str] = &[
    "crates/stores/src/credentials/secret.rs",
    "crates/battle/src/engines.rs",
    "src/cli/serve.rs",
    "src/cli/dev_cluster.rs",
    "crates/node/src/mail.rs",
    "crates/stores/src/accounts/postgres/migrations.rs",
    "crates/stores/src/redis/mirror.rs",
    "crates/node/src/server/prepare.rs",
    "crates/node/src/server/start.rs",
    "raft/src/types/error.rs",
];

/// Paths that define error codes for clients and operators.
const ERROR_CODE_PATHS: &[&str] = &[
    "crates/battle/src/arcadia/team.rs",
    "crates/node/src/pages/console.rs",
    "crates/node/src/control",
    "crates/node/src/deploy",
    "crates/gateway/src/socketio",
    "crates/gateway/src/sockets/errors.rs",
    "crates/node/src/operator",
    "crates/node/src/rest",
    "machine/src/applied.rs",
    "raft/src/types/members.rs",
];

/// Verbs with which an instruction begins. A message that uses another verb needs a row, or the verb added here.
const INSTRUCTIONS: &[&str] = &[
    "add", "check", "correct", "fix", "give", "raise", "restart", "restore", "run", "see", "set",
    "specify", "start", "stop", "take", "use",
];

/// Endings of warnings that the page explains once for all.
const RETRIES: [&str; 2] = ["retrying", "will retry"];

#[test]
fn every_message_says_what_to_do_or_has_a_row() {
    // Normalise whitespace, because a message may be wrapped across lines.
    let page = read("docs/troubleshooting.md").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(RETRIES.iter().all(|ending| page.contains(&format!("`{ending}`"))));
    let code = server_code();
    let defines_macro = |text: &str| text.contains("macro_rules! log_limited");
    assert!(code.iter().any(|(_, text)| defines_macro(text)), "was `log_limited!` renamed?");
    let (mut missing, mut seen) = (Vec::new(), 0);
    for (path, text) in &code {
        let mut calls = vec!["warn!(", "error!(", "log_limited!(warn", "log_limited!(error"];
        if FATAL_ERROR_FILES.contains(&path.as_str()) {
            calls.push("#[error(");
        }
        for call in calls {
            for texts in text.split(call).skip(1).map(literals) {
                let Some(message) = texts.iter().max_by_key(|it| longest_part(it).len()) else {
                    continue;
                };
                seen += 1;
                let retries =
                    call.contains("warn") && RETRIES.iter().any(|it| message.ends_with(it));
                if !(retries || says_what_to_do(message) || page.contains(longest_part(message))) {
                    missing.push(format!("{path}: {message}"));
                }
            }
        }
    }
    assert!(seen > 150, "too few messages found: have the sources moved?");
    assert_no_violations(
        "end these messages with an instruction, or give them a row in docs/troubleshooting.md",
        &missing,
    );
}

#[test]
fn every_code_is_in_the_manual() {
    let pages = sources_in(&["docs"], ".md");
    let documents = ["openapi", "asyncapi"].map(|name| read(format!("docs/protocol/{name}.json")));
    let is_code = |text: &str| {
        text.contains('_') && text.bytes().all(|it| matches!(it, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
    };
    let quoted: Vec<&str> = pages
        .iter()
        .map(|page| &page.text)
        .chain(&documents)
        .flat_map(|text| text.split(['`', '"']))
        .filter(|it| is_code(it))
        .collect();
    let (mut missing, mut seen) = (Vec::new(), 0);
    for (path, text) in server_code() {
        if !ERROR_CODE_PATHS.iter().any(|prefix| path.starts_with(prefix)) {
            continue;
        }
        let parts: Vec<&str> = text.split('"').collect();
        for pair in parts.windows(2).filter(|it| is_code(it[1]) && !it[0].ends_with("env!(")) {
            seen += 1;
            if !quoted.contains(&pair[1]) {
                missing.push(format!("{path}: {}", pair[1]));
            }
        }
    }
    assert!(seen > 150, "too few codes found: have the sources moved?");
    assert_no_violations(
        "explain these codes in docs/protocol or docs/troubleshooting.md",
        &missing,
    );
}

#[test]
fn only_a_clause_after_the_problem_is_an_instruction() {
    assert!(says_what_to_do("no port is free: {0}; specify one with --port"));
    assert!(says_what_to_do("the node was removed. Stop it"));
    assert!(says_what_to_do("it is taken. To take it over, set the flag"));
    assert!(!says_what_to_do("start threads: {0}"));
    assert!(!says_what_to_do("the database is unreachable; starting without it"));
}

/// Returns the path and the text of each of the server's source files, without tests and comments.
fn server_code() -> Vec<(String, String)> {
    let dirs = ["src", "crates", "raft/src", "machine/src", "platform/src", "storage/src"];
    let sources = sources_in(&dirs, ".rs").into_iter().filter(|it| !it.path.contains("tests"));
    sources
        .map(|source| {
            let text = source.text.split("mod tests {").next().unwrap_or_default();
            let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            (source.path, lines.collect::<Vec<_>>().join("\n"))
        })
        .collect()
}

/// Returns whether a clause other than the first is an instruction.
fn says_what_to_do(message: &str) -> bool {
    let clauses = message.split([':', ';', '.']).skip(1);
    // An instruction may follow its purpose: "To try it out, start with …".
    let clauses = clauses.map(|it| match it.split_once(',') {
        Some((purpose, rest)) if purpose.starts_with(" To ") => rest,
        _ => it,
    });
    let mut starts = clauses.filter_map(|clause| clause.strip_prefix(' ')?.split_once(' '));
    starts.any(|(word, _)| INSTRUCTIONS.iter().any(|verb| word.eq_ignore_ascii_case(verb)))
}

/// Returns the longest part of a message that has no placeholder.
fn longest_part(message: &str) -> &str {
    let parts =
        message.split('{').map(|it| it.rsplit_once('}').map_or(it, |(_, rest)| rest).trim());
    parts.max_by_key(|part| part.len()).unwrap_or_default()
}

/// Returns the string literals in a macro call. `call` starts after the opening parenthesis.
fn literals(call: &str) -> Vec<String> {
    let (mut texts, mut text, mut open) = (Vec::new(), None::<String>, 1);
    let mut chars = call.chars().peekable();
    while let Some(c) = chars.next() {
        match (text.as_mut(), c) {
            (Some(_), '"') => texts.extend(text.take()),
            (Some(text), '\\') => match chars.next() {
                Some('\n') => while chars.next_if(|it| it.is_whitespace()).is_some() {},
                escaped => text.extend(escaped),
            },
            (Some(text), c) => text.push(c),
            (None, '"') => text = Some(String::new()),
            (None, '(') => open += 1,
            (None, ')') if open == 1 => break,
            (None, ')') => open -= 1,
            (None, _) => {}
        }
    }
    texts
}
