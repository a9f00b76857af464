//! The demo's output: section headings, player actions, battle messages and the effects of Raft log entries.
//!
//! Each event can be reported by three nodes or by two players. It is printed once, on the first report.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde_json::Value as Json;
use serverv2_base::system::output::{plain, say};

use super::ledger::Ledger;

/// Prints timestamped lines in the order in which events happen.
#[derive(Clone)]
pub(super) struct Transcript {
    begin: Instant,
    told: Arc<Mutex<Told>>,
}

/// Shared state. It is behind a lock because the log readers of three nodes and the demo itself all use it.
#[derive(Default)]
struct Told {
    names: Vec<(String, String)>,
    ledger: Ledger,
    /// Sequence number of the last battle message that was printed.
    message: u64,
}

impl Transcript {
    pub(super) fn begin() -> Self {
        Self { begin: Instant::now(), told: Arc::default() }
    }

    /// Registers a name to print in place of an id from now on.
    pub(super) fn call(&self, id: &str, name: &str) {
        self.told.lock().call(id, name);
    }

    /// Prints a section heading.
    pub(super) fn scene(&self, title: &str) {
        say(&format!("\n== {title}"));
    }

    /// Prints a note.
    pub(super) fn note(&self, text: &str) {
        self.line("", text);
    }

    /// Prints a line of the summary.
    pub(super) fn sum_up(&self, what: &str, text: &str) {
        say(&format!("  {what:<16} {text}"));
    }

    /// Prints a player's action.
    pub(super) fn player(&self, name: &str, text: &str) {
        self.line(name, text);
    }

    /// Prints a battle message once, although both players receive it.
    pub(super) fn battle(&self, number: u64, text: &str) {
        let is_new = {
            let mut told = self.told.lock();
            let is_new = number > told.message;
            told.message = told.message.max(number);
            is_new
        };
        if is_new {
            self.line("", &format!("#{number:<4} {text}"));
        }
    }

    /// Handles a node's log line, and prints it if it is the first report of an effect.
    pub(super) fn node_line(&self, node: u64, line: &str) {
        let Ok(entry) = serde_json::from_str::<Json>(line) else { return };
        if entry["target"] != serverv2_gateway::socketio::dispatcher::TRANSCRIPT {
            return;
        }
        let (Some(index), Some(text)) = (entry["raft.index"].as_u64(), entry["message"].as_str())
        else {
            return;
        };
        let is_new = {
            let mut told = self.told.lock();
            if let Some(room) =
                text.strip_prefix("room-opened ").and_then(|it| it.split(' ').next())
            {
                told.call(room, "the-room");
            }
            told.ledger.hear(node, index, text)
        };
        if is_new {
            self.line(&format!("node {node} #{index}"), &without_json(text));
        }
    }

    /// Records that a node has restarted.
    pub(super) fn begins(&self, node: u64) {
        self.told.lock().ledger.begins(node);
    }

    /// Checks that the node reported the same effects as the others, and returns their number.
    pub(super) fn compare(&self, node: u64) -> Result<usize, String> {
        self.told.lock().ledger.compare(node)
    }

    fn line(&self, who: &str, text: &str) {
        let mut text = text.to_owned();
        for (id, name) in &self.told.lock().names {
            text = text.replace(id, name);
        }
        let (seconds, text) =
            (self.begin.elapsed().as_secs_f64(), plain(text.trim_end(), |_| false));
        say(&format!("{seconds:>7.3}s  {who:<12} {text}"));
    }
}

impl Told {
    fn call(&mut self, id: &str, name: &str) {
        if !id.is_empty() && self.names.iter().all(|(known, _)| known != id) {
            self.names.push((id.to_owned(), name.to_owned()));
        }
    }
}

/// Shortens a JSON choice such as `select A {"type":"use-skill","skill":"…"}` to plain words.
fn without_json(text: &str) -> String {
    let choice = text.find(" {").and_then(|at| {
        let choice: Json = serde_json::from_str(&text[at + 1..]).ok()?;
        let kind = choice["type"].as_str()?;
        let what = choice["skill"].as_str().or_else(|| choice["pet"].as_str()).unwrap_or_default();
        Some(format!("{} {kind} {what}", &text[..at]))
    });
    choice.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_is_told_in_words_and_anything_else_as_it_is() {
        let choice = r#"input r #3 select A {"type":"use-skill","skill":"s","target":"opponent"}"#;
        assert_eq!(without_json(choice), "input r #3 select A use-skill s");
        assert_eq!(without_json("ticket-added Ann"), "ticket-added Ann");
        assert_eq!(without_json("odd {text}"), "odd {text}");
    }
}
