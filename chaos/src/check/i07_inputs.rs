//! I7: an acknowledged choice is in the Raft log exactly once, in the room that it was made for.
//!
//! Each choice is traced by its request: the receiving node logs which proposal it became, and all nodes log which
//! entry contains that proposal. A retry has no proposal of its own if the node knew the first attempt, in which case
//! the first proposal is used. A surrender by a player who waits for an opponent's `ready` is logged as an abort.
//!
//! A choice in a scripted battle is proposed by the battle's owner, so it is traced by its value instead.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::witness::LogPositions;
use super::{Findings, games};
use crate::evidence::model::Choice;
use crate::evidence::{Evidence, Op};
use crate::record::Call;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let positions = LogPositions::from_evidence(evidence);
    let inputs = evidence.replay.choices();
    // All attempts of each choice.
    let mut choices: BTreeMap<(&str, &str), Vec<_>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::Submit { player, request, .. } = &op.call {
            choices.entry((player, request)).or_default().push(op);
        }
    }
    check_by_value(evidence, choices.values(), &mut findings);
    for attempts in choices.values() {
        let Some(ok) = attempts.iter().find(|op| op.is_ok()) else { continue };
        let Call::Submit { room, choice, .. } = &ok.call else { continue };
        if serde_json::from_str::<Value>(choice).is_ok() {
            continue;
        }
        findings.count_item();
        let proposals: BTreeSet<&str> =
            attempts.iter().filter_map(|op| positions.request(op)).collect();
        let logged: Vec<_> =
            proposals.iter().filter_map(|request| inputs.get(request)).flatten().collect();
        let has_aborted = evidence.replay.rooms.get(room).is_some_and(|known| {
            known.is_partly_ready()
                && known.aborted_by.as_deref().is_some_and(|request| proposals.contains(request))
        });
        match logged.as_slice() {
            [logged] if logged.room == room => {}
            [] if choice == "surrender" && has_aborted => {}
            [] if positions.may_be_missing(evidence, attempts) => {}
            [] => findings
                .add_violation(ok.returned, format!("{} is in no room's inputs", ok.describe())),
            [Choice { room: of, number, .. }] => {
                let what =
                    format!("{} was for {room} but is input #{number} of {of}", ok.describe());
                findings.add_violation(ok.returned, what);
            }
            several => {
                let what = format!("{} appears several times: {several:?}", ok.describe());
                findings.add_violation(ok.returned, what);
            }
        }
    }
    findings
}

