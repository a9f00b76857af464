//! The bound on the number of runners. It holds for a whole program, so this one has a single test.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod support;

use std::time::Duration;

use serverv2_rules::RulesError;
use serverv2_rules::budget::{self, Resources, Shortage};

use support::{Battle, counting, pool};

#[test]
fn at_the_bound_only_battles_without_a_runner_wait() {
    let rules = counting("choose(state, seat, choice) { while (choice === 'loop'); }");
    let (busy, other) = (pool(&rules), pool(&rules));
    let mut running = vec![Battle::started(&busy)];
    serverv2_rules::enforce_budget(Resources { processes: 3, bytes: u64::MAX });
    // The other pool gives up its idle runner, and the third is reserved.
    running.extend((1..64).map(|_| Battle::started(&busy)));
    assert_eq!(budget::shortage(), None);
    let mut waiting = Battle::new(&busy);
    assert_eq!(waiting.start().unwrap_err(), Shortage::Processes.into());
    // One pool does not keep another from its first runner.
    drop(Battle::started(&other));

    for mut looping in running.drain(..2) {
        looping.battle_handle.set_time_limit(Duration::from_millis(250));
        assert!(matches!(looping.choose("loop"), Err(RulesError::TimedOut(_))));
    }
    running[0].choose("go").unwrap();
    running.truncate(1);
    waiting.start().unwrap();
}
