//! Part of I11, for games with scripted rules. These send some messages to only one player, so each client has its own
//! sequence numbers. A client's messages are therefore compared with the battle's report, which lists all messages in
//! one order: each player must receive all of them except those private to an opponent.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use crate::evidence::Evidence;
use crate::record::{Nanos, ServerEvent};

/// Message types that the games may send to only one player. The others go to all.
const PRIVATE_MESSAGE_TYPES: [&str; 4] = ["sighted", "exact", "lines", "private"];

/// The messages that a player received in a battle, by that player's sequence number: the time and the message's
/// digest.
type ReceivedMessages<'a> = BTreeMap<i64, (Nanos, &'a str)>;

pub(super) fn check_against_reports(evidence: &Evidence, findings: &mut Findings) {
    let Some(read) = evidence.phase("reports") else { return };
    let mut players: BTreeMap<(&str, &str), ReceivedMessages<'_>> = BTreeMap::new();
    let mut ended = BTreeSet::new();
    for event in &evidence.events {
        if let ServerEvent::Delivered { room, messages, lost: Some(_), .. } = &event.event {
            let missed =
                messages.iter().map(|(sequence, digest)| (*sequence, (event.at, digest.as_str())));
            players.entry((room, &event.player)).or_default().extend(missed);
        }
        let ServerEvent::Battle { room, sequence, kind, digest, .. } = &event.event else {
            continue;
        };
        let received = players.entry((room, &event.player)).or_default();
        received.entry(*sequence).or_insert((event.at, digest));
        // A reconnected player may receive battle messages before learning the room id.
        if kind == "BATTLE_END" && event.at < read && !room.is_empty() {
            ended.insert(room.as_str());
        }
    }
    players.retain(|(room, _), _| ended.contains(room));
    for ((room, player), received) in &players {
        let Some(report) = evidence.reports.get(*room).filter(|report| !report.is_empty()) else {
            findings
                .undecided
                .push(format!("no report to compare with the messages of {player} in {room}"));
            continue;
        };
        findings.count_item();
        if let Some((at, what)) = difference(report, received) {
            findings.add_violation(at, format!("{player} in {room}: {what}"));
        }
    }
}

/// Returns the first mismatch between a player's messages and the report. Messages missed while disconnected are
/// unknown, so this tracks every possible count of messages sent to the player so far.
fn difference(
    report: &[(String, String)],
    received: &ReceivedMessages<'_>,
) -> Option<(Nanos, String)> {
    let (last, (at, _)) = received.last_key_value()?;
    let mut counts = BTreeSet::from([0]);
    for (number, (kind, digest)) in report.iter().enumerate() {
        let matches_message =
            |count: &&i64| received.get(count).is_none_or(|(_, seen)| digest.starts_with(seen));
        let mut next: BTreeSet<i64> =
            counts.iter().filter(matches_message).map(|count| count + 1).collect();
        if PRIVATE_MESSAGE_TYPES.contains(&kind.as_str()) {
            next.extend(&counts);
        }
        if next.is_empty() {
            let at = counts.iter().filter_map(|count| received.get(count)).map(|(at, _)| *at).min();
            let what =
                format!("received a message that differs from #{number} ({kind}) in the report");
            return Some((at.unwrap_or_default(), what));
        }
        counts = next;
    }
    let covers_last_message = counts.last().is_some_and(|count| count > last);
    (!covers_last_message)
        .then(|| (*at, format!("received #{last}, which is beyond the end of the report")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::i11_same_messages::examine;
    use super::super::tests::violations_of;

    const REPORT: [(&str, &str); 5] = [
        ("BATTLE_START", "start"),
        ("sighted", "for ann"),
        ("taken", "one"),
        ("taken", "two"),
        ("BATTLE_END", "end"),
    ];

    /// Returns the violations if these players received these messages, each with their own sequence numbers.
    fn violations(received: &[(&str, &[(i64, &str)])]) -> Vec<String> {
        let mut lines = vec![
            json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": [], "redis": false,
                   "games": ["harbour"]}),
        ];
        for (player, seen) in received {
            lines.extend((0..).zip(*seen).map(|(index, (sequence, digest))| {
                let kind = REPORT.iter().find(|(_, known)| known == digest).map_or("taken", |it| it.0);
                // A gap in the numbers means that the player reconnected on a new socket.
                let socket = format!("{player} {}", sequence - index);
                json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": player, "session": "s",
                       "socket": socket, "what": "battle", "room": "r", "sequence": sequence, "kind": kind,
                       "story": digest, "winner": null})
            }));
        }
        let report: Value = REPORT.iter().map(|(kind, digest)| json!([kind, digest])).collect();
        lines.push(json!({"ev": "phase", "t": 2, "phase": "reports"}));
        lines.push(json!({"ev": "report", "t": 3, "room": "r", "messages": report}));
        violations_of(examine, &lines)
    }

    #[test]
    fn detects_messages_that_differ_from_the_report() {
        let ann = [(0, "start"), (1, "for ann"), (2, "one"), (3, "two"), (4, "end")];
        let bob = [(0, "start"), (1, "one"), (2, "two"), (3, "end")];
        assert_eq!(
            violations(&[("ann", &ann), ("bob", &bob)]),
            [""; 0],
            "each player has their own numbers"
        );
        assert_eq!(
            violations(&[("ann", &[ann[0], ann[4]]), ("bob", &bob[2..])]),
            [""; 0],
            "both missed messages while disconnected"
        );
        assert_eq!(
            violations(&[("ann", &[(0, "start"), (5, "end")])]).len(),
            1,
            "the report has fewer messages"
        );
        let other = [(0, "start"), (1, "one"), (2, "three"), (3, "end")];
        assert_eq!(violations(&[("ann", &ann), ("bob", &other)]).len(), 1);
        let less = [(0, "start"), (1, "one"), (2, "end")];
        assert_eq!(
            violations(&[("bob", &less)]).len(),
            1,
            "Bob never received a message meant for both"
        );
        let more = [(0, "start"), (1, "one"), (2, "two"), (3, "end"), (4, "end")];
        assert_eq!(violations(&[("bob", &more)]).len(), 1);
    }
}