/// Checks that a player's value is in their room at least as often as it was acknowledged, and at most as often as it was
/// requested. In Rounds, no two requests have the same value.
fn check_by_value<'a>(
    evidence: &Evidence,
    requests: impl Iterator<Item = &'a Vec<&'a Op>>,
    findings: &mut Findings,
) {
    let mut counts: BTreeMap<_, (&Op, usize, usize)> = BTreeMap::new();
    for attempts in requests {
        let Call::Submit { room, player, choice, .. } = &attempts[0].call else { continue };
        let (_, acked, sent) = counts.entry((room, player, choice)).or_insert((attempts[0], 0, 0));
        *acked += usize::from(attempts.iter().any(|op| op.is_ok()));
        *sent += 1;
    }
    for ((room, player, choice), (op, acked, sent)) in counts {
        let Ok(value) = serde_json::from_str::<Value>(choice) else { continue };
        let Some(room) = evidence.replay.rooms.get(room) else { continue };
        let Some(seat) = room.players.iter().position(|it| it == player) else { continue };
        let logged = games::choices(room).filter(|(_, by, it)| *by == seat && *it == value).count();
        let is_complete = room.ended.is_some_and(|ended| {
            !evidence.applied_log.gaps.iter().any(|gap| (room.opened..=ended).contains(gap))
        });
        findings.items += acked;
        if logged > sent || (is_complete && logged < acked) {
            let what = format!(
                "{}: {choice} has {sent} requests, {acked} acks and {logged} inputs",
                op.describe()
            );
            findings.add_violation(op.invoked, what);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::tests::battle;
    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::HistoryLine;
    use crate::record::log::LogLine;

    /// Runs a check on one choice for room `r` that was sent twice and became two entries. `entries` holds the inputs
    /// that the nodes log for each entry.
    pub(in super::super) fn violations(
        examine: fn(&Evidence) -> Findings,
        entries: [&[&str]; 2],
    ) -> Vec<String> {
        let fields =
            json!({"player": "p", "session": "s", "room": "r", "choice": "x", "request": "c"});
        let op = |id: u64, f: &str, from: u64, out: Value| {
            let mut invoke =
                json!({"ev": "invoke", "t": from, "op": id, "actor": 1, "node": 0, "f": f});
            for (key, value) in fields.as_object().expect("an object") {
                invoke[key] = value.clone();
            }
            let completion =
                json!({"ev": "return", "t": from + 10, "op": id, "class": "ok", "out": out});
            [invoke, completion]
        };
        let mut lines = op(1, "connect", 100, json!({"socket": "x1"})).to_vec();
        let mut log = Vec::new();
        for (index, inputs) in (1..).zip(entries) {
            lines.extend(op(index + 1, "submit", 100 + index * 100, json!(null)));
            let proposal_line = json!({"message": "proposing a command for an event", "request.id": format!("r{index}"),
                                "socket.id": "x1", "event": "submitPlayerSelection", "target": "serverv2_gateway::socketio"});
            log.push(LogLine {
                at: 105 + index * 100,
                start_number: 1,
                text: proposal_line.to_string(),
            });
            log.extend(inputs.iter().map(|input| line(1, index, input)));
        }
        log.push(line(1, 3, "session-closed q:s"));
        let lines = lines
            .into_iter()
            .map(|it| serde_json::from_value::<HistoryLine>(it).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        evidence.logs = vec![log];
        evidence.analyse_logs();
        let findings = examine(&evidence);
        assert_eq!(findings.items, 1, "the choice is examined");
        findings.violations.into_iter().map(|violation| violation.what).collect()
    }

    #[test]
    fn deadline_in_the_same_entry_is_not_a_duplicate_choice() {
        let choice = "input r #1 select A {}";
        let deadlines = ["input q #9 leave B grace-expired", "input r #2 tick"];
        let both = [choice, deadlines[0], deadlines[1]];
        assert_eq!(violations(examine, [&both, &[]]), [""; 0]);
        assert_eq!(violations(examine, [&[choice], &deadlines]), [""; 0]);
        assert_eq!(violations(examine, [&[choice], &["input r #2 select A {}"]]).len(), 1);
        assert_eq!(
            violations(examine, [&["input q #1 select A {}"], &[]]).len(),
            1,
            "another room"
        );
        assert_eq!(violations(examine, [&deadlines, &[]]).len(), 1, "the choice is missing");
    }

    #[test]
    fn scripted_choice_is_traced_by_its_value() {
        let lines = [
            json!({"ev": "invoke", "t": 1, "op": 1, "actor": 1, "node": 0, "f": "submit", "player": "ann", "session": "s",
                   "room": "r", "choice": "7", "request": "c"}),
            json!({"ev": "return", "t": 2, "op": 1, "class": "ok"}),
        ];
        let count = |inputs: &[&str]| examine(&battle(&lines, inputs, "Rules")).violations.len();
        assert_eq!(count(&["select A 7", "select B 7"]), 0);
        assert_eq!(count(&["select B 7"]), 1);
        assert_eq!(count(&["select A 7", "select A 7"]), 1);
    }

    #[test]
    fn surrender_is_traced_like_any_other_choice() {
        let surrender = "input r #1 surrender A";
        assert_eq!(violations(examine, [&[surrender], &[]]), [""; 0]);
        assert_eq!(violations(examine, [&[surrender], &["input r #2 surrender A"]]).len(), 1);
    }
}
