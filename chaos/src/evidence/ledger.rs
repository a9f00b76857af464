//! Reconstructs the Raft log's effects from the node logs. Each node logs every effect of an entry with the entry's
//! index, term and request id. All nodes describe the same Raft log, so they must agree.
//!
//! A node's output is split into contiguous *segments* where its process died, and where it logged that it skipped
//! effects because of a snapshot or lag. A range that no segment covers is a *gap*. After a gap, only the state that is
//! logged again is known.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::record::Nanos;
use crate::record::log::Written;
use crate::record::times;

/// Message of the log line in which a node reports that the feature level was raised. The second is the older wording.
const RAISED: [&str; 2] = ["raised the feature level", "the behaviour level is raised"];

/// One effect of an entry, as logged by a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Said {
    pub(crate) term: u64,
    pub(crate) request: String,
    pub(crate) text: String,
}

/// A contiguous range of entries logged by one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Account {
    pub(crate) node: usize,
    pub(crate) life: u32,
    pub(crate) entries: BTreeMap<u64, Vec<Said>>,
}

/// A socket event that became a proposal.
#[derive(Clone, Debug)]
pub(crate) struct Proposal {
    pub(crate) at: Nanos,
    pub(crate) request: String,
    pub(crate) event: String,
}

/// The segments of all nodes, and the log merged from them.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) accounts: Vec<Account>,
    /// The longest logged version of each entry.
    pub(crate) agreed: BTreeMap<u64, Vec<Said>>,
    /// Indexes of the entries that follow a gap.
    pub(crate) holes: Vec<u64>,
    /// Proposals by socket id.
    pub(crate) proposals: BTreeMap<String, Vec<Proposal>>,
    /// Log index of each request that had effects.
    pub(crate) index_of: BTreeMap<String, u64>,
    /// The earliest time at which any node logged each entry.
    pub(crate) first_told: BTreeMap<u64, Nanos>,
    /// When a node first logged that the feature level was raised. In a new multi-node cluster this is not immediate.
    pub(crate) raised: Option<Nanos>,
}

impl Ledger {
    /// Parses the logs of all nodes. Their timestamps are used only if `clocks_are_right`.
    pub(crate) fn read(logs: &[Vec<Written>], clocks_are_right: bool) -> Self {
        let mut ledger = Self::default();
        for (node, log) in logs.iter().enumerate() {
            ledger.read_node(node, log, clocks_are_right);
        }
        ledger.agree();
        ledger
    }

    fn read_node(&mut self, node: usize, log: &[Written], clocks_are_right: bool) {
        let mut account = Account { node, ..Account::default() };
        let said: Vec<(&Written, Value)> = log
            .iter()
            .filter_map(|line| Some((line, serde_json::from_str(&line.text).ok()?)))
            .collect();
        let read = || said.iter().map(|(line, _)| line.at).collect();
        let times = if clocks_are_right { written(&said) } else { read() };
        for ((line, said), at) in said.iter().zip(times) {
            let message = said["message"].as_str().unwrap_or_default();
            let is_seam = line.life != account.life || message.starts_with("effects were skipped");
            if is_seam {
                let next = Account { node, life: line.life, ..Account::default() };
                self.close(std::mem::replace(&mut account, next));
            }
            match said["target"].as_str() {
                Some("transcript") => {
                    let Some(index) = said["raft.index"].as_u64() else { continue };
                    let first = self.first_told.entry(index).or_insert(at);
                    *first = at.min(*first);
                    let term = said["span"]["raft.term"].as_u64().unwrap_or_default();
                    let request = said["span"]["request.id"].as_str().unwrap_or_default();
                    account.entries.entry(index).or_default().extend(parts(message).map(|text| {
                        Said { term, request: request.to_owned(), text: text.to_owned() }
                    }));
                }
                Some("serverv2::gateway" | "serverv2_gateway::socketio")
                    if matches!(message, "proposing a command for an event" | "an event becomes a proposal") =>
                {
                    let text = |key: &str| said[key].as_str().unwrap_or_default().to_owned();
                    let proposal =
                        Proposal { at, request: text("request.id"), event: text("event") };
                    self.proposals.entry(text("socket.id")).or_default().push(proposal);
                }
                _ if RAISED.contains(&message) => {
                    self.raised = Some(self.raised.map_or(at, |known| known.min(at)));
                }
                _ => {}
            }
        }
        self.close(account);
    }

    /// Whether a gap may hide entries that were applied in this interval.
    pub(crate) fn is_dark(&self, from: Nanos, to: Nanos) -> bool {
        self.holes.iter().any(|hole| {
            let before = self.agreed.range(..hole).next_back().map(|(index, _)| index);
            let before = before.and_then(|index| self.first_told.get(index));
            let after = self.first_told.get(hole).copied().unwrap_or(Nanos::MAX);
            from <= after && before.is_none_or(|before| *before <= to)
        })
    }

    fn close(&mut self, account: Account) {
        if !account.entries.is_empty() {
            self.accounts.push(account);
        }
    }

