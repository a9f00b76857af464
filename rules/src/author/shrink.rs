//! Finds a short battle that fails in the same way as a long one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::matchups::Matchups;
use super::play::{Dice, Failed, Halt, Watched, Whims, failure, opening};
use super::wrong::Wrong;
use crate::pool::Pool;
use crate::record::{Moment, Record, Step};

/// Maximum number of attempts to shorten a battle by removing steps.
const TRIES: u32 = 500;
/// Maximum number of random battles to try.
const BATTLES: u64 = 500;
/// Time limit for shrinking. With slow rules, fewer attempts are made.
const TIME: Duration = Duration::from_secs(5);

/// Returns the shortest battle found that fails in the same way when played on `pool`.
pub(super) fn shortest(pool: &Arc<Pool>, failed: Failed, seed: u64) -> Failed {
    if failed.wrong == Wrong::Endless {
        // All endless battles have the same length.
        return failed;
    }
    let until = Instant::now() + TIME;
    let fails = |record: &Record| failure(pool, record);
    let shorter = leave_out(failed, until, fails);
    let length = shorter.record.steps.len();
    let other = by_chance(pool, shorter, until, seed);
    if other.record.steps.len() < length { leave_out(other, until, fails) } else { other }
}

/// Shrinks a battle by removing steps, with `fails` as the failure check.
pub(super) fn without_steps(failed: Failed, fails: impl Fn(&Record) -> Option<Failed>) -> Failed {
    leave_out(failed, Instant::now() + TIME, fails)
}

/// Removes runs of steps, longest first, as long as the rest fails in the same way.
fn leave_out(failed: Failed, until: Instant, fails: impl Fn(&Record) -> Option<Failed>) -> Failed {
    let (way, mut best) = (failed.wrong.way(), failed);
    let mut tries = 0;
    let mut attempt = |best: &Failed, steps: Vec<Step>| {
        tries += 1;
        if tries > TRIES || Instant::now() > until {
            return None;
        }
        let shorter = fails(&Record { steps, ..best.record.clone() })?;
        let is_like = shorter.wrong.way() == way;
        is_like.then_some(shorter)
    };
    let mut stretch = best.record.steps.len().div_ceil(2);
    while stretch > 0 {
        let (length, mut at) = (best.record.steps.len(), 0);
        while at < best.record.steps.len() {
            let steps = &best.record.steps;
            let behind = (at + stretch).min(steps.len());
            let rest = [&steps[..at], &steps[behind..]].concat();
            match attempt(&best, rest) {
                Some(shorter) if shorter.record.steps.len() < steps.len() => best = shorter,
                _ => at += stretch,
            }
        }
        if stretch > 1 || best.record.steps.len() == length {
            stretch /= 2;
        }
    }
    // Renumber the draws and times, to close the gaps that the removed steps left.
    let mut moment = best.record.start;
    let steps = best.record.steps.iter().map(|step| {
        moment = Moment { draw: moment.draw.wrapping_add(1), at: moment.at.saturating_add(1_000) };
        Step { moment, ..step.clone() }
    });
    match attempt(&best, steps.collect()) {
        Some(tidy) if tidy.record.steps.len() == best.record.steps.len() => tidy,
        _ => best,
    }
}

/// Searches random battles for one that fails in the same way in fewer steps.
fn by_chance(pool: &Arc<Pool>, failed: Failed, until: Instant, seed: u64) -> Failed {
    let (way, mut best) = (failed.wrong.way(), failed);
    let matchups = Matchups::like(pool, &best.record);
    for number in 0..BATTLES {
        let longest = best.record.steps.len().saturating_sub(1);
        if longest == 0 || Instant::now() > until {
            break;
        }
        let mut dice = Dice::new(!seed, number);
        let opening = opening(pool, &matchups, &mut dice, number);
        let mut whims = Whims::new(dice);
        let found = match Watched::begin_strictly(pool, &opening) {
            Err(failed) => Some(failed),
            Ok(mut battle) => (0..longest).find_map(|_| {
                let step = whims.step(battle.table())?;
                match battle.take(step) {
                    Err(Halt::Failed(failed)) => Some(failed),
                    _ => None,
                }
            }),
        };
        best = found.filter(|found| found.wrong.way() == way).map_or(best, |found| *found);
    }
    best
}
