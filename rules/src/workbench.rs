//! The battle behind the workbench page, on which authors try their rules. It shows both seats and every earlier step,
//! and can switch rules in mid-battle.
//!
//! When the rules change, the battle is replayed with the new ones, up to the first step that they do not allow. The
//! remaining steps are kept for the next version of the rules, until the author plays a new step.
//!
//! The caller supplies the time: `at` is the time that the rules see, in milliseconds since the Unix epoch.

mod battle;
mod chance;
mod live;
mod scene;
mod sights;

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use battle::Battle;
use chance::Chance;
use live::Setup;
pub use scene::{Kind, Line, Message, Pack, Replayed, Scene, Seen, Sight, Step, Stopped, Trouble};

use crate::bundle::Bundle;
use crate::interpreter::Limits;
use crate::pool::Pool;
use crate::record::Played;
use crate::runner::Launch;

/// CPU time limit for loading rules. It is short because the author is waiting.
const LOAD_MAX: Duration = Duration::from_secs(10);

/// The state of the workbench page.
pub struct Workbench {
    launch: Launch,
    limits: Limits,
    rule_sets_of: fn(&Bundle) -> Vec<Json>,
    chance: Chance,
    number: u64,
    /// The battle, played with the last rules that loaded successfully.
    battle: Option<Battle>,
    /// Time taken to load those rules, in milliseconds.
    loaded: u64,
    /// The error, if the newest rules failed to load.
    unread: Option<Trouble>,
    replayed: Option<Replayed>,
}

/// Error returned when a workbench action is rejected. Holds a human-readable sentence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refusal(String);

impl Workbench {
    /// Starts a battle with these rules. If `bundle` is a read error, the battle starts at the first successful reload.
    pub fn new(
        launch: Launch,
        bundle: Result<Arc<Bundle>, String>,
        limits: Limits,
        at: u64,
    ) -> Self {
        Self::with_rule_sets(launch, bundle, limits, at, |_| Vec::new())
    }

    /// Like [`Self::new`], with a function that reads a bundle's rule sets for [`Pool::with_rule_sets`]. The first one
    /// is played.
    pub fn with_rule_sets(
        launch: Launch,
        bundle: Result<Arc<Bundle>, String>,
        limits: Limits,
        at: u64,
        rule_sets_of: fn(&Bundle) -> Vec<Json>,
    ) -> Self {
        let limits = Limits { load: limits.load.min(LOAD_MAX), ..limits };
        let (chance, number, loaded) = (Chance::default(), 0, 0);
        let (battle, unread, replayed) = (None, None, None);
        let mut bench =
            Self { launch, limits, rule_sets_of, chance, number, battle, loaded, unread, replayed };
        bench.reload(bundle, at);
        bench
    }

    /// Returns the revision number, which increases with every change.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns the current state, for the page.
    pub fn scene(&self) -> Scene {
        let Self { number, replayed, .. } = *self;
        let fault = self.unread.clone();
        let Some(battle) = &self.battle else {
            return Scene { number, fault, replayed, ..Scene::default() };
        };
        let Played { id, version, digest, .. } = Played::from(&**battle.pool.bundle());
        Scene {
            number,
            pack: Some(Pack { id, version, digest, loaded: self.loaded }),
            players: battle.setup.players.to_vec(),
            teams: battle.pool.about().teams.clone(),
            seed: battle.setup.seed.iter().map(|byte| format!("{byte:02x}")).collect(),
            steps: battle.steps().to_vec(),
            sight: battle.sight(),
            fault: fault.or_else(|| battle.fault.clone()),
            stopped: battle.stopped.clone(),
            replayed,
        }
    }

