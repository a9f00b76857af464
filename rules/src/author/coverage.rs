//! Reports what a test run did not exercise, so that a pass is not overrated.

use super::matchups::Matchups;
use super::play::gives_up;
use super::terminal::{count, pluralise};
use crate::call::BundleInfo;
use crate::record::{Step, StepAction};

/// A run with fewer battles than this is reported as low coverage.
const BATTLES_MIN: u64 = 100;
/// Maximum number of gaps to list.
const GAPS_MAX: usize = 10;

/// Counts what the finished battles contained.
#[derive(Default)]
pub(super) struct Coverage {
    battles: u64,
    has_timeout: bool,
    has_leave: bool,
    /// Battles that a player ended by giving up or leaving.
    given_up: u64,
    /// Searches that found a valid value for a form, and searches that did not.
    found: u64,
    missed: u64,
}

impl Coverage {
    pub(super) fn add(&mut self, steps: &[Step]) {
        self.battles += 1;
        self.has_timeout |= steps.iter().any(|step| matches!(step.action, StepAction::Timeout(_)));
        let last = steps.last().map(|step| &step.action);
        let has_left = matches!(last, Some(StepAction::Leave(_)));
        self.has_leave |= steps.iter().any(|step| matches!(step.action, StepAction::Leave(_)));
        let has_given_up = matches!(last, Some(StepAction::Choose(choice)) if gives_up(choice));
        self.given_up += u64::from(has_left || has_given_up);
    }

    pub(super) fn add_searches(&mut self, [found, missed]: [u64; 2]) {
        self.found += found;
        self.missed += missed;
    }

    /// Returns one line for each coverage gap. Empty if there are none.
    pub(super) fn gaps(&self, about: &BundleInfo, matchups: &Matchups) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.battles < BATTLES_MIN {
            let battles = pluralise(self.battles, "battle");
            gaps.push(format!("only {battles}: run more with --battles or --seconds"));
        }
        let (played, all) = matchups.covered(self.battles);
        if played < all {
            gaps.push(format!("only {} of {} pairings of teams", count(played), count(all)));
        }
        if 4 * self.given_up > self.battles {
            gaps.push(format!("a player gave up in {}", pluralise(self.given_up, "battle")));
        }
        if 4 * self.missed > self.found {
            let times = pluralise(self.missed, "time");
            gaps.push(format!("no valid value for a form was found {times}: define suggest()"));
        }
        if !self.has_timeout {
            gaps.push("no player ran out of time".into());
        }
        if about.leave && !self.has_leave {
            gaps.push("leave() was never called".into());
        }
        gaps.extend(
            matchups.unplayed_rule_sets(self.battles).map(|id| format!("no battle in {id}")),
        );
        let unplayed =
            matchups.unplayed_seats(self.battles).into_iter().filter(|_| self.battles > 0);
        gaps.extend(
            unplayed.map(|seats| format!("no battle with {}", pluralise(seats as u64, "player"))),
        );
        gaps.extend(matchups.skipped.iter().cloned());
        gaps.truncate(GAPS_MAX);
        gaps
    }
}
