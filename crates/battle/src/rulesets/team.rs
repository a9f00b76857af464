//! The `[team]` table of a rule set file. `arcadia/team_rules.rs` checks teams against it.

use serde::Deserialize;

use super::numbers::{BoundedInt, BoundedRange};

/// Maximum number of pets in a team.
pub const PETS_MAX: usize = 6;

/// Team restrictions: the `[team]` table of a rule set file.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TeamRules {
    pub(crate) pets: BoundedRange<1, { PETS_MAX as u32 }>,
    pub(crate) levels: BoundedRange<1, 100>,
    pub(crate) effort_total: BoundedInt<0, 510>,
    pub(crate) effort_each: BoundedInt<0, 255>,
    pub(crate) learned_skills_only: bool,
    pub(crate) fitting_gender_only: bool,
    pub(crate) each_species_once: bool,
}

impl Default for TeamRules {
    fn default() -> Self {
        Self {
            pets: BoundedRange::ALL,
            levels: BoundedRange::ALL,
            effort_total: BoundedInt(510),
            effort_each: BoundedInt(252),
            learned_skills_only: true,
            fitting_gender_only: true,
            each_species_once: false,
        }
    }
}

impl TeamRules {
    /// Returns human-readable descriptions of the restrictions.
    pub(super) fn describe(&self) -> Vec<String> {
        let (total, each) = (self.effort_total.0, self.effort_each.0);
        let optional = [
            (
                self.learned_skills_only,
                "Skills: only those that the species can learn at the pet's level",
            ),
            (self.fitting_gender_only, "Gender: must be valid for the species"),
            (self.each_species_once, "No duplicate species"),
        ];
        let always = [
            format!("Pets: {}", self.pets),
            format!("Levels: {}", self.levels),
            format!("Effort values of a pet: at most {total}, and {each} in each stat"),
        ];
        let optional = optional.into_iter().filter(|(is_on, _)| *is_on);
        always.into_iter().chain(optional.map(|(_, text)| text.to_owned())).collect()
    }
}
