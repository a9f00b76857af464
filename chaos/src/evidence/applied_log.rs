//! Reconstructs the Raft log's effects from the node logs. Each node logs every effect of an entry with the entry's
//! index, term and request id. All nodes describe the same Raft log, so they must agree.
//!
//! A node's output is split into contiguous *segments* where its process died, and where it logged that it skipped
//! effects because of a snapshot or lag. A range that no segment covers is a *gap*. After a gap, only the state that is
//! logged again is known.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::record::Nanos;
use crate::record::log::LogLine;
use crate::record::times;

/// One effect of an entry, as logged by a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedEffect {
    pub(crate) term: u64,
    pub(crate) request: String,
    pub(crate) text: String,
}

/// A contiguous range of entries logged by one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogSegment {
    pub(crate) node: usize,
    /// Identifies the run of the node's process that logged the entries.
    pub(crate) start_number: u32,
    pub(crate) entries: BTreeMap<u64, Vec<LoggedEffect>>,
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
pub(crate) struct AppliedLog {
    pub(crate) segments: Vec<LogSegment>,
    /// The longest logged version of each entry.
    pub(crate) merged: BTreeMap<u64, Vec<LoggedEffect>>,
    /// Indexes of the entries that follow a gap.
    pub(crate) gaps: Vec<u64>,
    /// Proposals by socket id.
    pub(crate) proposals: BTreeMap<String, Vec<Proposal>>,
    /// Log index of each request that had effects.
    pub(crate) index_of: BTreeMap<String, u64>,
    /// The earliest time at which any node logged each entry.
    pub(crate) first_logged_at: BTreeMap<u64, Nanos>,
}

impl AppliedLog {
    /// Parses the logs of all nodes. Their timestamps are used only if `trust_timestamps`.
    pub(crate) fn read(logs: &[Vec<LogLine>], trust_timestamps: bool) -> Self {
        let mut applied_log = Self::default();
        for (node, log) in logs.iter().enumerate() {
            applied_log.read_node(node, log, trust_timestamps);
        }
        applied_log.merge();
        applied_log
    }

    fn read_node(&mut self, node: usize, log: &[LogLine], trust_timestamps: bool) {
        let mut segment = LogSegment { node, ..LogSegment::default() };
        let json: Vec<(&LogLine, Value)> = log
            .iter()
            .filter_map(|line| Some((line, serde_json::from_str(&line.text).ok()?)))
            .collect();
        let read = || json.iter().map(|(line, _)| line.at).collect();
        let times = if trust_timestamps { write_times(&json) } else { read() };
        for ((line, json), at) in json.iter().zip(times) {
            let message = json["message"].as_str().unwrap_or_default();
            let starts_new_segment = line.start_number != segment.start_number
                || message.starts_with("effects were skipped");
            if starts_new_segment {
                let next =
                    LogSegment { node, start_number: line.start_number, ..LogSegment::default() };
                self.close(std::mem::replace(&mut segment, next));
            }
            match json["target"].as_str() {
                Some("transcript") => {
                    let Some(index) = json["raft.index"].as_u64() else { continue };
                    let first = self.first_logged_at.entry(index).or_insert(at);
                    *first = at.min(*first);
                    let term = json["span"]["raft.term"].as_u64().unwrap_or_default();
                    let request = json["span"]["request.id"].as_str().unwrap_or_default();
                    segment.entries.entry(index).or_default().extend(split_effects(message).map(
                        |text| LoggedEffect {
                            term,
                            request: request.to_owned(),
                            text: text.to_owned(),
                        },
                    ));
                }
                _ if message == "proposing a command for an event" => {
                    let text = |key: &str| json[key].as_str().unwrap_or_default().to_owned();
                    let proposal =
                        Proposal { at, request: text("request.id"), event: text("event") };
                    self.proposals.entry(text("socket.id")).or_default().push(proposal);
                }
                _ => {}
            }
        }
        self.close(segment);
    }

    /// Whether a gap may hide entries that were applied in this interval.
    pub(crate) fn overlaps_gap(&self, from: Nanos, to: Nanos) -> bool {
        self.gaps.iter().any(|gap| {
            let before = self.merged.range(..gap).next_back().map(|(index, _)| index);
            let before = before.and_then(|index| self.first_logged_at.get(index));
            let after = self.first_logged_at.get(gap).copied().unwrap_or(Nanos::MAX);
            from <= after && before.is_none_or(|before| *before <= to)
        })
    }

    fn close(&mut self, segment: LogSegment) {
        if !segment.entries.is_empty() {
            self.segments.push(segment);
        }
    }

    fn merge(&mut self) {
        for segment in &self.segments {
            for (index, logged) in &segment.entries {
                let merged = self.merged.entry(*index).or_default();
                if logged.len() > merged.len() {
                    merged.clone_from(logged);
                }
            }
        }
        // A node that dies while logging an entry leaves it truncated. Keep an entry only if some node also logged a
        // later one.
        let is_complete = |index: &u64| {
            self.segments.iter().any(|segment| {
                let last = segment.entries.last_key_value().map(|(last, _)| last);
                segment.entries.contains_key(index) && last != Some(index)
            })
        };
        let newest = self.merged.last_key_value().map(|(last, _)| *last);
        self.merged.retain(|index, _| Some(*index) == newest || is_complete(index));
        for (index, logged) in &self.merged {
            for effect in logged {
                self.index_of.entry(effect.request.clone()).or_insert(*index);
            }
        }
        let is_merged = |index: &u64| self.merged.contains_key(index);
        let logged =
            |(first, last): (u64, u64)| (first, if is_merged(&last) { last } else { last - 1 });
        let spans = self.segments.iter().filter_map(LogSegment::span);
        let mut spans: Vec<(u64, u64)> = spans.map(logged).collect();
        spans.sort_unstable();
        let mut covered = None;
        for (first, last) in spans {
            // A segment ends where its node died, so entries directly after it may be missing.
            if covered.is_some_and(|covered| first > covered) {
                self.gaps.push(first);
            }
            covered = covered.max(Some(last));
        }
    }
}

