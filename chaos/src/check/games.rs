//! Determines which game each battle used, as far as it is known, in runs that rotate between games.

use crate::evidence::model::Room;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, Nanos, Outcome};

/// Returns the games that had no battle in progress when a node or network fault began. A run with faults says nothing
/// about them.
pub(super) fn spared(evidence: &Evidence) -> Vec<&str> {
    let broken = evidence.faults.iter().filter(|fault| fault.is_of_nodes());
    let broken = broken.filter(|fault| fault.outcome == Outcome::Installed);
    let broken: Vec<Nanos> = broken.map(|fault| fault.begins).collect();
    let told = |index: u64| evidence.ledger.first_told.get(&index).copied();
    let was_hit = |game: &str| {
        evidence.replay.rooms.values().any(|room| {
            let ended = room.ended.and_then(told).unwrap_or(Nanos::MAX);
            let on = |opened| broken.iter().any(|at| (opened..ended).contains(at));
            told(room.opened).is_some_and(|opened| game_at(evidence, opened) == game && on(opened))
        })
    };
    let games = evidence.head.games.iter().map(String::as_str);
    games.filter(|game| !broken.is_empty() && !was_hit(game)).collect()
}

/// Returns the game that new battles used at the given time.
fn game_at(evidence: &Evidence, at: Nanos) -> &str {
    let known = switches(evidence).filter(|(_, op)| op.returned <= at).last();
    known.map_or_else(|| evidence.head.games.first().map_or("", String::as_str), |(game, _)| game)
}

fn switches(evidence: &Evidence) -> impl Iterator<Item = (&str, &Op)> {
    evidence.ops.iter().filter(|op| op.is_ok()).filter_map(|op| match &op.call {
        Call::Activate { pack } => Some((pack.as_str(), op)),
        _ => None,
    })
}

/// Whether a player in this room queued under the previous game. The team was then validated by that game's rules, and
/// the battle's rules may be unable to start with it.
pub(super) fn has_other_team(evidence: &Evidence, room: &Room) -> bool {
    let Some(opened) = evidence.ledger.first_told.get(&room.opened) else { return true };
    room.players.iter().any(|of| {
        let is_his = |op: &&Op| matches!(&op.call, Call::Join { player, .. } if player == of);
        let joined = evidence.ops.iter().filter(is_his).rfind(|op| op.invoked < *opened);
        joined.is_some_and(|joined| {
            switches(evidence).any(|(_, op)| op.returned > joined.invoked && op.invoked < *opened)
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::ledger::tests::line;

    #[test]
    fn a_game_is_spared_if_nothing_was_broken_in_its_battles() {
        let says = |broken: u64| {
            let lines = [
                json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": ["kill-any"],
                       "redis": false, "games": ["harbour", "showdown"]}),
                json!({"ev": "invoke", "t": 50, "op": 1, "actor": 1, "node": 0, "f": "activate", "pack": "showdown"}),
                json!({"ev": "return", "t": 60, "op": 1, "class": "ok"}),
                json!({"ev": "fault-begins", "t": broken, "fault": 1, "kind": "kill-any", "lane": "nodes", "nodes": ["1"]}),
                json!({"ev": "fault-ends", "t": broken + 1, "fault": 1, "outcome": "installed"}),
            ];
            let lines = lines.into_iter().map(|line| serde_json::from_value(line).expect("a valid history line"));
            let mut evidence = Evidence::of_lines(lines.collect());
            let told = [
                (10, "room-opened r A=ann B=bob home=n1"),
                (40, "battle-ended r A wins"),
                (70, "room-opened s A=cid B=dan home=n1"),
            ];
            evidence.logs = vec![told.into_iter().map(|(at, text)| line(1, at, text)).collect()];
            evidence.understand();
            spared(&evidence).into_iter().map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(says(20), ["showdown"]);
        assert_eq!(says(45), ["harbour", "showdown"], "no battle was in progress");
        assert_eq!(says(80), ["harbour"]);
    }
}
