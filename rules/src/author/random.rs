//! `serverv2 rules test`: plays random battles and checks them for problems.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::coverage::Coverage;
use super::file::{BattleFile, Outcome};
use super::isolation::check_isolation;
use super::matchups::Matchups;
use super::output::IgnoreClosedPipe;
use super::play::{
    CheckedBattle, FailedBattle, FuzzPolicy, SeededRng, StepError, first_failure, opening,
};
use super::printer::BattlePrinter;
use super::problem::BattleProblem;
use super::restored::check_restore;
use super::shrink::{shortest, shrink_with};
use super::terminal::{Palette, WIDTH, count, pluralise, shell_quote, truncate};
use crate::call::BattleResult;
use crate::pool::Pool;
use crate::record::Record;

/// Name of the file to which a failing battle is written.
pub const FAILED_BATTLE_FILE: &str = "failed-battle.json";
/// Maximum number of distinct end reasons to count.
const REASONS_MAX: usize = 100;
/// Maximum number of end reasons to print.
const REASONS_SHOWN: usize = 6;
/// Number of steps that are replayed to check that a battle does not depend on other battles.
const ISOLATION_CHECK_STEPS: usize = 60;
/// One battle in this many is replayed without views and from checkpoints.
const RESTORE_CHECK_EVERY: u64 = 7;
/// Number of final steps of a failing battle to print.
const LAST_STEPS_SHOWN: usize = 3;

/// Options for [`test()`].
#[derive(Clone, Debug)]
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
}

/// Result of [`test()`].
#[derive(Clone, Debug)]
pub struct TestResult {
    /// Number of battles played to their end.
    pub battles: u64,
    /// Number of choices in those battles, including timeouts.
    pub steps: u64,
    /// The problem that was found, if any.
    pub problem: Option<BattleProblem>,
    /// The shortest battle found that shows the problem.
    pub record: Option<Record>,
    /// The file to which that battle was written.
    pub file: Option<PathBuf>,
}

/// Statistics of the passing battles.
#[derive(Default)]
struct TestStats {
    battles: u64,
    steps: u64,
    calls: u64,
    total_time: Duration,
    longest: Duration,
    /// Wins of player 0, wins of player 1, and draws.
    wins: [u64; 3],
    reasons: BTreeMap<String, u64>,
    has_hidden: bool,
    coverage: Coverage,
}

impl TestStats {
    fn record_call(&mut self, battle: &CheckedBattle) {
        self.calls += 1;
        self.total_time += battle.call_duration;
        self.longest = self.longest.max(battle.call_duration);
        let broken = battle.local().last().broken.as_ref();
        self.has_hidden |=
            broken.is_some_and(|broken| broken.hidden.iter().any(|it| !it.is_empty()));
    }

    fn record_end(&mut self, battle: &CheckedBattle) {
        self.battles += 1;
        self.coverage.add(&battle.local().record().steps);
        let (winner, reason) = match (battle.leaver(), battle.local().end()) {
            (Some(left), _) => (Some(1 - left), "left"),
            (None, Some(BattleResult { winner, reason })) => (*winner, &**reason),
            (None, None) => return,
        };
        self.wins[winner.unwrap_or(2).min(2)] += 1;
        if self.reasons.len() < REASONS_MAX || self.reasons.contains_key(reason) {
            *self.reasons.entry(reason.to_owned()).or_default() += 1;
        }
    }
}

/// Plays random battles. The first one that fails is shrunk, written to a file and printed.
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
    out.flush()?;

    let matchups = match Matchups::checked(pool, seed) {
        Ok(matchups) => matchups,
        Err(problem) => {
            BattlePrinter { out, palette }.problem(&problem, "", bundle)?;
            return Ok(TestResult {
                battles: 0,
                steps: 0,
                problem: Some(problem),
                record: None,
                file: None,
            });
        }
    };
    let (mut stats, started) = (TestStats::default(), Instant::now());
    let time = Duration::from_secs(options.seconds);
    let is_done = |battles: u64| match wanted {
        Some(wanted) => battles >= wanted,
        None => battles > 0 && started.elapsed() >= time,
    };
    let mut number = 0;
    while !is_done(number) {
        let Some(failed) = battle(pool, &matchups, seed, number, &mut stats, &is_done) else {
            number += 1;
            continue;
        };
        let at = format!(
            "Battle {} failed. Looking for a shorter battle with the same problem …",
            number + 1
        );
        writeln!(out, "{}\n", palette.dim(&at))?;
        out.flush()?;
        let found = shrink_failure(pool, failed, seed);
        return report_failure(
            pool,
            options,
            seed,
            number,
            found,
            &stats,
            &mut BattlePrinter { out, palette },
        );
    }
    print_summary(pool, &stats, &matchups, palette, out)?;
    let TestStats { battles, steps, .. } = stats;
    Ok(TestResult { battles, steps, problem: None, record: None, file: None })
}

