//! Checks that the hand-written parsers accept exactly what the document's schemas allow, and that the
//! checked-in document is current.

use proptest::prelude::*;
use serde_json::{Value, json};
use serverv2_battle::arcadia::{selection, team};
use serverv2_battle::builtin::testing::sample_setup;
use serverv2_machine::{NanoId, PlayerId};
use serverv2_testkit::Validator;

use super::document;

const ANN: &str = "V1StGXR8_Z5jdHi6B-myT";
const PET: &str = "pQ7rS8tU9vW0xY1zA2bC3";

/// Returns the validator of an event's payload in the built-in game.
fn payload_validator(event: &str) -> Validator {
    let mut document = document();
    document["components"]["schemas"]["ScriptedValue"] = json!(false);
    let payload = &document["channels"]["events"]["messages"][event]["payload"];
    let schema = json!({"components": document["components"], "allOf": [payload]});
    Validator::new(&schema).expect("the schema is valid")
}

/// Collects the JSON pointers of a value and all its descendants.
fn collect_pointers(value: &Value, path: &str, found: &mut Vec<String>) {
    found.push(path.to_owned());
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                collect_pointers(value, &format!("{path}/{key}"), found);
            }
        }
        Value::Array(values) => {
            for (at, value) in values.iter().enumerate() {
                collect_pointers(value, &format!("{path}/{at}"), found);
            }
        }
        _ => {}
    }
}

/// Generates values at and beyond the limits of the schemas.
fn edge_values() -> impl Strategy<Value = Value> {
    let numbers = [-1.0_f64, 0.0, 0.5, 1.0, 31.0, 32.0, 100.0, 101.0, 255.0, 256.0, 1e9, 1e12];
    let texts = ["", "x", ANN, PET, "pet_x", "Hardy", "Male", "self", "opponent", "use-skill"];
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        prop::sample::select(numbers.to_vec()).prop_map(|number| {
            if number.fract() == 0.0 { json!(number as i64) } else { json!(number) }
        }),
        prop::sample::select(texts.to_vec()).prop_map(Value::from),
        (60_usize..70).prop_map(|length| json!("n".repeat(length))),
        Just(json!([])),
        Just(json!({})),
        (5_usize..8).prop_map(|length| json!(vec!["skill_x"; length])),
    ]
}

/// Replaces or removes values at some positions in a payload.
fn mutate(payload: &Value, mutations: &[(prop::sample::Index, Option<Value>)]) -> Value {
    let mut payload = payload.clone();
    for (pointer, value) in mutations {
        let mut all = Vec::new();
        collect_pointers(&payload, "", &mut all);
        let path = pointer.get(&all).clone();
        match (value, path.rsplit_once('/')) {
            (Some(value), _) => {
                if let Some(slot) = payload.pointer_mut(&path) {
                    *slot = value.clone();
                }
            }
            (None, Some((parent, key))) => {
                if let Some(parent) = payload.pointer_mut(parent).and_then(Value::as_object_mut) {
                    parent.remove(key);
                }
            }
            (None, None) => {}
        }
    }
    payload
}

fn mutations() -> impl Strategy<Value = Vec<(prop::sample::Index, Option<Value>)>> {
    prop::collection::vec(
        (any::<prop::sample::Index>(), prop::option::weighted(0.7, edge_values())),
        0..3,
    )
}

/// Checks the limit on the sum of effort values, the only rule that the schema cannot express.
fn exceeds_ev_limit(team: &Value) -> bool {
    let pets = team["team"].as_array().into_iter().flatten();
    let sum = |pet: &Value| -> f64 {
        let evs = pet["evs"].as_object().into_iter().flat_map(|evs| evs.values());
        evs.filter_map(Value::as_f64).sum()
    };
    pets.into_iter().any(|pet| sum(pet) > 510.0)
}

#[test]
fn team_without_player_id_fails_both_parser_and_schema() {
    let mut team: Value =
        serde_json::from_str(&sample_setup().players[serverv2_machine::Seat::A].team).unwrap();
    let player = team["id"].as_str().unwrap().parse().unwrap();
    let accepted = |team: &Value| {
        team::normalize(Some(team), player, &mut || NanoId::from_entropy(&[7; 32])).is_ok()
    };
    for has_id in [true, false] {
        assert_eq!(
            (accepted(&team), payload_validator("joinMatchmaking").is_valid(&team)),
            (has_id, has_id)
        );
        team.as_object_mut().unwrap().remove("id");
    }
}

proptest! {
    #[test]
    fn team_parser_agrees_with_schema(changes in mutations()) {
        let sample: Value = serde_json::from_str(&sample_setup().players[serverv2_machine::Seat::A].team).unwrap();
        let form = mutate(&sample, &changes);
        prop_assume!(!exceeds_ev_limit(&form));
        let player = sample["id"].as_str().unwrap().parse().unwrap();
        let payload_id = form["id"].as_str().and_then(|id| id.parse().ok());
        prop_assume!(payload_id.is_none_or(|id: PlayerId| id == player));
        let mut new_id = || NanoId::from_entropy(&[7; 32]);
        let accepted = team::normalize(Some(&form), player, &mut new_id).is_ok();
        prop_assert_eq!(accepted, payload_validator("joinMatchmaking").is_valid(&form), "{:#}", form);
    }

    #[test]
    fn selection_parser_agrees_with_schema(kind in 0_usize..4, changes in mutations()) {
        let sample = match kind {
            0 => json!({"type": "use-skill", "player": ANN, "skill": PET, "target": "self"}),
            1 => json!({"type": "switch-pet", "player": ANN, "pet": PET}),
            2 => json!({"type": "do-nothing", "player": ANN}),
            _ => json!({"type": "surrender", "player": ANN, "more": 1}),
        };
        let form = mutate(&sample, &changes);
        prop_assume!(form["player"] != PET, "another player's choice");
        let accepted = selection::parse(&form, ANN.parse().unwrap()).is_ok();
        prop_assert_eq!(accepted, payload_validator("submitPlayerSelection").is_valid(&form), "{:#}", form);
    }
}

#[test]
fn asyncapi_document_is_up_to_date() {
    let document = document().to_string();
    serverv2_testkit::docs::check_document("protocol/asyncapi.json", document.as_bytes());
}
