//! Searches what each role received for the planted values, and compares the result with a table.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::harness::socket::Record;
use crate::harness::{Client, jwt};

/// Number of bytes shown on each side of a value that leaked.
const CONTEXT_BYTES: usize = 40;

/// Each kind of value, and the roles that learn it.
pub(super) type Allowed = &'static [(&'static str, &'static [&'static str])];

/// The planted values, and where each role has seen them.
pub(super) struct Findings {
    allowed: Allowed,
    planted: Vec<(&'static str, String)>,
    /// An excerpt for each kind of value, role and source.
    seen: BTreeMap<(&'static str, &'static str, String), String>,
}

impl Findings {
    pub(super) fn new(allowed: Allowed) -> Self {
        Self { allowed, planted: Vec::new(), seen: BTreeMap::new() }
    }

    /// Adds a value to search for.
    pub(super) fn plant(&mut self, kind: &'static str, value: &str) {
        assert!(self.allowed.iter().any(|(it, _)| *it == kind), "the table lacks {kind}");
        self.planted.push((kind, value.to_owned()));
    }

    /// Searches for all tokens of a player, including those that are issued later.
    pub(super) fn plant_tokens_of(&mut self, kind: &'static str, player: &str) {
        self.plant(kind, &token_label(player));
    }

    /// Searches a text that a role received, and the claims of the tokens in it.
    pub(super) fn read(&mut self, role: &'static str, source: &str, text: &str) {
        let text = format!("{text}{}", decode_tokens(text));
        for (kind, value) in &self.planted {
            let Some(offset) = text.find(value.as_str()) else { continue };
            let end = (offset + value.len() + CONTEXT_BYTES).min(text.len());
            let excerpt = &text.as_bytes()[offset.saturating_sub(CONTEXT_BYTES)..end];
            let excerpt = String::from_utf8_lossy(excerpt).replace('\n', " ");
            self.seen.insert((*kind, role, source.to_owned()), excerpt);
        }
    }

    /// Searches every ack and event that a socket has been sent so far.
    pub(super) async fn read_socket(&mut self, role: &'static str, client: &Client) {
        client.request_or_close("getServerState", &[]).await;
        for record in client.records() {
            match record {
                Record::Event(event) => {
                    let kind = event.arg()["type"].as_str().unwrap_or_default();
                    self.read(role, &format!("event {} {kind}", event.name), &event.raw);
                }
                Record::Ack { args, .. } => {
                    self.read(role, "an ack", &Value::Array(args).to_string());
                }
                other => self.read(role, "the connection", &format!("{other:?}")),
            }
        }
    }

    /// Fails with all differences from the table, in either direction.
    pub(super) fn assert_as_allowed(&self) {
        let mut differences = Vec::new();
        for (kind, allowed) in self.allowed {
            if !self.planted.iter().any(|(it, _)| it == kind) {
                differences.push(format!("{kind} was never planted"));
            }
            let seen = || self.seen.iter().filter(|((it, _, _), _)| it == kind);
            let mut leaks: BTreeMap<&str, (Vec<&str>, &str)> = BTreeMap::new();
            for ((_, role, source), excerpt) in seen() {
                if !allowed.contains(role) {
                    let leak = leaks.entry(source.as_str());
                    leak.or_insert_with(|| (Vec::new(), excerpt.as_str())).0.push(*role);
                }
            }
            for (source, (roles, excerpt)) in leaks {
                let roles = roles.join(", ");
                differences.push(format!(
                    "{kind} leaks through {source}\n    to: {roles}\n    in: {excerpt}"
                ));
            }
            for role in *allowed {
                if !seen().any(|((_, it, _), _)| it == role) {
                    differences
                        .push(format!("{kind} never reached {role}, although the table allows it"));
                }
            }
        }
        assert!(
            differences.is_empty(),
            "{} differences from the table:\n{}",
            differences.len(),
            differences.join("\n")
        );
    }
}

fn token_label(player: &str) -> String {
    format!("(a token of {player})")
}

/// Returns the claims of each JSON Web Token in the text, and a label with its owner.
fn decode_tokens(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_');
    let mut decoded = String::new();
    // This is how a JSON object starts in Base64.
    for word in words.filter(|word| word.starts_with("eyJ")) {
        if let Ok(claims) = serde_json::from_slice::<Value>(&jwt::from_base64url(word)) {
            let label = token_label(claims["playerId"].as_str().unwrap_or_default());
            decoded.push_str(&format!(" {label} {claims}"));
        }
    }
    decoded
}

#[test]
#[should_panic(
    expected = "2 differences from the table:\na token leaks through a route\n    to: outsider"
)]
fn leak_and_missing_value_are_both_reported() {
    let mut findings = Findings::new(&[("a token", &["owner"])]);
    findings.plant_tokens_of("a token", "ann");
    findings.read("outsider", "a route", &format!("\"{}\"", jwt::access("ann", "id")));
    findings.assert_as_allowed();
}
