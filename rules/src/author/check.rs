//! `serverv2 rules check`: replays recorded battles with new rules and reports a verdict for each.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use unicode_width::UnicodeWidthStr as _;

use super::difference::changes;
use super::file::{Heard, Recorded};
use super::output::IgnoreClosedPipe;
use super::play::{Halt, Watched};
use super::replay::beside_others;
use super::screen::{Paint, WIDTH, cut, padded, plain, several, short_value, wrapped};
use super::story::{action, ended};
use super::wrong::Wrong;
use crate::pool::Pool;
use crate::record::{Deed, Played};

/// Maximum width of a file name, in columns.
const NAME_MAX: usize = 40;
/// Verdict labels, followed by the width of the longest one.
const NAMES: [&str; 8] =
    ["same", "plays", "fixed", "other messages", "other end", "stops", "fails", "no battle"];
const VERDICT: usize = 14;

/// Options for [`check`].
#[derive(Clone, Debug)]
pub struct Check {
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
    Mended,
    /// The outcome is the same, but players receive different messages.
    OtherMessages {
        /// The first step that differs. 0 is the start.
        step: usize,
        /// Description of the difference.
        what: String,
    },
    /// The outcome is different.
    OtherEnd {
        /// The recorded outcome.
        before: String,
        /// The new outcome.
        now: String,
    },
    /// A recorded action is no longer legal.
    Stops {
        /// The step of the action.
        step: usize,
        /// Description of the action.
        what: String,
    },
    /// The battle fails.
    Fails {
        /// The failing step. 0 is the start.
        step: usize,
        /// The problem that was found.
        wrong: Wrong,
    },
    /// The file is not a recorded battle. Contains the reason.
    Unreadable(String),
}

impl Verdict {
    /// Returns the verdict's index in [`NAMES`].
    fn place(&self) -> usize {
        match self {
            Self::Same => 0,
            Self::Plays => 1,
            Self::Mended => 2,
            Self::OtherMessages { .. } => 3,
            Self::OtherEnd { .. } => 4,
            Self::Stops { .. } => 5,
            Self::Fails { .. } => 6,
            Self::Unreadable(_) => 7,
        }
    }

    fn more(&self, pool: &Pool) -> String {
        match self {
            Self::Same => String::new(),
            Self::Plays => "to its end; the file has no recorded outcome".into(),
            Self::Mended => "failed when it was recorded, passes now".into(),
            Self::OtherMessages { step, what } => format!("step {step}: {what}"),
            Self::OtherEnd { before, now } => format!("{before} → {now}"),
            Self::Stops { step, what } => format!("step {step} is not offered: {what}"),
            Self::Fails { step, wrong } => {
                let place = pool.bundle().trace().places(wrong.stack()).into_iter().next();
                let place =
                    place.map_or_else(String::new, |it| format!(", {}:{}", it.file, it.line));
                let what = wrong.details().into_iter().next().unwrap_or_else(|| wrong.title());
                format!("step {step}{place}: {what}")
            }
            Self::Unreadable(reason) => reason.clone(),
        }
    }
}

/// Number of battles in each group of verdicts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// [`Verdict::Same`], [`Verdict::Plays`] and [`Verdict::Mended`].
    pub fine: u64,
    /// [`Verdict::OtherMessages`], [`Verdict::OtherEnd`] and [`Verdict::Stops`].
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
    options: &Check,
    out: &mut dyn Write,
) -> io::Result<Checked> {
    let out = &mut IgnoreClosedPipe(out);
    let paint = Paint { colours: options.colours };
    let files = files(&options.against)?;
    let bundle = pool.bundle();
    let title = paint.bold(&format!("{} {}", bundle.id, bundle.version));
    writeln!(out, "{title}: replaying the battles in {}\n", several(files.len() as u64, "file"))?;
    let name = |file: &Path| plain(&file.file_name().unwrap_or_default().to_string_lossy());
    let widest =
        files.iter().map(|file| name(file).width()).max().unwrap_or_default().min(NAME_MAX);
    let (mut checked, mut verdicts) = (Checked::default(), [0_u64; NAMES.len()]);
    for file in &files {
        let verdict = match Recorded::read(file) {
            Ok(recorded) => judge(pool, &known(before, recorded)),
            Err(reason) => Verdict::Unreadable(reason),
        };
        verdicts[verdict.place()] += 1;
        let said = format!("{:VERDICT$}", NAMES[verdict.place()]);
        let more = verdict.more(pool);
        let (said, count) = match verdict {
            Verdict::Same | Verdict::Plays | Verdict::Mended => {
                (paint.good(&said), &mut checked.fine)
            }
            Verdict::Fails { .. } => (paint.bad(&said), &mut checked.failing),
            Verdict::Unreadable(_) => (paint.bad(&said), &mut checked.unreadable),
            _ => (paint.odd(&said), &mut checked.different),
        };
        *count += 1;
        let column = widest + VERDICT + 6;
        let more = wrapped(&more, WIDTH - column, 3).join(&format!("\n{:column$}", ""));
        let line = format!("  {}  {said}  {more}", padded(&cut(&name(file), widest), widest));
        writeln!(out, "{}", line.trim_end())?;
        out.flush()?;
    }
    let verdicts = NAMES.iter().zip(verdicts).filter(|(_, count)| *count > 0);
    let verdicts: Vec<String> = verdicts.map(|(name, count)| format!("{count} {name}")).collect();
    writeln!(out, "\n{}", paint.bold(&verdicts.join(", ")))?;
    Ok(checked)
}

