//! Decides whether a new pack may go live. It plays the first battles of `rules test`, for a few seconds at most.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::isolation::global_state_lines;
use super::jobs::Jobs;
use super::look::LookSource;
use super::matchups::Matchups;
use super::play::{FailedBattle, Strictness};
use super::problem::BattleProblem;
use super::recorded::{recorded_files, replay};
use super::stats::TestStats;
use super::terminal::shell_quote;
use crate::call::RulesError;
use crate::pool::Pool;
use crate::record::StepAction;

/// Every trial of a pack plays the same battles.
const SEED: u64 = 0;
/// No battle starts after the first of these limits.
const BATTLES_MAX: u64 = 32;
const STEPS_MAX: u64 = 1_000;
const PLAY_TIME_MAX: Duration = Duration::from_secs(2);
/// Number of steps for which that time is extended, so that a busy host decides as an idle one does.
const STEPS_MIN: usize = 40;
/// Number of steps after which a battle is played no further.
const BATTLE_STEPS_MAX: usize = 200;
/// Time after which the replays stop too.
const TIME_MAX: Duration = Duration::from_secs(8);
/// Maximum number of warnings.
const WARNINGS_MAX: usize = 5;

/// Why a new pack may not go live.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// The problem, with its place in the source.
    pub text: String,
    /// Whether a cluster would leave the battles in which it happens unrated.
    pub is_unrated: bool,
}

/// Tests a pack's rules, and what its directory adds, if it has one. Fails with the first problem that shows a leak or a
/// silent wrong result, or if no battle starts. Returns the other problems as warnings.
pub fn trial(pool: &Arc<Pool>, dir: Option<&Path>) -> Result<Vec<String>, Refusal> {
    if dir.is_some() {
        super::vendor::check_adapter(&pool.bundle().source)
            .map_err(|text| Refusal { text: text.into(), is_unrated: false })?;
    }
    let mut findings = Findings { pool, dir, signatures: Vec::new(), warnings: Vec::new() };
    if !pool.info().warnings.is_empty() {
        findings.add(&BattleProblem::ApiMisuse(pool.info().warnings.join("\n")), None)?;
    }
    if let Some((error, _)) = dir.and_then(|dir| LookSource::read(pool.bundle(), dir)?.load_error())
    {
        findings.warnings.push(format!("The look does not load: {error}"));
    }
    match Matchups::checked(pool, SEED) {
        Ok(matchups) => play(&matchups, &mut findings)?,
        Err(problem) => {
            findings.add(&problem, None)?;
            play(&Matchups::unchecked(pool), &mut findings)?;
        }
    }
    Ok(findings.warnings)
}

