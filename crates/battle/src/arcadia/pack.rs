//! Game data: species, skills and the element chart, loaded from a directory or embedded in the binary.
//!
//! A pack consists of a `pack.json` and the YAML files that it lists. It is loaded and validated once at startup, and
//! never changes. Nodes compare packs by a digest of their contents, which ignores byte order marks, encodings and line
//! endings. An invalid pack is rejected as a whole, with the file, line and reason.
//!
//! The behaviour of effects and marks is written in the scripting language of the Node server. The built-in rules
//! ignore it and keep only the ids, because teams refer to abilities and emblems and clients display them.
//! [`Pack::ignored`] returns the counts, which are logged at startup.
//!
//! Unknown keys and dangling references in `learnable_skills` are harmless and ignored. Battles accept any pet with any
//! skill (docs/protocol §5.1). Restrictions on pets are part of the [rule set](crate::rulesets).

mod chart;
mod files;
#[cfg(test)]
mod fuzz;
mod lenient;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use serverv2_machine::{Digest, PackRef};

pub use self::chart::ElementChart;
use crate::arcadia::team::{Gender, StatPoints, Team};
use crate::arcadia::view::{Category, Element, Multihit};
use crate::manifest::{PackError, read_file};
use crate::rulesets::{self, RuleSets};
use crate::selection::Target;

/// Name and version of the built-in rules. Any change that alters an outcome needs a new version.
pub const ENGINE: &str = "builtin/1";

/// Maximum number of data files in a pack.
pub const FILES_MAX: usize = 64;
/// Maximum number of species in a pack.
pub const SPECIES_MAX: usize = 5_000;
/// Maximum number of skills in a pack.
pub const PACK_SKILLS_MAX: usize = 20_000;
/// Maximum length of an id in a pack, in characters.
pub const ID_CHARS_MAX: usize = 64;

/// Validated game data.
#[derive(Clone, Debug)]
pub struct Pack {
    /// Human-readable name of the pack.
    pub id: String,
    /// Human-readable version of the pack.
    pub version: String,
    digests: PackDigests,
    /// Digests of the pack with the legacy element chart, if older servers used that chart for it.
    legacy_digests: Option<PackDigests>,
    species: BTreeMap<Arc<str>, Species>,
    skills: BTreeMap<Arc<str>, Skill>,
    marks: BTreeSet<Arc<str>>,
    chart: ElementChart,
    rule_sets: RuleSets,
    ignored: IgnoredFeatures,
    empty_files: Vec<String>,
}

/// Digests by which clusters may refer to a pack.
#[derive(Clone, Debug)]
struct PackDigests {
    digest: Digest,
    /// Digests of copies with other line endings or encodings.
    others: Vec<Digest>,
}

/// Counts of the pack features that the built-in rules ignore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IgnoredFeatures {
    /// Number of distinct effects that skills refer to.
    pub effects: usize,
    /// Number of distinct marks that species list as an ability or emblem.
    pub marks: usize,
}

/// A species of pet.
#[derive(Clone, Debug)]
pub struct Species {
    /// Data id, `pet_…`.
    pub id: Arc<str>,
    /// Element of the species.
    pub element: Element,
    /// Base values for the stat formulas.
    pub base_stats: StatPoints,
    /// Lower bound of the height range, or 0 if there is none.
    pub height_min: f64,
    /// Lower bound of the weight range, or 0 if there is none.
    pub weight_min: f64,
    /// Skills that the species can learn, in pack order.
    pub learnable: Vec<Learnable>,
    /// Possible genders, if the pack specifies them.
    pub genders: Option<&'static [Gender]>,
    /// Marks allowed as its ability.
    pub abilities: Vec<Arc<str>>,
    /// Marks allowed as its emblem.
    pub emblems: Vec<Arc<str>>,
}

/// A skill that a species can learn.
#[derive(Clone, Debug)]
pub struct Learnable {
    /// The skill's data id.
    pub skill: Arc<str>,
    /// Minimum level.
    pub level: u32,
}

