//! The battle behind the workbench page, on which authors try their rules. It shows all seats and every earlier step,
//! and can switch rules in mid-battle.
//!
//! When the rules change, the battle is replayed with the new ones, up to the first step that they do not allow. The
//! remaining steps are kept for the next version of the rules, until the author plays a new step.
//!
//! Every step gets the checks of `rules test`. A problem that they find is shown, but does not stop the battle.
//!
//! The caller supplies the time: `at` is the time that the rules see, in milliseconds since the Unix epoch.

mod battle;
mod error;
mod problems;
mod rng;
mod scene;
mod setup;
mod view_cache;

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use battle::WorkbenchBattle;
pub use error::{SceneError, SourceLine};
use problems::Problems;
use rng::WorkbenchRng;
pub use scene::{
    LoadedPack, ReplayStats, Scene, SceneMessage, SceneStep, SeatView, StepKind, StepViews,
    StoppedStep,
};
use setup::BattleSetup;

use crate::author::{BattleFile, check_starts};
use crate::bundle::{Bundle, SeatCounts};
use crate::call::RulesError;
use crate::interpreter::Limits;
use crate::ordered_json::OrderedJson;
use crate::pool::Pool;
use crate::record::RulesVersion;
use crate::runner::Launch;

/// CPU time limit for loading rules. It is short because the author is waiting.
const LOAD_TIME_LIMIT: Duration = Duration::from_secs(10);

/// The server's handling of the parts of a pack that this crate cannot read.
#[derive(Clone, Copy)]
pub struct PackHooks {
    /// Reads a bundle's rule sets for [`Pool::with_rule_sets`]. The first one is played.
    pub rule_sets: fn(&Bundle) -> Vec<OrderedJson>,
    /// Fails if a server would refuse rules that have loaded.
    pub check: fn(&Arc<Pool>) -> Result<(), RulesError>,
}

/// The state of the workbench page.
pub struct Workbench {
    launch: Launch,
    limits: Limits,
    hooks: PackHooks,
    rng: WorkbenchRng,
    revision: u64,
    /// The battle, played with the last rules that loaded successfully.
    battle: Option<WorkbenchBattle>,
    /// Time taken to load those rules, in milliseconds.
    loaded: u64,
    /// The problems of those rules in other battles.
    start_problems: Problems,
    /// The error, if the newest rules failed to load.
    load_error: Option<SceneError>,
    replayed: Option<ReplayStats>,
}

/// Error returned when a workbench action is rejected. Holds a human-readable sentence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct WorkbenchError(String);

impl Workbench {
    /// Starts a battle with these rules. If `bundle` is a read error, the battle starts at the first successful reload.
    pub fn new(
        launch: Launch,
        bundle: Result<Arc<Bundle>, Box<SceneError>>,
        limits: Limits,
        at: u64,
    ) -> Self {
        let hooks = PackHooks { rule_sets: |_| Vec::new(), check: |_| Ok(()) };
        Self::with_hooks(launch, bundle, limits, at, hooks)
    }

    /// Like [`Self::new`], for a pack that may have rule sets.
    pub fn with_hooks(
        launch: Launch,
        bundle: Result<Arc<Bundle>, Box<SceneError>>,
        limits: Limits,
        at: u64,
        hooks: PackHooks,
    ) -> Self {
        let limits = Limits { load: limits.load.min(LOAD_TIME_LIMIT), ..limits };
        let (rng, revision, loaded) = (WorkbenchRng::default(), 0, 0);
        let (battle, load_error, replayed) = (None, None, None);
        let mut bench = Self {
            launch,
            limits,
            hooks,
            start_problems: Problems::default(),
            rng,
            revision,
            battle,
            loaded,
            load_error,
            replayed,
        };
        bench.reload(bundle, at);
        bench
    }

