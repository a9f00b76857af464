//! Part of I11, for games with scripted rules. These send some messages to only one player, so each client has its own
//! sequence numbers. A client's messages are therefore compared with the battle's report, which lists all messages in
//! one order: each player must receive all of them except those private to the opponent. Also checks that no battle is
//! aborted.

use std::collections::{BTreeMap, BTreeSet};

use super::Examined;
use super::games::has_other_team;
use crate::evidence::Evidence;
use crate::record::{Heard, Nanos};

/// Message types that the example games may send to only one player. All others go to both.
const FOR_ONE: [&str; 3] = ["sighted", "exact", "lines"];

/// The messages that a player received in a battle, by that player's sequence number: the time and the message's
/// digest.
type Told<'a> = BTreeMap<i64, (Nanos, &'a str)>;

pub(super) fn as_reported(evidence: &Evidence, examined: &mut Examined) {
    given_up(evidence, examined);
    let Some(read) = evidence.phase("reports") else { return };
    let mut players: BTreeMap<(&str, &str), Told<'_>> = BTreeMap::new();
    let mut ended = BTreeSet::new();
    for hearing in &evidence.heard {
        let Heard::Battle { room, sequence, kind, story, .. } = &hearing.heard else { continue };
        let told = players.entry((room, &hearing.player)).or_default();
        told.entry(*sequence).or_insert((hearing.at, story));
        // A reconnected player may receive battle messages before learning the room id.
        if kind == "BATTLE_END" && hearing.at < read && !room.is_empty() {
            ended.insert(room.as_str());
        }
    }
    players.retain(|(room, _), _| ended.contains(room));
    for ((room, player), told) in &players {
        let Some(report) = evidence.reports.get(*room).filter(|report| !report.is_empty()) else {
            examined.undecided.push(format!("no report to compare with the messages of {player} in {room}"));
            continue;
        };
        examined.item();
        if let Some((at, what)) = difference(report, told) {
            examined.violation(at, format!("{player} in {room}: {what}"));
        }
    }
}

/// Reports battles that were aborted instead of ending in a win or a draw.
fn given_up(evidence: &Evidence, examined: &mut Examined) {
    for (index, told) in &evidence.ledger.agreed {
        for room in told.iter().filter_map(|said| said.text.strip_prefix("battle-aborted ")) {
            let known = evidence.replay.rooms.get(room);
            if known.is_some_and(|known| !has_other_team(evidence, known)) {
                let at = evidence.ledger.first_told.get(index).copied();
                examined.violation(at, format!("the battle in {room} was aborted"));
            }
        }
    }
}

