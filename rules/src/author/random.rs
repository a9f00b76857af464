//! `serverv2 rules test`: plays random battles and checks them for problems.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::beside::unsteady;
use super::coverage::Coverage;
use super::file::{Outcome, Recorded};
use super::matchups::Matchups;
use super::output::IgnoreClosedPipe;
use super::play::{Dice, Failed, Halt, Watched, Whims, failure, opening};
use super::restored::diverging;
use super::screen::{Paint, WIDTH, count, cut, several, shell};
use super::shrink::{shortest, without_steps};
use super::story::Story;
use super::wrong::Wrong;
use crate::call::End;
use crate::pool::Pool;
use crate::record::Record;

/// Name of the file to which a failing battle is written.
pub const FAILED: &str = "failed-battle.json";
/// Maximum number of distinct end reasons to count.
const REASONS_MAX: usize = 100;
/// Maximum number of end reasons to print.
const REASONS_TOLD: usize = 6;
/// Number of steps that are replayed to check that a battle does not depend on other battles.
const COMPARED: usize = 60;
/// One battle in this many is replayed without views and from checkpoints.
const RESTORED_EVERY: u64 = 7;
/// Number of final steps of a failing battle to print.
const LAST: usize = 3;

/// Options for [`test()`].
#[derive(Clone, Debug)]
pub struct Test {
    /// Number of battles, at least one. `None` plays as many as fit in [`Self::seconds`].
    pub battles: Option<u64>,
    /// Time limit. Ignored if the number of battles is set.
    pub seconds: u64,
    /// The same seed plays the same battles.
    pub seed: Option<u64>,
    /// The pack directory. A failing battle is written there.
    pub folder: PathBuf,
    /// Whether to use terminal colours.
    pub colours: bool,
}

/// Result of [`test()`].
#[derive(Clone, Debug)]
pub struct Tested {
    /// Number of battles played to their end.
    pub battles: u64,
    /// Number of choices in those battles, including timeouts.
    pub steps: u64,
    /// The problem that was found, if any.
    pub wrong: Option<Wrong>,
    /// The shortest battle found that shows the problem.
    pub record: Option<Record>,
    /// The file to which that battle was written.
    pub file: Option<PathBuf>,
}

/// Statistics of the passing battles.
#[derive(Default)]
struct Tally {
    battles: u64,
    steps: u64,
    calls: u64,
    took: Duration,
    longest: Duration,
    /// Wins of player 0, wins of player 1, and draws.
    wins: [u64; 3],
    reasons: BTreeMap<String, u64>,
    hides: bool,
    coverage: Coverage,
}

impl Tally {
    fn call(&mut self, battle: &Watched) {
        self.calls += 1;
        self.took += battle.took;
        self.longest = self.longest.max(battle.took);
        let broken = battle.table().last().broken.as_ref();
        self.hides |= broken.is_some_and(|broken| broken.hidden.iter().any(|it| !it.is_empty()));
    }

    fn end(&mut self, battle: &Watched) {
        self.battles += 1;
        self.coverage.add(&battle.table().record().steps);
        let (winner, reason) = match (battle.left(), battle.table().end()) {
            (Some(left), _) => (Some(1 - left), "left"),
            (None, Some(End { winner, reason })) => (*winner, &**reason),
            (None, None) => return,
        };
        self.wins[winner.unwrap_or(2).min(2)] += 1;
        if self.reasons.len() < REASONS_MAX || self.reasons.contains_key(reason) {
            *self.reasons.entry(reason.to_owned()).or_default() += 1;
        }
    }
}

/// Plays random battles. The first one that fails is shrunk, written to a file and printed.
pub fn test(pool: &Arc<Pool>, options: &Test, out: &mut dyn Write) -> io::Result<Tested> {
    let out = &mut IgnoreClosedPipe(out);
    let paint = Paint { colours: options.colours };
    // Keep the seed short enough to type.
    let seed = options.seed.unwrap_or_else(|| RandomState::new().hash_one(0) % 1_000_000);
    let bundle = pool.bundle();
    let wanted = options.battles.map(|battles| battles.max(1));
    let how_many = match wanted {
        Some(battles) => several(battles, "random battle"),
        None => format!("random battles for {} s", options.seconds),
    };
    let name = paint.bold(&format!("{} {}", bundle.id, bundle.version));
    writeln!(out, "{name}: playing {how_many} {}\n", paint.dim(&format!("(seed {seed})")))?;
    out.flush()?;

    let matchups = match Matchups::checked(pool, seed) {
        Ok(matchups) => matchups,
        Err(wrong) => {
            Story { out, paint }.wrong(&wrong, "", bundle)?;
            return Ok(Tested {
                battles: 0,
                steps: 0,
                wrong: Some(wrong),
                record: None,
                file: None,
            });
        }
    };
    let (mut tally, begun) = (Tally::default(), Instant::now());
    let time = Duration::from_secs(options.seconds);
    let is_enough = |battles: u64| match wanted {
        Some(wanted) => battles >= wanted,
        None => battles > 0 && begun.elapsed() >= time,
    };
    let mut number = 0;
    while !is_enough(number) {
        let Some(failed) = battle(pool, &matchups, seed, number, &mut tally, &is_enough) else {
            number += 1;
            continue;
        };
        let at = format!(
            "Battle {} failed. Looking for a shorter battle with the same problem …",
            number + 1
        );
        writeln!(out, "{}\n", paint.dim(&at))?;
        out.flush()?;
        let found = shortened(pool, failed, seed);
        return told(pool, options, seed, number, found, &tally, &mut Story { out, paint });
    }
    summary(pool, &tally, &matchups, paint, out)?;
    let Tally { battles, steps, .. } = tally;
    Ok(Tested { battles, steps, wrong: None, record: None, file: None })
}

