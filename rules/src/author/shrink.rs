//! Finds a short battle that fails in the same way as a long one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::matchups::Matchups;
use super::play::{
    CheckedBattle, FailedBattle, FuzzPolicy, SeededRng, StepError, first_failure, opening,
};
use super::problem::BattleProblem;
use crate::pool::Pool;
use crate::record::{Record, Step, StepAction, StepTime};

/// Maximum number of attempts to shorten a battle by removing steps.
const ATTEMPTS_MAX: u32 = 500;
/// Maximum number of random battles to try.
const RANDOM_BATTLES_MAX: u64 = 500;
/// Time limit for shrinking. With slow rules, fewer attempts are made.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Returns the shortest battle found that fails in the same way when played on `pool`.
pub(super) fn shortest(pool: &Arc<Pool>, failed: FailedBattle, seed: u64) -> FailedBattle {
    if matches!(failed.problem, BattleProblem::Endless | BattleProblem::EndlessAbsence(_)) {
        // All endless battles have the same length.
        return failed;
    }
    let deadline = Instant::now() + TIME_LIMIT;
    let fails = |record: &Record| first_failure(pool, record);
    let shorter = remove_steps(failed, deadline, fails);
    let length = shorter.record.steps.len();
    let other = search_random_battles(pool, shorter, deadline, seed);
    let is_shorter = other.record.steps.len() < length;
    let best = if is_shorter { remove_steps(other, deadline, fails) } else { other };
    if pool.bundle().mentions_forms() { simplify_values(best, fails) } else { best }
}

/// Replaces chosen values with simpler ones, last step first, as long as the battle fails in the same way. A value that
/// its form does not allow is skipped by the replay.
fn simplify_values(
    failed: FailedBattle,
    fails: impl Fn(&Record) -> Option<FailedBattle>,
) -> FailedBattle {
    let deadline = Instant::now() + TIME_LIMIT;
    let (signature, mut best) = (failed.problem.signature(), failed);
    for at in (0..best.record.steps.len()).rev() {
        while let Some(Step { action: StepAction::Choose(value), .. }) = best.record.steps.get(at) {
            let mut candidates =
                simpler(value).into_iter().take_while(|_| Instant::now() < deadline);
            let found = candidates.find_map(|value| {
                let mut record = best.record.clone();
                record.steps[at].action = StepAction::Choose(value);
                fails(&record).filter(|found| found.problem.signature() == signature)
            });
            let Some(found) = found else { break };
            best = found;
        }
    }
    best
}

/// Returns values that are one change simpler: numbers closer to 0, and texts, lists and objects with fewer or simpler
/// parts.
fn simpler(value: &Json) -> Vec<Json> {
    /// Returns the list without each run of items, longest runs first.
    fn shorter<T: Clone>(items: &[T]) -> Vec<Vec<T>> {
        let mut all = Vec::new();
        let mut run = items.len();
        while run > 0 {
            for at in (0..items.len()).step_by(run) {
                all.push([&items[..at], &items[(at + run).min(items.len())..]].concat());
            }
            run /= 2;
        }
        all
    }
    let mut all = Vec::new();
    match value {
        Json::Bool(true) => all.push(Json::Bool(false)),
        Json::Null | Json::Bool(false) => {}
        Json::Number(number) => match number.as_i64() {
            Some(whole) => {
                let mut step = whole;
                while step != 0 {
                    all.push(Json::from(whole - step));
                    step /= 2;
                }
            }
            None => all.extend(number.as_f64().map(|it| Json::from(it as i64))),
        },
        Json::String(text) => {
            let characters: Vec<char> = text.chars().collect();
            all.extend(shorter(&characters).iter().map(|it| Json::String(it.iter().collect())));
        }
        Json::Array(items) => {
            all.extend(shorter(items).into_iter().map(Json::Array));
            for (at, item) in items.iter().enumerate() {
                all.extend(simpler(item).into_iter().map(|item| {
                    let mut items = items.clone();
                    items[at] = item;
                    Json::Array(items)
                }));
            }
        }
        Json::Object(members) => {
            for (key, member) in members {
                let mut fewer = members.clone();
                fewer.remove(key);
                all.push(Json::Object(fewer));
                all.extend(simpler(member).into_iter().map(|member| {
                    let mut members = members.clone();
                    members.insert(key.clone(), member);
                    Json::Object(members)
                }));
            }
        }
    }
    all
}

