//! Determines which game each battle used, as far as it is known, in runs that rotate between games, and reads
//! the choices of scripted battles.

use serde_json::Value;

use crate::cluster::Game;
use crate::evidence::model::{RoomHistory, seat_index};
use crate::evidence::{Evidence, Op};
use crate::record::{Call, FaultOutcome, Nanos};

/// Returns the games that had no battle in progress when a node or network fault began. A run with faults says nothing
/// about them.
pub(super) fn untested_games(evidence: &Evidence) -> Vec<&str> {
    let fault_starts = evidence.faults.iter().filter(|fault| fault.is_node_fault());
    let fault_starts = fault_starts.filter(|fault| fault.outcome == FaultOutcome::Installed);
    let fault_starts: Vec<Nanos> = fault_starts.map(|fault| fault.begins).collect();
    let logged_at = |index: u64| evidence.applied_log.first_logged_at.get(&index).copied();
    let was_hit = |game: &str| {
        evidence.replay.rooms.values().any(|room| {
            let ended = room.ended.and_then(logged_at).unwrap_or(Nanos::MAX);
            let overlaps_fault =
                |opened| fault_starts.iter().any(|at| (opened..ended).contains(at));
            logged_at(room.opened)
                .is_some_and(|opened| game_at(evidence, opened) == game && overlaps_fault(opened))
        })
    };
    let games = evidence.header.games.iter().map(String::as_str);
    games.filter(|game| !fault_starts.is_empty() && !was_hit(game)).collect()
}

/// Returns the log index, the seat and the value of each choice in a room, up to the first input that no node has logged.
pub(super) fn choices(room: &RoomHistory) -> impl Iterator<Item = (u64, usize, Value)> {
    let known = (1..).map_while(|number| room.inputs.get(&number));
    known.filter_map(|(index, _, text)| {
        let (seat, value) = text.strip_prefix("select ")?.split_once(' ')?;
        // Other fields of the input can follow the value.
        let value = serde_json::Deserializer::from_str(value).into_iter().next()?.ok()?;
        Some((*index, seat_index(seat), value))
    })
}

/// Returns the largest number of seats that a battle of this run can have.
pub(super) fn seats_max(evidence: &Evidence) -> usize {
    let has_bullseye = evidence.header.games.iter().any(|game| game == Game::Bullseye.name());
    if has_bullseye { Game::BULLSEYE_SEATS_MAX } else { 2 }
}

/// Returns the game that new battles used at the given time.
fn game_at(evidence: &Evidence, at: Nanos) -> &str {
    let known = pack_activations(evidence).filter(|(_, op)| op.returned <= at).last();
    known.map_or_else(|| evidence.header.games.first().map_or("", String::as_str), |(game, _)| game)
}

fn pack_activations(evidence: &Evidence) -> impl Iterator<Item = (&str, &Op)> {
    evidence.ops.iter().filter(|op| op.is_ok()).filter_map(|op| match &op.call {
        Call::Activate { pack } => Some((pack.as_str(), op)),
        _ => None,
    })
}

/// Whether a player in this room queued under the previous game. The team was then validated by that game's rules, and
/// the battle's rules may be unable to start with it.
pub(super) fn has_team_from_previous_game(evidence: &Evidence, room: &RoomHistory) -> bool {
    let Some(opened) = evidence.applied_log.first_logged_at.get(&room.opened) else { return true };
    room.players.iter().any(|room_player| {
        let is_players_join =
            |op: &&Op| matches!(&op.call, Call::Join { player, .. } if player == room_player);
        let joined = evidence.ops.iter().filter(is_players_join).rfind(|op| op.invoked < *opened);
        joined.is_some_and(|joined| {
            pack_activations(evidence)
                .any(|(_, op)| op.returned > joined.invoked && op.invoked < *opened)
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::applied_log::tests::line;

    #[test]
    fn game_is_untested_if_no_fault_hit_its_battles() {
        let untested = |fault_at: u64| {
            let lines = [
                json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": ["kill-any"],
                       "redis": false, "games": ["harbour", "showdown"]}),
                json!({"ev": "invoke", "t": 50, "op": 1, "actor": 1, "node": 0, "f": "activate", "pack": "showdown"}),
                json!({"ev": "return", "t": 60, "op": 1, "class": "ok"}),
                json!({"ev": "fault-begins", "t": fault_at, "fault": 1, "kind": "kill-any", "lane": "nodes", "nodes": ["1"]}),
                json!({"ev": "fault-ends", "t": fault_at + 1, "fault": 1, "outcome": "installed"}),
            ];
            let lines = lines
                .into_iter()
                .map(|line| serde_json::from_value(line).expect("a valid history line"));
            let mut evidence = Evidence::from_lines(lines.collect());
            let log_lines = [
                (10, "room-opened r A=ann B=bob coordinator=n1"),
                (40, "battle-ended r A wins"),
                (70, "room-opened s A=cid B=dan coordinator=n1"),
            ];
            evidence.logs =
                vec![log_lines.into_iter().map(|(at, text)| line(1, at, text)).collect()];
            evidence.analyse_logs();
            untested_games(&evidence).into_iter().map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(untested(20), ["showdown"]);
        assert_eq!(untested(45), ["harbour", "showdown"], "no battle was in progress");
        assert_eq!(untested(80), ["harbour"]);
    }
}
