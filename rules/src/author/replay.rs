//! `serverv2 rules replay`: prints a recorded battle step by step.

use std::io::{self, BufRead, Write};
use std::sync::Arc;

use super::check::{Verdict, judge};
use super::file::BattleFile;
use super::interactive;
use super::isolation::check_isolation;
use super::output::IgnoreClosedPipe;
use super::play::{CheckedBattle, FailedBattle, StepError, first_failure};
use super::printer::BattlePrinter;
use super::problem::BattleProblem;
use super::restored::check_restore;
use super::terminal::{Palette, WIDTH, pluralise, truncate};
use crate::pool::Pool;
use crate::record::{Record, RulesVersion};

/// Options for [`replay()`].
#[derive(Clone, Copy, Debug)]
pub struct ReplayOptions {
    /// Whether to step through the battle with commands from the user. Otherwise all steps are printed at once.
    pub interactive: bool,
    /// Whether to use terminal colours.
    pub colours: bool,
}

/// Result of [`replay()`].
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayResult {
    /// The problem found with these rules, if any.
    pub problem: Option<BattleProblem>,
    /// Whether every step could be played, up to the end or to the problem.
    pub is_complete: bool,
}

/// Prints a battle. `input` is read only if the replay is interactive.
pub fn replay(
    pool: &Arc<Pool>,
    recorded: &BattleFile,
    options: &ReplayOptions,
    input: &mut dyn BufRead,
    out: &mut dyn Write,
) -> io::Result<ReplayResult> {
    let out = &mut IgnoreClosedPipe(out);
    let mut printer = BattlePrinter { out, palette: Palette { colours: options.colours } };
    print_heading(pool, recorded, &mut printer)?;
    if options.interactive {
        return interactive::step_through(pool, &recorded.record, input, &mut printer);
    }
    print_all_steps(pool, &recorded.record, &mut printer)
}

/// Prints the battle's heading, and a warning if it was recorded with different rules.
fn print_heading(
    pool: &Arc<Pool>,
    recorded: &BattleFile,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<()> {
    let (record, palette) = (&recorded.record, printer.palette);
    let RulesVersion { id, version, digest, engine } = &record.rules;
    let title = palette.bold(&format!("A battle of {id} {version}"));
    writeln!(printer.out, "{title} with {}\n", pluralise(record.steps.len() as u64, "step"))?;
    printer.players(record)?;
    let ours = pool.version();
    if (&ours.digest, &ours.engine) != (digest, engine) {
        let comparison = match judge(pool, recorded, CheckedBattle::start) {
            Verdict::Same => "The result is the same.".into(),
            Verdict::Plays => "All its steps can be played.".into(),
            Verdict::Fixed => "The recorded problem is fixed.".into(),
            Verdict::DifferentMessages { step, description } => {
                format!("The replay diverges at step {step}: {description}")
            }
            Verdict::DifferentOutcome { before, now } => {
                format!("The outcome differs: {before} → {now}")
            }
            Verdict::IllegalStep { step, description } => {
                format!("The replay diverges at step {step}, which is not offered: {description}")
            }
            Verdict::Fails { step, .. } => format!("The replay fails at step {step}."),
            Verdict::Unreadable(reason) => reason,
        };
        let warning = if ours.engine == *engine {
            format!(
                "  It was recorded with different rules from those of {} {}.",
                ours.id, ours.version
            )
        } else {
            format!(
                "  It was recorded in the engine {engine:.64}, and this pack runs in {}.",
                ours.engine
            )
        };
        writeln!(
            printer.out,
            "{}\n  {}\n",
            palette.warning(&warning),
            truncate(&comparison, WIDTH - 2)
        )?;
    }
    Ok(())
}

/// Prints all steps, up to the first problem.
fn print_all_steps(
    pool: &Arc<Pool>,
    record: &Record,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<ReplayResult> {
    let mut battle = match CheckedBattle::start(pool, record) {
        Ok(battle) => battle,
        Err(failed) => {
            printer.step(0, None, true)?;
            return report_failure(pool, *failed, printer);
        }
    };
    let print_reply =
        |printer: &mut BattlePrinter<'_>, battle: &CheckedBattle, before: Option<&_>| {
            let reply = battle.local().last();
            printer.messages(reply)?;
            printer.view_changes(before, &reply.views)
        };
    printer.step(0, None, false)?;
    print_reply(printer, &battle, None)?;
    for (index, step) in record.steps.iter().enumerate() {
        let before = battle.local().last().views.clone();
        let taken = battle.apply(step.clone());
        printer.step(index + 1, Some(step), taken.is_err())?;
        match taken {
            Ok(()) => print_reply(printer, &battle, Some(&before))?,
            Err(StepError::FailedBattle(failed)) => {
                if !matches!(failed.problem, BattleProblem::RulesFailed(_)) {
                    print_reply(printer, &battle, Some(&before))?;
                }
                return report_failure(pool, *failed, printer);
            }
            Err(StepError::NotOffered) => {
                let message = if battle.is_over() {
                    "The battle ended before this step."
                } else {
                    "This action is not offered."
                };
                writeln!(printer.out, "\n{}", printer.palette.warning(message))?;
                return Ok(ReplayResult { problem: None, is_complete: false });
            }
        }
    }
    if let Some(failed) = run_extra_checks(pool, record) {
        return report_failure(pool, failed, printer);
    }
    printer.end(battle.local().end(), battle.remaining())?;
    if let Some(error) = &record.error {
        let first = error.lines().next().unwrap_or_default();
        writeln!(
            printer.out,
            "\n{}",
            printer.palette.success(&format!(
                "No problem found in this replay. The recorded problem was: {first}"
            ))
        )?;
    }
    Ok(ReplayResult { problem: None, is_complete: true })
}

/// For a battle that was recorded as failing, runs the extra checks of `rules test` and returns the failure that they
/// find.
pub(super) fn run_extra_checks(pool: &Arc<Pool>, record: &Record) -> Option<FailedBattle> {
    let error = record.error.as_ref()?;
    let fresh = pool.fresh_copy().ok()?;
    // Only the recorded problem counts. A battle that failed in a cluster may also contain mistakes that the cluster
    // tolerated.
    let is_recorded = |failed: &FailedBattle| error.starts_with(&failed.problem.stored_title());
    check_isolation(&fresh, &pool.fresh_copy().ok()?, record, |_| {})
        .or_else(|| first_failure(&fresh, record).filter(is_recorded))
        .or_else(|| check_restore(&fresh, record, |_| {}).filter(is_recorded))
}

fn report_failure(
    pool: &Arc<Pool>,
    failed: FailedBattle,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<ReplayResult> {
    writeln!(printer.out)?;
    printer.problem(
        &failed.problem,
        &format!(", at step {}", failed.record.steps.len()),
        pool.bundle(),
    )?;
    Ok(ReplayResult { problem: Some(failed.problem), is_complete: true })
}
