//! Checks that a battle has the same result in `QuickJS` and in Node.js.

use std::sync::Arc;

use super::isolation::play_twice;
use super::play::FailedBattle;
use super::problem::BattleProblem;
use crate::pool::Pool;
use crate::record::Record;

/// Plays a battle in a new runner of each pool. Returns it up to the first difference, if there is one.
pub(super) fn compare_engines(
    pools: [&Pool; 2],
    record: &Record,
    on_step: impl Fn(usize),
) -> Option<FailedBattle> {
    let fresh: Result<Vec<Arc<Pool>>, _> = pools.iter().map(|it| it.fresh_copy()).collect();
    let fresh = match fresh {
        Ok(fresh) => fresh,
        Err(error) => {
            return Some(FailedBattle {
                record: record.clone(),
                problem: BattleProblem::RulesFailed(error),
            });
        }
    };
    let (record, (location, own, other)) =
        play_twice([&fresh[0], &fresh[1]], record, |step, _| on_step(step))?;
    let [own_engine, other_engine] = pools.map(|it| it.bundle().engine().to_owned());
    let values = [(own_engine, own), (other_engine, other)];
    Some(FailedBattle { record, problem: BattleProblem::EnginesDiffer { location, values } })
}