/// Plays random battles, and then the recorded ones.
fn play(matchups: &Matchups, findings: &mut Findings<'_>) -> Result<(), Refusal> {
    let (pool, started) = (findings.pool, Instant::now());
    let (stats, misuse, positions) = Default::default();
    let jobs = Jobs {
        matchups,
        seed: SEED,
        is_done: &|number| number >= BATTLES_MAX,
        is_cut: &|steps| {
            steps >= BATTLE_STEPS_MAX || steps >= STEPS_MIN && started.elapsed() >= PLAY_TIME_MAX
        },
        strictness: Strictness::Trial,
        stats,
        misuse,
        other_engine: None,
        positions,
    };
    let (mut starts, mut failed_starts) = (0, Vec::new());
    // The battles use this one up.
    let own = match pool.fresh_copy() {
        Ok(own) => own,
        Err(error) => return Err(Refusal { text: error.to_string(), is_unrated: false }),
    };
    let refusal = jobs.run(&[own], |number, failed| {
        let is_running = jobs.positions.lock().contains_key(&number);
        starts = starts.max(number + u64::from(number < BATTLES_MAX));
        let mut is_hung = false;
        if let Some(failed) = failed {
            if let Err(refusal) = findings.add(&failed.problem, Some((number, &failed))) {
                return ControlFlow::Break(Some(refusal));
            }
            match &failed.problem {
                BattleProblem::RulesFailed(RulesError::Thrown { .. })
                    if failed.record.steps.is_empty() =>
                {
                    failed_starts.push(failed);
                }
                BattleProblem::RulesFailed(RulesError::TimedOut(_)) => is_hung = true,
                _ => {}
            }
        }
        let steps = jobs.stats.lock().steps;
        let is_enough =
            steps >= STEPS_MAX || steps >= STEPS_MIN as u64 && started.elapsed() >= PLAY_TIME_MAX;
        match is_hung || is_enough && !is_running || started.elapsed() >= TIME_MAX {
            true => ControlFlow::Break(None),
            false => ControlFlow::Continue(()),
        }
    });
    refusal.flatten().map_or(Ok(()), Err)?;
    // Rules that need a team and have no sample cannot start here.
    let has_teams = pool.info().teamless || pool.info().teams.iter().any(|it| !it.is_null());
    if let Some(failed) = failed_starts.first()
        && has_teams
        && failed_starts.len() as u64 == starts
    {
        return Err(Refusal {
            text: findings.describe(&failed.problem, Some((0, failed))),
            is_unrated: true,
        });
    }
    if let Some(misuse) = jobs.misuse.into_inner() {
        findings.add(&misuse, None)?;
    }
    let TestStats { mut coverage, uses_globals, .. } = jobs.stats.into_inner();
    if uses_globals {
        let places = global_state_lines(pool.bundle())
            .into_iter()
            .map(|(place, _)| format!("\n  see {place}"));
        let title =
            "A move depends on a variable outside the state, so a battle can get the same id twice";
        findings.warnings.push(std::iter::once(title.to_owned()).chain(places).collect());
    }
    let files = findings.dir.and_then(|dir| recorded_files(dir).ok()).unwrap_or_default();
    for path in files.iter().take_while(|_| started.elapsed() < TIME_MAX) {
        if let Err(problem) = replay(pool, None, path, Strictness::Trial, &mut coverage) {
            findings.add(&problem, None)?;
        }
    }
    if !coverage.has_moved && findings.warnings.is_empty() && pool.bundle().boardgame.is_none() {
        findings.add(&BattleProblem::Untested { has_moved: false }, None)?;
    }
    Ok(())
}

/// The problems of one trial.
struct Findings<'a> {
    pool: &'a Arc<Pool>,
    dir: Option<&'a Path>,
    signatures: Vec<String>,
    warnings: Vec<String>,
}

/// A random battle that has failed, and its number.
type Origin<'a> = Option<(u64, &'a FailedBattle)>;

impl Findings<'_> {
    /// Fails if the pack is refused for this problem. Otherwise keeps a warning, unless there is a similar one.
    fn add(&mut self, problem: &BattleProblem, origin: Origin<'_>) -> Result<(), Refusal> {
        if problem.is_refused() {
            return Err(Refusal {
                text: self.describe(problem, origin),
                is_unrated: problem.is_unrated(),
            });
        }
        if self.warnings.len() < WARNINGS_MAX && !self.signatures.contains(&problem.signature()) {
            self.signatures.push(problem.signature());
            self.warnings.push(self.describe(problem, origin));
        }
        Ok(())
    }

    /// Returns a problem with its place in the source, and the command that shows more.
    fn describe(&self, problem: &BattleProblem, origin: Origin<'_>) -> String {
        let bundle = self.pool.bundle();
        let mut lines = vec![problem.title()];
        lines.extend(problem.details());
        let trace = bundle.trace();
        let called = origin.map(|(_, it)| match it.record.steps.last().map(|step| &step.action) {
            None => "start",
            Some(StepAction::Choose(_)) => "choose",
            Some(StepAction::Timeout(_)) => "timeout",
            Some(StepAction::Leave(_)) => "leave",
        });
        let place = problem
            .position(&trace)
            .or_else(|| trace.definition(called?).or_else(|| trace.definition("choose")));
        lines
            .push(format!("at {}", place.map_or_else(|| bundle.file.clone(), |it| it.to_string())));
        if matches!(problem, BattleProblem::NotIsolated { .. }) {
            let suspects = global_state_lines(bundle).into_iter();
            lines.extend(
                suspects.map(|(place, _)| format!("{place} may keep data outside the state")),
            );
        }
        let flags = origin.map_or_else(String::new, |(number, _)| {
            format!(" --seed {SEED} --battles {} --keep-going", number + 1)
        });
        let dir =
            self.dir.map_or_else(|| "DIR".to_owned(), |it| shell_quote(&it.to_string_lossy()));
        lines.push(format!("For more, run `serverv2 rules test {dir}{flags}`"));
        lines.join("\n  ")
    }
}
