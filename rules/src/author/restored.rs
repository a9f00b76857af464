//! Checks that a battle has the same result on a node that computes no views and restores it from checkpoints.

use std::sync::Arc;

use serde_json::Value as Json;

use super::beside::{first_difference, visible};
use super::play::Failed;
use super::wrong::Wrong;
use crate::pool::Pool;
use crate::record::Record;
use crate::table::{Refused, Table};

/// Plays a battle twice: normally, and without views but saved and loaded after each step. Returns `None` if both
/// agree.
pub(super) fn diverging(pool: &Arc<Pool>, record: &Record) -> Option<Failed> {
    let opening = Record { steps: Vec::new(), ..record.clone() };
    let (mut usual, _) = Table::replay(pool.clone(), &opening).ok()?;
    let mut twin = Table::unobserved(pool.clone(), &opening).ok()?;
    let mut is_restored = false;
    for taken in 0..=record.steps.len() {
        let mut taken_by_twin = Ok(());
        if let Some(step) = taken.checked_sub(1).map(|place| &record.steps[place]) {
            usual.take(step.clone()).ok()?;
            taken_by_twin = twin.take(step.clone());
            usual.forget();
            twin.forget();
        }
        if let Err(wrong) = compare(&usual, &mut twin, taken_by_twin, &mut is_restored) {
            let record = Record { steps: record.steps[..taken].to_vec(), ..record.clone() };
            return Some(Failed { record, wrong });
        }
    }
    None
}

/// Compares the two battles after a step, and again after the twin has been restored.
fn compare(
    usual: &Table,
    twin: &mut Table,
    taken_by_twin: Result<(), Refused>,
    is_restored: &mut bool,
) -> Result<(), Wrong> {
    let diverged =
        |is_restored, (place, usual, twin)| Wrong::Diverged { place, usual, twin, is_restored };
    if let Err(refused) = taken_by_twin {
        let difference = ("the result".into(), "no error".into(), refused.to_string());
        return Err(diverged(*is_restored, difference));
    }
    let difference_without = |part: &str, twin: &Table| {
        let [usual, twin] = [usual, twin].map(|table| {
            let mut all = visible(table.last());
            all[part] = Json::Null;
            all
        });
        first_difference(&usual, &twin)
    };
    if let Some(difference) = difference_without("views", twin) {
        return Err(diverged(*is_restored, difference));
    }
    if usual.end().is_some() || !twin.restore().map_err(Wrong::Fault)? {
        return Ok(());
    }
    *is_restored = true;
    if !twin.last().warnings.is_empty() {
        return Err(Wrong::Misuse(twin.last().warnings.join("\n")));
    }
    difference_without("messages", twin)
        .map_or(Ok(()), |difference| Err(diverged(true, difference)))
}
