//! `serverv2 rules test`: plays random battles and checks them for problems.

use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::file::{BattleFile, Outcome};
use super::findings::{failed_replay, fresh_until};
use super::jobs::Jobs;
use super::locales::locale_uses;
use super::look::LookSource;
use super::matchups::Matchups;
use super::output::IgnoreClosedPipe;
use super::play::{FailedBattle, Strictness, first_failure};
use super::printer::BattlePrinter;
use super::problem::BattleProblem;
use super::recorded::replay_recorded;
use super::shrink::{shortest, shrink_with};
use super::stats::{TestStats, print_summary};
use super::terminal::{Palette, pluralise, shell_quote};
use crate::pool::Pool;
use crate::record::Record;

/// Name of the file to which a failing battle is written.
pub const FAILED_BATTLE_FILE: &str = "failed-battle.json";
/// Time limit for reproducing and shrinking one failure.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(30);
/// Maximum number of different problems after which a test stops even if it should keep going.
const PROBLEMS_MAX: usize = 20;
/// Maximum number of battles that are played at once.
const JOBS_MAX: u64 = 64;
/// Interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Number of final steps of a failing battle to print.
const LAST_STEPS_SHOWN: usize = 3;

/// Options for [`test()`].
#[derive(Clone, Default)]
pub struct TestOptions {
    /// Number of battles, at least one. `None` plays as many as fit in [`Self::seconds`].
    pub battles: Option<u64>,
    /// Time limit. Ignored if the number of battles is set.
    pub seconds: u64,
    /// The same seed plays the same battles.
    pub seed: Option<u64>,
    /// The pack directory. A failing battle is written there.
    pub dir: PathBuf,
    /// Whether to use terminal colours.
    pub colours: bool,
    /// Number of battles to play at once, at least one.
    pub jobs: u64,
    /// Whether to continue after a failure. Each different problem is reported once.
    pub keep_going: bool,
    /// The same rules in another engine, in which each battle is played again.
    pub other_engine: Option<Arc<Pool>>,
    /// Called with a line about the progress every few seconds.
    pub on_progress: Option<fn(&str)>,
}

/// Result of [`test()`].
#[derive(Clone, Debug, Default)]
pub struct TestResult {
    /// Number of battles played to their end.
    pub battles: u64,
    /// Number of choices in those battles, including timeouts.
    pub steps: u64,
    /// The first problem that was found, if any.
    pub problem: Option<BattleProblem>,
    /// The shortest battle found that shows the problem.
    pub record: Option<Record>,
    /// The file to which that battle was written.
    pub file: Option<PathBuf>,
}

