//! I11: a battle message with a given sequence number is identical for every recipient, on every node and on every
//! delivery. A connection has no gaps or duplicates, and all recipients see the same winner.
//!
//! The one exception is that a reconnected player first receives the latest `SKILL_USE_END` messages again.

use std::collections::BTreeMap;

use super::Examined;
use super::reported::as_reported;
use crate::evidence::{Evidence, Hearing};
use crate::record::{Heard, Nanos};

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    let has_own_rules = !evidence.head.games.is_empty();
    let mut stories: BTreeMap<(&str, &str, i64), (&str, &Hearing)> = BTreeMap::new();
    let mut last: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    let resumed = resumed(evidence);
    for hearing in &evidence.heard {
        let Heard::Battle { room, sequence, story, kind, .. } = &hearing.heard else { continue };
        examined.item();
        if !room.is_empty() {
            let whose = if has_own_rules { hearing.player.as_str() } else { "" };
            let first = stories.entry((room, whose, *sequence));
            let (first, other) = first.or_insert((story, hearing));
            if first != story {
                let (a, b) = (other.key(), hearing.key());
                let (here, there) = (other.node + 1, hearing.node + 1);
                let what = format!(
                    "message {sequence} of {room} ({kind}) differs between {a} on node {here} and {b} on node {there}"
                );
                examined.violation(hearing.at, what);
            }
        }
        // A reconnected player first receives the latest `SKILL_USE_END` messages, which they may have missed.
        let is_again = || resumed.get(hearing.socket.as_str()).is_some_and(|at| hearing.at < *at);
        if kind == "SKILL_USE_END" && is_again() {
            continue;
        }
        let before = last.insert((&hearing.socket, room), *sequence);
        if let Some(before) = before.filter(|before| before + 1 != *sequence) {
            let who = hearing.key();
            let what = format!("{who} received message {sequence} of {room} after {before}");
            examined.violation(hearing.at, what);
        }
    }
    if has_own_rules {
        as_reported(evidence, &mut examined);
    }
    examined
}

/// Returns the time at which each reconnected connection first received its battle's state.
fn resumed(evidence: &Evidence) -> BTreeMap<&str, Nanos> {
    let mut first = BTreeMap::new();
    for hearing in evidence.heard.iter().filter(|it| matches!(it.heard, Heard::Resumed { .. })) {
        first.entry(hearing.socket.as_str()).or_insert(hearing.at);
    }
    first
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::examined;
    use super::*;

    fn told(socket: &str, sequence: i64, story: &str) -> Value {
        json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": "p", "session": "s",
               "socket": socket, "what": "battle", "room": "r", "sequence": sequence, "kind": "DAMAGE",
               "story": story, "winner": null})
    }

    #[test]
    fn two_stories_a_gap_and_a_repeat_are_noticed() {
        let says = |lines: &[Value]| examined(examine, lines).len();
        assert_eq!(says(&[told("x", 1, "a"), told("x", 2, "b"), told("y", 1, "a")]), 0);
        assert_eq!(says(&[told("x", 7, "a"), told("x", 8, "b")]), 0, "a late joiner starts at a later number");
        assert_eq!(says(&[told("x", 1, "a"), told("y", 1, "b")]), 1);
        assert_eq!(says(&[told("x", 1, "a"), told("x", 3, "c")]), 1);
        assert_eq!(says(&[told("x", 1, "a"), told("x", 1, "a")]), 1);
        let mut end = told("x", 3, "c");
        end["kind"] = json!("SKILL_USE_END");
        assert_eq!(says(&[told("x", 1, "a"), end]), 1);
    }

    #[test]
    fn who_comes_back_may_be_told_again_how_skills_ended() {
        let says = |kind: &str| {
            let mut lines = [told("x", 4, "a"), told("x", 7, "b"), told("x", 9, "c")];
            lines[0]["kind"] = json!(kind);
            lines[1]["kind"] = json!(kind);
            lines[2]["t"] = json!(3);
            let back = json!({"ev": "heard", "t": 2, "actor": 1, "node": 0, "player": "p", "session": "s",
                              "socket": "x", "what": "resumed", "room": "r"});
            examined(examine, &[&lines[..], &[back]].concat()).len()
        };
        assert_eq!(says("SKILL_USE_END"), 0);
        assert_eq!(says("DAMAGE"), 2);
    }
}