/// Fills in a missing outcome by replaying the battle, if `before` holds the rules that it was played with.
fn known(before: Option<&Arc<Pool>>, recorded: Recorded) -> Recorded {
    let are_its_own =
        |pool: &&Arc<Pool>| Played::from(&**pool.bundle()).digest == recorded.record.rules.digest;
    match before.filter(are_its_own) {
        Some(pool) if recorded.outcome.is_none() => {
            Recorded::played(pool, recorded.record.clone()).unwrap_or(recorded)
        }
        _ => recorded,
    }
}

/// Returns the file itself, or the `.json` files in the directory, sorted by name.
fn files(against: &Path) -> io::Result<Vec<PathBuf>> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", against.display()));
    if !std::fs::metadata(against).map_err(named)?.is_dir() {
        return Ok(vec![against.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(against).map_err(named)? {
        let path = entry.map_err(named)?.path();
        let is_json = path.extension().is_some_and(|end| end.eq_ignore_ascii_case("json"));
        if is_json && !path.is_dir() {
            files.push(path);
        }
    }
    if files.is_empty() {
        let nothing = format!("{} contains no .json files", against.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, nothing));
    }
    files.sort();
    Ok(files)
}

/// Replays a recorded battle with these rules and returns the verdict.
pub(super) fn judge(pool: &Arc<Pool>, recorded: &Recorded) -> Verdict {
    let Recorded { record, outcome } = recorded;
    let fails = |step, wrong| Verdict::Fails { step, wrong };
    let mut battle = match Watched::begin(pool, record) {
        Ok(battle) => battle,
        Err(failed) => return fails(0, failed.wrong),
    };
    let known = |step: usize| outcome.as_ref()?.messages.get(step);
    let differs = |step: usize, battle: &Watched| {
        let what = other_messages(known(step)?, &Heard::all(battle.table().last()))?;
        Some(Verdict::OtherMessages { step, what })
    };
    let mut different = differs(0, &battle);
    let leaver = record.steps.last().filter(|step| matches!(step.deed, Deed::Leave(_)));
    let before = || match outcome {
        Some(outcome) => ended(outcome.end.as_ref(), leaver.map(|step| step.seat)),
        None => "unfinished".into(),
    };
    for (place, step) in record.steps.iter().enumerate() {
        match battle.take(step.clone()) {
            Ok(()) => {}
            Err(Halt::Failed(failed)) => return fails(place + 1, failed.wrong),
            Err(Halt::NotOffered) if battle.is_over() => {
                let now = format!("{}, at step {place}", ended(battle.table().end(), None));
                return Verdict::OtherEnd { before: before(), now };
            }
            Err(Halt::NotOffered) => {
                return Verdict::Stops { step: place + 1, what: action(step, WIDTH) };
            }
        }
        different = different.or_else(|| differs(place + 1, &battle));
    }
    if record.fault.is_some() {
        return beside_others(pool, record)
            .map_or(Verdict::Mended, |failed| fails(failed.record.steps.len(), failed.wrong));
    }
    let Some(outcome) = outcome else { return Verdict::Plays };
    let end = battle.table().end();
    if end != outcome.end.as_ref() {
        return Verdict::OtherEnd { before: before(), now: ended(end, battle.left()) };
    }
    different.unwrap_or(Verdict::Same)
}

/// Describes the first difference between the recorded and the new messages.
fn other_messages(before: &[Heard], now: &[Heard]) -> Option<String> {
    let place =
        (0..before.len().max(now.len())).find(|place| before.get(*place) != now.get(*place))?;
    let shown =
        |heard: &Heard| format!("{} {}", plain(&heard.kind), short_value(&heard.data, WIDTH));
    Some(match (before.get(place), now.get(place)) {
        (Some(before), Some(now)) if before.kind != now.kind => {
            format!("{} → {}", plain(&before.kind), shown(now))
        }
        (Some(before), Some(now)) => {
            let named = |heard: &Heard| json!({ heard.kind.as_str(): heard.data });
            match changes(&named(before), &named(now)).first() {
                Some(change) => change.shown(WIDTH),
                None => format!("{} has a different recipient", plain(&now.kind)),
            }
        }
        (Some(before), None) => format!("− {}", shown(before)),
        (None, now) => format!("+ {}", now.map(shown).unwrap_or_default()),
    })
}