/// Returns the first mismatch between a player's messages and the report. Messages missed while disconnected are
/// unknown, so this tracks every possible count of messages sent to the player so far.
fn difference(report: &[(String, String)], told: &Told<'_>) -> Option<(Nanos, String)> {
    let (last, (at, _)) = told.last_key_value()?;
    let mut counts = BTreeSet::from([0]);
    for (number, (kind, story)) in report.iter().enumerate() {
        let is_it = |count: &&i64| told.get(count).is_none_or(|(_, heard)| heard == story);
        let mut next: BTreeSet<i64> = counts.iter().filter(is_it).map(|count| count + 1).collect();
        if FOR_ONE.contains(&kind.as_str()) {
            next.extend(&counts);
        }
        if next.is_empty() {
            let at = counts.iter().filter_map(|count| told.get(count)).map(|(at, _)| *at).min();
            let what = format!("received a message that differs from #{number} ({kind}) in the report");
            return Some((at.unwrap_or_default(), what));
        }
        counts = next;
    }
    let is_all = counts.last().is_some_and(|count| count > last);
    (!is_all).then(|| (*at, format!("received #{last}, which is beyond the end of the report")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::i11_one_story::examine;
    use super::super::tests::examined;
    use super::*;
    use crate::evidence::ledger::tests::line;

    const REPORT: [(&str, &str); 5] = [
        ("BATTLE_START", "start"),
        ("sighted", "for ann"),
        ("taken", "one"),
        ("taken", "two"),
        ("BATTLE_END", "end"),
    ];

    /// Returns the violations if these players received these messages, each with their own sequence numbers.
    fn says(told: &[(&str, &[(i64, &str)])]) -> Vec<String> {
        let mut lines = vec![
            json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": [], "redis": false,
                   "games": ["harbour"]}),
        ];
        for (player, heard) in told {
            lines.extend((0..).zip(*heard).map(|(place, (sequence, story))| {
                let kind = REPORT.iter().find(|(_, known)| known == story).map_or("taken", |it| it.0);
                // A gap in the numbers means that the player reconnected on a new socket.
                let socket = format!("{player} {}", sequence - place);
                json!({"ev": "heard", "t": 1, "actor": 1, "node": 0, "player": player, "session": "s",
                       "socket": socket, "what": "battle", "room": "r", "sequence": sequence, "kind": kind,
                       "story": story, "winner": null})
            }));
        }
        let report: Value = REPORT.iter().map(|(kind, story)| json!([kind, story])).collect();
        lines.push(json!({"ev": "phase", "t": 2, "phase": "reports"}));
        lines.push(json!({"ev": "report", "t": 3, "room": "r", "messages": report}));
        examined(examine, &lines)
    }

    #[test]
    fn whoever_hears_another_battle_than_its_report_tells_is_noticed() {
        let ann = [(0, "start"), (1, "for ann"), (2, "one"), (3, "two"), (4, "end")];
        let bob = [(0, "start"), (1, "one"), (2, "two"), (3, "end")];
        assert_eq!(says(&[("ann", &ann), ("bob", &bob)]), [""; 0], "each player has their own numbers");
        assert_eq!(
            says(&[("ann", &[ann[0], ann[4]]), ("bob", &bob[2..])]),
            [""; 0],
            "both missed messages while disconnected"
        );
        assert_eq!(
            says(&[("ann", &[(0, "start"), (5, "end")])]).len(),
            1,
            "the report has fewer messages"
        );
        let other = [(0, "start"), (1, "one"), (2, "three"), (3, "end")];
        assert_eq!(says(&[("ann", &ann), ("bob", &other)]).len(), 1);
        let less = [(0, "start"), (1, "one"), (2, "end")];
        assert_eq!(says(&[("bob", &less)]).len(), 1, "Bob never received a message meant for both");
        let more = [(0, "start"), (1, "one"), (2, "two"), (3, "end"), (4, "end")];
        assert_eq!(says(&[("bob", &more)]).len(), 1);
    }

    #[test]
    fn a_battle_that_is_given_up_is_noticed_unless_a_team_was_for_another_game() {
        let says = |activated: u64| {
            let op = |id: u64, f: &str, at: u64| {
                let invoke = json!({"ev": "invoke", "t": at, "op": id, "actor": id, "node": 0, "f": f, "player": "ann",
                                    "session": "1", "request": "r", "pack": "showdown"});
                [invoke, json!({"ev": "return", "t": at + 1, "op": id, "class": "ok"})]
            };
            let lines = [op(1, "activate", activated), op(2, "join", 20)].concat();
            let lines = lines.into_iter().map(|line| serde_json::from_value(line).expect("a valid history line"));
            let mut evidence = Evidence::of_lines(lines.collect());
            let told = ["room-opened r A=ann B=bob home=n1", "battle-aborted r"];
            evidence.logs = vec![(30..).zip(told).map(|(at, text)| line(1, at, text)).collect()];
            evidence.understand();
            let mut examined = Examined::default();
            as_reported(&evidence, &mut examined);
            examined.violations.len()
        };
        assert_eq!(says(10), 1);
        assert_eq!(says(25), 0);
    }
}
