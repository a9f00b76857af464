//! `serverv2 rules check`: replays recorded battles with new rules and reports a verdict for each.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use unicode_width::UnicodeWidthStr as _;

use super::diff::changes;
use super::file::{BattleFile, RecordedMessage};
use super::output::IgnoreClosedPipe;
use super::play::{CheckedBattle, FailedBattle, StepError};
use super::printer::{describe_outcome, describe_step};
use super::problem::BattleProblem;
use super::replay::run_extra_checks;
use super::terminal::{
    Palette, WIDTH, abbreviate_value, escaped, padded, pluralise, truncate, wrapped,
};
use crate::pool::Pool;
use crate::record::Record;

/// Maximum width of a file name, in columns.
const NAME_WIDTH_MAX: usize = 40;
/// Verdict labels, followed by the width of the longest one.
const VERDICT_LABELS: [&str; 8] =
    ["same", "plays", "fixed", "other messages", "other end", "stops", "fails", "no battle"];
const VERDICT_WIDTH: usize = 14;

/// Options for [`check`].
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// A file, or a directory of `.json` files.
    pub against: PathBuf,
    /// Whether to use terminal colours.
    pub colours: bool,
}

/// Result of replaying a recorded battle.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The messages and the outcome are unchanged.
    Same,
    /// The battle plays to its end. The file has no recorded outcome to compare with.
    Plays,
    /// The battle failed when it was recorded, and now passes.
    Fixed,
    /// The outcome is the same, but players receive different messages.
    DifferentMessages {
        /// The first step that differs. 0 is the start.
        step: usize,
        /// Description of the difference.
        description: String,
    },
    /// The outcome is different.
    DifferentOutcome {
        /// The recorded outcome.
        before: String,
        /// The new outcome.
        now: String,
    },
    /// A recorded action is no longer legal.
    IllegalStep {
        /// The step of the action.
        step: usize,
        /// Description of the action.
        description: String,
    },
    /// The battle fails.
    Fails {
        /// The failing step. 0 is the start.
        step: usize,
        /// The problem that was found.
        problem: BattleProblem,
    },
    /// The file is not a recorded battle. Contains the reason.
    Unreadable(String),
}

impl Verdict {
    /// Returns the verdict's index in [`VERDICT_LABELS`].
    fn index(&self) -> usize {
        match self {
            Self::Same => 0,
            Self::Plays => 1,
            Self::Fixed => 2,
            Self::DifferentMessages { .. } => 3,
            Self::DifferentOutcome { .. } => 4,
            Self::IllegalStep { .. } => 5,
            Self::Fails { .. } => 6,
            Self::Unreadable(_) => 7,
        }
    }

    pub(super) fn details(&self, pool: &Pool) -> String {
        match self {
            Self::Same => String::new(),
            Self::Plays => "to its end; the file has no recorded outcome".into(),
            Self::Fixed => "failed when it was recorded, passes now".into(),
            Self::DifferentMessages { step, description } => format!("step {step}: {description}"),
            Self::DifferentOutcome { before, now } => format!("{before} → {now}"),
            Self::IllegalStep { step, description } => {
                format!("step {step} is not offered: {description}")
            }
            Self::Fails { step, problem } => {
                let location = pool.bundle().trace().frames(problem.stack()).into_iter().next();
                let location =
                    location.map_or_else(String::new, |it| format!(", {}:{}", it.file, it.line));
                let description =
                    problem.details().into_iter().next().unwrap_or_else(|| problem.title());
                format!("step {step}{location}: {description}")
            }
            Self::Unreadable(reason) => reason.clone(),
        }
    }
}

/// Number of battles in each group of verdicts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// [`Verdict::Same`], [`Verdict::Plays`] and [`Verdict::Fixed`].
    pub passing: u64,
    /// [`Verdict::DifferentMessages`], [`Verdict::DifferentOutcome`] and [`Verdict::IllegalStep`].
    pub different: u64,
    /// [`Verdict::Fails`].
    pub failing: u64,
    /// [`Verdict::Unreadable`].
    pub unreadable: u64,
}

/// Replays all the battles and prints each verdict as soon as it is known.
///
/// A battle exported from a server has no recorded outcome. If `before` holds the rules that it was played with, it is
/// first replayed with those to obtain one.
pub fn check(
    pool: &Arc<Pool>,
    before: Option<&Arc<Pool>>,
    options: &CheckOptions,
    out: &mut dyn Write,
) -> io::Result<CheckSummary> {
    let out = &mut IgnoreClosedPipe(out);
    let palette = Palette { colours: options.colours };
    let files = files(&options.against)?;
    let bundle = pool.bundle();
    let title = palette.bold(&format!("{} {}", bundle.id, bundle.version));
    writeln!(out, "{title}: replaying the battles in {}\n", pluralise(files.len() as u64, "file"))?;
    let name = |file: &Path| escaped(&file.file_name().unwrap_or_default().to_string_lossy());
    let widest =
        files.iter().map(|file| name(file).width()).max().unwrap_or_default().min(NAME_WIDTH_MAX);
    let (mut checked, mut verdicts) = (CheckSummary::default(), [0_u64; VERDICT_LABELS.len()]);
    for file in &files {
        let verdict = match BattleFile::read(file) {
            Ok(recorded) => judge(pool, &with_outcome(before, recorded), CheckedBattle::start),
            Err(reason) => Verdict::Unreadable(reason),
        };
        verdicts[verdict.index()] += 1;
        let label = format!("{:VERDICT_WIDTH$}", VERDICT_LABELS[verdict.index()]);
        let details = verdict.details(pool);
        let (label, count) = match verdict {
            Verdict::Same | Verdict::Plays | Verdict::Fixed => {
                (palette.success(&label), &mut checked.passing)
            }
            Verdict::Fails { .. } => (palette.error(&label), &mut checked.failing),
            Verdict::Unreadable(_) => (palette.error(&label), &mut checked.unreadable),
            _ => (palette.warning(&label), &mut checked.different),
        };
        *count += 1;
        let column = widest + VERDICT_WIDTH + 6;
        let details = wrapped(&details, WIDTH - column, 3).join(&format!("\n{:column$}", ""));
        let line =
            format!("  {}  {label}  {details}", padded(&truncate(&name(file), widest), widest));
        writeln!(out, "{}", line.trim_end())?;
        out.flush()?;
    }
    let verdicts = VERDICT_LABELS.iter().zip(verdicts).filter(|(_, count)| *count > 0);
    let verdicts: Vec<String> = verdicts.map(|(name, count)| format!("{count} {name}")).collect();
    writeln!(out, "\n{}", palette.bold(&verdicts.join(", ")))?;
    Ok(checked)
}

