//! Checks that a battle has the same result in a rebuild, which may skip views and start from checkpoints.

use std::sync::Arc;

use serde_json::Value as Json;

use super::isolation::{first_difference, visible};
use super::play::FailedBattle;
use super::problem::BattleProblem;
use crate::local_battle::{LocalBattle, StepRejection};
use crate::pool::Pool;
use crate::record::Record;

/// Plays a battle twice: normally, and without views but saved and loaded after each step. Returns `None` if both
/// agree, or if a cluster would run each step only once.
pub(super) fn check_restore(
    pool: &Arc<Pool>,
    record: &Record,
    on_step: impl Fn(usize),
) -> Option<FailedBattle> {
    if pool.info().replicates_state {
        return None;
    }
    let opening = Record { steps: Vec::new(), ..record.clone() };
    let (mut usual, _) = LocalBattle::replay(pool.clone(), &opening).ok()?;
    let mut twin = LocalBattle::unobserved(pool.clone(), &opening).ok()?;
    let mut is_restored = false;
    for taken in 0..=record.steps.len() {
        on_step(taken);
        let mut twin_result = Ok(());
        if let Some(step) = taken.checked_sub(1).map(|index| &record.steps[index]) {
            usual.apply(step.clone()).ok()?;
            twin_result = twin.apply(step.clone());
            usual.drop_history();
            twin.drop_history();
        }
        if let Err(problem) = compare(&usual, &mut twin, twin_result, &mut is_restored) {
            let record = Record { steps: record.steps[..taken].to_vec(), ..record.clone() };
            return Some(FailedBattle { record, problem });
        }
    }
    None
}

/// Compares the two battles after a step, and again after the twin has been restored.
fn compare(
    usual: &LocalBattle,
    twin: &mut LocalBattle,
    twin_result: Result<(), StepRejection>,
    is_restored: &mut bool,
) -> Result<(), BattleProblem> {
    let diverged = |is_restored, (location, usual, twin)| BattleProblem::Diverged {
        location,
        usual,
        twin,
        is_restored,
    };
    if let Err(refused) = twin_result {
        let difference = ("the result".into(), "no error".into(), refused.to_string());
        return Err(diverged(*is_restored, difference));
    }
    let difference_without = |part: &str, twin: &LocalBattle| {
        let [usual, twin] = [usual, twin].map(|battle| {
            let mut all = visible(battle.last());
            all[part] = Json::Null;
            all
        });
        first_difference(&usual, &twin)
    };
    if let Some(difference) = difference_without("views", twin) {
        return Err(diverged(*is_restored, difference));
    }
    if usual.end().is_some() || !twin.restore().map_err(BattleProblem::RulesFailed)? {
        return Ok(());
    }
    *is_restored = true;
    if !twin.last().warnings.is_empty() {
        return Err(BattleProblem::ApiMisuse(twin.last().warnings.join("\n")));
    }
    difference_without("messages", twin)
        .map_or(Ok(()), |difference| Err(diverged(true, difference)))
}
