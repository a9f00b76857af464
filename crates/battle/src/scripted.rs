//! Battles with scripted rules: JavaScript supplied by a pack (docs/rules).
//!
//! The `rules` crate runs the scripts in separate processes. This module wraps them in an engine like the built-in one,
//! which runs the clocks, offers the choices, and sends the messages that clients of any game need (`battle.rs`).
//! `pack.rs` loads scripted rules from directories and encodes them for the Raft log, through which they reach nodes
//! that lack them.

pub mod assets;
mod battle;
mod call_log;
pub mod matches;
pub mod pack;

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value as Json;
use serde_json::value::to_raw_value;
use serverv2_machine::{BattleSetup, Digest, PackRef};
use serverv2_rules::{
    Bundle, Launch, Limits, OrderedJson, Pool, RulesCommand, RulesContext, RulesError, RulesReply,
    author,
};

use self::battle::ScriptedBattle;
use super::engine::{Battle, BattleEngine, SampleFormat, SetupError, TeamFormat, TeamRejection};
use super::rules_log::{self, RulesLog};
use super::rulesets::{self, RuleSet, RuleSets};

/// Command-line argument that runs this program as a rules interpreter.
pub const RUNNER: &str = "rules-runner";

/// Time for which a call outside a battle is repeated, and the interval.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

static LAUNCH: OnceLock<Launch> = OnceLock::new();

/// Runs rules in child processes. Only call this in a program that handles [`RUNNER`]. By default, rules run in
/// threads.
pub fn run_in_processes() {
    let program = serverv2_platform::own_executable();
    LAUNCH.get_or_init(|| Launch::Process(program, vec![RUNNER.to_owned()]));
}

/// Returns how interpreters are started in this process.
pub fn launch() -> Launch {
    LAUNCH.get().cloned().unwrap_or(Launch::Thread)
}

/// Engine that creates battles for one bundle of scripted rules.
pub struct ScriptedEngine {
    pool: Arc<Pool>,
    reference: PackRef,
    rule_sets: RuleSets,
    samples: SampleFormat,
    /// The result of the trial.
    verdict: OnceLock<Result<Vec<String>, author::Refusal>>,
}

impl ScriptedEngine {
    /// Creates an engine and loads the rules into its first interpreter.
    pub fn new(bundle: Arc<Bundle>) -> Result<Self, RulesError> {
        let reference = reference(&bundle);
        let rule_sets = RuleSets::from_stored(&bundle).unwrap_or_else(|error| {
            // The node that stored the rule sets was able to parse them.
            tracing::warn!(%reference, %error, "cannot parse the rule sets; using the built-in ones");
            RuleSets::default()
        });
        let played = self::rule_sets(&bundle);
        let pool = Pool::with_rule_sets(launch(), bundle, Limits::default(), played)?;
        for warning in &pool.info().warnings {
            tracing::warn!(%reference, warning, "the rules probably contain a mistake");
        }
        RulesLog::of(pool.bundle()).console(&pool.info().log);
        check_rule_sets(&pool, &rule_sets)?;
        let samples = SampleFormat::classify(&pool.info().teams);
        Ok(Self { pool, reference, rule_sets, samples, verdict: OnceLock::new() })
    }

    /// Returns the pack reference to which this engine's battles are pinned.
    pub fn reference(&self) -> &PackRef {
        &self.reference
    }

    /// Returns the rules bundle.
    pub fn bundle(&self) -> &Arc<Bundle> {
        self.pool.bundle()
    }

    /// Returns what the rules reported when they were loaded.
    pub fn info(&self) -> &serverv2_rules::BundleInfo {
        self.pool.info()
    }

    /// Fails if an export would be ignored in a way that reveals a secret or changes how battles are played. Rules that a
    /// cluster has stored already are loaded regardless.
    pub fn check_exports(&self) -> Result<(), RulesError> {
        let refusals = &self.info().refusals;
        if refusals.is_empty() { Ok(()) } else { Err(RulesError::thrown(refusals.join("; "))) }
    }

    /// Runs the [trial](author::trial) of the pack, in a process of its own, unless it has had one. Blocks.
    pub fn trial(&self, dir: Option<&Path>) -> Result<Vec<String>, author::Refusal> {
        if let Some(verdict) = self.verdict.get() {
            return verdict.clone();
        }
        let bundle = dir
            .map_or_else(|| self.bundle().clone(), |dir| author::with_sources(self.bundle(), dir));
        let rule_sets = rule_sets(&bundle);
        let pool = Pool::with_rule_sets(launch(), bundle, Limits::default(), rule_sets).map_err(
            |error| author::Refusal {
                text: describe_error(&error, self.bundle()),
                is_unrated: false,
            },
        )?;
        self.verdict.get_or_init(|| author::trial(&pool, dir)).clone()
    }

    /// Counts a battle that has ended because these rules failed.
    pub fn count_failed_battle(&self) {
        self.pool.count_failed_battle();
    }

    /// Ends the interpreters that are no longer needed.
    pub fn end_idle_runners(&self) {
        self.pool.end_idle_runners();
    }

    /// Whether no battle is using this engine.
    pub fn is_idle(&self) -> bool {
        Arc::strong_count(&self.pool) == 1
    }
}

/// Checks what only loaded rules can tell about a pack: its options, and whether it may declare seats.
pub fn check_pack(pool: &Arc<Pool>) -> Result<(), RulesError> {
    check_rule_sets(pool, &RuleSets::from_stored(pool.bundle()).unwrap_or_default())
}