    /// Returns the revision number, which increases with every change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the current state, for the page.
    pub fn scene(&self) -> Scene {
        let Self { revision, replayed, .. } = *self;
        let error = self.load_error.clone();
        let Some(battle) = &self.battle else {
            return Scene { number: revision, error, replayed, ..Scene::default() };
        };
        let RulesVersion { id, version, digest, .. } = battle.pool.version();
        Scene {
            number: revision,
            pack: Some(LoadedPack { id, version, digest, loaded: self.loaded }),
            players: battle.setup.players.clone(),
            seat_counts: Some(BattleSetup::seat_counts(&battle.pool)),
            teams: battle.pool.info().teams.clone(),
            seed: battle.setup.seed.iter().map(|byte| format!("{byte:02x}")).collect(),
            steps: battle.steps().to_vec(),
            views: battle.views(),
            error: error.or_else(|| battle.error.clone()),
            problems: self.problems(battle).cloned().collect(),
            stopped: battle.stopped.clone(),
            replayed,
        }
    }

    /// Lists the problems, without one that is the battle's error again.
    fn problems<'a>(&'a self, battle: &'a WorkbenchBattle) -> impl Iterator<Item = &'a SceneError> {
        battle.problems.with(&self.start_problems).filter(|problem| {
            let is_same = |it: &SceneError| {
                (&it.message, &it.location) == (&problem.message, &problem.location)
            };
            !battle.error.as_ref().is_some_and(is_same)
        })
    }

    /// Replays the battle with new rules. If they cannot be read or loaded, the battle is unchanged.
    pub fn reload(&mut self, bundle: Result<Arc<Bundle>, Box<SceneError>>, at: u64) -> Scene {
        let is_unchanged =
            |bundle| self.battle.as_ref().is_some_and(|battle| battle.is_healthy_with(bundle));
        if bundle.as_ref().is_ok_and(is_unchanged) {
            // Some editors rewrite a file even if it has not changed.
            return if self.load_error.take().is_some() {
                self.changed(None)
            } else {
                self.scene()
            };
        }
        let bundle = match bundle {
            Ok(bundle) => bundle,
            Err(error) => return self.fail_load(*error),
        };
        let started = Instant::now();
        let (launch, rule_sets) = (self.launch.clone(), (self.hooks.rule_sets)(&bundle));
        let pool = Pool::with_rule_sets(launch, bundle.clone(), self.limits, rule_sets);
        let pool = match pool.and_then(|pool| (self.hooks.check)(&pool).map(|()| pool)) {
            Ok(pool) => pool,
            Err(error) => {
                return self.fail_load(SceneError::from_rules_error(error, &bundle, None));
            }
        };
        self.load_error = None;
        self.loaded = ms_since(started);
        self.start_problems = Problems::default();
        self.start_problems.add(check_starts(&pool), &bundle);
        let Some(previous) = self.battle.take() else {
            let setup = BattleSetup::new(
                &pool,
                self.rng.at(at).seed(),
                &BattleSetup::first_teams(&pool),
                at,
            );
            self.battle = Some(WorkbenchBattle::start(pool, setup));
            return self.changed(None);
        };
        let started = Instant::now();
        let battle = previous.with_rules(pool);
        let replayed = ReplayStats { steps: battle.steps().len(), ms: ms_since(started) };
        self.battle = Some(battle);
        self.changed(Some(replayed))
    }

    /// Starts a new battle. `seed` is 32 hexadecimal digits, and defaults to a new seed. `teams` are indexes into the
    /// rules' teams, one for each seat, and default to those of the previous battle.
    pub fn new_battle(
        &mut self,
        seed: Option<&str>,
        teams: Option<&[usize]>,
        at: u64,
    ) -> Result<Scene, WorkbenchError> {
        let seed = match seed {
            Some(digits) => parse_seed(digits).ok_or("A seed must be 32 hexadecimal digits.")?,
            None => self.rng.at(at).seed(),
        };
        self.act(|battle, _| {
            let team_count = battle.pool.info().teams.len();
            if let Some(unknown) = teams.into_iter().flatten().find(|team| **team >= team_count) {
                return Err(format!("There is no team {unknown}: the rules define {team_count}."));
            }
            let SeatCounts { min, max } = BattleSetup::seat_counts(&battle.pool);
            if teams.is_some_and(|teams| !(min..=max).contains(&teams.len())) {
                return Err(format!("The number of players must be from {min} to {max}."));
            }
            let setup =
                BattleSetup::new(&battle.pool, seed, teams.unwrap_or(&battle.setup.teams), at);
            *battle = WorkbenchBattle::start(battle.pool.clone(), setup);
            Ok(())
        })
    }

