//! I17: no battle's rating change is lost or counted twice, and only players with the same rule set are paired. Each
//! node's report on a player, at the end of the run and again after all nodes were killed, must match the battle
//! results in the Raft log: the exact battle counts, and the rating as recomputed here.
//!
//! A battle whose start or end is missing from all node logs may or may not have counted, so its players are not
//! checked. For their later opponents, only the battle counts are checked.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::Findings;
use super::sessions::rule_sets;
use crate::evidence::battle_result::{BattleResult, Score};
use crate::evidence::model::RoomHistory;
use crate::evidence::{Evidence, Observation};
use crate::record::{Nanos, ServerEvent};

const INITIAL_RATING: u32 = 1_200;
const RATING_RANGE: (f64, f64) = (100.0, 3_000.0);
/// Tolerance around the time at which a battle's end was first logged. A node may lag behind, or may have applied it
/// before that log line was read.
const LAG: Nanos = 2_000_000_000;

/// A player's statistics for one rule set, as reported by a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct ReportedStats {
    rule_set_id: String,
    elo_rating: u32,
    games_played: u32,
    wins: u32,
    losses: u32,
    draws: u32,
}

/// A player's statistics for one rule set, as computed from the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ExpectedStats {
    /// `None` if the player had an opponent whose rating is unknown.
    rating: Option<u32>,
    /// Battles won, lost and drawn.
    games: [u32; 3],
}

/// Expected statistics by player and rule set, each with the time from which it applies.
type StatsHistory<'a> = BTreeMap<(&'a str, &'a str), Vec<(Nanos, ExpectedStats)>>;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let rule_sets = rule_sets(evidence);
    let unknown_players = unknown_players(evidence);
    let stats_history = stats_history(evidence, &rule_sets, &unknown_players, &mut findings);
    for found in evidence.observations.iter().filter(|found| found.kind.starts_with("ratings ")) {
        let Ok(reported) = serde_json::from_str::<Vec<ReportedStats>>(&found.result) else {
            let (node, item, answer) = (found.node + 1, &found.item, &found.result);
            let why = format!("node {node} did not return the ratings of {item}: {answer}");
            findings.undecided.push(why);
            continue;
        };
        if !unknown_players.contains(found.item.as_str()) {
            findings.count_item();
            compare(&stats_history, found, &reported, &mut findings);
        }
    }
    findings
}

/// Returns the players of battles that were not fully logged.
fn unknown_players(evidence: &Evidence) -> BTreeSet<&str> {
    let rooms = &evidence.replay.rooms;
    let is_known = |room: &RoomHistory| {
        room.private_room.is_some() || (room.is_from_queue() && room.ended.is_some())
    };
    let from_log = rooms.values().filter(|room| !is_known(room));
    let mut unknown_players: BTreeSet<&str> =
        from_log.flat_map(|room| &room.players).map(String::as_str).collect();
    for event in &evidence.events {
        let (room, opponent) = match &event.event {
            ServerEvent::Matched { room, opponent } => (room, Some(opponent)),
            ServerEvent::Resumed { room } => (room, None),
            _ => continue,
        };
        if !rooms.get(room).is_some_and(is_known) {
            unknown_players.insert(&event.player);
            unknown_players.extend(opponent.map(String::as_str));
        }
    }
    unknown_players
}

/// Computes the expected statistics by replaying all battle results in log order.
fn stats_history<'a>(
    evidence: &'a Evidence,
    rule_sets: &BTreeMap<String, &'a str>,
    unknown_players: &BTreeSet<&str>,
    findings: &mut Findings,
) -> StatsHistory<'a> {
    let matched = evidence.replay.rooms.iter().filter(|(_, room)| room.private_room.is_none());
    let mut ends: Vec<(u64, &String, &RoomHistory)> =
        matched.filter_map(|(id, room)| Some((room.ended?, id, room))).collect();
    ends.sort_by_key(|(ended, ..)| *ended);
    let mut stats_history = StatsHistory::new();
    for (ended, id, room) in ends {
        let at = evidence.applied_log.first_logged_at.get(&ended).copied().unwrap_or_default();
        let queued: Option<Vec<&str>> =
            room.seats.iter().map(|it| rule_sets.get(it).copied()).collect();
        let queued = queued.filter(|_| room.is_from_queue()).unwrap_or_default();
        let Some(rule_set) = queued.first() else { continue };
        if queued.iter().any(|other| other != rule_set) {
            findings.add_violation(at, format!("{id}: its players use the rule sets {queued:?}"));
        }
        let Some(BattleResult(standings)) = &room.result else { continue };
        let before = room.players.iter().map(|player| {
            let known =
                stats_history.get(&(player.as_str(), *rule_set)).and_then(|rows| rows.last());
            let new = ExpectedStats { rating: Some(INITIAL_RATING), games: [0; 3] };
            let row = known.map_or(new, |(_, row)| *row);
            let rating = row.rating.filter(|_| !unknown_players.contains(player.as_str()));
            ExpectedStats { rating, ..row }
        });
        let before: Vec<_> = before.zip(standings).collect();
        for (seat, (player, (row, (place, score)))) in room.players.iter().zip(&before).enumerate()
        {
            let others = before.iter().enumerate().filter(|(other, _)| *other != seat);
            let games = others
                .map(|(_, (other, (its_place, _)))| Some((other.rating?, its_place.cmp(place))));
            let row = row.after(games.collect(), *score);
            stats_history.entry((player, rule_set)).or_default().push((at, row));
        }
    }
    stats_history
}

