//! I19: no client receives battle information that is hidden from it. Players and spectators of a public battle see a
//! pet once it has appeared and a skill once it has been used, and never the details that only the owner may see.
//! Spectators of a private room see everything, but that must not leak to the players.

use std::collections::{BTreeMap, BTreeSet};

use super::Examined;
use crate::evidence::Evidence;
use crate::record::Heard;

/// Kinds of item that are revealed to all viewers at some point. Everything else stays private to its owner.
const OPENED_LATER: [&str; 2] = ["pet ", "skill "];

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    // The sequence number at which each item was revealed, and the messages that any client received.
    let mut open: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    let mut heard: BTreeMap<&str, BTreeSet<i64>> = BTreeMap::new();
    for hearing in &evidence.heard {
        match &hearing.heard {
            Heard::Battle { room, sequence, .. } => {
                heard.entry(room).or_default().insert(*sequence);
            }
            Heard::Seen { room, sequence, open: items, .. } => {
                for item in items {
                    let since = open.entry((room, item)).or_insert(*sequence);
                    *since = (*since).min(*sequence);
                }
            }
            _ => {}
        }
    }
    for hearing in &evidence.heard {
        let Heard::Seen { room, sequence, plays, seen, .. } = &hearing.heard else { continue };
        if !plays && !is_public(evidence, room) {
            continue;
        }
        // If no client received some earlier message, it is unknown whether that message revealed the item.
        let told = heard.get(room.as_str());
        let is_whole = || (1..=*sequence).all(|number| told.is_some_and(|it| it.contains(&number)));
        for item in seen {
            examined.item();
            let is_open = open.get(&(room, item)).is_some_and(|since| since <= sequence);
            let is_secret = !OPENED_LATER.iter().any(|kind| item.starts_with(kind));
            if is_secret || (!is_open && is_whole()) {
                let who = hearing.key();
                let what = format!("{who} was shown {item} in {room} at message {sequence}");
                examined.violation(hearing.at, what);
            }
        }
    }
    examined
}

/// Whether a battle is known not to belong to a private room.
fn is_public(evidence: &Evidence, room: &str) -> bool {
    let known = evidence.replay.rooms.get(room);
    known.is_some_and(|room| room.party.is_none() && room.seats.len() == 2)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::ledger::tests::line;

    const PUBLIC: [&str; 3] = [
        "room-opened r A=ann B=bob home=n1",
        "match-found ann:1 r seat=A opponent=bob",
        "match-found bob:1 r seat=B opponent=ann",
    ];
    const PRIVATE: [&str; 2] = ["room-opened r A=ann B=bob home=n1", "party-changed p"];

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

    fn says(log: &[&str], lines: &[Value]) -> usize {
        let message = |sequence: i64| {
            let what = json!({"what": "battle", "sequence": sequence, "kind": "INFO", "story": "", "winner": null});
            line_of("ann", &what)
        };
        let lines = [&[message(1), message(2), message(3)], lines].concat();
        let lines = lines.into_iter().map(|line| serde_json::from_value(line).expect("a valid history line"));
        let mut evidence = Evidence::of_lines(lines.collect());
        evidence.logs = vec![log.iter().map(|text| line(1, 1, text)).collect()];
        evidence.understand();
        examine(&evidence).violations.len()
    }

    #[test]
    fn a_pet_that_has_not_appeared_is_no_players_to_see() {
        let appears = sees("ann", true, 3, &["pet b2"], &["pet b2"]);
        assert_eq!(says(&PUBLIC, std::slice::from_ref(&appears)), 0);
        assert_eq!(says(&PUBLIC, &[appears.clone(), sees("cid", false, 3, &["pet b2"], &[])]), 0);
        assert_eq!(says(&PUBLIC, &[appears.clone(), sees("cid", false, 2, &["pet b2"], &[])]), 1);
        assert_eq!(says(&PRIVATE, &[appears.clone(), sees("cid", false, 2, &["pet b2"], &[])]), 0);
        assert_eq!(says(&PRIVATE, &[appears, sees("ann", true, 2, &["pet b2"], &[])]), 1);
        let late = sees("ann", true, 9, &["skill s"], &[]);
        assert_eq!(says(&PUBLIC, &[late]), 0, "earlier messages are missing");
    }

    #[test]
    fn nobody_is_ever_shown_what_only_an_owner_knows() {
        let stats = ["stats b1"];
        assert_eq!(says(&PUBLIC, &[sees("ann", true, 9, &stats, &[])]), 1);
        assert_eq!(says(&PUBLIC, &[sees("cid", false, 9, &stats, &[])]), 1);
        assert_eq!(says(&PRIVATE, &[sees("cid", false, 9, &stats, &[])]), 0);
        assert_eq!(says(&PRIVATE, &[sees("ann", true, 9, &stats, &[])]), 1);
    }
}
