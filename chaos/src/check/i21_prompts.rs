//! I21: a choice counts only for its prompt. In Rounds, a player makes one choice per round, and it contains the round that
//! was offered. A choice that names no prompt counts for the one that is open when it arrives, which a client cannot know.

use std::collections::BTreeMap;

use super::Findings;
use super::games::choices;
use crate::evidence::Evidence;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    for (id, room) in &evidence.replay.rooms {
        let mut rounds: BTreeMap<usize, u64> = BTreeMap::new();
        for (index, seat, choice) in choices(room) {
            let round = rounds.entry(seat).or_default();
            *round += 1;
            if choice["prompt"].is_null() {
                continue;
            }
            findings.count_item();
            if choice["round"] != *round {
                let at = evidence.applied_log.first_logged_at.get(&index).copied();
                findings.add_violation(at, format!("{choice} was played in round {round} of {id}"));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::super::tests::battle;
    use super::*;

    #[test]
    fn detects_a_choice_that_is_played_in_the_next_round() {
        let counts = |third| {
            let findings = examine(&battle(&[], &["select A {}", "select B {}", third], "Rules"));
            (findings.items, findings.violations.len())
        };
        assert_eq!(counts(r#"select A {"round":2,"prompt":1}"#), (1, 0));
        assert_eq!(counts(r#"select A {"round":1,"prompt":0}"#), (1, 1));
        assert_eq!(counts(r#"select A {"round":1}"#), (0, 0));
    }
}