/// Plays one battle. Returns `None` if it passes.
fn battle(
    pool: &Arc<Pool>,
    matchups: &Matchups,
    seed: u64,
    number: u64,
    tally: &mut Tally,
    is_enough: &dyn Fn(u64) -> bool,
) -> Option<Failed> {
    let mut dice = Dice::new(seed, number);
    let opening = opening(pool, matchups, &mut dice, number);
    let mut whims = Whims::new(dice);
    let mut battle = match Watched::begin_strictly(pool, &opening) {
        Ok(battle) => battle,
        Err(failed) => return Some(*failed),
    };
    tally.call(&battle);
    while !battle.is_over() {
        let step = whims.step(battle.table())?;
        match battle.take(step) {
            Ok(()) => {}
            Err(Halt::Failed(failed)) => return Some(*failed),
            Err(Halt::NotOffered) => return None,
        }
        tally.call(&battle);
        tally.steps += 1;
        if is_enough(number) {
            // The time limit was reached in the middle of the battle.
            return None;
        }
    }
    tally.end(&battle);
    // Check the first battle, then exponentially fewer: with large rules the check takes seconds.
    let is_fourfold =
        number > 1 && number.is_power_of_two() && number.trailing_zeros().is_multiple_of(2);
    let record = battle.table().record();
    if number == 0 || is_fourfold {
        let mut record = record.clone();
        record.steps.truncate(COMPARED);
        if let Some(failed) = unsteady(&pool.afresh().ok()?, pool, &record) {
            return Some(failed);
        }
    }
    number.is_multiple_of(RESTORED_EVERY).then(|| diverging(pool, record)).flatten()
}

/// A failing battle after shrinking.
struct Found {
    failed: Failed,
    /// Whether it also fails without the battles that were played before it.
    is_alone: bool,
}

/// Finds a short battle that fails in the same way.
fn shortened(pool: &Arc<Pool>, failed: Failed, seed: u64) -> Found {
    let afresh = |record: &Record| failure(&pool.afresh().ok()?, record);
    let beside = |record: &Record| {
        let fresh = pool.afresh().ok()?;
        unsteady(&fresh, &pool.afresh().ok()?, record).or_else(|| diverging(&fresh, record))
    };
    let way = failed.wrong.way();
    if let Some(alone) = afresh(&failed.record).filter(|alone| alone.wrong.way() == way) {
        let sure = |failed| Found { failed, is_alone: true };
        let Ok(fresh) = pool.afresh() else { return sure(alone) };
        let short = shortest(&fresh, alone.clone(), seed);
        // Check in a fresh interpreter that the failure does not depend on the earlier shrinking attempts.
        return sure(
            afresh(&short.record).filter(|short| short.wrong.way() == way).unwrap_or(alone),
        );
    }
    // The battle passes on its own, so the failure depends on other battles.
    match beside(&failed.record) {
        Some(unsteady) => Found { failed: without_steps(unsteady, beside), is_alone: true },
        None => Found { failed, is_alone: false },
    }
}