impl ExpectedStats {
    /// `games` has each opponent's rating, and how their place compares with this player's.
    fn after(mut self, games: Option<Vec<(u32, Ordering)>>, score: Score) -> Self {
        let played: u32 = self.games.iter().sum();
        self.rating = self.rating.zip(games).map(|(own, games)| elo(own, &games, played));
        self.games[score as usize] += 1;
        self
    }
}

/// Returns a player's rating after a battle, which counts as one game against each opponent. `played` is the number of
/// the player's earlier battles.
fn elo(own: u32, games: &[(u32, Ordering)], played: u32) -> u32 {
    let surprise = |(other, place): &(u32, Ordering)| {
        let expected = 1.0 / (1.0 + 10_f64.powf((f64::from(*other) - f64::from(own)) / 400.0));
        f64::from(*place as i8 + 1) / 2.0 - expected
    };
    let surprise = games.iter().map(surprise).sum::<f64>() / games.len() as f64;
    let weight = match played {
        ..30 => 32.0,
        30..100 => 24.0,
        _ => 16.0,
    };
    let after = (f64::from(own) + weight * surprise).round();
    // The cast is exact: the value is a whole number within the range.
    after.clamp(RATING_RANGE.0, RATING_RANGE.1) as u32
}

fn compare(
    stats_history: &StatsHistory<'_>,
    found: &Observation,
    reported: &[ReportedStats],
    findings: &mut Findings,
) {
    let player = found.item.as_str();
    let from_log = stats_history
        .keys()
        .filter(|(row_player, _)| *row_player == player)
        .map(|(_, rule_set)| *rule_set);
    let rule_sets: BTreeSet<&str> =
        from_log.chain(reported.iter().map(|it| it.rule_set_id.as_str())).collect();
    for rule_set in rule_sets {
        let rows = stats_history.get(&(player, rule_set)).map(Vec::as_slice).unwrap_or_default();
        let reported = reported.iter().find(|rating| rating.rule_set_id == rule_set);
        // Accept the last row that must have been applied, and any rows from around the time of the read.
        let applied_rows = rows.partition_point(|(at, _)| at.saturating_add(LAG) < found.at);
        let possible_rows =
            rows[applied_rows..].iter().take_while(|(at, _)| *at <= found.at.saturating_add(LAG));
        let none = ExpectedStats { rating: Some(INITIAL_RATING), games: [0; 3] };
        let last = applied_rows.checked_sub(1).map_or(none, |last| rows[last].1);
        let possible: Vec<ExpectedStats> =
            std::iter::once(last).chain(possible_rows.map(|(_, row)| *row)).collect();
        if !possible.iter().any(|row| row.matches(reported)) {
            let node = found.node + 1;
            let what = format!(
                "node {node} reports {reported:?} for {player} in {rule_set}, but the Raft log gives {possible:?}"
            );
            findings.add_violation(found.at, what);
        }
    }
}

