//! `serverv2 rules test`: plays battles by chance and looks for anything that is wrong in them.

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

/// What the file with a battle that fails is called.
pub const FAILED: &str = "failed-battle.json";
/// Reasons of ends that are counted one by one.
const REASONS_MAX: usize = 100;
/// Reasons that are told.
const REASONS_TOLD: usize = 6;
/// Steps of a battle that are played again to see whether they come out the same.
const COMPARED: usize = 60;
/// One battle in this many is played again without views and from checkpoints.
const RESTORED_EVERY: u64 = 7;
/// Steps that are told before the one that fails.
const LAST: usize = 3;

/// Which battles are played.
#[derive(Clone, Debug)]
pub struct Test {
    /// So many, at least one; `None`: as many as can be played in [`Self::seconds`].
    pub battles: Option<u64>,
    /// For how long. It does not count if the number of battles is given.
    pub seconds: u64,
    /// The same seed plays the same battles.
    pub seed: Option<u64>,
    /// The pack's folder: a battle that fails is written there.
    pub folder: PathBuf,
    /// Whether the terminal shows colours.
    pub colours: bool,
}

/// What was found.
#[derive(Clone, Debug)]
pub struct Tested {
    /// Battles that were played to their end.
    pub battles: u64,
    /// Choices in them, with those that were not made in time.
    pub steps: u64,
    /// What is wrong, if anything is.
    pub wrong: Option<Wrong>,
    /// The shortest battle found in which it is wrong.
    pub record: Option<Record>,
    /// Where that was written to.
    pub file: Option<PathBuf>,
}

/// Counts what happens in good battles.
#[derive(Default)]
struct Tally {
    battles: u64,
    steps: u64,
    calls: u64,
    took: Duration,
    longest: Duration,
    /// Of player 0, of player 1, and draws.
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

/// Plays random battles. The first one that fails is shortened, written to a file and told.
pub fn test(pool: &Arc<Pool>, options: &Test, out: &mut dyn Write) -> io::Result<Tested> {
    let out = &mut IgnoreClosedPipe(out);
    let paint = Paint { colours: options.colours };
    // One that can be typed again.
    let seed = options.seed.unwrap_or_else(|| RandomState::new().hash_one(0) % 1_000_000);
    let bundle = pool.bundle();
    let wanted = options.battles.map(|battles| battles.max(1));
    let how_many = match wanted {
        Some(battles) => several(battles, "random battle"),
        None => format!("random battles for {} s", options.seconds),
    };
    let name = paint.bold(&format!("{} {}", bundle.id, bundle.version));
    writeln!(out, "{name} plays {how_many} {}\n", paint.dim(&format!("(seed {seed})")))?;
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
            "Something is wrong in battle {}. Looking for a short one that shows it …",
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

/// Plays one battle; `None`: nothing is wrong with it.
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
            // Time is up in the middle of it.
            return None;
        }
    }
    tally.end(&battle);
    // The first one, and then fewer and fewer: with large rules it takes seconds.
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

/// A battle that fails.
struct Found {
    failed: Failed,
    /// Whether it does so without the battles that were played before it.
    is_alone: bool,
}

/// A short battle that fails in the same way.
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
        // It must not owe anything to the battles that were tried before it.
        return sure(
            afresh(&short.record).filter(|short| short.wrong.way() == way).unwrap_or(alone),
        );
    }
    // Alone it does not fail: others have to do with it.
    match beside(&failed.record) {
        Some(unsteady) => Found { failed: without_steps(unsteady, beside), is_alone: true },
        None => Found { failed, is_alone: false },
    }
}

/// Tells what is wrong, and keeps the battle in a file.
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
            "\n  It happened after {} and not when this battle is played alone:",
            several(number, "other battle")
        )?;
        writeln!(
            story.out,
            "  what the rules keep outside the state is left over from one battle to the next."
        )?;
    }
    record.fault = Some(wrong.text(bundle));
    let length = record.steps.len() as u64;
    let which = if is_alone { "The shortest such battle found" } else { "This battle" };
    let last = if record.steps.len() > LAST { ". These are the last" } else { "" };
    match length {
        0 => writeln!(story.out, "\n  It is so from the start:\n")?,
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
            let why = format!("{} can't be written: {error}", file.display());
            writeln!(story.out, "  {}", paint.bad(&why))?;
        }
    }
    writeln!(
        story.out,
        "  The same test again:   {}",
        paint.bold(&format!("serverv2 rules test {folder} --seed {seed} --battles {}", number + 1))
    )?;
    let Tally { battles, steps, .. } = *tally;
    let file = written.is_ok().then_some(file);
    Ok(Tested { battles, steps, wrong: Some(wrong), record: Some(record), file })
}

/// Tells the last steps, and gives back what came of all.
fn last_steps(
    pool: &Arc<Pool>,
    record: &Record,
    wrong: &Wrong,
    story: &mut Story<'_>,
) -> io::Result<Option<Outcome>> {
    let length = record.steps.len();
    let first = length.saturating_sub(LAST);
    // What fails has no answer, and may take long.
    let fails = matches!(wrong, Wrong::Fault(_));
    let mut told = Vec::new();
    let outcome = (length > 0 || !fails).then(|| {
        Outcome::of(pool, record, length - usize::from(fails), &mut |number, answer| {
            if number == 0 && first == 0 || number > first {
                let mut text = Vec::new();
                // Memory takes whatever is written.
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

/// What there is to know when nothing is wrong.
fn summary(
    pool: &Arc<Pool>,
    tally: &Tally,
    matchups: &Matchups,
    paint: Paint,
    out: &mut dyn Write,
) -> io::Result<()> {
    let Tally { battles, steps, calls, took, longest, wins, reasons, hides, coverage } = tally;
    let all = format!(
        "Nothing is wrong in {} with {}",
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
            "{} steps a second; one takes {}, the slowest took {}",
            count(u64::try_from(speed).unwrap_or(u64::MAX)),
            ms(mean),
            ms(*longest)
        ),
    )?;
    let [first, second, draws] = wins.map(of_all);
    line(out, "winners", &format!("player 0 {first}, player 1 {second}, nobody {draws}"))?;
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
        line(out, "memory", &format!("{} MB at most", bytes / 1_000_000))?;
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
            "\n  The rules have no `hidden`, so nobody looked whether a player sees too much."
        )?;
    }
    Ok(())
}
