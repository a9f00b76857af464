//! I23: a player or spectator who resumes by sequence number gets every message in order, over all their connections, and
//! `BATTLE_END` before the room is closed. Clients skip repeats. I11 compares the contents with the battle's report.
//!
//! Only messages that were missed in mid-battle count as examined.

use std::collections::BTreeMap;

use super::Findings;
use super::games::choices;
use crate::evidence::Evidence;
use crate::record::ServerEvent;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    // Each viewer's next sequence number, and whether they have the end.
    let mut viewers: BTreeMap<(String, &str), (i64, bool)> = BTreeMap::new();
    for event in &evidence.events {
        match &event.event {
            ServerEvent::Delivered { room, messages, lost, is_end } => {
                let (next, has_end) = viewers.entry((event.key(), room)).or_default();
                // Only a battle of another game can outgrow what the server keeps.
                let excused = lost.filter(|it| *it > 0 && !is_rounds(evidence, room)).unwrap_or(0);
                let is_resumed = lost.is_some() && *next > 0;
                for (sequence, _) in messages {
                    findings.items += usize::from(is_resumed && *sequence >= *next);
                    if *sequence > *next + excused {
                        let what = format!(
                            "{} got message {sequence} of {room} instead of {next}",
                            event.key()
                        );
                        findings.add_violation(event.at, what);
                    }
                    *next = (sequence + 1).max(*next);
                }
                *has_end |= is_end;
            }
            ServerEvent::RoomClosed { room }
                if viewers.get(&(event.key(), room)).is_some_and(|(_, has_end)| !has_end)
                    && is_rounds(evidence, room)
                    && evidence.replay.rooms[room].result.is_some() =>
            {
                findings.add_violation(
                    event.at,
                    format!("{} never got the end of {room}", event.key()),
                );
            }
            _ => {}
        }
    }
    findings
}

fn is_rounds(evidence: &Evidence, room: &str) -> bool {
    let first = evidence.replay.rooms.get(room).and_then(|room| choices(room).next());
    first.is_some_and(|(.., choice)| choice["tag"].is_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::battle;
    use super::*;

    #[test]
    fn detects_a_gap_and_a_missing_end() {
        let event = |what: &str, sequence: i64, lost: Option<i64>| {
            json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": "ann", "session": "s", "socket": "x",
                   "what": what, "room": "r", "messages": [[sequence, ""]], "lost": lost, "is_end": sequence == 2})
        };
        let live = |sequence| event("delivered", sequence, None);
        let missed = |sequence, lost| event("delivered", sequence, Some(lost));
        let closed = || event("room-closed", 0, None);
        let counts = |lines: &[Value]| {
            let findings = examine(&battle(lines, &[r#"select A {"tag":"x"}"#], "Rules"));
            (findings.items, findings.violations.len())
        };
        assert_eq!(counts(&[live(0), missed(0, 0), missed(1, 0), live(2), closed()]), (1, 0));
        assert_eq!(counts(&[live(0), live(2)]), (0, 1));
        assert_eq!(counts(&[live(0), missed(2, 1)]), (1, 1));
        assert_eq!(counts(&[live(0), closed()]), (0, 1));
    }
}
