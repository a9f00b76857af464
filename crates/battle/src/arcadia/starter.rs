//! Sample teams from the starter pack, for the demo and for tests.

use std::sync::LazyLock;

use serde_json::{Value, json};
use serverv2_machine::PlayerId;

use crate::arcadia::pack::Pack;
use crate::arcadia::team::{Gender, PETS_MAX, SKILLS_MAX};

/// Number of pets in a sample team.
const PETS: usize = 3;

/// Returns a valid team payload for this player. Each variant has different pets.
pub fn sample_team(player: PlayerId, name: &str, variant: usize) -> Value {
    static STARTER: LazyLock<Pack> = LazyLock::new(Pack::starter);
    sample_team_from(&STARTER, player, name, variant, PETS)
}

/// Like `sample_team`, but with 1 to 6 pets from an already loaded pack.
pub fn sample_team_from(
    pack: &Pack,
    player: PlayerId,
    name: &str,
    variant: usize,
    pets: usize,
) -> Value {
    const NATURES: [&str; 5] = ["Hardy", "Adamant", "Modest", "Jolly", "Calm"];
    let species: Vec<_> = pack.all_species().collect();
    let pets = (0..pets.clamp(1, PETS_MAX)).map(|index| {
        // The step is coprime with the starter pack's number of species, so a team has no duplicates.
        let species = species[(variant + index * 5) % species.len()];
        let mut pet = json!({
            "name": species.id.trim_start_matches("pet_"),
            "species": species.id,
            "level": 100,
            "evs": {"hp": 6, "atk": 126, "def": 0, "spa": 126, "spd": 0, "spe": 252},
            "ivs": {"hp": 31, "atk": 31, "def": 31, "spa": 31, "spd": 31, "spe": 31},
            "nature": NATURES[(variant + index) % NATURES.len()],
            "gender": species.genders.map_or(Gender::NoGender, |genders| genders[0]),
            "skills": species
                .learnable
                .iter()
                .map(|learnable| &learnable.skill)
                .take(SKILLS_MAX)
                .collect::<Vec<_>>(),
        });
        for (key, marks) in [("ability", &species.abilities), ("emblem", &species.emblems)] {
            if let Some(mark) = marks.first() {
                pet[key] = json!(mark);
            }
        }
        pet
    });
    json!({"name": name, "id": player, "team": pets.collect::<Vec<_>>()})
}
