//! Part of I5: tickets that fill a battle are matched in the entry that makes them compatible. If that many different
//! players are still waiting after an entry, the match is being decided outside the replicated state. Tickets that are
//! paired by rating may have to wait for a similar opponent, and are excluded. So are tickets that are held
//! until their team has been checked against a new pack, or because the cluster is busy, and those for
//! tables with tight clocks.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use super::games::seats_max;
use super::sessions::rule_sets;
use crate::evidence::Evidence;
use crate::evidence::applied_log::AppliedLog;
use crate::record::{COMPETITIVE, Call};

/// Tickets that are known to be matchable, and the room in which each session is seated.
#[derive(Default)]
struct QueueReplay<'a> {
    waiting: BTreeSet<&'a str>,
    seated: BTreeMap<&'a str, &'a str>,
    /// After a gap in the log, seats are known only for sessions that have reconnected since.
    is_after_gap: bool,
    reconnected: BTreeSet<&'a str>,
    /// The session that was just opened. If it has a seat, the next effect restores it.
    just_opened: Option<&'a str>,
}

pub(super) fn check_immediate_matching(evidence: &Evidence, findings: &mut Findings) {
    let applied_log = &evidence.applied_log;
    let mut rule_sets = rule_sets(evidence);
    rule_sets.retain(|_, rule_set| *rule_set == COMPETITIVE);
    let rechecked = last_rechecks(applied_log);
    let mut queue = QueueReplay::default();
    let activations: Vec<_> =
        evidence.ops.iter().filter(|op| matches!(op.call, Call::Activate { .. })).collect();
    let mut previous_at = 0;
    for (index, effects) in &applied_log.merged {
        let at = applied_log.first_logged_at.get(index).copied();
        // An activation logs no effect, and holds the waiting tickets. They may be dropped before they are checked again.
        let since = std::mem::replace(&mut previous_at, at.unwrap_or_default());
        if activations.iter().any(|op| Some(op.invoked) <= at && since <= op.returned) {
            queue.waiting.clear();
        }
        if applied_log.gaps.contains(index) {
            queue = QueueReplay { is_after_gap: true, ..QueueReplay::default() };
        }
        effects.iter().for_each(|effect| queue.apply(&effect.text));
        queue.waiting.retain(|session| !rule_sets.contains_key(*session));
        queue.waiting.retain(|session| rechecked.get(*session).is_none_or(|at| at <= index));
        if !is_entry_complete(applied_log, *index) {
            queue.waiting.clear();
        }
        let player = |session: &&'_ str| session.split(':').next().unwrap_or_default().to_owned();
        let players = queue.waiting.iter().map(player);
        let players: BTreeSet<String> =
            players.filter(|it| !evidence.has_tight_clocks(it)).collect();
        if players.len() >= seats_max(evidence) {
            let what = format!(
                "after the entry at {index}, {:?} are still waiting unmatched",
                std::mem::take(&mut queue.waiting)
            );
            findings.add_violation(at, what);
        }
    }
}

/// Returns the index at which each session's ticket was last checked again. The log does not show when its hold began.
fn last_rechecks(applied_log: &AppliedLog) -> BTreeMap<&str, u64> {
    let mut rechecked = BTreeMap::new();
    for (index, effects) in &applied_log.merged {
        let rest = effects.iter().filter_map(|it| it.text.strip_prefix("ticket-rechecked "));
        rechecked.extend(rest.filter_map(|it| Some((it.split(' ').next()?, *index))));
    }
    rechecked
}

/// Whether some node logged both this entry and a later one. A node's last entry may be truncated.
fn is_entry_complete(applied_log: &AppliedLog, index: u64) -> bool {
    let has_more = |entries: &BTreeMap<u64, _>| {
        entries.contains_key(&index) && entries.last_key_value().is_some_and(|(it, _)| *it > index)
    };
    applied_log.segments.iter().any(|segment| has_more(&segment.entries))
}

impl<'a> QueueReplay<'a> {
    fn apply(&mut self, text: &'a str) {
        let words: Vec<&str> = text.split(' ').collect();
        let just_opened = self.just_opened.take();
        match words.as_slice() {
            ["ticket-added", session] if self.is_free(session) => {
                self.waiting.insert(session);
            }
            ["session-opened", session, ..] => {
                self.waiting.remove(session);
                self.reconnected.insert(session);
                self.just_opened = Some(session);
            }
            ["seat-back", room, ..] => {
                self.seated.extend(just_opened.map(|session| (session, *room)));
            }
            ["match-found", session, room, ..] | ["seat-bound", room, _, "to", session] => {
                self.waiting.remove(session);
                self.seated.insert(session, room);
            }
            ["seat-left", _, _, session] => drop(self.seated.remove(session)),
            ["battle-ended" | "battle-aborted", room, ..] => {
                self.seated.retain(|_, it| it != room);
            }
            // The session's ticket may be removed or suspended.
            ["ticket-removed" | "session-closed" | "session-ended", session, ..] => {
                self.waiting.remove(session);
            }
            ["node-counted-out" | "queue-held", ..] => self.waiting.clear(),
            _ => {}
        }
    }

