//! Rule sets: under which conditions players meet. Each has a queue of its own, its clocks, its way to pair and to rate
//! players, and says which teams it takes.
//!
//! A rule set is a file that anybody can write (`file.rs`). The two that clients know are built in; a pack brings more, or
//! takes the place of those (`folder.rs`). Battles never ask for one: what they need of it is in the log, beginning with the
//! ticket of a player who queues.

mod file;
pub mod folder;
mod numbers;
mod settings;
mod team;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde_json::{Value as Json, json};
use serverv2_machine::{Clocks, Line, Pairing, RuleSetChoice, RuleSetId, Window};

pub use self::folder::{Files, RULE_SETS_MAX, paths, read};
use self::settings::Settings;
pub use self::team::Complaint;
use self::team::TeamRules;
use super::pack::{Pack, PackError};
use super::team::Team;

/// What clients say who have no rule set to name.
const STANDARD: &str = "standard";

static BUILT_IN: LazyLock<[Arc<RuleSet>; 2]> = LazyLock::new(|| {
    [include_str!("rulesets/casual.toml"), include_str!("rulesets/competitive.toml")].map(|text| {
        let said = file::read(text).map_err(|wrong| wrong.reason);
        let rule_set = said.expect("a test reads the built-in rule sets").rule_set;
        Arc::new(RuleSet { is_built_in: true, ..rule_set })
    })
});

/// Under which conditions players meet.
#[derive(Clone, Debug)]
pub struct RuleSet {
    /// For people.
    pub name: String,
    /// For people.
    pub description: String,
    /// The file's own version, for people.
    pub version: String,
    /// Who wrote it.
    pub author: String,
    /// Free words.
    pub tags: Vec<String>,
    line: Line,
    clocks: Clocks,
    team: TeamRules,
    has_team_rules: bool,
    is_built_in: bool,
    settings: Settings,
}

impl RuleSet {
    /// How clients name it.
    pub fn id(&self) -> &str {
        self.line.rule_set.as_str()
    }

    /// What the log needs to know of it.
    pub fn line(&self) -> Line {
        self.line.clone()
    }

    /// The clocks of its battles.
    pub fn clocks(&self) -> Clocks {
        self.clocks
    }

    /// What a studio's rules receive of it: its id and the table `[settings]`.
    pub fn for_rules(&self) -> Json {
        json!({"id": self.id(), "settings": self.settings.0})
    }

    /// Whether its file has a table `[team]`.
    pub fn has_team_rules(&self) -> bool {
        self.has_team_rules
    }

    /// Whether it comes with the server, and not with a pack.
    pub fn is_built_in(&self) -> bool {
        self.is_built_in
    }

    /// Which ratings meet, if players are paired by rating.
    pub fn window(&self) -> Option<Window> {
        match self.line.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => Some(window),
        }
    }

    /// Its rules as sentences for people.
    pub fn described(&self) -> Vec<String> {
        let mut rules = self.team.described();
        let Clocks { turn_s, total_s, .. } = self.clocks;
        rules.push(format!("Time: {turn_s} s for a choice, {total_s} s for all in a battle"));
        if self.line.battles_at_once > 0 {
            rules.push(format!("Battles at a time: {}", self.line.battles_at_once));
        }
        rules
    }

    /// All that is wrong with a team of pets, the first thing first. Without a pack its species are not looked at.
    pub fn complaints(&self, team: &Team, pack: Option<&Pack>) -> Vec<Complaint> {
        self.team.complaints(team, pack)
    }
}

/// The rule sets of a pack; there is always one.
#[derive(Clone, Debug)]
pub struct RuleSets {
    /// By id.
    all: Vec<Arc<RuleSet>>,
    /// For whoever names none of them.
    default: Arc<RuleSet>,
}

impl Default for RuleSets {
    /// The built-in ones.
    fn default() -> Self {
        Self { all: BUILT_IN.to_vec(), default: BUILT_IN[0].clone() }
    }
}

impl RuleSets {
    /// Those of a pack that brings these files, with the built-in ones whose ids it leaves free.
    pub fn of_pack(files: &Files) -> Result<Self, PackError> {
        let mut found = Self::default();
        let mut files_by_id: BTreeMap<String, &str> = BTreeMap::new();
        let mut default_file: Option<&str> = None;
        for (name, text) in files {
            let refuse = |line, reason| {
                Err(PackError { file: format!("{}/{name}", folder::FOLDER), line, reason })
            };
            let file::Said { rule_set, is_default } = match file::read(text) {
                Ok(said) => said,
                Err(wrong) => return refuse(wrong.line, wrong.reason),
            };
            if let Some(other) = files_by_id.insert(rule_set.id().to_owned(), name) {
                return refuse(None, format!("{other} has the id `{}`, too", rule_set.id()));
            }
            if is_default && let Some(other) = default_file.replace(name) {
                return refuse(None, format!("{other} is the default, too"));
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
        Ok(found)
    }

    /// The rule set that a client means. One that names none, or none of these, gets the default.
    pub fn of(&self, id: Option<&str>) -> &RuleSet {
        id.and_then(|id| self.get(id)).unwrap_or(&self.default)
    }

    /// What a client asks for with this `ruleSetId`. `is_wrapped`: its payload is that of clients with rule sets.
    pub fn choice(&self, id: Option<&str>, is_wrapped: bool) -> RuleSetChoice {
        match id.and_then(|id| self.get(id)) {
            Some(named) => RuleSetChoice::Named(named.line.rule_set.clone()),
            None if id.is_none() && !is_wrapped => RuleSetChoice::Legacy,
            None => RuleSetChoice::Default,
        }
    }

    /// The rule set that a choice means in this pack, or the id that the pack lacks.
    pub fn chosen(&self, choice: &RuleSetChoice) -> Result<&Arc<RuleSet>, RuleSetId> {
        match choice {
            RuleSetChoice::Legacy | RuleSetChoice::Default => Ok(&self.default),
            RuleSetChoice::Named(id) => {
                self.all.iter().find(|it| it.line.rule_set == *id).ok_or_else(|| id.clone())
            }
        }
    }

    /// The rule set with this id.
    pub fn get(&self, id: &str) -> Option<&RuleSet> {
        self.iter().find(|rule_set| rule_set.id() == id)
    }

    /// All of them, by id.
    pub fn iter(&self) -> impl Iterator<Item = &RuleSet> {
        self.all.iter().map(|rule_set| &**rule_set)
    }
}

#[cfg(test)]
mod tests;
