//! `serverv2 rules replay`: prints a recorded battle step by step.

use std::io::{self, BufRead, Write};
use std::sync::Arc;

use super::beside::unsteady;
use super::check::{Verdict, judge};
use super::file::Recorded;
use super::output::IgnoreClosedPipe;
use super::play::{Failed, Halt, Watched, failure};
use super::restored::diverging;
use super::screen::{Paint, WIDTH, cut, several};
use super::stepping;
use super::story::Story;
use super::wrong::Wrong;
use crate::pool::Pool;
use crate::record::{Played, Record};

/// Options for [`replay()`].
#[derive(Clone, Copy, Debug)]
pub struct Replay {
    /// Whether to step through the battle with commands from the user. Otherwise all steps are printed at once.
    pub interactive: bool,
    /// Whether to use terminal colours.
    pub colours: bool,
}

/// Result of [`replay()`].
#[derive(Clone, Debug, PartialEq)]
pub struct Replayed {
    /// The problem found with these rules, if any.
    pub wrong: Option<Wrong>,
    /// Whether every step could be played, up to the end or to the problem.
    pub whole: bool,
}

/// Prints a battle. `input` is read only if the replay is interactive.
pub fn replay(
    pool: &Arc<Pool>,
    recorded: &Recorded,
    options: &Replay,
    input: &mut dyn BufRead,
    out: &mut dyn Write,
) -> io::Result<Replayed> {
    let out = &mut IgnoreClosedPipe(out);
    let mut story = Story { out, paint: Paint { colours: options.colours } };
    heading(pool, recorded, &mut story)?;
    if options.interactive {
        return stepping::step_through(pool, &recorded.record, input, &mut story);
    }
    all(pool, &recorded.record, &mut story)
}

/// Prints the battle's heading, and a warning if it was recorded with different rules.
fn heading(pool: &Arc<Pool>, recorded: &Recorded, story: &mut Story<'_>) -> io::Result<()> {
    let (record, paint) = (&recorded.record, story.paint);
    let Played { id, version, digest, engine } = &record.rules;
    let title = paint.bold(&format!("A battle of {id} {version}"));
    writeln!(story.out, "{title} with {}\n", several(record.steps.len() as u64, "step"))?;
    story.players(record)?;
    let ours = Played::from(&**pool.bundle());
    if (&ours.digest, &ours.engine) != (digest, engine) {
        let parts = match judge(pool, recorded) {
            Verdict::Same => "The result is the same.".into(),
            Verdict::Plays => "All its steps can be played.".into(),
            Verdict::Mended => "The recorded problem is fixed.".into(),
            Verdict::OtherMessages { step, what } => format!("The replay diverges at step {step}: {what}"),
            Verdict::OtherEnd { before, now } => format!("The outcome differs: {before} → {now}"),
            Verdict::Stops { step, what } => {
                format!("The replay diverges at step {step}, which is not offered: {what}")
            }
            Verdict::Fails { step, .. } => format!("The replay fails at step {step}."),
            Verdict::Unreadable(reason) => reason,
        };
        let by =
            format!("  It was recorded with different rules from those of {} {}.", ours.id, ours.version);
        writeln!(story.out, "{}\n  {}\n", paint.odd(&by), cut(&parts, WIDTH - 2))?;
    }
    Ok(())
}

/// Prints all steps, up to the first problem.
fn all(pool: &Arc<Pool>, record: &Record, story: &mut Story<'_>) -> io::Result<Replayed> {
    let mut battle = match Watched::begin(pool, record) {
        Ok(battle) => battle,
        Err(failed) => {
            story.step(0, None, true)?;
            return wrong(pool, *failed, story);
        }
    };
    let told = |story: &mut Story<'_>, battle: &Watched, before: Option<&_>| {
        let answer = battle.table().last();
        story.told(answer)?;
        story.seen(before, &answer.views)
    };
    story.step(0, None, false)?;
    told(story, &battle, None)?;
    for (place, step) in record.steps.iter().enumerate() {
        let before = battle.table().last().views.clone();
        let taken = battle.take(step.clone());
        story.step(place + 1, Some(step), taken.is_err())?;
        match taken {
            Ok(()) => told(story, &battle, Some(&before))?,
            Err(Halt::Failed(failed)) => {
                if !matches!(failed.wrong, Wrong::Fault(_)) {
                    told(story, &battle, Some(&before))?;
                }
                return wrong(pool, *failed, story);
            }
            Err(Halt::NotOffered) => {
                let why = if battle.is_over() {
                    "The battle ended before this step."
                } else {
                    "This action is not offered."
                };
                writeln!(story.out, "\n{}", story.paint.odd(why))?;
                return Ok(Replayed { wrong: None, whole: false });
            }
        }
    }
    if let Some(failed) = beside_others(pool, record) {
        return wrong(pool, failed, story);
    }
    story.end(battle.table().end(), battle.left())?;
    if let Some(fault) = &record.fault {
        let first = fault.lines().next().unwrap_or_default();
        writeln!(
            story.out,
            "\n{}",
            story.paint.good(&format!("No problem found in this replay. The recorded problem was: {first}"))
        )?;
    }
    Ok(Replayed { wrong: None, whole: true })
}

/// For a battle that was recorded as failing, runs the extra checks of `rules test` and returns the failure that they
/// find.
pub(super) fn beside_others(pool: &Arc<Pool>, record: &Record) -> Option<Failed> {
    let fault = record.fault.as_ref()?;
    let fresh = pool.afresh().ok()?;
    // Only the recorded problem counts. A battle that failed in a cluster may also contain mistakes that the cluster
    // tolerated.
    let is_recorded = |failed: &Failed| fault.starts_with(&failed.wrong.stored_title());
    unsteady(&fresh, &pool.afresh().ok()?, record)
        .or_else(|| failure(&fresh, record).filter(is_recorded))
        .or_else(|| diverging(&fresh, record).filter(is_recorded))
}

fn wrong(pool: &Arc<Pool>, failed: Failed, story: &mut Story<'_>) -> io::Result<Replayed> {
    writeln!(story.out)?;
    story.wrong(
        &failed.wrong,
        &format!(", at step {}", failed.record.steps.len()),
        pool.bundle(),
    )?;
    Ok(Replayed { wrong: Some(failed.wrong), whole: true })
}