    /// Whether the session is known to have no seat.
    fn is_free(&self, session: &str) -> bool {
        let is_known = !self.is_after_gap || self.reconnected.contains(session);
        is_known && !self.seated.contains_key(session)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::applied_log::tests::line;

    fn violations(entries: &[&[&str]]) -> usize {
        let numbered = (1..).zip(entries);
        let log =
            numbered.flat_map(|(index, texts)| texts.iter().map(move |it| line(1, index, it)));
        let mut evidence = Evidence { logs: vec![log.collect()], ..Evidence::default() };
        evidence.analyse_logs();
        let mut findings = Findings::default();
        check_immediate_matching(&evidence, &mut findings);
        findings.violations.len()
    }

    const ADDED: &[&str] = &["ticket-added bob:1"];
    const MATCHED: &[&str] = &[
        "ticket-added bob:1",
        "room-opened r A=ann B=bob coordinator=n1",
        "match-found ann:1 r seat=A opponent=bob",
        "match-found bob:1 r seat=B opponent=ann",
    ];

    #[test]
    fn detects_only_a_matchable_pair_left_waiting() {
        let ann: &[&str] = &["ticket-added ann:1"];
        let later: &[&str] = &["input x #9 tick"];
        assert_eq!(violations(&[ann, MATCHED, later]), 0);
        assert_eq!(violations(&[ann, ADDED, later]), 1);
        assert_eq!(violations(&[ann, ADDED]), 0, "the last entry may be truncated");
        assert_eq!(
            violations(&[ann, &["ticket-added ann:2"], later]),
            0,
            "both tickets belong to one player"
        );
        let lost: &[&str] = &["session-closed ann:1 s at n1"];
        assert_eq!(violations(&[ann, lost, ADDED, later]), 0, "the ticket may be suspended");
        let checked: &[&str] = &["ticket-rechecked ann:1 kept=false", "ticket-removed ann:1"];
        assert_eq!(violations(&[ann, ADDED, checked, later]), 0, "the ticket was held");
        let busy: &[&str] = &["ticket-added bob:1", "queue-held"];
        assert_eq!(violations(&[ann, busy, later]), 0, "the cluster is busy");
        let again: &[&str] = &["ticket-added cid:1", "ticket-added ann:1"];
        assert_eq!(violations(&[ann, MATCHED, again, later]), 0, "Ann is still in a battle");
    }

    #[test]
    fn ticket_may_be_held_since_an_activation() {
        let count_with_activation = |at: u64| {
            let history = [
                json!({"ev": "invoke", "t": at, "op": 1, "actor": 1, "node": 0, "f": "activate", "pack": "p"}),
                json!({"ev": "return", "t": at + 1, "op": 1, "class": "ok", "out": {}}),
            ];
            let mut evidence =
                Evidence::from_lines(history.map(|it| serde_json::from_value(it).unwrap()).into());
            let texts = ["input x #1 tick", "ticket-added ann:1", ADDED[0], "input x #2 tick"];
            evidence.logs =
                vec![(1..).zip(texts).map(|(it, text)| line(1, it * 10, text)).collect()];
            evidence.analyse_logs();
            let mut findings = Findings::default();
            check_immediate_matching(&evidence, &mut findings);
            findings.violations.len()
        };
        assert_eq!([15, 25, 35].map(count_with_activation), [1, 0, 1]);
    }

    #[test]
    fn seat_is_unknown_after_a_gap_until_the_session_reconnects() {
        let count_after_gap = |later: &[&str]| {
            let before = line(1, 1, "input x #1 tick");
            let effects = later.iter().map(|text| line(2, 5, text));
            let log = std::iter::once(before).chain(effects).chain([line(2, 6, "input x #9 tick")]);
            let mut evidence = Evidence { logs: vec![log.collect()], ..Evidence::default() };
            evidence.analyse_logs();
            let mut findings = Findings::default();
            check_immediate_matching(&evidence, &mut findings);
            findings.violations.len()
        };
        let (ann, bob) = ("session-opened ann:1 s at n1", "session-opened bob:1 s at n1");
        let joined = ["ticket-added ann:1", "ticket-added bob:1"];
        assert_eq!(count_after_gap(&joined), 0, "both may have a seat");
        assert_eq!(count_after_gap(&[ann, bob, joined[0], joined[1]]), 1, "neither has a seat");
        assert_eq!(
            count_after_gap(&[ann, "seat-back r A", bob, joined[0], joined[1]]),
            0,
            "Ann is back in a battle"
        );
    }
}
