//! I1: a session has at most one live room, both at every log index and in the events that its client receives.

use std::collections::BTreeMap;

use super::Findings;
use crate::evidence::Evidence;
use crate::evidence::model::ModelRule;
use crate::record::ServerEvent;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings { items: evidence.replay.rooms.len(), ..Findings::default() };
    findings.add_replay_violations(evidence, &[ModelRule::OneRoom]);
    check_client_events(evidence, &mut findings);
    findings
}

/// On one connection, a room must be closed before the client is matched into another.
fn check_client_events(evidence: &Evidence, findings: &mut Findings) {
    let mut current_room: BTreeMap<&str, &str> = BTreeMap::new();
    for event in &evidence.events {
        match &event.event {
            ServerEvent::Matched { room, .. } => {
                let before = current_room.insert(&event.socket, room);
                if let Some(before) = before.filter(|before| before != room) {
                    let client = event.key();
                    let what = format!("{client} was matched into {room} while still in {before}");
                    findings.add_violation(event.at, what);
                }
            }
            ServerEvent::RoomClosed { room } => {
                current_room
                    .retain(|socket, current_room| *socket != event.socket || current_room != room);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::violations_of;
    use super::*;

    #[test]
    fn detects_a_second_room_before_the_first_is_closed() {
        let event = |t: u64, what: &str, room: &str| {
            json!({"ev": "heard", "t": t, "actor": 1, "node": 0, "player": "p", "session": "s",
                   "socket": "x", "what": what, "room": room, "opponent": "q"})
        };
        let good =
            [event(1, "matched", "r"), event(2, "room-closed", "r"), event(3, "matched", "s")];
        assert_eq!(violations_of(examine, &good), [""; 0]);
        let bad = [good[0].clone(), good[2].clone()];
        assert_eq!(violations_of(examine, &bad).len(), 1);
    }
}