/// Plays random battles. The first one that shows a problem is shrunk, written to a file and printed.
pub fn test(
    pool: &Arc<Pool>,
    options: &TestOptions,
    out: &mut dyn Write,
) -> io::Result<TestResult> {
    let out = &mut IgnoreClosedPipe(out);
    let palette = Palette { colours: options.colours };
    // Keep the seed short enough to type.
    let seed = options.seed.unwrap_or_else(|| RandomState::new().hash_one(0) % 1_000_000);
    let bundle = pool.bundle();
    let wanted = options.battles.map(|battles| battles.max(1));
    let how_many = match wanted {
        Some(battles) => pluralise(battles, "random battle"),
        None => format!("random battles for {} s", options.seconds),
    };
    let name = palette.bold(&format!("{} {}", bundle.id, bundle.version));
    writeln!(out, "{name}: playing {how_many} {}\n", palette.dim(&format!("(seed {seed})")))?;
    if let Some(look) = LookSource::read(bundle, &options.dir)
        && let Some((error, position)) = look.load_error()
    {
        writeln!(out, "{} The look does not load: {error}", palette.error("✗"))?;
        if let Some(position) = position {
            writeln!(out, "    at {position}")?;
            BattlePrinter { out, palette }.excerpt(&position, &look.trace.excerpt(&position))?;
        }
        let problem = Some(BattleProblem::ApiMisuse(error));
        return Ok(TestResult { problem, ..TestResult::default() });
    }
    match (&options.other_engine, &bundle.nodejs) {
        (Some(other), _) => {
            writeln!(out, "Comparing {} with {}\n", bundle.engine(), other.bundle().engine())?;
        }
        (None, Some(engine)) => writeln!(out, "Engine: {engine}\n")?,
        (None, None) => {}
    }
    let uses = locale_uses(bundle);
    if !uses.is_empty() {
        writeln!(
            out,
            "{}\n  {}\n",
            palette.warning(
                "These functions ignore the locale, unlike in a browser or an ordinary Node.js:"
            ),
            uses.join("\n  ")
        )?;
    }
    out.flush()?;

    let printer = &mut BattlePrinter { out, palette };
    let start_pools = |matchups| {
        let count = options.jobs.clamp(1, wanted.unwrap_or(JOBS_MAX).min(JOBS_MAX));
        let pools: Result<Vec<_>, _> = (0..count).map(|_| pool.fresh_copy()).collect();
        Ok((matchups, pools.map_err(BattleProblem::RulesFailed)?))
    };
    let (matchups, pools) = match Matchups::checked(pool, seed).and_then(start_pools) {
        Ok(started) => started,
        Err(problem) => {
            printer.problem(&problem, "", bundle)?;
            return Ok(TestResult { problem: Some(problem), ..TestResult::default() });
        }
    };
    let (started, time) = (Instant::now(), Duration::from_secs(options.seconds));
    let is_done = |battles: u64| match wanted {
        Some(wanted) => battles >= wanted,
        None => battles > 0 && started.elapsed() >= time,
    };
    let (stats, misuse, positions) = Default::default();
    let jobs = Jobs {
        matchups: &matchups,
        seed,
        is_done: &is_done,
        is_cut: &|_| false,
        strictness: Strictness::Strict,
        stats,
        misuse,
        other_engine: options.other_engine.as_deref(),
        positions,
    };
    let mut failures =
        Failures { pool, options, seed, problems: Vec::new(), battles: 0, first: None };
    let mut shown_at = started;
    let last = jobs.run(&pools, |number, failed| {
        if let Some(show) = options.on_progress.filter(|_| shown_at.elapsed() >= PROGRESS_INTERVAL)
        {
            let (battles, steps) =
                (pluralise(number, "battle"), pluralise(jobs.stats.lock().steps, "step"));
            let position =
                jobs.positions.lock().get(&number).map_or_else(String::new, |(activity, step)| {
                    format!("; battle {} is {activity} to step {step}", number + 1)
                });
            show(&format!(
                "{} s: {battles}, {steps}, {} failed{position}",
                started.elapsed().as_secs(),
                failures.battles
            ));
            shown_at = Instant::now();
        }
        let Some(failed) = failed else { return ControlFlow::Continue(()) };
        if !options.keep_going || failures.problems.len() + 1 == PROBLEMS_MAX {
            return ControlFlow::Break(Ok((number, failed)));
        }
        failures
            .add(number, failed, printer)
            .map_or_else(|error| ControlFlow::Break(Err(error)), ControlFlow::Continue)
    });
    if let Some((number, failed)) = last.transpose()? {
        failures.add(number, failed, printer)?;
    }
    if failures.first.is_none() {
        failures.first = complete(&jobs, &mut failures, printer)?;
    }
    let stats = jobs.stats.lock();
    if failures.first.is_none() {
        print_summary(&pools[0], &stats, &matchups, palette, printer.out)?;
    } else if options.keep_going && failures.battles > 0 {
        let (battles, problems) = (
            pluralise(failures.battles, "battle"),
            pluralise(failures.problems.len() as u64, "problem"),
        );
        writeln!(printer.out, "\n{} {battles} failed, with {problems}", palette.error("✗"))?;
    }
    let TestStats { battles, steps, .. } = *stats;
    Ok(TestResult { battles, steps, ..failures.first.unwrap_or_default() })
}

