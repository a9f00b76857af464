//! The outcomes of replays that the cluster has not stored. Anyone can read a report, and must not cause its replay
//! again and again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use serverv2_machine::{BattleSetup, MissingReason, RoomId};
use serverv2_platform::shares;

/// Maximum number of outcomes. Beyond that, or their share of the memory, the one that was read longest ago is evicted.
const OUTCOMES_MAX: usize = 256;

#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    /// The encoded messages, or the reason why the report has none.
    Rendered(Result<Vec<u8>, MissingReason>),
    /// This node could not finish the replay, and does not try again before this time.
    Postponed(Instant),
}

/// The latest first.
#[derive(Default)]
pub(super) struct Unstored(VecDeque<(RoomId, Arc<BattleSetup>, Outcome)>);

impl Unstored {
    /// Removes a battle's outcome, and returns it if it still holds. The erasure of a player changes the setup.
    pub(super) fn take(
        &mut self,
        room: RoomId,
        setup: &BattleSetup,
        now: Instant,
    ) -> Option<Outcome> {
        let at = self.0.iter().position(|(other, ..)| *other == room)?;
        let (_, earlier, outcome) = self.0.remove(at)?;
        let is_over = matches!(outcome, Outcome::Postponed(until) if until <= now);
        (*earlier == *setup && !is_over).then_some(outcome)
    }

    pub(super) fn keep(&mut self, room: RoomId, setup: Arc<BattleSetup>, outcome: Outcome) {
        self.0.push_front((room, setup, outcome));
        while self.0.len() > OUTCOMES_MAX || self.bytes() > shares::UNSTORED_REPORTS.bytes() {
            self.0.pop_back();
        }
    }

    fn bytes(&self) -> usize {
        let sizes = self.0.iter().map(|(.., outcome)| match outcome {
            Outcome::Rendered(Ok(bytes)) => bytes.len(),
            _ => 0,
        });
        sizes.sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serverv2_battle::builtin::testing::sample_setup;

    use super::*;

    #[test]
    fn outcome_holds_until_its_pause_is_over_or_the_setup_changes() {
        let (room, setup): (RoomId, _) = ("r".repeat(21).parse().unwrap(), sample_setup());
        let (now, mut unstored) = (Instant::now(), Unstored::default());
        let later = now + Duration::from_secs(1);
        let mut holds = |outcome: Outcome, asked: &BattleSetup, at: Instant| {
            unstored.keep(room, Arc::new(setup.clone()), outcome);
            unstored.take(room, asked, at).is_some()
        };
        assert!(holds(Outcome::Postponed(later), &setup, now));
        assert!(!holds(Outcome::Postponed(later), &setup, later));
        assert!(holds(Outcome::Rendered(Ok(vec![1])), &setup, later));
        let other = BattleSetup { seed: [0xAB; 16], ..setup.clone() };
        assert!(!holds(Outcome::Rendered(Ok(vec![1])), &other, now));
    }
}