/// Splits a log message into effects. A battle's end can also contain a change to its private room.
fn split_effects(message: &str) -> impl Iterator<Item = &str> {
    let both =
        message.split_once(", private-room-changed ").filter(|_| message.starts_with("battle-"));
    let end = both.map_or(message, |(end, _)| end);
    // Skip only the separator, so that the second effect keeps its first word.
    std::iter::once(end).chain(both.map(|_| &message[end.len() + 2..]))
}

/// Estimates when each line was written. With containers, the engine delays lines on their way to the reader.
fn write_times(lines: &[(&LogLine, Value)]) -> Vec<Nanos> {
    let lines_by_process =
        lines.chunk_by(|(before, _), (after, _)| before.start_number == after.start_number);
    let process_times = |process_lines: &[(&LogLine, Value)]| {
        let own = |json: &Value| times::since_epoch(json["timestamp"].as_str()?);
        let logged: Vec<_> =
            process_lines.iter().map(|(line, json)| (line.at, own(json))).collect();
        times::times(&logged)
    };
    lines_by_process.flat_map(process_times).collect()
}

impl LogSegment {
    /// Returns the indexes of the segment's first and last entries.
    pub(crate) fn span(&self) -> Option<(u64, u64)> {
        Some((*self.entries.first_key_value()?.0, *self.entries.last_key_value()?.0))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds a log line in the format that a node writes.
    pub(crate) fn line(start_number: u32, index: u64, text: &str) -> LogLine {
        let span = format!(r#"{{"raft.term":1,"request.id":"r{index}"}}"#);
        let text = format!(
            r#"{{"message":{},"raft.index":{index},"target":"transcript","span":{span}}}"#,
            Value::from(text)
        );
        LogLine { at: index, start_number, text }
    }

    #[test]
    fn segment_ends_where_its_node_died_or_skipped() {
        let skipped = LogLine {
            at: 5,
            start_number: 1,
            text: r#"{"message":"effects were skipped: x"}"#.into(),
        };
        let log = vec![line(1, 1, "a"), line(1, 2, "b"), skipped, line(1, 9, "c"), line(2, 9, "c")];
        let applied_log = AppliedLog::read(&[log], true);
        let spans: Vec<_> = applied_log.segments.iter().filter_map(LogSegment::span).collect();
        assert_eq!(spans, [(1, 2), (9, 9), (9, 9)]);
        assert_eq!(applied_log.gaps, [9]);
    }

    #[test]
    fn possibly_truncated_entry_is_dropped() {
        let truncated_log =
            |node: &str| vec![line(1, 1, "a"), line(1, 2, node), line(2, 5, "c"), line(2, 6, "d")];
        let applied_log = AppliedLog::read(&[truncated_log("b"), truncated_log("b")], true);
        assert_eq!(applied_log.merged.keys().copied().collect::<Vec<_>>(), [1, 5, 6]);
        assert_eq!(applied_log.gaps, [5]);
        let whole = vec![line(1, 1, "a"), line(1, 2, "b"), line(1, 3, "x"), line(1, 5, "c")];
        let applied_log = AppliedLog::read(&[truncated_log("b"), whole], true);
        assert_eq!(applied_log.merged.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 5, 6]);
    }

    #[test]
    fn battle_end_is_split_from_its_private_room_change() {
        let log = vec![line(
            1,
            1,
            "battle-ended r A wins: Surrender, private-room-changed p fought in r",
        )];
        let logged: Vec<_> =
            AppliedLog::read(&[log], true).merged[&1].iter().map(|it| it.text.clone()).collect();
        assert_eq!(
            logged,
            ["battle-ended r A wins: Surrender", "private-room-changed p fought in r"]
        );
    }

    #[test]
    fn intervals_that_overlap_a_gap_are_detected() {
        let log = vec![line(1, 10, "a"), line(1, 20, "b"), line(2, 50, "c"), line(2, 60, "d")];
        let applied_log = AppliedLog::read(&[log], true);
        assert_eq!(applied_log.gaps, [50]);
        let overlaps = [(1, 5), (5, 15), (30, 40), (55, 70)]
            .map(|(from, to)| applied_log.overlaps_gap(from, to));
        assert_eq!(overlaps, [false, true, true, false]);
    }

    #[test]
    fn other_nodes_fill_in_what_one_node_missed() {
        let applied_log = AppliedLog::read(
            &[
                vec![line(1, 1, "a"), line(2, 9, "d")],
                vec![line(1, 1, "a"), line(1, 4, "b"), line(1, 4, "c"), line(1, 9, "d")],
            ],
            true,
        );
        assert_eq!(applied_log.gaps, [0_u64; 0]);
        assert_eq!(applied_log.merged[&4].len(), 2);
        assert_eq!(applied_log.index_of["r4"], 4);
    }
}
