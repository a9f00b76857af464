//! I11: a battle message with a given sequence number is identical for every recipient, on every node and on every
//! delivery. A connection has no gaps or duplicates, and all recipients see the same winner.
//!
//! There are two exceptions: a reconnected player first receives the latest `SKILL_USE_END` messages again, and a
//! `ready` that arrives after the end is answered with `BATTLE_END` again. A connection reconnects in this sense whenever
//! it gets the battle's state, as it does again after an abandoned connection has briefly taken its session.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use super::reported::check_against_reports;
use crate::evidence::{Evidence, ReceivedEvent};
use crate::record::{Call, ServerEvent};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let has_scripted_rules = !evidence.header.games.is_empty();
    let mut messages: BTreeMap<(&str, &str, i64), (&str, &ReceivedEvent)> = BTreeMap::new();
    let mut last: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    let resent = resent_messages(evidence);
    let mut ready_counts = ready_counts(evidence);
    for (index, event) in evidence.events.iter().enumerate() {
        if let ServerEvent::Resumed { room } = &event.event {
            last.remove(&(event.socket.as_str(), room.as_str()));
        }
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
        if resent.contains(&index) {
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

/// Returns the indexes of the `SKILL_USE_END` messages that directly precede a battle's state on their connection.
fn resent_messages(evidence: &Evidence) -> BTreeSet<usize> {
    let (mut resuming, mut resent) = (BTreeSet::new(), BTreeSet::new());
    for (index, ReceivedEvent { event, socket, .. }) in evidence.events.iter().enumerate().rev() {
        match event {
            ServerEvent::Resumed { .. } => resuming.insert(socket),
            ServerEvent::Battle { kind, .. } if kind == "SKILL_USE_END" => {
                resuming.contains(socket) && resent.insert(index)
            }
            ServerEvent::Battle { .. } => resuming.remove(socket),
            _ => false,
        };
    }
    resent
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
        let resumed = json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": "p", "session": "s",
                             "socket": "x", "what": "resumed", "room": "r"});
        let count_violations = |kind: &str| {
            let mut missed = [message("x", 4, "a"), message("x", 7, "b")];
            missed.iter_mut().for_each(|it| it["kind"] = json!(kind));
            let resume = |next| [&missed[..], &[resumed.clone(), message("x", next, "c")]].concat();
            violations_of(examine, &[resume(9), resume(12)].concat()).len()
        };
        assert_eq!(count_violations("SKILL_USE_END"), 0);
        assert_eq!(count_violations("DAMAGE"), 3);
    }
}