/// Prints the problem and writes the battle to a file.
fn told(
    pool: &Arc<Pool>,
    options: &Test,
    seed: u64,
    number: u64,
    found: Found,
    tally: &Tally,
    story: &mut Story<'_>,
) -> io::Result<Tested> {
    let Found { failed: Failed { mut record, wrong }, is_alone } = found;
    let (paint, bundle) = (story.paint, pool.bundle());
    story.wrong(&wrong, "", bundle)?;
    if !is_alone {
        writeln!(
            story.out,
            "\n  This happened after {}, but not when the battle is played alone:",
            several(number, "other battle")
        )?;
        writeln!(
            story.out,
            "  data that the rules keep outside the state carries over from one battle to the next."
        )?;
    }
    record.fault = Some(wrong.text(bundle));
    let length = record.steps.len() as u64;
    let which = if is_alone { "The shortest failing battle found" } else { "This battle" };
    let last = if record.steps.len() > LAST { ". It ends with" } else { "" };
    match length {
        0 => writeln!(story.out, "\n  It fails at the start:\n")?,
        _ => writeln!(story.out, "\n  {which} has {}{last}:\n", several(length, "step"))?,
    }
    story.players(&record)?;
    let outcome = last_steps(pool, &record, &wrong, story)?;

    let file = options.folder.join(FAILED);
    let kept = Recorded { record: record.clone(), outcome };
    let folder = shell(&options.folder.to_string_lossy());
    let written = kept.write(&file);
    writeln!(story.out)?;
    match &written {
        Ok(()) => {
            let command = format!("serverv2 rules replay {}", shell(&file.to_string_lossy()));
            writeln!(story.out, "  Step through it:       {}", paint.bold(&command))?;
        }
        Err(error) => {
            let why = format!("cannot write {}: {error}", file.display());
            writeln!(story.out, "  {}", paint.bad(&why))?;
        }
    }
    writeln!(
        story.out,
        "  Repeat this test:      {}",
        paint.bold(&format!("serverv2 rules test {folder} --seed {seed} --battles {}", number + 1))
    )?;
    let Tally { battles, steps, .. } = *tally;
    let file = written.is_ok().then_some(file);
    Ok(Tested { battles, steps, wrong: Some(wrong), record: Some(record), file })
}

/// Prints the last steps, and returns the outcome of the whole battle.
fn last_steps(
    pool: &Arc<Pool>,
    record: &Record,
    wrong: &Wrong,
    story: &mut Story<'_>,
) -> io::Result<Option<Outcome>> {
    let length = record.steps.len();
    let first = length.saturating_sub(LAST);
    // Skip a step that faults: it has no reply, and may take a long time.
    let fails = matches!(wrong, Wrong::Fault(_));
    let mut told = Vec::new();
    let outcome = (length > 0 || !fails).then(|| {
        Outcome::of(pool, record, length - usize::from(fails), &mut |number, answer| {
            if number == 0 && first == 0 || number > first {
                let mut text = Vec::new();
                // Writing to a `Vec` cannot fail.
                _ = Story { out: &mut text, paint: story.paint }.told(answer);
                told.push(text);
            }
        })
    });
    let mut told = told.into_iter();
    for number in (0..=length).filter(|number| *number == 0 && first == 0 || *number > first) {
        let step = number.checked_sub(1).map(|place| &record.steps[place]);
        story.step(number, step, number == length)?;
        story.out.write_all(&told.next().unwrap_or_default())?;
    }
    Ok(outcome.and_then(Result::ok))
}

/// Prints the summary of a passing test.
fn summary(
    pool: &Arc<Pool>,
    tally: &Tally,
    matchups: &Matchups,
    paint: Paint,
    out: &mut dyn Write,
) -> io::Result<()> {
    let Tally { battles, steps, calls, took, longest, wins, reasons, hides, coverage } = tally;
    let all = format!(
        "No problems found in {} with {}",
        several(*battles, "battle"),
        several(*steps, "step")
    );
    writeln!(out, "{} {}\n", paint.good("✓"), paint.bold(&all))?;
    let ms = |time: Duration| {
        let ms = time.as_secs_f64() * 1_000.0;
        if ms < 10.0 { format!("{ms:.2} ms") } else { format!("{ms:.0} ms") }
    };
    let mean = *took / u32::try_from(*calls).unwrap_or(u32::MAX).max(1);
    let speed = Duration::from_secs(1).as_nanos() / mean.as_nanos().max(1);
    let line = |out: &mut dyn Write, label: &str, text: &str| {
        writeln!(out, "  {}{}", paint.dim(&format!("{label:<10}")), cut(text, WIDTH - 12))
    };
    let of_all = |number: u64| {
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
    let [first, second, draws] = wins.map(of_all);
    line(out, "winners", &format!("player 0 {first}, player 1 {second}, draws {draws}"))?;
    let mut reasons: Vec<(&String, &u64)> = reasons.iter().collect();
    reasons.sort_by_key(|(_, number)| std::cmp::Reverse(**number));
    let ends: Vec<String> = reasons
        .iter()
        .take(REASONS_TOLD)
        .map(|(reason, number)| format!("{reason} {}", of_all(**number)))
        .collect();
    let others = if reasons.len() > REASONS_TOLD { ", …" } else { "" };
    line(out, "ends", &format!("{}{others}", ends.join(", ")))?;
    if let Some(bytes) = pool.memory() {
        line(out, "memory", &format!("{} MB peak", bytes / 1_000_000))?;
    }
    let gaps = coverage.gaps(pool.about(), matchups);
    if !gaps.is_empty() {
        writeln!(out, "\n  {}", paint.odd("This test left gaps in its coverage:"))?;
    }
    for gap in gaps {
        writeln!(out, "    {}", cut(&gap, WIDTH - 4))?;
    }
    if !hides {
        writeln!(
            out,
            "\n  The rules have no `hidden`, so views were not checked for leaked information."
        )?;
    }
    Ok(())
}
