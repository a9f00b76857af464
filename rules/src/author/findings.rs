//! The checks of `rules test` that need interpreters of their own, for the workbench.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::isolation::check_isolation;
use super::matchups::Matchups;
use super::play::{CheckedBattle, FailedBattle, SeededRng, first_failure, opening};
use super::problem::BattleProblem;
use super::restored::check_restore;
use super::terminal::abbreviate_value;
use crate::pool::Pool;
use crate::record::Record;

/// Number of battles that are started for each rule set, and the time after which no more are.
const STARTS_PER_RULE_SET: u64 = 8;
const STARTS_TIME_MAX: Duration = Duration::from_secs(1);

/// A problem, and where it was found.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub(crate) problem: BattleProblem,
    /// The step, if it belongs to the battle that was checked.
    pub(crate) step: Option<usize>,
    /// A sentence about the battle, if it is another one.
    pub(crate) battle: Option<String>,
}

impl Finding {
    pub(crate) fn at(step: Option<usize>, problem: BattleProblem) -> Self {
        Self { problem, step, battle: None }
    }
}

impl From<FailedBattle> for Finding {
    fn from(FailedBattle { record, problem }: FailedBattle) -> Self {
        Self::at(Some(record.steps.len()), problem)
    }
}

/// Checks the exports and the teams, and starts a few battles in each rule set.
pub(crate) fn check_starts(pool: &Pool) -> Option<Finding> {
    let pool = pool.fresh_copy().ok()?;
    let matchups = match Matchups::checked(&pool, 0) {
        Ok(matchups) => matchups,
        Err(problem) => return Some(Finding::at(None, problem)),
    };
    let until = Instant::now() + STARTS_TIME_MAX;
    let FailedBattle { record, problem } = *(0..STARTS_PER_RULE_SET
        * pool.rule_sets().len() as u64)
        .take_while(|number| *number == 0 || Instant::now() < until)
        .find_map(|number| {
            let record = opening(&pool, &matchups, &mut SeededRng::new(0, number), number);
            CheckedBattle::start_strict(&pool, &record).err()
        })?;
    let battle = pool.info().warnings.is_empty().then(|| describe_start(&record));
    Some(Finding { problem, step: None, battle })
}

fn describe_start(Record { players, rule_set, seed, .. }: &Record) -> String {
    let rule_set = rule_set.as_ref().and_then(|it| it["id"].as_str()).unwrap_or_default();
    let with = if players.iter().all(|player| player.team.is_null()) {
        format!("{} seats", players.len())
    } else {
        let teams: Vec<_> = players.iter().map(|it| abbreviate_value(&it.team, 40)).collect();
        format!("the teams {}", teams.join(", "))
    };
    format!("It happens at the start of a battle in {rule_set}, with {with} and the seed {seed}.")
}

/// Replays a battle with the checks of each step.
pub(crate) fn check_steps(pool: &Pool, record: &Record) -> Option<Finding> {
    first_failure(&pool.fresh_copy().ok()?, record).map(Finding::from)
}

/// Checks that a battle has the same result among others, without views, and from checkpoints. It passes if there is no
/// answer by the deadline.
pub(crate) fn check_replays(pool: &Pool, record: &Record, deadline: Instant) -> Option<Finding> {
    failed_replay(pool, record, deadline).map(Finding::from)
}

/// Like [`check_replays`], but returns the battle up to its problem.
pub(super) fn failed_replay(
    pool: &Pool,
    record: &Record,
    deadline: Instant,
) -> Option<FailedBattle> {
    let fresh = fresh_until(pool, deadline)?;
    check_isolation(&fresh, &fresh_until(pool, deadline)?, record, |_| {})
        .or_else(|| check_restore(&fresh, record, |_| {}))
        .filter(|_| Instant::now() < deadline)
}

/// Returns a new interpreter whose calls fail from the deadline on, unless that has passed.
pub(super) fn fresh_until(pool: &Pool, deadline: Instant) -> Option<Arc<Pool>> {
    let fresh = (Instant::now() < deadline).then(|| pool.fresh_copy().ok())?;
    fresh.inspect(|fresh| fresh.set_deadline(deadline))
}
