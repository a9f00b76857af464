//! Test teams from `tests/teams.json`, which the test clients in other languages also read.
//!
//! Every pet gets a unique name, so wherever that name appears, information about that pet was disclosed.

use serde_json::{Value, json};

const STARTER_HP: u32 = 900;
const TEAMS: &str = include_str!("../../teams.json");

/// Returns the number of different teams.
pub(crate) fn count() -> usize {
    teams().len()
}

/// Returns a `PlayerSchema` (docs/protocol §5.1) with team `number`, without pet ids.
pub(crate) fn player_schema(number: usize, owner: &str) -> Value {
    let teams = teams();
    let pets = teams[number % teams.len()].as_array().expect("a team is a list");
    let team: Vec<Value> =
        pets.iter().enumerate().map(|(slot, pet)| complete_pet(pet, slot, owner)).collect();
    json!({"name": format!("Tester {}", &owner[..6]), "id": owner, "team": team})
}

/// Returns the pet's unique name, which the opponent must not see before the pet appears.
pub(crate) fn secret_name(slot: usize, owner: &str) -> String {
    format!("secret {slot} of {owner}")
}

fn teams() -> Vec<Value> {
    serde_json::from_str(TEAMS).expect("teams.json is a list of teams")
}

fn complete_pet(pet: &Value, slot: usize, owner: &str) -> Value {
    let mut pet = pet.clone();
    let all = |value: u32| json!({"hp": value, "atk": value, "def": value, "spa": value, "spd": value, "spe": value});
    pet["name"] = json!(secret_name(slot, owner));
    pet["level"] = json!(100);
    pet["evs"] = all(85);
    pet["ivs"] = all(31);
    if slot == 0 {
        // Enough HP to survive the opposing starter for the few turns that tests rely on.
        pet["maxHp"] = json!(STARTER_HP);
    }
    pet
}