/// Follows random battles that have passed. Replays the recorded ones, and fails a test that has not reached a result.
fn complete(
    jobs: &Jobs<'_>,
    failures: &mut Failures<'_>,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<Option<TestResult>> {
    let (pool, dir) = (failures.pool, &failures.options.dir);
    let mut problem =
        replay_recorded(pool, jobs.other_engine, dir, &mut jobs.stats.lock().coverage, printer)?;
    let progress = || {
        let coverage = &jobs.stats.lock().coverage;
        (coverage.has_moved, coverage.has_finished)
    };
    if problem.is_none()
        && progress() != (true, true)
        && let Some(failed) = jobs.patient_battle(pool)
    {
        failures.add(0, failed, printer)?;
        return Ok(failures.first.take());
    }
    let (has_moved, has_finished) = progress();
    if problem.is_none() && !(has_moved && has_finished) {
        let untested = problem.insert(BattleProblem::Untested { has_moved });
        printer.problem(untested, "", pool.bundle())?;
    }
    Ok(problem.is_some().then(|| TestResult { problem, ..TestResult::default() }))
}

/// The failures of one test.
struct Failures<'a> {
    pool: &'a Arc<Pool>,
    options: &'a TestOptions,
    seed: u64,
    /// The signatures of the problems that have been reported.
    problems: Vec<String>,
    battles: u64,
    first: Option<TestResult>,
}

impl Failures<'_> {
    /// Counts a failed battle. If its problem is new, also shrinks and reports it.
    fn add(
        &mut self,
        number: u64,
        failed: FailedBattle,
        printer: &mut BattlePrinter<'_>,
    ) -> io::Result<()> {
        self.battles += 1;
        if self.problems.contains(&failed.problem.signature()) {
            return Ok(());
        }
        self.problems.push(failed.problem.signature());
        let (gap, file) = match self.problems.len() {
            1 => ("", FAILED_BATTLE_FILE.to_owned()),
            nth => ("\n", FAILED_BATTLE_FILE.replace('.', &format!("-{nth}."))),
        };
        let seconds = SHRINK_TIME_MAX.as_secs();
        let next = printer.palette.dim(&match failed.problem {
            BattleProblem::EnginesDiffer { .. } => {
                "The battle ends at the first difference.".to_owned()
            }
            _ => format!(
                "Looking for a shorter battle with the same problem, for up to {seconds} s …"
            ),
        });
        writeln!(
            printer.out,
            "{gap}Battle {} failed: {}\n{next}\n",
            number + 1,
            failed.problem.title()
        )?;
        printer.out.flush()?;
        let found = shrink_failure(self.pool, failed, self.seed);
        let result =
            report_failure(self.pool, self.options, self.seed, number, found, &file, printer)?;
        self.first.get_or_insert(result);
        Ok(())
    }
}

/// A failing battle after shrinking.
struct ShrunkFailure {
    failed: FailedBattle,
    /// Whether it also fails without the battles that were played before it. Assumed if there was no time to try.
    fails_alone: bool,
}

/// Finds a short battle that fails in the same way.
fn shrink_failure(pool: &Arc<Pool>, failed: FailedBattle, seed: u64) -> ShrunkFailure {
    if matches!(failed.problem, BattleProblem::EnginesDiffer { .. }) {
        // It already ends at the first difference.
        return ShrunkFailure { failed, fails_alone: true };
    }
    let deadline = Instant::now() + SHRINK_TIME_MAX;
    let has_time = || Instant::now() < deadline;
    let fresh_pool = || fresh_until(pool, deadline);
    let replay_alone =
        |record: &Record| first_failure(&fresh_pool()?, record).filter(|_| has_time());
    let replay_interleaved = |record: &Record| failed_replay(pool, record, deadline);
    let signature = failed.problem.signature();
    if let Some(alone) =
        replay_alone(&failed.record).filter(|alone| alone.problem.signature() == signature)
    {
        let reproducible = |failed| ShrunkFailure { failed, fails_alone: true };
        let Some(fresh) = fresh_pool() else { return reproducible(alone) };
        let short = shortest(&fresh, alone.clone(), seed);
        // Check in a fresh interpreter that the failure does not depend on the earlier shrinking attempts.
        return reproducible(
            replay_alone(&short.record)
                .filter(|short| short.problem.signature() == signature)
                .unwrap_or(alone),
        );
    }
    // The battle passes on its own, so the failure depends on other battles.
    match replay_interleaved(&failed.record) {
        Some(order_dependent) => ShrunkFailure {
            failed: shrink_with(order_dependent, replay_interleaved),
            fails_alone: true,
        },
        None => ShrunkFailure { failed, fails_alone: !has_time() },
    }
}