/// A skill definition.
#[derive(Clone, Debug)]
pub struct Skill {
    /// Data id, `skill_…`.
    pub id: Arc<str>,
    /// Element of the skill.
    pub element: Element,
    /// Category of the skill.
    pub category: Category,
    /// Target of the skill.
    pub target: Target,
    /// Power, which scales the damage.
    pub power: u32,
    /// Rage cost.
    pub rage: u32,
    /// Accuracy, in percent.
    pub accuracy: u32,
    /// Priority. Higher values go first.
    pub priority: i32,
    /// Hits per use, at least 1.
    pub multihit: Multihit,
    /// Whether the skill never misses.
    pub sure_hit: bool,
    /// Free-form tags.
    pub tags: Arc<[Arc<str>]>,
}

impl Pack {
    /// Loads the pack in a directory.
    pub fn from_dir(dir: &Path) -> Result<Self, PackError> {
        files::load(&|path| read_file(&dir.join(path)), &rulesets::read(dir)?)
    }

    /// Returns the small starter pack that is embedded in the binary.
    pub fn starter() -> Self {
        let pack = files::load(&files::read_embedded, &rulesets::RuleSetFiles::new());
        let mut pack = pack.expect("the embedded pack is validated by a test");
        // The embedded pack has no copies with other line endings.
        pack.legacy_digests.iter_mut().for_each(|digests| digests.others.clear());
        pack
    }

    /// Returns this pack as older servers ran it, if they used a different element chart for it.
    pub fn legacy(&self) -> Option<Self> {
        let digests = self.legacy_digests.clone()?;
        Some(Self { digests, legacy_digests: None, chart: ElementChart::legacy(), ..self.clone() })
    }

    /// Returns the reference to which battles with this pack and the built-in rules are pinned.
    pub fn reference(&self) -> PackRef {
        PackRef { engine: ENGINE.into(), digest: self.digests.digest }
    }

    /// Returns the references used by clusters created from copies with other line endings.
    pub fn other_references(&self) -> impl Iterator<Item = PackRef> {
        self.digests.others.iter().map(|digest| PackRef { engine: ENGINE.into(), digest: *digest })
    }

    /// Whether `reference` refers to this pack.
    pub fn matches(&self, reference: &PackRef) -> bool {
        *reference == self.reference() || self.other_references().any(|other| other == *reference)
    }

    /// Returns the counts of ignored features, for logging at startup.
    pub fn ignored(&self) -> IgnoredFeatures {
        self.ignored
    }

    /// Returns the data files that have no entries, which are probably truncated copies.
    pub fn empty_files(&self) -> &[String] {
        &self.empty_files
    }

    /// Looks up a species by data id.
    pub fn species(&self, id: &str) -> Option<&Species> {
        self.species.get(id)
    }

    /// Looks up a skill by data id.
    pub fn skill(&self, id: &str) -> Option<&Skill> {
        self.skills.get(id)
    }

    /// Returns all species, ordered by data id.
    pub fn all_species(&self) -> impl Iterator<Item = &Species> {
        self.species.values()
    }

    /// Returns all skills, ordered by data id.
    pub fn all_skills(&self) -> impl Iterator<Item = &Skill> {
        self.skills.values()
    }

    /// Returns the element chart.
    pub fn chart(&self) -> &ElementChart {
        &self.chart
    }

    /// Returns the rule sets under which players are matched.
    pub fn rule_sets(&self) -> &RuleSets {
        &self.rule_sets
    }

    /// Returns the pack's copy of a mark id, if any species allows it as an ability or emblem.
    pub fn mark(&self, id: &str) -> Option<&Arc<str>> {
        self.marks.get(id)
    }

    /// Whether every species, skill and mark in a team exists in the pack.
    pub fn contains_team(&self, team: &Team) -> bool {
        team.team.iter().all(|pet| {
            let marks = [&pet.ability, &pet.emblem];
            self.species.contains_key(pet.species.as_str())
                && pet.skills.iter().all(|skill| self.skills.contains_key(skill.as_str()))
                && marks.into_iter().flatten().all(|mark| self.marks.contains(mark.as_str()))
        })
    }
}

#[cfg(test)]
mod tests;