/// Plays one battle. Returns `None` if it passes.
fn battle(
    pool: &Arc<Pool>,
    matchups: &Matchups,
    seed: u64,
    number: u64,
    stats: &mut TestStats,
    is_done: &dyn Fn(u64) -> bool,
) -> Option<FailedBattle> {
    let mut rng = SeededRng::new(seed, number);
    let opening = opening(pool, matchups, &mut rng, number);
    let mut policy = FuzzPolicy::new(rng);
    let mut battle = match CheckedBattle::start_strict(pool, &opening) {
        Ok(battle) => battle,
        Err(failed) => return Some(*failed),
    };
    stats.record_call(&battle);
    while !battle.is_over() {
        let step = policy.step(battle.local_mut())?;
        match battle.apply(step) {
            Ok(()) => {}
            Err(StepError::FailedBattle(failed)) => return Some(*failed),
            Err(StepError::NotOffered) => return None,
        }
        stats.record_call(&battle);
        stats.steps += 1;
        if is_done(number) {
            // The time limit was reached in the middle of the battle.
            return None;
        }
    }
    stats.record_end(&battle);
    stats.coverage.add_searches(policy.searches);
    // Check the first battle, then exponentially fewer: with large rules the check takes seconds.
    let is_power_of_four =
        number > 1 && number.is_power_of_two() && number.trailing_zeros().is_multiple_of(2);
    let record = battle.local().record();
    if number == 0 || is_power_of_four {
        let mut record = record.clone();
        record.steps.truncate(ISOLATION_CHECK_STEPS);
        if let Some(failed) = check_isolation(&pool.fresh_copy().ok()?, pool, &record) {
            return Some(failed);
        }
    }
    number.is_multiple_of(RESTORE_CHECK_EVERY).then(|| check_restore(pool, record)).flatten()
}

/// A failing battle after shrinking.
struct ShrunkFailure {
    failed: FailedBattle,
    /// Whether it also fails without the battles that were played before it.
    fails_alone: bool,
}

/// Finds a short battle that fails in the same way.
fn shrink_failure(pool: &Arc<Pool>, failed: FailedBattle, seed: u64) -> ShrunkFailure {
    let replay_alone = |record: &Record| first_failure(&pool.fresh_copy().ok()?, record);
    let replay_interleaved = |record: &Record| {
        let fresh = pool.fresh_copy().ok()?;
        check_isolation(&fresh, &pool.fresh_copy().ok()?, record)
            .or_else(|| check_restore(&fresh, record))
    };
    let signature = failed.problem.signature();
    if let Some(alone) =
        replay_alone(&failed.record).filter(|alone| alone.problem.signature() == signature)
    {
        let reproducible = |failed| ShrunkFailure { failed, fails_alone: true };
        let Ok(fresh) = pool.fresh_copy() else { return reproducible(alone) };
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
        None => ShrunkFailure { failed, fails_alone: false },
    }
}

/// Prints the problem and writes the battle to a file.
fn report_failure(
    pool: &Arc<Pool>,
    options: &TestOptions,
    seed: u64,
    number: u64,
    found: ShrunkFailure,
    stats: &TestStats,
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

    let file = options.dir.join(FAILED_BATTLE_FILE);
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
    writeln!(
        printer.out,
        "  Repeat this test:      {}",
        palette.bold(&format!("serverv2 rules test {dir} --seed {seed} --battles {}", number + 1))
    )?;
    let TestStats { battles, steps, .. } = *stats;
    let file = written.is_ok().then_some(file);
    Ok(TestResult { battles, steps, problem: Some(problem), record: Some(record), file })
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

/// Prints the summary of a passing test.
fn print_summary(
    pool: &Arc<Pool>,
    stats: &TestStats,
    matchups: &Matchups,
    palette: Palette,
    out: &mut dyn Write,
) -> io::Result<()> {
    let TestStats {
        battles,
        steps,
        calls,
        total_time,
        longest,
        wins,
        reasons,
        has_hidden,
        coverage,
    } = stats;
    let all = format!(
        "No problems found in {} with {}",
        pluralise(*battles, "battle"),
        pluralise(*steps, "step")
    );
    writeln!(out, "{} {}\n", palette.success("✓"), palette.bold(&all))?;
    let ms = |time: Duration| {
        let ms = time.as_secs_f64() * 1_000.0;
        if ms < 10.0 { format!("{ms:.2} ms") } else { format!("{ms:.0} ms") }
    };
    let mean = *total_time / u32::try_from(*calls).unwrap_or(u32::MAX).max(1);
    let speed = Duration::from_secs(1).as_nanos() / mean.as_nanos().max(1);
    let line = |out: &mut dyn Write, label: &str, text: &str| {
        writeln!(out, "  {}{}", palette.dim(&format!("{label:<10}")), truncate(text, WIDTH - 12))
    };
    let percentage = |number: u64| {
        let percent = (100 * number + battles / 2) / (*battles).max(1);
        if percent == 0 && number > 0 { "below 1 %".into() } else { format!("{percent} %") }
    };
    line(
        out,
        "speed",
        &format!(
            "{} steps per second; mean {}, slowest {}",
            count(u64::try_from(speed).unwrap_or(u64::MAX)),
            ms(mean),
            ms(*longest)
        ),
    )?;
    let [first, second, draws] = wins.map(percentage);
    line(out, "winners", &format!("player 0 {first}, player 1 {second}, draws {draws}"))?;
    let mut reasons: Vec<(&String, &u64)> = reasons.iter().collect();
    reasons.sort_by_key(|(_, number)| std::cmp::Reverse(**number));
    let ends: Vec<String> = reasons
        .iter()
        .take(REASONS_SHOWN)
        .map(|(reason, number)| format!("{reason} {}", percentage(**number)))
        .collect();
    let others = if reasons.len() > REASONS_SHOWN { ", …" } else { "" };
    line(out, "ends", &format!("{}{others}", ends.join(", ")))?;
    if let Some(bytes) = pool.memory() {
        line(out, "memory", &format!("{} MB peak", bytes / 1_000_000))?;
    }
    let gaps = coverage.gaps(pool.info(), matchups);
    if !gaps.is_empty() {
        writeln!(out, "\n  {}", palette.warning("This test left gaps in its coverage:"))?;
    }
    for gap in gaps {
        writeln!(out, "    {}", truncate(&gap, WIDTH - 4))?;
    }
    if !has_hidden {
        writeln!(
            out,
            "\n  The rules have no `hidden`, so views were not checked for leaked information."
        )?;
    }
    Ok(())
}
