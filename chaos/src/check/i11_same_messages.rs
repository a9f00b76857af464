//! I11: a battle message with a given sequence number is identical for every recipient, on every node and on every
//! delivery. A connection has no gaps or duplicates, and all recipients see the same winner.
//!
//! There are two exceptions: a reconnected player first receives the latest `SKILL_USE_END` messages again, and a
//! `ready` that arrives after the end is answered with `BATTLE_END` again.

use std::collections::BTreeMap;

use super::Findings;
use super::reported::check_against_reports;
use crate::evidence::{Evidence, ReceivedEvent};
use crate::record::{Call, Nanos, ServerEvent};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let has_scripted_rules = !evidence.header.games.is_empty();
    let mut messages: BTreeMap<(&str, &str, i64), (&str, &ReceivedEvent)> = BTreeMap::new();
    let mut last: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    let resume_times = resume_times(evidence);
    let mut ready_counts = ready_counts(evidence);
    for event in &evidence.events {
        let ServerEvent::Battle { room, sequence, digest, kind, .. } = &event.event else {
            continue;
        };
        findings.count_item();
        if !room.is_empty() {
            let recipient = if has_scripted_rules { event.player.as_str() } else { "" };
            let first = messages.entry((room, recipient, *sequence));
            let (first, other) = first.or_insert((digest, event));
            if first != digest {
                let (a, b) = (other.key(), event.key());
                let (node_a, node_b) = (other.node + 1, event.node + 1);
                let what = format!(
                    "message {sequence} of {room} ({kind}) differs between {a} on node {node_a} and {b} on node {node_b}"
                );
                findings.add_violation(event.at, what);
            }
        }
        // A reconnected player first receives the latest `SKILL_USE_END` messages, which they may have missed.
        let is_resent = || resume_times.get(event.socket.as_str()).is_some_and(|at| event.at < *at);
        if kind == "SKILL_USE_END" && is_resent() {
            continue;
        }
        let before = last.insert((&event.socket, room), *sequence);
        if kind == "BATTLE_END"
            && before == Some(*sequence)
            && let Some(count) = ready_counts.get_mut(event.socket.as_str())
            && *count > 0
        {
            *count -= 1;
            continue;
        }
        if let Some(before) = before.filter(|before| before + 1 != *sequence) {
            let client = event.key();
            let what = format!("{client} received message {sequence} of {room} after {before}");
            findings.add_violation(event.at, what);
        }
    }
    if has_scripted_rules {
        check_against_reports(evidence, &mut findings);
    }
    findings
}

/// Returns the number of times that each connection sent `ready`.
fn ready_counts(evidence: &Evidence) -> BTreeMap<&str, usize> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let ops = evidence.ops.iter().filter(|op| matches!(op.call, Call::Ready { .. }));
    for socket in ops.filter_map(|op| op.socket.as_deref()) {
        *counts.entry(socket).or_default() += 1;
    }
    counts
}

/// Returns the time at which each reconnected connection first received its battle's state.
fn resume_times(evidence: &Evidence) -> BTreeMap<&str, Nanos> {
    let mut first = BTreeMap::new();
    for event in evidence.events.iter().filter(|it| matches!(it.event, ServerEvent::Resumed { .. }))
    {
        first.entry(event.socket.as_str()).or_insert(event.at);
    }
    first
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn message(socket: &str, sequence: i64, digest: &str) -> Value {
        json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": "p", "session": "s",
               "socket": socket, "what": "battle", "room": "r", "sequence": sequence, "kind": "DAMAGE",
               "story": digest, "winner": null})
    }

    #[test]
    fn detects_differing_missing_and_repeated_messages() {
        let count_violations = |lines: &[Value]| violations_of(examine, lines).len();
        assert_eq!(
            count_violations(&[message("x", 1, "a"), message("x", 2, "b"), message("y", 1, "a")]),
            0
        );
        assert_eq!(
            count_violations(&[message("x", 7, "a"), message("x", 8, "b")]),
            0,
            "a late joiner starts at a later number"
        );
        assert_eq!(count_violations(&[message("x", 1, "a"), message("y", 1, "b")]), 1);
        assert_eq!(count_violations(&[message("x", 1, "a"), message("x", 3, "c")]), 1);
        assert_eq!(count_violations(&[message("x", 1, "a"), message("x", 1, "a")]), 1);
        let mut end = message("x", 3, "c");
        end["kind"] = json!("SKILL_USE_END");
        assert_eq!(count_violations(&[message("x", 1, "a"), end]), 1);
    }

    #[test]
    fn reconnected_player_may_receive_skill_end_messages_again() {
        let count_violations = |kind: &str| {
            let mut lines = [message("x", 4, "a"), message("x", 7, "b"), message("x", 9, "c")];
            lines[0]["kind"] = json!(kind);
            lines[1]["kind"] = json!(kind);
            lines[2]["t"] = json!(3);
            let resumed_event = json!({"ev": "heard", "t": 2, "actor": 1, "node": 0, "player": "p", "session": "s",
                              "socket": "x", "what": "resumed", "room": "r"});
            violations_of(examine, &[&lines[..], &[resumed_event]].concat()).len()
        };
        assert_eq!(count_violations("SKILL_USE_END"), 0);
        assert_eq!(count_violations("DAMAGE"), 2);
    }
}
