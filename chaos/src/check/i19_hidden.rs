//! I19: no client receives battle information that is hidden from it. Players and spectators see a
//! pet once it has appeared and a skill once it has been used, and never the details that only the owner may see.
//!
//! In the scripted game Rounds, a secret names the only player who may receive it.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use crate::evidence::Evidence;
use crate::record::ServerEvent;

/// Kinds of item that are revealed to all viewers at some point. Everything else stays private to its owner.
const REVEALABLE_KINDS: [&str; 2] = ["pet ", "skill "];

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    // The sequence number at which each item was revealed, and the messages that any client received.
    let mut revealed_at: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    let mut received: BTreeMap<&str, BTreeSet<i64>> = BTreeMap::new();
    for event in &evidence.events {
        match &event.event {
            ServerEvent::Battle { room, sequence, .. } => {
                received.entry(room).or_default().insert(*sequence);
            }
            ServerEvent::Seen { room, sequence, open: items, .. } => {
                for item in items {
                    let since = revealed_at.entry((room, item)).or_insert(*sequence);
                    *since = (*since).min(*sequence);
                }
            }
            ServerEvent::Secrets { source, owners } => {
                findings.count_item();
                for owner in owners.iter().filter(|it| **it != event.player) {
                    let what = format!("{} got the secret of {owner} in {source}", event.key());
                    findings.add_violation(event.at, what);
                }
            }
            _ => {}
        }
    }
    for event in &evidence.events {
        let ServerEvent::Seen { room, sequence, seen, .. } = &event.event else { continue };
        // If no client received some earlier message, it is unknown whether that message revealed the item.
        let room_messages = received.get(room.as_str());
        let is_complete =
            || (1..=*sequence).all(|number| room_messages.is_some_and(|it| it.contains(&number)));
        for item in seen {
            findings.count_item();
            let is_revealed = revealed_at.get(&(room, item)).is_some_and(|since| since <= sequence);
            let is_secret = !REVEALABLE_KINDS.iter().any(|kind| item.starts_with(kind));
            if is_secret || (!is_revealed && is_complete()) {
                let client = event.key();
                let what = format!("{client} was shown {item} in {room} at message {sequence}");
                findings.add_violation(event.at, what);
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::applied_log::tests::line;

    const PUBLIC: [&str; 3] = [
        "room-opened r A=ann B=bob coordinator=n1",
        "match-found ann:1 r seat=A opponent=bob",
        "match-found bob:1 r seat=B opponent=ann",
    ];
    const PRIVATE: [&str; 2] =
        ["room-opened r A=ann B=bob coordinator=n1", "private-room-changed p"];

    fn line_of(player: &str, what: &Value) -> Value {
        let mut line = json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": player, "session": "1", "socket": player,
                              "room": "r"});
        for (key, value) in what.as_object().expect("an object") {
            line[key] = value.clone();
        }
        line
    }

    fn sees(player: &str, plays: bool, sequence: i64, seen: &[&str], open: &[&str]) -> Value {
        let what = json!({"what": "seen", "sequence": sequence, "plays": plays, "seen": seen, "open": open});
        line_of(player, &what)
    }

    fn count_violations(log: &[&str], lines: &[Value]) -> usize {
        let message = |sequence: i64| {
            let what = json!({"what": "battle", "sequence": sequence, "kind": "INFO", "story": "", "winner": null});
            line_of("ann", &what)
        };
        let lines = [&[message(1), message(2), message(3)], lines].concat();
        let lines = lines
            .into_iter()
            .map(|line| serde_json::from_value(line).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        evidence.logs = vec![log.iter().map(|text| line(1, 1, text)).collect()];
        evidence.analyse_logs();
        examine(&evidence).violations.len()
    }

    #[test]
    fn secret_is_shown_only_to_its_owner() {
        let secret = json!({"what": "secrets", "source": "getState", "owners": ["ann"]});
        assert_eq!(count_violations(&PUBLIC, &[line_of("ann", &secret)]), 0);
        assert_eq!(count_violations(&PUBLIC, &[line_of("bob", &secret)]), 1);
    }

    #[test]
    fn pet_is_hidden_from_players_until_it_appears() {
        let appears = sees("ann", true, 3, &["pet b2"], &["pet b2"]);
        assert_eq!(count_violations(&PUBLIC, std::slice::from_ref(&appears)), 0);
        assert_eq!(
            count_violations(&PUBLIC, &[appears.clone(), sees("cid", false, 3, &["pet b2"], &[])]),
            0
        );
        assert_eq!(
            count_violations(&PUBLIC, &[appears.clone(), sees("cid", false, 2, &["pet b2"], &[])]),
            1
        );
        assert_eq!(
            count_violations(&PRIVATE, &[appears.clone(), sees("cid", false, 2, &["pet b2"], &[])]),
            1
        );
        assert_eq!(
            count_violations(&PRIVATE, &[appears, sees("ann", true, 2, &["pet b2"], &[])]),
            1
        );
        let late = sees("ann", true, 9, &["skill s"], &[]);
        assert_eq!(count_violations(&PUBLIC, &[late]), 0, "earlier messages are missing");
    }

    #[test]
    fn owner_only_details_are_shown_to_nobody_else() {
        let stats = ["stats b1"];
        assert_eq!(count_violations(&PUBLIC, &[sees("ann", true, 9, &stats, &[])]), 1);
        assert_eq!(count_violations(&PUBLIC, &[sees("cid", false, 9, &stats, &[])]), 1);
        assert_eq!(count_violations(&PRIVATE, &[sees("cid", false, 9, &stats, &[])]), 1);
        assert_eq!(count_violations(&PRIVATE, &[sees("ann", true, 9, &stats, &[])]), 1);
    }
}
