//! Teams that players queue with.

use serde_json::{Value, json};

use crate::record::COMPETITIVE;

const TEAMS: &str = include_str!("../../../tests/teams.json");

/// Teams for scripted games: none, or a Harbour captain's speciality. They alternate, because each game rejects teams
/// that it does not know.
const SCRIPTED_GAME_TEAMS: [Option<&str>; 6] =
    [None, Some("boatswain"), None, Some("lookout"), None, Some("smuggler")];

/// Returns the join payload with this team number for a scripted game.
pub(super) fn scripted_game_payload(number: usize) -> Value {
    json!({ "team": SCRIPTED_GAME_TEAMS[number % SCRIPTED_GAME_TEAMS.len()] })
}

/// Returns a legacy client's join payload with this team number.
pub(super) fn schema(number: usize, player: &str) -> Value {
    json!({ "name": "Fighter", "id": player, "team": pets(number) })
}

/// Returns a newer client's join payload, which also names the rule set.
pub(super) fn wrapped(number: usize, player: &str, rule_set: &str) -> Value {
    let team = allowed(number, rule_set);
    let schema = json!({ "name": "Fighter", "id": player, "team": team });
    json!({ "playerSchema": schema, "ruleSetId": rule_set })
}

/// Returns a team that the rule set allows. Every pet has a gender, and a competitive team has six different species.
pub(super) fn allowed(number: usize, rule_set: &str) -> Vec<Value> {
    let mut team = pets(number);
    if rule_set == COMPETITIVE {
        team.extend(pets(number + 1));
    }
    for pet in team.iter_mut().filter(|pet| pet["gender"].is_null()) {
        pet["gender"] = json!("Male");
    }
    team
}

fn pets(number: usize) -> Vec<Value> {
    let teams: Vec<Vec<Value>> = serde_json::from_str(TEAMS).unwrap_or_default();
    let pets = teams.get(number % teams.len().max(1)).cloned().unwrap_or_default();
    let all = |value: u32| {
        json!({
            "hp": value, "atk": value, "def": value, "spa": value, "spd": value, "spe": value
        })
    };
    let finished = pets.into_iter().enumerate().map(|(slot, mut pet)| {
        pet["name"] = json!(format!("Pet {slot}"));
        pet["level"] = json!(100);
        pet["evs"] = all(85);
        pet["ivs"] = all(31);
        pet
    });
    finished.collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_number_yields_a_team_of_pets() {
        for number in [0, 1, 99] {
            let schema = schema(number, "p");
            let pets = schema["team"].as_array().expect("the team is an array");
            assert!(!pets.is_empty() && pets.iter().all(|pet| pet["species"].is_string()));
        }
    }

    #[test]
    fn competitive_team_has_six_different_species() {
        for number in 0..9 {
            let team = allowed(number, COMPETITIVE);
            let species: BTreeSet<&str> =
                team.iter().filter_map(|pet| pet["species"].as_str()).collect();
            assert_eq!((team.len(), species.len()), (6, 6), "{number}");
            assert!(team.iter().all(|pet| pet["gender"].is_string() && pet["level"] == 100));
        }
    }
}
