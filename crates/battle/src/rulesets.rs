//! Rule sets: the conditions under which players are matched. Each has its own queue, clocks, pairing method, rating
//! system and team restrictions.
//!
//! A rule set is defined by a TOML file (`file.rs`). The two that clients know are built in. A pack can add more or
//! override them (`rulesets/dir.rs`). Pairing and clocks do not depend on a rule set lookup: what they need is in the
//! Raft log, starting with the ticket of a player who queues.

mod clocks;
pub mod dir;
mod file;
pub(crate) mod numbers;
mod seats;
mod settings;
pub(crate) mod team;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde::Serialize;
use serde_json::{Map, Value as Json, json};
use serverv2_machine::{
    BattleVersion, Clocks, Pairing, QueueConfig, RatingWindow, RuleSetChoice, RuleSetId, Seat,
    SeatRange, Seating,
};
use serverv2_rules::{Bundle, OrderedJson};

pub use self::clocks::TURN_S_MAX;
pub use self::dir::{RULE_SETS_MAX, RuleSetFiles, paths, read};
use self::settings::{ChosenSettings, RuleSetSettings};
use self::team::TeamRules;
use super::clocks::ClockRules;
use super::manifest::PackError;

/// Id that clients send to request the default rule set.
pub const STANDARD: &str = "standard";

static BUILT_IN: LazyLock<[Arc<RuleSet>; 2]> = LazyLock::new(|| built_in(None));

fn built_in(seats: Option<SeatRange>) -> [Arc<RuleSet>; 2] {
    [include_str!("rulesets/casual.toml"), include_str!("rulesets/competitive.toml")].map(|text| {
        let parsed = file::read(text, seats).map_err(|error| error.reason);
        let rule_set = parsed.expect("the built-in rule sets are validated by a test").rule_set;
        Arc::new(RuleSet { is_built_in: true, ..rule_set })
    })
}

/// Conditions under which players are matched.
#[derive(Clone, Debug)]
pub struct RuleSet {
    /// Display name.
    pub name: String,
    /// Human-readable description.
    pub description: String,
    /// Human-readable version of the file.
    pub version: String,
    /// Author of the file.
    pub author: String,
    /// Free-form tags.
    pub tags: Vec<String>,
    queue: QueueConfig,
    clocks: Clocks,
    clock_rules: ClockRules,
    /// Whether animations pause the clocks, if the file says so.
    animations: Option<bool>,
    aborts_unplayed: bool,
    warning_s: u32,
    ready_s: u32,
    pub(crate) team: TeamRules,
    has_team_rules: bool,
    is_built_in: bool,
    settings: RuleSetSettings,
    /// The schema of each option, by name.
    options: RuleSetSettings,
    /// Whether its pack does.
    declares_seats: bool,
    /// A built-in rule set without what it has from the pack's default, for stored battles that began so.
    plain: Option<Arc<Self>>,
}

impl RuleSet {
    /// Returns the id that clients use.
    pub fn id(&self) -> &str {
        self.queue.rule_set.as_str()
    }

    /// Returns this rule set as a battle of this version has it.
    pub(crate) fn for_version(&self, version: BattleVersion) -> &Self {
        self.plain.as_deref().filter(|_| !version.inherits_default_rule_set()).unwrap_or(self)
    }

    /// Returns a built-in rule set with all that a pack's rules get from its default one, and may rely on.
    fn playing(self: &Arc<Self>, default: &Self) -> Self {
        Self {
            queue: QueueConfig { seating: default.queue.seating.clone(), ..self.queue() },
            settings: default.settings.clone(),
            options: default.options.clone(),
            plain: Some(self.clone()),
            ..Self::clone(self)
        }
    }

    /// Returns the queue configuration that goes into the Raft log.
    pub fn queue(&self) -> QueueConfig {
        self.queue.clone()
    }

    /// Returns the time limits of its battles.
    pub fn clocks(&self) -> Clocks {
        self.clocks
    }

    /// Returns its increment, and what a timeout does.
    pub fn clock_rules(&self) -> ClockRules {
        self.clock_rules
    }

    /// Whether a pack's own file lets animations pause the clocks.
    pub fn asks_for_animations(&self) -> bool {
        !self.is_built_in && self.animations == Some(true)
    }

    /// Whether a battle that ends before each player has moved is aborted.
    pub fn aborts_unplayed(&self) -> bool {
        self.aborts_unplayed
    }

    /// Returns how long before a player's deadline the backend is told, in milliseconds; 0 for never.
    pub fn warning_ms(&self) -> u64 {
        u64::from(self.warning_s) * 1_000
    }

    /// Returns the time within which all players must be ready after a match, in milliseconds.
    pub fn ready_ms(&self) -> u64 {
        u64::from(self.ready_s) * 1_000
    }

    /// Returns the number of its seats, and their sides.
    pub fn seating(&self) -> &Seating {
        &self.queue.seating
    }

