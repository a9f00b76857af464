//! I3: a room id is never reused. It is opened once in the Raft log, and clients see it with only one pair of players.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use crate::evidence::Evidence;
use crate::evidence::model::ModelRule;
use crate::record::ServerEvent;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings { items: evidence.replay.rooms.len(), ..Findings::default() };
    findings.add_replay_violations(evidence, &[ModelRule::RoomIdOnce]);
    let mut pairs: BTreeMap<&str, BTreeSet<[&str; 2]>> = BTreeMap::new();
    for event in &evidence.events {
        if let ServerEvent::Matched { room, opponent } = &event.event {
            let mut pair = [event.player.as_str(), opponent.as_str()];
            pair.sort_unstable();
            let known = pairs.entry(room).or_default();
            if known.insert(pair) && known.len() > 1 {
                findings.add_violation(
                    event.at,
                    format!("{room} was assigned to several pairs: {known:?}"),
                );
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::violations_of;
    use super::*;

    #[test]
    fn detects_a_room_id_with_two_pairs() {
        let matched = |player: &str, opponent: &str| {
            json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": player, "session": "s",
                   "socket": "x", "what": "matched", "room": "r", "opponent": opponent})
        };
        assert_eq!(violations_of(examine, &[matched("a", "b"), matched("b", "a")]), [""; 0]);
        assert_eq!(violations_of(examine, &[matched("a", "b"), matched("a", "c")]).len(), 1);
    }
}