    fn agree(&mut self) {
        for account in &self.accounts {
            for (index, told) in &account.entries {
                let agreed = self.agreed.entry(*index).or_default();
                if told.len() > agreed.len() {
                    agreed.clone_from(told);
                }
            }
        }
        // A node that dies while logging an entry leaves it truncated. Keep an entry only if some node also logged a
        // later one.
        let is_whole = |index: &u64| {
            self.accounts.iter().any(|account| {
                let last = account.entries.last_key_value().map(|(last, _)| last);
                account.entries.contains_key(index) && last != Some(index)
            })
        };
        let newest = self.agreed.last_key_value().map(|(last, _)| *last);
        self.agreed.retain(|index, _| Some(*index) == newest || is_whole(index));
        for (index, told) in &self.agreed {
            for said in told {
                self.index_of.entry(said.request.clone()).or_insert(*index);
            }
        }
        let is_told = |index: &u64| self.agreed.contains_key(index);
        let told =
            |(first, last): (u64, u64)| (first, if is_told(&last) { last } else { last - 1 });
        let spans = self.accounts.iter().filter_map(Account::span);
        let mut spans: Vec<(u64, u64)> = spans.map(told).collect();
        spans.sort_unstable();
        let mut covered = None;
        for (first, last) in spans {
            // A segment ends where its node died, so entries directly after it may be missing.
            if covered.is_some_and(|covered| first > covered) {
                self.holes.push(first);
            }
            covered = covered.max(Some(last));
        }
    }
}

/// Splits a log message into effects. A battle's end can also contain a change to its private room.
fn parts(message: &str) -> impl Iterator<Item = &str> {
    let both = message.split_once(", party-changed ").filter(|_| message.starts_with("battle-"));
    let end = both.map_or(message, |(end, _)| end);
    // Skip only the separator, so that the second effect keeps its first word.
    std::iter::once(end).chain(both.map(|_| &message[end.len() + 2..]))
}

/// Estimates when each line was written. With containers, the engine delays lines on their way to the reader.
fn written(lines: &[(&Written, Value)]) -> Vec<Nanos> {
    let lives = lines.chunk_by(|(before, _), (after, _)| before.life == after.life);
    let of_life = |life: &[(&Written, Value)]| {
        let own = |said: &Value| times::since_epoch(said["timestamp"].as_str()?);
        let told: Vec<_> = life.iter().map(|(line, said)| (line.at, own(said))).collect();
        times::written(&told)
    };
    lives.flat_map(of_life).collect()
}

impl Account {
    /// Returns the indexes of the segment's first and last entries.
    pub(crate) fn span(&self) -> Option<(u64, u64)> {
        Some((*self.entries.first_key_value()?.0, *self.entries.last_key_value()?.0))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds a log line in the format that a node writes.
    pub(crate) fn line(life: u32, index: u64, text: &str) -> Written {
        let span = format!(r#"{{"raft.term":1,"request.id":"r{index}"}}"#);
        let text = format!(
            r#"{{"message":{},"raft.index":{index},"target":"transcript","span":{span}}}"#,
            Value::from(text)
        );
        Written { at: index, life, text }
    }

    #[test]
    fn an_account_ends_where_its_node_died_or_skipped() {
        let skipped =
            Written { at: 5, life: 1, text: r#"{"message":"effects were skipped: x"}"#.into() };
        let log = vec![line(1, 1, "a"), line(1, 2, "b"), skipped, line(1, 9, "c"), line(2, 9, "c")];
        let ledger = Ledger::read(&[log], true);
        let spans: Vec<_> = ledger.accounts.iter().filter_map(Account::span).collect();
        assert_eq!(spans, [(1, 2), (9, 9), (9, 9)]);
        assert_eq!(ledger.holes, [9]);
    }

    #[test]
    fn an_entry_that_nobody_lived_to_tell_of_wholly_is_none() {
        let cut =
            |node: &str| vec![line(1, 1, "a"), line(1, 2, node), line(2, 5, "c"), line(2, 6, "d")];
        let ledger = Ledger::read(&[cut("b"), cut("b")], true);
        assert_eq!(ledger.agreed.keys().copied().collect::<Vec<_>>(), [1, 5, 6]);
        assert_eq!(ledger.holes, [5]);
        let whole = vec![line(1, 1, "a"), line(1, 2, "b"), line(1, 3, "x"), line(1, 5, "c")];
        let ledger = Ledger::read(&[cut("b"), whole], true);
        assert_eq!(ledger.agreed.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 5, 6]);
    }

    #[test]
    fn an_end_tells_of_the_private_room_too() {
        let log = vec![line(1, 1, "battle-ended r A wins: Surrender, party-changed p fought in r")];
        let told: Vec<_> =
            Ledger::read(&[log], true).agreed[&1].iter().map(|it| it.text.clone()).collect();
        assert_eq!(told, ["battle-ended r A wins: Surrender", "party-changed p fought in r"]);
    }

    #[test]
    fn it_is_dark_where_nobody_lived_to_tell() {
        let log = vec![line(1, 10, "a"), line(1, 20, "b"), line(2, 50, "c"), line(2, 60, "d")];
        let ledger = Ledger::read(&[log], true);
        assert_eq!(ledger.holes, [50]);
        let dark = [(1, 5), (5, 15), (30, 40), (55, 70)].map(|(from, to)| ledger.is_dark(from, to));
        assert_eq!(dark, [false, true, true, false]);
    }

    #[test]
    fn what_one_node_missed_another_one_tells() {
        let ledger = Ledger::read(
            &[
                vec![line(1, 1, "a"), line(2, 9, "d")],
                vec![line(1, 1, "a"), line(1, 4, "b"), line(1, 4, "c"), line(1, 9, "d")],
            ],
            true,
        );
        assert_eq!(ledger.holes, [0_u64; 0]);
        assert_eq!(ledger.agreed[&4].len(), 2);
        assert_eq!(ledger.index_of["r4"], 4);
    }
}
