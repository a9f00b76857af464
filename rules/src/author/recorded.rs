//! The battles that an author keeps as tests. The workbench saves them, and `rules test` replays them.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::check::{Verdict, files, judge};
use super::coverage::Coverage;
use super::engines::compare_engines;
use super::file::BattleFile;
use super::play::{CheckedBattle, Strictness};
use super::printer::BattlePrinter;
use super::problem::BattleProblem;
use super::terminal::{escaped, pluralise};
use crate::pool::Pool;

/// Their directory in a pack.
const DIR: &str = "recorded-battles";
/// Maximum number of files that [`save_recorded`] creates in a pack.
const FILES_MAX: usize = 1_000;

/// Writes a battle to a new file of this pack. Returns its path within the pack.
pub fn save_recorded(pack: &Path, battle: &BattleFile) -> io::Result<String> {
    let text = battle.text()?;
    fs::create_dir_all(pack.join(DIR))?;
    for name in (1..=FILES_MAX).map(|number| format!("{DIR}/battle-{number}.json")) {
        match File::create_new(pack.join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            file => return file?.write_all(text.as_bytes()).map(|()| name),
        }
    }
    Err(io::Error::other(format!("{DIR} has {FILES_MAX} battles: delete some")))
}

/// Returns the files of a pack's recorded battles.
pub(super) fn recorded_files(pack: &Path) -> io::Result<Vec<PathBuf>> {
    match files(&pack.join(DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        paths => paths,
    }
}

/// Replays a pack's recorded battles, each in a new interpreter, and in the other engine if there is one. Prints and
/// returns the first problem.
pub(super) fn replay_recorded(
    pool: &Arc<Pool>,
    other_engine: Option<&Pool>,
    pack: &Path,
    coverage: &mut Coverage,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<Option<BattleProblem>> {
    let paths = recorded_files(pack)?;
    if paths.is_empty() {
        return Ok(None);
    }
    for path in &paths {
        if let Err(problem) = replay(pool, other_engine, path, Strictness::Strict, coverage) {
            let place = format!(": {}", escaped(&path.to_string_lossy()));
            printer.problem(&problem, &place, pool.bundle())?;
            return Ok(Some(problem));
        }
    }
    let replayed = pluralise(paths.len() as u64, "recorded battle");
    writeln!(printer.out, "{} Replayed {replayed}", printer.palette.success("✓"))?;
    Ok(None)
}

/// Replays one of them.
pub(super) fn replay(
    pool: &Arc<Pool>,
    other_engine: Option<&Pool>,
    path: &Path,
    strictness: Strictness,
    coverage: &mut Coverage,
) -> Result<(), BattleProblem> {
    let battle = BattleFile::read(path).map_err(BattleProblem::Changed)?;
    let fresh = pool.fresh_copy().map_err(BattleProblem::RulesFailed)?;
    match judge(&fresh, &battle, |pool, record| CheckedBattle::open(pool, record, strictness)) {
        Verdict::Fails { problem, .. } => return Err(problem),
        verdict @ (Verdict::IllegalStep { .. } | Verdict::DifferentOutcome { .. }) => {
            return Err(BattleProblem::Changed(verdict.details(pool)));
        }
        // New messages leave the game as it was.
        _ => {}
    }
    if let Some(failed) =
        other_engine.and_then(|other| compare_engines([pool, other], &battle.record, |_| {}))
    {
        return Err(failed.problem);
    }
    coverage
        .add_moves(&battle.record.steps, battle.outcome.as_ref().and_then(|it| it.end.as_ref()));
    Ok(())
}