    /// Returns the schema of each option that a host may set, by name.
    pub fn options(&self) -> Map<String, Json> {
        self.options.0.iter().map(|(name, schema)| (name.clone(), json!(schema))).collect()
    }

    /// Like [`Self::options`], in the order of the file.
    pub fn options_for_clients(&self) -> OrderedJson {
        OrderedJson::of(&self.options.0)
    }

    /// Returns what scripted rules receive in a battle from a queue.
    pub fn for_rules(&self) -> OrderedJson {
        self.for_rules_with(None)
    }

    /// Like [`Self::for_rules`], once with the lowest and once with the highest value of each option that has one.
    pub(crate) fn with_extreme_options(&self) -> Vec<OrderedJson> {
        let extreme = |is_high: bool| {
            let value = |schema: &Json| match (&schema["enum"], schema["type"] == "boolean") {
                (Json::Array(all), _) => if is_high { all.last() } else { all.first() }.cloned(),
                (_, true) => Some(is_high.into()),
                _ if schema.get("multipleOf").is_some() => None,
                _ => schema.get(if is_high { "maximum" } else { "minimum" }).cloned(),
            };
            let values = self
                .options()
                .into_iter()
                .filter_map(|(name, schema)| Some((name, value(&schema)?)));
            self.for_rules_with(Some(&values.collect::<Json>().to_string()))
        };
        [false, true].map(extreme).into_iter().filter(|it| *it != self.for_rules()).collect()
    }

    /// Returns what scripted rules receive: the id, the settings with a host's options, and the seats.
    pub fn for_rules_with(&self, options: Option<&str>) -> OrderedJson {
        #[derive(Serialize)]
        struct ForRules<'a> {
            id: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            seats: Option<Json>,
            settings: ChosenSettings<'a>,
            #[serde(skip_serializing_if = "Vec::is_empty")]
            sides: Vec<Json>,
        }
        let chosen = options.and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default();
        let Seating { range, sides, .. } = self.seating();
        let numbers = |side: &Vec<Seat>| -> Json {
            side.iter().map(|seat| seat.index()).filter(|it| *it < range.max()).collect()
        };
        OrderedJson::of(&ForRules {
            id: self.id(),
            seats: self.declares_seats.then(|| json!({"min": range.min(), "max": range.max()})),
            settings: ChosenSettings(&self.settings, chosen),
            sides: sides.0.iter().map(numbers).collect(),
        })
    }

    /// Whether its file has a `[team]` table.
    pub fn has_team_rules(&self) -> bool {
        self.has_team_rules
    }

    /// Whether it is built into the server instead of coming from a pack.
    pub fn is_built_in(&self) -> bool {
        self.is_built_in
    }

    /// Whether a client that knows no rule sets has got a built-in one.
    pub fn is_legacy(&self, choice: &RuleSetChoice) -> bool {
        *choice == RuleSetChoice::Legacy && self.is_built_in
    }

    /// Returns the rating window, if players are paired by rating.
    pub fn window(&self) -> Option<RatingWindow> {
        match self.queue.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => Some(window),
        }
    }

    /// Returns human-readable descriptions of its restrictions. Those on pets are listed only if the game has pets,
    /// or the pack's own `[team]` table asks for them.
    pub fn describe(&self, game_has_pets: bool) -> Vec<String> {
        let has_pets = game_has_pets || self.has_team_rules && !self.is_built_in;
        let mut rules = if has_pets { self.team.describe() } else { Vec::new() };
        let Clocks { turn_s, total_s, .. } = self.clocks;
        let ClockRules { increment_s, loses_on_timeout, first_move_s, .. } = self.clock_rules;
        let times = [
            (turn_s, "per choice"),
            (total_s, "in total per battle"),
            (increment_s, "more for each choice"),
            (first_move_s, "for the first move"),
        ];
        let times = times.iter().filter(|(seconds, _)| *seconds > 0);
        let times: Vec<_> = times.map(|(seconds, what)| format!("{seconds} s {what}")).collect();
        rules.extend((!times.is_empty()).then(|| format!("Time: {}", times.join(", "))));
        rules.extend(loses_on_timeout.then(|| "A player whose time runs out loses".to_owned()));
        if self.seating().range != SeatRange::default() {
            rules.push(format!("Players: {}", self.seating().range));
        }
        if self.queue.battles_at_once > 0 {
            rules.push(format!("Battles at a time: {}", self.queue.battles_at_once));
        }
        rules
    }
}

/// The rule sets of a pack. Never empty.
#[derive(Clone, Debug)]
pub struct RuleSets {
    /// Sorted by id.
    all: Vec<Arc<RuleSet>>,
    /// Used when a client requests no rule set or an unknown one.
    default: Arc<RuleSet>,
}

impl Default for RuleSets {
    /// Returns the built-in rule sets.
    fn default() -> Self {
        Self { all: BUILT_IN.to_vec(), default: BUILT_IN[0].clone() }
    }
}