/// Prints the problem and writes the battle to a file.
fn report_failure(
    pool: &Arc<Pool>,
    options: &TestOptions,
    seed: u64,
    number: u64,
    found: ShrunkFailure,
    file: &str,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<TestResult> {
    let ShrunkFailure { failed: FailedBattle { mut record, problem }, fails_alone } = found;
    let (palette, bundle) = (printer.palette, pool.bundle());
    printer.problem(&problem, "", bundle)?;
    if !fails_alone {
        writeln!(
            printer.out,
            "\n  This happened after {}, but not when the battle is played alone:",
            pluralise(number, "other battle")
        )?;
        writeln!(
            printer.out,
            "  data that the rules keep outside the state carries over from one battle to the next."
        )?;
    }
    record.error = Some(problem.text(bundle));
    let length = record.steps.len() as u64;
    let which = if fails_alone { "The shortest failing battle found" } else { "This battle" };
    let last = if record.steps.len() > LAST_STEPS_SHOWN { ". It ends with" } else { "" };
    match length {
        0 => writeln!(printer.out, "\n  It fails at the start:\n")?,
        _ => writeln!(printer.out, "\n  {which} has {}{last}:\n", pluralise(length, "step"))?,
    }
    printer.players(&record)?;
    let outcome = print_last_steps(pool, &record, &problem, printer)?;

    let file = options.dir.join(file);
    let battle_file = BattleFile { record: record.clone(), outcome };
    let dir = shell_quote(&options.dir.to_string_lossy());
    let written = battle_file.write(&file);
    writeln!(printer.out)?;
    match &written {
        Ok(()) => {
            let command = format!("serverv2 rules replay {}", shell_quote(&file.to_string_lossy()));
            writeln!(printer.out, "  Step through it:       {}", palette.bold(&command))?;
        }
        Err(error) => {
            let message = format!("cannot write {}: {error}", file.display());
            writeln!(printer.out, "  {}", palette.error(&message))?;
        }
    }
    let mut flags = String::from(if options.keep_going { " --keep-going" } else { "" });
    if options.other_engine.is_some() {
        flags += " --compare-engines";
    }
    if !fails_alone {
        flags += &format!(" --jobs {}", options.jobs.max(1));
    }
    writeln!(
        printer.out,
        "  Repeat this test:      {}",
        palette.bold(&format!(
            "serverv2 rules test {dir} --seed {seed} --battles {}{flags}",
            number + 1
        ))
    )?;
    let file = written.is_ok().then_some(file);
    Ok(TestResult { problem: Some(problem), record: Some(record), file, ..TestResult::default() })
}

/// Prints the last steps, and returns the outcome of the whole battle.
fn print_last_steps(
    pool: &Arc<Pool>,
    record: &Record,
    problem: &BattleProblem,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<Option<Outcome>> {
    let length = record.steps.len();
    let first = length.saturating_sub(LAST_STEPS_SHOWN);
    // Skip a step that faults: it has no reply, and may take a long time.
    let fails = matches!(problem, BattleProblem::RulesFailed(_));
    let mut rendered = Vec::new();
    let outcome = (length > 0 || !fails).then(|| {
        Outcome::replay(pool, record, length - usize::from(fails), &mut |number, reply| {
            if number == 0 && first == 0 || number > first {
                let mut text = Vec::new();
                // Writing to a `Vec` cannot fail.
                _ = BattlePrinter { out: &mut text, palette: printer.palette }.messages(reply);
                rendered.push(text);
            }
        })
    });
    let mut rendered = rendered.into_iter();
    for number in (0..=length).filter(|number| *number == 0 && first == 0 || *number > first) {
        let step = number.checked_sub(1).map(|index| &record.steps[index]);
        printer.step(number, step, number == length)?;
        printer.out.write_all(&rendered.next().unwrap_or_default())?;
    }
    Ok(outcome.and_then(Result::ok))
}