    /// Plays one of a player's choices.
    pub fn choose(&mut self, seat: usize, choice: &Json, at: u64) -> Result<Scene, WorkbenchError> {
        self.act(|battle, _| battle.play_move(seat, Some(choice.clone()), at))
    }

    /// Plays a timeout for a player.
    pub fn timeout(&mut self, seat: usize, at: u64) -> Result<Scene, WorkbenchError> {
        self.act(|battle, _| battle.play_move(seat, None, at))
    }

    /// Plays up to `steps` random choices. May play fewer, to keep the page responsive. Call it again to continue.
    pub fn random(&mut self, steps: usize, at: u64) -> Result<Scene, WorkbenchError> {
        self.act(|battle, rng| battle.random(steps, at, rng.at(at)))
    }

    /// Undoes this step and all later ones.
    pub fn undo(&mut self, step: usize) -> Result<Scene, WorkbenchError> {
        self.act(|battle, _| battle.undo(step))
    }

    /// Returns the battle as a file, unless `rules test` would fail. Its outcome comes from a new interpreter, as it does
    /// there.
    pub fn recording(&mut self) -> Result<BattleFile, WorkbenchError> {
        self.battle.as_mut().ok_or(NO_RULES)?.complete_checks();
        let Scene { error, problems, .. } = self.scene();
        if let Some(SceneError { message, .. }) = error.iter().chain(&problems).next() {
            self.changed(None);
            return Err(format!(
                "The battle was not saved, because `rules test` would fail: {message}"
            )
            .into());
        }
        let battle = self.battle.as_ref().ok_or(NO_RULES)?;
        let record =
            battle.record().filter(|it| !it.steps.is_empty()).ok_or("Play a move first.")?;
        let replayed = battle
            .pool
            .fresh_copy()
            .and_then(|pool| BattleFile::with_outcome(&pool, record.clone()));
        let file = replayed.map_err(|error| error.to_string())?;
        match file.outcome.as_ref().map_or(0, |it| it.messages.len()) {
            step if step <= record.steps.len() => Err(format!(
                "A replay stops at step {step}, because the rules keep data outside the state. Restart `serverv2 dev`, and save its first battle."
            ).into()),
            _ => Ok(file),
        }
    }

    /// Returns the views after an earlier step, without changing the battle.
    pub fn views_at(&mut self, step: usize) -> Result<Arc<StepViews>, WorkbenchError> {
        let battle = self.battle.as_mut().ok_or(NO_RULES)?;
        Ok(battle.views_at(step)?)
    }

    fn fail_load(&mut self, error: SceneError) -> Scene {
        self.load_error = Some(error);
        self.changed(None)
    }

    fn act(
        &mut self,
        action: impl FnOnce(&mut WorkbenchBattle, &mut WorkbenchRng) -> Result<(), String>,
    ) -> Result<Scene, WorkbenchError> {
        let battle = self.battle.as_mut().ok_or(NO_RULES)?;
        action(battle, &mut self.rng)?;
        Ok(self.changed(None))
    }

    fn changed(&mut self, replayed: Option<ReplayStats>) -> Scene {
        self.revision += 1;
        self.replayed = replayed;
        self.scene()
    }
}

/// Error message for an action attempted before any rules have loaded.
const NO_RULES: &str = "No rules have been loaded yet.";

impl From<String> for WorkbenchError {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for WorkbenchError {
    fn from(message: &str) -> Self {
        Self(message.into())
    }
}

fn parse_seed(digits: &str) -> Option<[u8; 16]> {
    let is_hex = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hex.then(|| u128::from_str_radix(digits, 16).ok()).flatten().map(u128::to_be_bytes)
}

fn ms_since(started: Instant) -> u64 {
    started.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
}
