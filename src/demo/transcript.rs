//! The demo's output: section headings, player actions, battle messages and the effects of Raft log entries.
//!
//! Each event can be reported by three nodes or by two players. It is printed once, on the first report.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde_json::Value as Json;
use serverv2_base::system::output::{escape_controls, print};

use super::ledger::EffectLedger;

/// Prints timestamped lines in the order in which events happen.
#[derive(Clone)]
pub(super) struct Transcript {
    start: Instant,
    state: Arc<Mutex<TranscriptState>>,
}

/// Shared state. It is behind a lock because the log readers of three nodes and the demo itself all use it.
#[derive(Default)]
struct TranscriptState {
    names: Vec<(String, String)>,
    ledger: EffectLedger,
    /// Sequence number of the last battle message that was printed.
    last_printed: u64,
}

impl Transcript {
    pub(super) fn start() -> Self {
        Self { start: Instant::now(), state: Arc::default() }
    }

    /// Registers a name to print in place of an id from now on.
    pub(super) fn set_name(&self, id: &str, name: &str) {
        self.state.lock().set_name(id, name);
    }

    /// Prints a section heading.
    pub(super) fn heading(&self, title: &str) {
        print(&format!("\n== {title}"));
    }

    /// Prints a note.
    pub(super) fn note(&self, text: &str) {
        self.line("", text);
    }

    /// Prints a line of the summary.
    pub(super) fn summary_line(&self, what: &str, text: &str) {
        print(&format!("  {what:<16} {text}"));
    }

    /// Prints a player's action.
    pub(super) fn player(&self, name: &str, text: &str) {
        self.line(name, text);
    }

    /// Prints a battle message once, although both players receive it.
    pub(super) fn battle(&self, number: u64, text: &str) {
        let is_new = {
            let mut state = self.state.lock();
            let is_new = number > state.last_printed;
            state.last_printed = state.last_printed.max(number);
            is_new
        };
        if is_new {
            self.line("", &format!("#{number:<4} {text}"));
        }
    }

    /// Handles a node's log line, and prints it if it is the first report of an effect.
    pub(super) fn node_line(&self, node: u64, line: &str) {
        let Ok(entry) = serde_json::from_str::<Json>(line) else { return };
        if entry["target"] != serverv2_service::dispatcher::TRANSCRIPT {
            return;
        }
        let (Some(index), Some(text)) = (entry["raft.index"].as_u64(), entry["message"].as_str())
        else {
            return;
        };
        let is_new = {
            let mut state = self.state.lock();
            if let Some(room) =
                text.strip_prefix("room-opened ").and_then(|it| it.split(' ').next())
            {
                state.set_name(room, "the-room");
            }
            state.ledger.record(node, index, text)
        };
        if is_new {
            self.line(&format!("node {node} #{index}"), &without_json(text));
        }
    }

    /// Records that a node has restarted.
    pub(super) fn node_restarted(&self, node: u64) {
        self.state.lock().ledger.reset_node(node);
    }

    /// Checks that the node reported the same effects as the others, and returns their number.
    pub(super) fn compare(&self, node: u64) -> Result<usize, String> {
        self.state.lock().ledger.compare(node)
    }

    fn line(&self, source: &str, text: &str) {
        let mut text = text.to_owned();
        for (id, name) in &self.state.lock().names {
            text = text.replace(id, name);
        }
        let (seconds, text) =
            (self.start.elapsed().as_secs_f64(), escape_controls(text.trim_end(), |_| false));
        print(&format!("{seconds:>7.3}s  {source:<12} {text}"));
    }
}

impl TranscriptState {
    fn set_name(&mut self, id: &str, name: &str) {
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
    fn json_choice_is_shortened_and_other_text_is_unchanged() {
        let choice = r#"input r #3 select A {"type":"use-skill","skill":"s","target":"opponent"}"#;
        assert_eq!(without_json(choice), "input r #3 select A use-skill s");
        assert_eq!(without_json("ticket-added Ann"), "ticket-added Ann");
        assert_eq!(without_json("odd {text}"), "odd {text}");
    }
}
