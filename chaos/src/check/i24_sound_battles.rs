//! I24: a sound battle never fails. The rules of all games here are sound, so only its players can explain why a scripted
//! battle was aborted.

use super::Findings;
use super::games::{choices, has_team_from_previous_game};
use crate::evidence::Evidence;
use crate::evidence::model::RoomHistory;
use crate::record::Nanos;

/// Minimum age of a battle that is aborted by a deadline: the grace period, less a tolerance for reading log lines.
const DEADLINE_MIN: Nanos = 55_000_000_000;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    if evidence.header.games.is_empty() { Findings::default() } else { check_ends(evidence) }
}

fn check_ends(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    for (id, room) in &evidence.replay.rooms {
        let Some(ended) = room.ended else { continue };
        // I22 judges these, because only the ledgers can explain an abort.
        if room.players.iter().any(|it| evidence.has_tight_clocks(it)) {
            continue;
        }
        findings.count_item();
        let could_not_start =
            || choices(room).next().is_none() && has_team_from_previous_game(evidence, room);
        if room.aborted_by.is_some() && !could_not_start() && !was_abandoned(evidence, room) {
            let at = evidence.applied_log.first_logged_at.get(&ended).copied();
            findings.add_violation(at, format!("the battle in {id} was aborted"));
        }
    }
    findings
}

/// Whether the players explain an abort: one gave up waiting for another, they were not ready in time, or all stayed
/// disconnected.
fn was_abandoned(evidence: &Evidence, room: &RoomHistory) -> bool {
    let logged_at = |index: u64| evidence.applied_log.first_logged_at.get(&index).copied();
    let lifetime = logged_at(room.opened).zip(room.ended.and_then(logged_at));
    let is_old = lifetime.is_some_and(|(from, to)| to.saturating_sub(from) >= DEADLINE_MIN);
    match room.ready_players() {
        0 => is_old,
        _ => room.is_partly_ready() || (is_old && room.may_all_be_absent()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::log::LogLine;

    #[test]
    fn detects_an_aborted_battle_unless_a_team_was_for_another_game() {
        let violations = |activated: u64| {
            let op = |id: u64, f: &str, at: u64| {
                let invoke = json!({"ev": "invoke", "t": at, "op": id, "actor": id, "node": 0, "f": f, "player": "ann",
                                    "session": "1", "request": "r", "pack": "showdown"});
                [invoke, json!({"ev": "return", "t": at + 1, "op": id, "class": "ok"})]
            };
            let lines = [op(1, "activate", activated), op(2, "join", 20)].concat();
            let lines = lines
                .into_iter()
                .map(|line| serde_json::from_value(line).expect("a valid history line"));
            let mut evidence = Evidence::from_lines(lines.collect());
            let effects = ["room-opened r A=ann B=bob coordinator=n1", "battle-aborted r"];
            evidence.logs = vec![(30..).zip(effects).map(|(at, text)| line(1, at, text)).collect()];
            evidence.analyse_logs();
            check_ends(&evidence).violations.len()
        };
        assert_eq!(violations(10), 1);
        assert_eq!(violations(25), 0);
    }

    #[test]
    fn unready_or_disconnected_players_excuse_an_abort() {
        let violations = |effects: &[&str], aborted_at: Nanos| {
            let opened = ["room-opened r A=ann B=bob coordinator=n1"];
            let before = opened.iter().chain(effects).map(|text| line(1, 1, text));
            let after = [line(1, 2, "battle-aborted r"), line(1, 3, "room-removed r")];
            let log = before.chain(after.map(|it| LogLine { at: aborted_at, ..it })).collect();
            let mut evidence = Evidence { logs: vec![log], ..Evidence::default() };
            evidence.analyse_logs();
            check_ends(&evidence).violations.len()
        };
        let (soon, late) = (2, 2 * DEADLINE_MIN);
        let effects =
            ["input r #1 ready A", "input r #2 ready B", "seat-lost r A", "seat-lost r B"];
        assert_eq!([violations(&[], soon), violations(&[], late)], [1, 0], "neither is ready");
        assert_eq!(violations(&effects[..1], soon), 0, "Ann gave up waiting");
        assert_eq!(violations(&effects[..3], late), 1, "Bob is connected");
        assert_eq!([violations(&effects, soon), violations(&effects, late)], [1, 0]);
    }
}