/// Returns the numbers of seats that a pack declares.
pub(crate) fn seats_of(bundle: &Bundle) -> Option<SeatRange> {
    bundle.seats.and_then(|it| SeatRange::new(it.min, it.max))
}

impl RuleSets {
    /// Parses a pack's rule set files, and adds the built-in rule sets that they do not override. Those
    /// get the seats, settings and options of the pack's default.
    pub fn from_files(files: &RuleSetFiles) -> Result<Self, PackError> {
        Self::parse(files, None, false)
    }

    /// Like [`Self::from_files`], for scripted rules.
    pub fn from_bundle(bundle: &Bundle) -> Result<Self, PackError> {
        Self::parse(&bundle.rule_sets, seats_of(bundle), false)
    }

    /// Like [`Self::from_bundle`], but reads them as the build did that has stored them in the cluster.
    pub fn from_stored(bundle: &Bundle) -> Result<Self, PackError> {
        Self::parse(&bundle.rule_sets, seats_of(bundle), true)
    }

    fn parse(
        files: &RuleSetFiles,
        seats: Option<SeatRange>,
        is_stored: bool,
    ) -> Result<Self, PackError> {
        let all = if seats.is_some() { built_in(seats) } else { BUILT_IN.clone() };
        let mut found = Self { default: all[0].clone(), all: all.to_vec() };
        let mut files_by_id: BTreeMap<String, &str> = BTreeMap::new();
        let mut default_file: Option<&str> = None;
        for (name, text) in files {
            let reject = |line, reason| {
                Err(PackError { file: format!("{}/{name}", dir::DIR), line, reason })
            };
            let file::ParsedRuleSet { rule_set, is_default, ambiguity } =
                match file::read(text, seats) {
                    Ok(parsed) => parsed,
                    Err(error) => return reject(error.line, error.reason),
                };
            if let Some(error) = ambiguity.filter(|_| !is_stored) {
                return reject(error.line, error.reason);
            }
            if let Some(other) = files_by_id.insert(rule_set.id().to_owned(), name) {
                return reject(None, format!("{other} also has the id `{}`", rule_set.id()));
            }
            if is_default && let Some(other) = default_file.replace(name) {
                return reject(None, format!("{other} is also marked as the default"));
            }
            let rule_set = Arc::new(rule_set);
            if is_default || default_file.is_none() && rule_set.id() == found.default.id() {
                found.default = rule_set.clone();
            }
            match found.all.binary_search_by(|known| known.id().cmp(rule_set.id())) {
                Ok(at) => found.all[at] = rule_set,
                Err(at) => found.all.insert(at, rule_set),
            }
        }
        if let Some(model) = found.model() {
            for built_in in found.all.iter_mut().chain([&mut found.default]) {
                if built_in.is_built_in {
                    *built_in = Arc::new(built_in.playing(&model));
                }
            }
        }
        Ok(found)
    }

    /// Returns what the rules may rely on: the pack's default, or else the options that all of its own rule sets have.
    fn model(&self) -> Option<RuleSet> {
        let mut model = RuleSet::clone(&self.default);
        if model.is_built_in {
            let own = || self.iter().filter(|it| !it.is_built_in);
            model.options = own().next()?.options.clone();
            model.options.0.retain(|name, _| own().all(|it| it.options.0.contains_key(name)));
            model.settings = model.settings.with_defaults_of(&model.options).ok()?;
        }
        Some(model)
    }

    /// Returns the rule set with this id, or the default if the id is missing or unknown.
    pub fn get_or_default(&self, id: Option<&str>) -> &RuleSet {
        id.and_then(|id| self.get(id)).unwrap_or(&self.default)
    }

    /// Interprets a client's `ruleSetId`. `is_wrapped` is whether the payload has the wrapped format of clients that
    /// support rule sets.
    pub fn choice(&self, id: Option<&str>, is_wrapped: bool) -> RuleSetChoice {
        match id.and_then(|id| self.get(id)) {
            Some(named) => RuleSetChoice::Named(named.queue.rule_set.clone()),
            None if id.is_none() && !is_wrapped => RuleSetChoice::Legacy,
            None => RuleSetChoice::Default,
        }
    }

    /// Resolves a choice in this pack. The error is the id that the pack lacks.
    pub fn resolve(&self, choice: &RuleSetChoice) -> Result<&Arc<RuleSet>, RuleSetId> {
        match choice {
            RuleSetChoice::Legacy | RuleSetChoice::Default => Ok(&self.default),
            RuleSetChoice::Named(id) => {
                self.all.iter().find(|it| it.id() == id.name()).ok_or_else(|| id.clone())
            }
        }
    }

    /// Returns the rule set with this id.
    pub fn get(&self, id: &str) -> Option<&RuleSet> {
        self.iter().find(|rule_set| rule_set.id() == id)
    }

    /// Returns all rule sets, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = &RuleSet> {
        self.all.iter().map(|rule_set| &**rule_set)
    }
}

#[cfg(test)]
mod tests;
