//! `serverv2 rules check`: plays recorded battles by new rules, and says for each what becomes of it.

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

/// Columns of a file's name.
const NAME_MAX: usize = 40;
/// What verdicts are called, and columns of the longest one.
const NAMES: [&str; 8] =
    ["same", "plays", "mended", "other messages", "other end", "stops", "fails", "no battle"];
const VERDICT: usize = 14;

/// Which battles are played again.
#[derive(Clone, Debug)]
pub struct Check {
    /// One file, or a folder with files whose names end in `.json`.
    pub against: PathBuf,
    /// Whether the terminal shows colours.
    pub colours: bool,
}

/// What becomes of a recorded battle.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The same messages and the same end.
    Same,
    /// It comes to its end. The file does not say what came of it before.
    Plays,
    /// Something was wrong with it, and is not any more.
    Mended,
    /// The same end, but players are told something else.
    OtherMessages {
        /// At which step first; 0 is the start.
        step: usize,
        /// What.
        what: String,
    },
    /// Another end.
    OtherEnd {
        /// How it ended.
        before: String,
        /// How it ends now.
        now: String,
    },
    /// What was done then can't be done any more.
    Stops {
        /// At which step.
        step: usize,
        /// What was done.
        what: String,
    },
    /// Something is wrong with it.
    Fails {
        /// At which step; 0 is the start.
        step: usize,
        /// What.
        wrong: Wrong,
    },
    /// The file is no recorded battle, for this reason.
    Unreadable(String),
}

impl Verdict {
    /// Its place in [`NAMES`].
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
            Self::Plays => "to its end; the file does not say how it ended before".into(),
            Self::Mended => "it failed when it was recorded, and does not now".into(),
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

/// How many battles had which verdict.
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

/// Plays all battles there, and tells each verdict as soon as it is known.
///
/// A battle that comes from a server does not say what came of it. `before` are the rules by which it was played, if they
/// are at hand: then it is played by them first.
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
    writeln!(out, "{title} plays the battles of {} again\n", several(files.len() as u64, "file"))?;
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

/// The battle with what came of it, if these rules know.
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

/// The file itself, or those in the folder, by name.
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
        let nothing = format!("{} has no files that end in .json", against.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, nothing));
    }
    files.sort();
    Ok(files)
}

/// What becomes of a recorded battle by these rules.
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
        None => "it went on".into(),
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

/// The first difference between what was told and what is told.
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
                None => format!("{} is for somebody else", plain(&now.kind)),
            }
        }
        (Some(before), None) => format!("− {}", shown(before)),
        (None, now) => format!("+ {}", now.map(shown).unwrap_or_default()),
    })
}