/// Fills in a missing outcome by replaying the battle, if `before` holds the rules that it was played with.
fn with_outcome(before: Option<&Arc<Pool>>, recorded: BattleFile) -> BattleFile {
    let has_same_digest = |pool: &&Arc<Pool>| pool.version().digest == recorded.record.rules.digest;
    match before.filter(has_same_digest) {
        Some(pool) if recorded.outcome.is_none() => {
            BattleFile::with_outcome(pool, recorded.record.clone()).unwrap_or(recorded)
        }
        _ => recorded,
    }
}

/// Returns the file itself, or the `.json` files in the directory, sorted by name.
pub(super) fn files(against: &Path) -> io::Result<Vec<PathBuf>> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", against.display()));
    if against.as_os_str() == "-" || !std::fs::metadata(against).map_err(named)?.is_dir() {
        return Ok(vec![against.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(against).map_err(named)? {
        let path = entry.map_err(named)?.path();
        let is_json = path.extension().is_some_and(|end| end.eq_ignore_ascii_case("json"));
        // macOS adds a `._` file for each one that it copies.
        let is_hidden = path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
        if is_json && !is_hidden && !path.is_dir() {
            files.push(path);
        }
    }
    if files.is_empty() {
        let message = format!("{} contains no .json files", against.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, message));
    }
    files.sort();
    Ok(files)
}

/// Replays a recorded battle with these rules and returns the verdict.
pub(super) fn judge(
    pool: &Arc<Pool>,
    recorded: &BattleFile,
    start: impl Fn(&Arc<Pool>, &Record) -> Result<CheckedBattle, Box<FailedBattle>>,
) -> Verdict {
    let BattleFile { record, outcome } = recorded;
    let fails = |step, problem| Verdict::Fails { step, problem };
    let mut battle = match start(pool, record) {
        Ok(battle) => battle,
        Err(failed) => return fails(0, failed.problem),
    };
    let recorded_messages = |step: usize| outcome.as_ref()?.messages.get(step);
    let differs = |step: usize, battle: &CheckedBattle| {
        let description = message_difference(
            recorded_messages(step)?,
            &RecordedMessage::all(battle.local().last()),
        )?;
        Some(Verdict::DifferentMessages { step, description })
    };
    let mut different = differs(0, &battle);

    let before = || match outcome {
        Some(outcome) => describe_outcome(outcome.end.as_ref(), record.remaining(usize::MAX)),
        None => "unfinished".into(),
    };
    for (index, step) in record.steps.iter().enumerate() {
        match battle.apply(step.clone()) {
            Ok(()) => {}
            Err(StepError::FailedBattle(failed)) => return fails(index + 1, failed.problem),
            Err(StepError::NotOffered) if battle.is_over() => {
                let now =
                    format!("{}, at step {index}", describe_outcome(battle.local().end(), None));
                return Verdict::DifferentOutcome { before: before(), now };
            }
            Err(StepError::NotOffered) => {
                return Verdict::IllegalStep {
                    step: index + 1,
                    description: describe_step(step, WIDTH),
                };
            }
        }
        different = different.or_else(|| differs(index + 1, &battle));
    }
    if record.error.is_some() {
        return run_extra_checks(pool, record)
            .map_or(Verdict::Fixed, |failed| fails(failed.record.steps.len(), failed.problem));
    }
    let Some(outcome) = outcome else { return Verdict::Plays };
    let end = battle.local().end();
    if end != outcome.end.as_ref() {
        return Verdict::DifferentOutcome {
            before: before(),
            now: describe_outcome(end, battle.remaining()),
        };
    }
    different.unwrap_or(Verdict::Same)
}

/// Describes the first difference between the recorded and the new messages.
fn message_difference(before: &[RecordedMessage], now: &[RecordedMessage]) -> Option<String> {
    let index =
        (0..before.len().max(now.len())).find(|index| before.get(*index) != now.get(*index))?;
    let shown = |message: &RecordedMessage| {
        format!("{} {}", escaped(&message.kind), abbreviate_value(&message.data, WIDTH))
    };
    Some(match (before.get(index), now.get(index)) {
        (Some(before), Some(now)) if before.kind != now.kind => {
            format!("{} → {}", escaped(&before.kind), shown(now))
        }
        (Some(before), Some(now)) => {
            let named = |message: &RecordedMessage| json!({ message.kind.as_str(): message.data });
            match changes(&named(before), &named(now)).first() {
                Some(change) => change.render(WIDTH),
                None => format!("{} has a different recipient", escaped(&now.kind)),
            }
        }
        (Some(before), None) => format!("− {}", shown(before)),
        (None, now) => format!("+ {}", now.map(shown).unwrap_or_default()),
    })
}