fn check_rule_sets(pool: &Arc<Pool>, rule_sets: &RuleSets) -> Result<(), RulesError> {
    let thrown = |message| RulesError::Thrown { message, stack: String::new(), log: Vec::new() };
    if pool.bundle().seats.is_some() && pool.info().wire == "battle" {
        return Err(thrown(
            "rules with wire: 'battle' have two players: remove \"seats\" from pack.json".into(),
        ));
    }
    for rule_set in rule_sets.iter().filter(|it| !it.is_built_in() && !it.options().is_empty()) {
        refusal_of_options(pool, rule_set, &Json::Null)
            .map_err(|error| thrown(format!("in {}, {error}", rule_set.id())))?;
    }
    Ok(())
}

fn refusal_of_options(
    pool: &Arc<Pool>,
    rule_set: &RuleSet,
    values: &Json,
) -> Result<Option<String>, RulesError> {
    let command = RulesCommand::Options { form: &rule_set.options().into(), values };
    let refusal = execute_alone(pool, &command)?.refused;
    Ok(refusal.map(|text| text.replacen("The choice ", "The options ", 1)))
}

/// Runs a command that belongs to no battle. It is repeated if its process is lost, which is no fault of the caller's.
fn execute_alone(pool: &Arc<Pool>, command: &RulesCommand<'_>) -> Result<RulesReply, RulesError> {
    let (seed, now) = ("0".repeat(32), 0);
    let context =
        RulesContext { seed: &seed, now, views: &[], state: false, check: false, lazy: true };
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match pool.battle_handle().muted(rules_log::is_muted()).execute(command, &context) {
            Err(RulesError::RunnerLost(_)) if Instant::now() < until => {
                thread::sleep(RETRY_INTERVAL);
            }
            outcome => return outcome,
        }
    }
}

/// Returns the pack reference to which battles with these rules are pinned.
pub fn reference(bundle: &Bundle) -> PackRef {
    PackRef { engine: bundle.engine().into(), digest: Digest(bundle.digest()) }
}

/// Returns a bundle's rule sets in the form passed to its rules, the default one first. Those with options follow
/// again with extreme values.
pub fn rule_sets(bundle: &Bundle) -> Vec<OrderedJson> {
    let all = RuleSets::from_stored(bundle).unwrap_or_default();
    let default = all.get_or_default(None);
    let others = all.iter().filter(|other| other.id() != default.id());
    let usual = std::iter::once(default).chain(others).map(RuleSet::for_rules);
    usual
        .chain(all.iter().filter(|it| !it.is_built_in()).flat_map(RuleSet::with_extreme_options))
        .collect()
}

/// Formats a rules error with a stack trace that points into the author's source files.
pub fn describe_error(error: &RulesError, bundle: &Bundle) -> String {
    let frames = bundle.trace().frames(error.stack());
    let frames = frames.iter().map(|frame| format!("\n    at {frame}"));
    std::iter::once(error.to_string()).chain(frames).collect()
}

impl BattleEngine for ScriptedEngine {
    fn team_format(&self) -> TeamFormat<'_> {
        let has_battle_wire = self.pool.info().wire == "battle";
        TeamFormat::Scripted { has_battle_wire, samples: self.samples }
    }

    fn check_scripted_team(
        &self,
        team: &Json,
        rule_set: &OrderedJson,
    ) -> Result<(), TeamRejection> {
        if self.is_teamless() {
            return Ok(());
        }
        let (team, rule_set) =
            (to_raw_value(team).unwrap_or_default(), to_raw_value(rule_set).unwrap_or_default());
        let log = RulesLog::of(self.bundle());
        match execute_alone(&self.pool, &RulesCommand::Team { team: &team, rule_set: &rule_set }) {
            Ok(mut reply) => {
                log.output("checkTeam", reply.take_output());
                reply.refused.map_or(Ok(()), |text| Err(TeamRejection::Rules(text)))
            }
            Err(error) => {
                log.failure("checkTeam", &error);
                Err(match error {
                    RulesError::RunnerLost(_) => TeamRejection::Unchecked,
                    _ => TeamRejection::Rules("The rules can't read this team".to_owned()),
                })
            }
        }
    }

    fn check_options(&self, values: &Json, rule_set: &RuleSet) -> Result<(), String> {
        refusal_of_options(&self.pool, rule_set, values)
            .map_err(|error| error.to_string())?
            .map_or(Ok(()), Err)
    }

    fn has_bots(&self) -> bool {
        self.pool.info().has_bots
    }

    fn is_teamless(&self) -> bool {
        self.pool.info().teamless
    }

    fn rule_sets(&self) -> &RuleSets {
        &self.rule_sets
    }

    fn init(&self, setup: &BattleSetup) -> Result<Box<dyn Battle>, SetupError> {
        if setup.pack != self.reference {
            return Err(SetupError(format!(
                "the engine's pack is {}, but the battle needs {}",
                self.reference, setup.pack
            )));
        }
        let (allowed, seats) =
            (rulesets::seats_of(self.bundle()).unwrap_or_default(), setup.players.count());
        if !allowed.contains(seats) {
            return Err(SetupError(format!(
                "the battle has {seats} seats, but its rules allow {allowed}"
            )));
        }
        Ok(Box::new(ScriptedBattle::new(&self.pool, setup)?))
    }
}

#[cfg(test)]
mod tests;