    /// Replays the battle with new rules. If they cannot be read or loaded, the battle is unchanged.
    pub fn reload(&mut self, bundle: Result<Arc<Bundle>, String>, at: u64) -> Scene {
        let plays = |bundle| self.battle.as_ref().is_some_and(|battle| battle.is_fine_by(bundle));
        if bundle.as_ref().is_ok_and(plays) {
            // Some editors rewrite a file even if it has not changed.
            return if self.unread.take().is_some() { self.changed(None) } else { self.scene() };
        }
        let bundle = match bundle {
            Ok(bundle) => bundle,
            Err(why) => return self.unreadable(Trouble::said(why, None)),
        };
        let began = Instant::now();
        let (launch, rule_sets) = (self.launch.clone(), (self.rule_sets_of)(&bundle));
        let pool = match Pool::with_rule_sets(launch, bundle.clone(), self.limits, rule_sets) {
            Ok(pool) => pool,
            Err(fault) => return self.unreadable(Trouble::of(fault, &bundle, None)),
        };
        self.unread = None;
        self.loaded = ms_since(began);
        let Some(former) = self.battle.take() else {
            let setup = Setup::new(&pool, self.chance.at(at).seed(), [0, 1], at);
            self.battle = Some(Battle::begin(pool, setup));
            return self.changed(None);
        };
        let began = Instant::now();
        let battle = former.by(pool);
        let replayed = Replayed { steps: battle.steps().len(), ms: ms_since(began) };
        self.battle = Some(battle);
        self.changed(Some(replayed))
    }

    /// Starts a new battle. `seed` is 32 hexadecimal digits, and defaults to a new seed. `teams` are indexes into the
    /// rules' teams, and default to those of the previous battle.
    pub fn begin(
        &mut self,
        seed: Option<&str>,
        teams: Option<[usize; 2]>,
        at: u64,
    ) -> Result<Scene, Refusal> {
        let seed = match seed {
            Some(digits) => seed_of(digits).ok_or("A seed must be 32 hexadecimal digits.")?,
            None => self.chance.at(at).seed(),
        };
        self.act(|battle, _| {
            let known = battle.pool.about().teams.len();
            if let Some(unknown) = teams.into_iter().flatten().find(|team| *team >= known) {
                return Err(format!("There is no team {unknown}: the rules define {known}."));
            }
            let setup = Setup::new(&battle.pool, seed, teams.unwrap_or(battle.setup.teams), at);
            *battle = Battle::begin(battle.pool.clone(), setup);
            Ok(())
        })
    }

    /// Plays one of a player's choices.
    pub fn choose(&mut self, seat: usize, choice: &Json, at: u64) -> Result<Scene, Refusal> {
        self.act(|battle, _| battle.take(seat, Some(choice.clone()), at))
    }

    /// Plays a timeout for a player.
    pub fn timeout(&mut self, seat: usize, at: u64) -> Result<Scene, Refusal> {
        self.act(|battle, _| battle.take(seat, None, at))
    }

    /// Plays up to `steps` random choices. May play fewer, to keep the page responsive. Call it again to continue.
    pub fn random(&mut self, steps: usize, at: u64) -> Result<Scene, Refusal> {
        self.act(|battle, chance| battle.random(steps, at, chance.at(at)))
    }

    /// Undoes this step and all later ones.
    pub fn back(&mut self, step: usize) -> Result<Scene, Refusal> {
        self.act(|battle, _| battle.back(step))
    }

    /// Returns the views after an earlier step, without changing the battle.
    pub fn moment(&mut self, step: usize) -> Result<Arc<Sight>, Refusal> {
        let battle = self.battle.as_mut().ok_or(NO_RULES)?;
        Ok(battle.moment(step)?)
    }

    fn unreadable(&mut self, why: Trouble) -> Scene {
        self.unread = Some(why);
        self.changed(None)
    }

    fn act(
        &mut self,
        what: impl FnOnce(&mut Battle, &mut Chance) -> Result<(), String>,
    ) -> Result<Scene, Refusal> {
        let battle = self.battle.as_mut().ok_or(NO_RULES)?;
        what(battle, &mut self.chance)?;
        Ok(self.changed(None))
    }

    fn changed(&mut self, replayed: Option<Replayed>) -> Scene {
        self.number += 1;
        self.replayed = replayed;
        self.scene()
    }
}

/// Error message for an action attempted before any rules have loaded.
const NO_RULES: &str = "No rules have been loaded yet.";

impl From<String> for Refusal {
    fn from(sentence: String) -> Self {
        Self(sentence)
    }
}

impl From<&str> for Refusal {
    fn from(sentence: &str) -> Self {
        Self(sentence.into())
    }
}

fn seed_of(digits: &str) -> Option<[u8; 16]> {
    let is_hex = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hex.then(|| u128::from_str_radix(digits, 16).ok()).flatten().map(u128::to_be_bytes)
}

fn ms_since(began: Instant) -> u64 {
    began.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
}