/// Shrinks a battle by removing steps, with `fails` as the failure check.
pub(super) fn shrink_with(
    failed: FailedBattle,
    fails: impl Fn(&Record) -> Option<FailedBattle>,
) -> FailedBattle {
    remove_steps(failed, Instant::now() + TIME_LIMIT, fails)
}

/// Removes runs of steps, longest first, as long as the rest fails in the same way.
fn remove_steps(
    failed: FailedBattle,
    deadline: Instant,
    fails: impl Fn(&Record) -> Option<FailedBattle>,
) -> FailedBattle {
    let (signature, mut best) = (failed.problem.signature(), failed);
    let mut tries = 0;
    let mut attempt = |best: &FailedBattle, steps: Vec<Step>| {
        tries += 1;
        if tries > ATTEMPTS_MAX || Instant::now() > deadline {
            return None;
        }
        let shorter = fails(&Record { steps, ..best.record.clone() })?;
        let is_same_failure = shorter.problem.signature() == signature;
        is_same_failure.then_some(shorter)
    };
    let mut run_length = best.record.steps.len().div_ceil(2);
    while run_length > 0 {
        let (length, mut at) = (best.record.steps.len(), 0);
        while at < best.record.steps.len() {
            let steps = &best.record.steps;
            let end = (at + run_length).min(steps.len());
            let rest = [&steps[..at], &steps[end..]].concat();
            match attempt(&best, rest) {
                Some(shorter) if shorter.record.steps.len() < steps.len() => best = shorter,
                _ => at += run_length,
            }
        }
        if run_length > 1 || best.record.steps.len() == length {
            run_length /= 2;
        }
    }
    // Renumber the draws and times, to close the gaps that the removed steps left.
    let mut moment = best.record.start;
    let steps = best.record.steps.iter().map(|step| {
        moment =
            StepTime { draw: moment.draw.wrapping_add(1), at: moment.at.saturating_add(1_000) };
        Step { moment, ..step.clone() }
    });
    match attempt(&best, steps.collect()) {
        Some(renumbered) if renumbered.record.steps.len() == best.record.steps.len() => renumbered,
        _ => best,
    }
}

/// Searches random battles for one that fails in the same way in fewer steps.
fn search_random_battles(
    pool: &Arc<Pool>,
    failed: FailedBattle,
    deadline: Instant,
    seed: u64,
) -> FailedBattle {
    let (signature, mut best) = (failed.problem.signature(), failed);
    let matchups = Matchups::from_record(pool, &best.record);
    for number in 0..RANDOM_BATTLES_MAX {
        let longest = best.record.steps.len().saturating_sub(1);
        if longest == 0 || Instant::now() > deadline {
            break;
        }
        let mut rng = SeededRng::new(!seed, number);
        let opening = opening(pool, &matchups, &mut rng, number);
        let mut policy = FuzzPolicy::new(rng);
        let found = match CheckedBattle::start_strict(pool, &opening) {
            Err(failed) => Some(failed),
            Ok(mut battle) => (0..longest).find_map(|_| {
                let step = policy.step(battle.local_mut())?;
                match battle.apply(step) {
                    Err(StepError::FailedBattle(failed)) => Some(failed),
                    _ => None,
                }
            }),
        };
        best = found
            .filter(|found| found.problem.signature() == signature)
            .map_or(best, |found| *found);
    }
    best
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn simplifying_reaches_the_smallest_failing_value() {
        let fails = |value: &Json| {
            value["bid"].as_i64().is_some_and(|bid| bid >= 700)
                && value["words"].to_string().contains('字')
        };
        let mut value = json!({"bid": 99_999, "words": ["ab", "c字d"], "extra": [0.5, true]});
        while let Some(next) = simpler(&value).into_iter().find(fails) {
            value = next;
        }
        assert_eq!(value, json!({"bid": 700, "words": ["字"]}));
    }
}
