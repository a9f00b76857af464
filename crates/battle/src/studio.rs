//! Battles by a studio's own rules: JavaScript that a pack brings (docs/rules).
//!
//! The crate `rules` plays them, in processes of their own. Here they become an engine like the built-in one: it keeps the
//! clocks, offers the choices, and tells what clients of any game need to know (`battle.rs`). `pack.rs` reads them from
//! folders, and packs them for the log, by which they reach nodes that lack them.

mod battle;
mod diary;
pub mod pack;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use serde_json::Value as Json;
use serde_json::value::to_raw_value;
use serverv2_machine::{BattleSetup, Digest, PackRef};
use serverv2_rules::{Bundle, ENGINE, Fault, Launch, Limits, Moment, Order, Pool};

use self::battle::StudioBattle;
use super::engine::{Battle, BattleEngine, SetupError};
use super::rulesets::{RuleSet, RuleSets};
use super::team::gate::{Samples, TeamFormat};

/// The argument by which this program becomes an interpreter of rules.
pub const RUNNER: &str = "rules-runner";

static LAUNCH: OnceLock<Launch> = OnceLock::new();

/// Says that this program knows [`RUNNER`]; otherwise rules run in threads of it.
pub fn run_in_processes() {
    // The program as it was started, also when its file has been replaced meanwhile.
    let program = PathBuf::from("/proc/self/exe");
    LAUNCH.get_or_init(|| Launch::Process(program, vec![RUNNER.to_owned()]));
}

/// How interpreters are started here.
pub fn launch() -> Launch {
    LAUNCH.get().cloned().unwrap_or(Launch::Thread)
}

/// Makes battles of one bundle.
pub struct StudioEngine {
    pool: Arc<Pool>,
    reference: PackRef,
    rule_sets: RuleSets,
    samples: Samples,
}

impl StudioEngine {
    /// Loads the rules in a first interpreter.
    pub fn new(bundle: Arc<Bundle>) -> Result<Self, Fault> {
        let reference = reference(&bundle);
        let rule_sets = RuleSets::of_pack(&bundle.rule_sets).unwrap_or_else(|error| {
            // Whoever stored them could read them.
            tracing::warn!(%reference, %error, "rule sets can't be read, so the built-in ones count");
            RuleSets::default()
        });
        let pool = Pool::new(launch(), bundle, Limits::default())?;
        for warning in &pool.about().warnings {
            tracing::warn!(%reference, warning, "the rules probably have a mistake");
        }
        let samples = Samples::of(&pool.about().teams);
        Ok(Self { pool, reference, rule_sets, samples })
    }

    /// What battles of this engine are pinned to.
    pub fn reference(&self) -> &PackRef {
        &self.reference
    }

    /// The rules.
    pub fn bundle(&self) -> &Arc<Bundle> {
        self.pool.bundle()
    }

    /// Whether no battle is played with it.
    pub fn is_idle(&self) -> bool {
        Arc::strong_count(&self.pool) == 1
    }
}

/// What battles with these rules are pinned to.
pub fn reference(bundle: &Bundle) -> PackRef {
    PackRef { engine: ENGINE.into(), digest: Digest(bundle.digest()) }
}

/// A bundle's rule sets as its rules get them, the default one first.
pub fn rule_sets(bundle: &Bundle) -> Vec<Json> {
    let all = RuleSets::of_pack(&bundle.rule_sets).unwrap_or_default();
    let default = all.of(None);
    let others = all.iter().filter(|other| other.id() != default.id());
    std::iter::once(default).chain(others).map(RuleSet::for_rules).collect()
}

/// A failure of the rules as people read it: what, and where in the author's own files.
pub fn described(fault: &Fault, bundle: &Bundle) -> String {
    let stack = match fault {
        Fault::Thrown { stack, .. } => stack.as_str(),
        Fault::TooLong(hang) => hang.stack.as_str(),
        Fault::Gone(_) => "",
    };
    let places = bundle.trace().places(stack);
    let places = places.iter().map(|place| format!("\n    at {place}"));
    std::iter::once(fault.to_string()).chain(places).collect()
}

impl BattleEngine for StudioEngine {
    fn team_format(&self) -> TeamFormat<'_> {
        let has_battle_wire = self.pool.about().wire == "battle";
        TeamFormat::Studio { has_battle_wire, samples: self.samples }
    }

    fn check_own_team(&self, team: &Json, rule_set: &RuleSet) -> Result<(), String> {
        let team = to_raw_value(team).map_err(|error| error.to_string())?;
        let rule_set = to_raw_value(&rule_set.for_rules()).map_err(|error| error.to_string())?;
        let (seed, now) = ("0".repeat(32), 0);
        let moment =
            Moment { seed: &seed, now, views: &[], state: false, check: false, lazy: true };
        match self.pool.desk().ask(&Order::Team { team: &team, rule_set: &rule_set }, &moment) {
            Ok(answer) => answer.refused.map_or(Ok(()), Err),
            Err(fault) => {
                tracing::warn!(fault = described(&fault, self.bundle()), "checkTeam failed");
                Err("The rules can't read this team".to_owned())
            }
        }
    }

    fn rule_sets(&self) -> &RuleSets {
        &self.rule_sets
    }

    fn init(&self, setup: &BattleSetup) -> Result<Box<dyn Battle>, SetupError> {
        if setup.pack != self.reference {
            return Err(SetupError(format!("{} is not {}", self.reference, setup.pack)));
        }
        Ok(Box::new(StudioBattle::new(&self.pool, setup)?))
    }
}

#[cfg(test)]
mod tests;
