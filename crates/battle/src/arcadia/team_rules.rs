//! Team restrictions of a rule set. The checks run in the same order as in clients, and use the codes that clients
//! know. A check is skipped if the pack lacks the species data that it needs.

use super::pack::{Pack, Species};
use super::team::{Gender, Pet, Team};
use crate::rulesets::RuleSet;
use crate::rulesets::numbers::BoundedRange;
use crate::rulesets::team::TeamRules;

/// A violation of a team restriction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TeamViolation {
    /// Machine-readable code.
    pub code: &'static str,
    /// Message for players, which states what is wrong and what is allowed.
    pub message: String,
}

impl TeamViolation {
    fn new(code: &'static str, message: String) -> Self {
        Self { code, message }
    }
}

impl RuleSet {
    /// Returns all violations in a team of pets, in check order. Without a pack, species-specific checks are skipped.
    pub fn violations(&self, team: &Team, pack: Option<&Pack>) -> Vec<TeamViolation> {
        self.team.violations(team, pack)
    }
}

impl TeamRules {
    /// Returns all violations in a team. `pack` supplies the species data.
    fn violations(&self, team: &Team, pack: Option<&Pack>) -> Vec<TeamViolation> {
        let pets = &team.team;
        let pets_with_species = || {
            let species = |pet: &Pet| pack.and_then(|pack| pack.species(&pet.species));
            pets.iter().filter_map(move |pet| Some((pet, species(pet)?)))
        };
        let mut found = Vec::from_iter(self.team_size(pets.len()));
        found.extend(pets.iter().filter_map(|pet| self.level(pet)));
        found.extend(pets.iter().flat_map(|pet| self.effort(pet)));
        if self.learned_skills_only {
            found.extend(pets_with_species().flat_map(|(pet, species)| skills(pet, species)));
        }
        if self.fitting_gender_only {
            found.extend(pets_with_species().filter_map(|(pet, species)| gender(pet, species)));
        }
        if self.each_species_once {
            found.extend(duplicate_species(pets));
        }
        found
    }

    fn team_size(&self, pets: usize) -> Option<TeamViolation> {
        let number = u32::try_from(pets).unwrap_or(u32::MAX);
        let code = out_of_range_code(&self.pets, number, ["TEAM_TOO_SMALL", "TEAM_TOO_LARGE"])?;
        let text = format!("The number of pets is {number}. Allowed: {}", self.pets);
        Some(TeamViolation::new(code, text))
    }

    fn level(&self, pet: &Pet) -> Option<TeamViolation> {
        let code = out_of_range_code(&self.levels, pet.level, ["LEVEL_TOO_LOW", "LEVEL_TOO_HIGH"])?;
        let text = format!("{} has level {}. Allowed: {}", pet.name, pet.level, self.levels);
        Some(TeamViolation::new(code, text))
    }

    /// Checks effort values. Negative values were already rejected when the team was parsed.
    fn effort(&self, pet: &Pet) -> Vec<TeamViolation> {
        let name = &pet.name;
        let stats = pet.evs.named();
        let total: u32 = stats.iter().map(|(_, points)| points).sum();
        let (total_max, each_max) = (self.effort_total.0, self.effort_each.0);
        let total = (total > total_max).then(|| {
            let text = format!("{name} has {total} effort values. Allowed: at most {total_max}");
            TeamViolation::new("EV_TOTAL_EXCEEDED", text)
        });
        let large = stats.into_iter().filter(|(_, points)| *points > each_max);
        let each = large.map(|(stat, points)| {
            let text =
                format!("{name} has {points} effort values in {stat}. Allowed: at most {each_max}");
            TeamViolation::new("EV_SINGLE_EXCEEDED", text)
        });
        total.into_iter().chain(each).collect()
    }
}

/// Returns the first code if `number` is below the range, and the second if it is above.
fn out_of_range_code<const MIN: u32, const MAX: u32>(
    allowed: &BoundedRange<MIN, MAX>,
    number: u32,
    [too_small, too_large]: [&'static str; 2],
) -> Option<&'static str> {
    match number {
        _ if number < *allowed.0.start() => Some(too_small),
        _ if number > *allowed.0.end() => Some(too_large),
        _ => None,
    }
}

fn skills(pet: &Pet, species: &Species) -> Vec<TeamViolation> {
    let check_skill = |skill: &String| {
        let entries = species.learnable.iter().filter(|entry| *entry.skill == **skill);
        let (name, level, species_id) = (&pet.name, pet.level, &species.id);
        match entries.map(|entry| entry.level).min() {
            None => {
                let text = format!("{name} can't have {skill}: {species_id} cannot learn it");
                Some(TeamViolation::new("SKILL_NOT_AVAILABLE", text))
            }
            Some(min_level) if level < min_level => {
                let text = format!(
                    "{name} has level {level} and can't have {skill}. Allowed: from level {min_level} on"
                );
                Some(TeamViolation::new("SKILL_LEVEL_TOO_LOW", text))
            }
            Some(_) => None,
        }
    };
    if species.learnable.is_empty() {
        return Vec::new();
    }
    pet.skills.iter().filter_map(check_skill).collect()
}

fn gender(pet: &Pet, species: &Species) -> Option<TeamViolation> {
    let allowed = species.genders?;
    let names: Vec<String> = allowed.iter().map(|gender| format!("{gender:?}")).collect();
    let (name, names) = (&pet.name, names.join(" or "));
    match pet.gender {
        Some(gender) if !allowed.contains(&gender) => {
            let text = format!("{name} can't have the gender {gender:?}. Allowed: {names}");
            Some(TeamViolation::new("INVALID_GENDER", text))
        }
        None if !allowed.contains(&Gender::NoGender) => {
            let text = format!("{name} needs a gender. Allowed: {names}");
            Some(TeamViolation::new("GENDER_REQUIRED", text))
        }
        _ => None,
    }
}

fn duplicate_species(pets: &[Pet]) -> impl Iterator<Item = TeamViolation> {
    let repeated = |(at, pet): &(usize, &Pet)| {
        pets[..*at].iter().any(|earlier| earlier.species == pet.species)
    };
    pets.iter().enumerate().filter(repeated).map(|(_, pet)| {
        let text =
            format!("{} is a duplicate {}. Allowed: one of each species", pet.name, pet.species);
        TeamViolation::new("DUPLICATE_PET_SPECIES", text)
    })
}
