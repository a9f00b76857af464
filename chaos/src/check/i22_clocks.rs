//! I22: a player who answers at once never loses on time. Turns in Rounds are shorter than many faults.
//!
//! A loss is excused if the player's own node was down or cut off, because the clock of a disconnected player runs. It is
//! also excused if the player closed their connection, or used half of the turn themselves, as on an overloaded host.

use std::ops::Range;
use std::time::Duration;

use super::Findings;
use super::games::choices;
use crate::cluster::Game;
use crate::evidence::Evidence;
use crate::evidence::battle_result::BattleResult;
use crate::evidence::model::RoomHistory;
use crate::faults::FaultEffect;
use crate::record::{Call, Nanos, ServerEvent};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    for (id, room) in &evidence.replay.rooms {
        findings.items += choices(room).filter(|(.., choice)| choice["tag"].is_string()).count();
        if let Some((loser, turn)) = lost_turn(evidence, room)
            && !was_cut_off(evidence, loser, &turn)
            && !has_left(evidence, loser, &turn)
            && own_time(evidence, loser, &turn) + late_choices(evidence, room, loser, &turn)
                < Game::ROUNDS_TURN / 2
        {
            findings.add_violation(turn.end, format!("{loser} lost on time in {id}"));
        }
    }
    findings
}

/// Returns the player who has lost on time, and the time from the start of the last round to the end.
fn lost_turn<'a>(evidence: &Evidence, room: &'a RoomHistory) -> Option<(&'a str, Range<Nanos>)> {
    let winner = room
        .result
        .as_ref()
        .filter(|_| room.is_lost_on_time)
        .and_then(BattleResult::sole_winner)?;
    let start = room.inputs.values().find(|(.., text)| text == "start").map(|it| it.0);
    let began = choices(room).skip(1).step_by(2).last().map(|it| it.0).or(start);
    let logged_at = |index| evidence.applied_log.first_logged_at.get(&index).copied();
    Some((
        room.players.get(winner ^ 1)?,
        logged_at(began.unwrap_or(room.opened))?..logged_at(room.ended?)?,
    ))
}

fn has_left(evidence: &Evidence, loser: &str, turn: &Range<Nanos>) -> bool {
    let mut events =
        evidence.events.iter().filter(|it| it.player == loser && turn.contains(&it.at));
    events.any(|it| matches!(&it.event, ServerEvent::Disconnected { reason, .. } if reason == ServerEvent::CLOSED_BY_CLIENT))
}

fn was_cut_off(evidence: &Evidence, loser: &str, turn: &Range<Nanos>) -> bool {
    let connects = evidence
        .ops
        .iter()
        .filter(|op| matches!(&op.call, Call::Connect { player, .. } if player == loser));
    let (before, during): (Vec<_>, Vec<_>) =
        connects.filter(|op| op.invoked < turn.end).partition(|op| op.returned < turn.start);
    let used: Vec<usize> = before
        .into_iter()
        .rfind(|op| op.is_ok())
        .into_iter()
        .chain(during)
        .map(|op| op.node)
        .collect();
    evidence.faults.iter().any(|fault| {
        (fault.has_effect(FaultEffect::Unresponsive) || fault.has_effect(FaultEffect::Partition))
            && fault.begins < turn.end
            && fault.ends > turn.start
            && used.iter().any(|node| fault.targets(*node))
    })
}

/// Returns the time since the player was prompted or disconnected in which they were not waiting for an ack.
fn own_time(evidence: &Evidence, loser: &str, turn: &Range<Nanos>) -> Duration {
    let mut events =
        evidence.events.iter().filter(|it| it.player == loser && turn.contains(&it.at));
    let first = events.find(|it| match &it.event {
        ServerEvent::Battle { kind, .. } => kind == "TURN_ACTION",
        other => matches!(other, ServerEvent::Disconnected { .. }),
    });
    let since = first.map_or(turn.end, |it| it.at);
    let requests = evidence.ops.iter().filter(|op| match &op.call {
        Call::Submit { player, .. } | Call::Choices { player, .. } | Call::State { player, .. } => {
            player == loser
        }
        _ => false,
    });
    let waited = requests.map(|op| op.returned.min(turn.end).saturating_sub(op.invoked.max(since)));
    Duration::from_nanos((turn.end - since).saturating_sub(waited.sum()))
}

/// Returns the time that the player has spent on further choices for the round before.
fn late_choices(
    evidence: &Evidence,
    room: &RoomHistory,
    loser: &str,
    turn: &Range<Nanos>,
) -> Duration {
    let previous = format!(r#""round":{},"#, choices(room).count() / 2);
    let late = evidence.ops.iter().filter(|op| {
        turn.contains(&op.invoked)
            && matches!(&op.call, Call::Submit { player, choice, .. } if player == loser && choice.contains(&previous))
    });
    Duration::from_nanos(late.map(|op| op.returned.min(turn.end) - op.invoked).sum())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::battle;
    use super::*;

    #[test]
    fn only_the_losers_own_delay_or_node_excuses_a_loss() {
        let count = |lines: &[Value]| {
            examine(&battle(lines, &["start"], "TotalTimeTimeout")).violations.len()
        };
        let call = |f: &str| json!({"ev": "invoke", "t": 9, "op": 1, "actor": 1, "node": 0, "f": f, "player": "bob", "session": "s"});
        let pause = |node: &str| json!({"ev": "fault-begins", "t": 9, "fault": 1, "kind": "old-owner", "lane": "nodes", "nodes": [node]});
        let prompt = json!({"ev": "heard", "t": 8, "actor": 1, "node": 0, "player": "bob", "session": "s", "socket": "x",
                            "what": "battle", "room": "r", "sequence": 1, "kind": "TURN_ACTION", "story": ""});
        assert_eq!(count(&[]), 1, "Bob was never prompted");
        assert_eq!(count(&[prompt.clone(), call("choices")]), 1, "Bob got no answer");
        assert_eq!(count(&[prompt]), 0, "Bob did nothing");
        assert_eq!(count(&[call("connect"), pause("1")]), 0);
        assert_eq!(count(&[call("connect"), pause("2")]), 1);
    }
}