impl ExpectedStats {
    /// Whether the reported statistics match. A missing report matches a player with no battles.
    fn matches(&self, reported: Option<&ReportedStats>) -> bool {
        let Some(reported) = reported else { return self.games == [0; 3] };
        let games = [reported.wins, reported.losses, reported.draws];
        games == self.games
            && reported.games_played == games.iter().sum::<u32>()
            && self.rating.is_none_or(|rating| rating == reported.elo_rating)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::COMPETITIVE;

    const SECOND: u64 = 1_000_000_000;

    fn join(id: u64, player: &str, rule_set: Option<&str>) -> [Value; 2] {
        [
            json!({"ev": "invoke", "t": 1, "op": id, "actor": id, "node": 0, "f": "join", "player": player,
                   "session": "1", "request": "q", "rule_set": rule_set}),
            json!({"ev": "return", "t": 2, "op": id, "class": "ok"}),
        ]
    }

    fn row(rule_set: &str, rating: u32, games: [u32; 3]) -> Value {
        let [wins, losses, draws] = games;
        json!({"rule_set_id": rule_set, "elo_rating": rating, "wins": wins, "losses": losses, "draws": draws,
               "games_played": wins + losses + draws})
    }

    /// Counts the violations if a node reports the given statistics for Ann after these entries.
    fn count_violations(ann: &[Value], entries: &[&[&str]], rule_sets: [Option<&str>; 2]) -> usize {
        let joins = [join(1, "ann", rule_sets[0]), join(2, "bob", rule_sets[1])].concat();
        let found = json!({"ev": "found", "t": 900 * SECOND, "about": "ratings final-reads", "node": 0, "item": "ann",
                           "answer": json!(ann).to_string()});
        let header = json!({"ev": "run", "seed": 1, "nodes": 1, "seconds": 1.0, "version": "", "plan": [], "redis": false});
        let lines = [&[header][..], &joins, &[found]].concat();
        let lines = lines
            .into_iter()
            .map(|line| serde_json::from_value(line).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        let numbered = (1..).zip(entries);
        let log =
            numbered.flat_map(|(index, texts)| texts.iter().map(move |it| line(1, index, it)));
        evidence.logs = vec![log.collect()];
        evidence.analyse_logs();
        examine(&evidence).violations.len()
    }

    const MATCH: &[&str] = &[
        "ticket-added ann:1",
        "ticket-added bob:1",
        "room-opened r A=ann B=bob coordinator=n1",
        "match-found ann:1 r seat=A opponent=bob",
        "match-found bob:1 r seat=B opponent=ann",
    ];
    const WON: &[&str] = &["battle-ended r A wins: Surrender"];
    const LATER: &[&str] = &["room-removed r"];

    #[test]
    fn battle_counts_once_in_its_own_rule_set() {
        let ranked = [Some(COMPETITIVE); 2];
        let all = [MATCH, WON, LATER];
        assert_eq!(count_violations(&[row(COMPETITIVE, 1216, [1, 0, 0])], &all, ranked), 0);
        assert_eq!(count_violations(&[], &all, ranked), 1, "the result is lost");
        assert_eq!(
            count_violations(&[row(COMPETITIVE, 1231, [2, 0, 0])], &all, ranked),
            1,
            "twice"
        );
        assert_eq!(
            count_violations(&[row(COMPETITIVE, 1200, [1, 0, 0])], &all, ranked),
            1,
            "the rating did not change"
        );
        let casual = [row("casual_standard_ruleset", 1216, [1, 0, 0])];
        assert_eq!(
            count_violations(&casual, &all, [None, None]),
            0,
            "legacy clients send no rule set"
        );
        assert_eq!(
            count_violations(&casual, &all, ranked),
            2,
            "counted in the wrong rule set and missing in the right one"
        );
    }

    #[test]
    fn aborted_and_private_room_battles_do_not_count() {
        let ranked = [Some(COMPETITIVE); 2];
        assert_eq!(count_violations(&[], &[MATCH, &["battle-aborted r"], LATER], ranked), 0);
        let private_room: &[&str] =
            &["room-opened r A=ann B=bob coordinator=n1", "private-room-changed p"];
        let private_end: &[&str] =
            &["battle-ended r A wins: Surrender, private-room-changed p fought in r"];
        assert_eq!(count_violations(&[], &[private_room, private_end, LATER], ranked), 0);
        let counted = [row(COMPETITIVE, 1216, [1, 0, 0])];
        assert_eq!(count_violations(&counted, &[private_room, private_end, LATER], ranked), 1);
    }

    #[test]
    fn player_in_an_unfinished_battle_may_have_any_rating() {
        let ranked = [Some(COMPETITIVE); 2];
        assert_eq!(
            count_violations(&[row(COMPETITIVE, 1216, [1, 0, 0])], &[MATCH, LATER], ranked),
            0
        );
    }

    #[test]
    fn detects_a_match_across_rule_sets() {
        let both = [Some(COMPETITIVE), None];
        assert_eq!(
            count_violations(&[row(COMPETITIVE, 1216, [1, 0, 0])], &[MATCH, WON, LATER], both),
            1
        );
    }

    #[test]
    fn elo_matches_the_values_that_clients_expect() {
        let (won, lost) = (Ordering::Greater, Ordering::Less);
        let cases = [((1200, 1200, 0, won), 1216), ((1200, 1200, 30, lost), 1188)];
        let more = [((1200, 1400, 100, won), 1212), ((100, 100, 0, lost), 100)];
        for ((own, other, played, place), after) in cases.into_iter().chain(more) {
            assert_eq!(elo(own, &[(other, place)], played), after);
        }
    }
}
