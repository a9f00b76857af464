//! Parses the choices that the game's clients send (docs/protocol §5.2).
//!
//! Parsing is strict: a missing, invalid or extra key is an error, as is a `player` other than the socket's. A valid
//! choice is stored in the Raft log as canonical JSON without the player, which the input's seat identifies. The battle
//! decides whether a choice is legal.

use serde_json::{Map, Value};
use serverv2_machine::limits::SELECTION_BYTES_MAX;
use serverv2_machine::{NanoId, PlayerId};

use crate::selection::{Selection, SelectionError, Target};

/// Parses a client's payload. `player` is the socket's player.
pub fn parse(payload: &Value, player: PlayerId) -> Result<Selection, SelectionError> {
    let object = payload.as_object().ok_or(SelectionError::NotAnObject)?;
    let (selection, key_count) = match object.get("type").and_then(Value::as_str) {
        Some("use-skill") => {
            let skill = text(object, "skill")?.to_owned();
            let target = match text(object, "target")? {
                "self" => Target::Own,
                "opponent" => Target::Opponent,
                _ => return Err(SelectionError::BadField("target")),
            };
            (Selection::UseSkill { skill, target }, 4)
        }
        Some("switch-pet") => {
            let pet: NanoId =
                text(object, "pet")?.parse().map_err(|_| SelectionError::BadField("pet"))?;
            (Selection::SwitchPet { pet: pet.to_string() }, 3)
        }
        Some("do-nothing") => (Selection::DoNothing, 2),
        Some("surrender") => (Selection::Surrender, 2),
        _ => return Err(SelectionError::UnknownType),
    };
    let payload_player: PlayerId =
        text(object, "player")?.parse().map_err(|_| SelectionError::BadField("player"))?;
    // Every expected key was found above, so a larger object has an unknown one.
    if object.len() != key_count {
        return Err(SelectionError::ExtraKey);
    }
    if payload_player != player {
        return Err(SelectionError::ForeignPlayer);
    }
    if selection.to_log().len() > SELECTION_BYTES_MAX {
        return Err(SelectionError::TooLong);
    }
    Ok(selection)
}

fn text<'a>(object: &'a Map<String, Value>, key: &'static str) -> Result<&'a str, SelectionError> {
    object.get(key).and_then(Value::as_str).ok_or(SelectionError::BadField(key))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ANN: &str = "V1StGXR8_Z5jdHi6B-myT";
    const PET: &str = "pQ7rS8tU9vW0xY1zA2bC3";

    fn ann() -> PlayerId {
        ANN.parse().unwrap()
    }

    #[test]
    fn valid_selections_round_trip_through_log_and_wire() {
        let payloads = [
            json!({"type": "use-skill", "player": ANN, "skill": "any text", "target": "self"}),
            json!({"type": "use-skill", "player": ANN, "skill": PET, "target": "opponent"}),
            json!({"type": "switch-pet", "player": ANN, "pet": PET}),
            json!({"type": "do-nothing", "player": ANN}),
            json!({"type": "surrender", "player": ANN}),
        ];
        for payload in payloads {
            let selection = parse(&payload, ann()).unwrap();
            assert_eq!(Selection::from_log(&selection.to_log()).as_ref(), Some(&selection));
            assert_eq!(serde_json::to_value(selection.on_wire(ann())).unwrap(), payload);
        }
    }

    #[test]
    fn malformed_selections_are_rejected_with_reason() {
        use SelectionError::*;
        let table = [
            (json!(null), NotAnObject),
            (json!(["surrender"]), NotAnObject),
            (json!({"player": ANN}), UnknownType),
            (json!({"type": 1, "player": ANN}), UnknownType),
            (json!({"type": "team-selection", "player": ANN}), UnknownType),
            (json!({"type": "surrender"}), BadField("player")),
            (json!({"type": "surrender", "player": "ann"}), BadField("player")),
            (json!({"type": "surrender", "player": PET}), ForeignPlayer),
            (json!({"type": "surrender", "player": ANN, "pet": PET}), ExtraKey),
            (json!({"type": "switch-pet", "player": ANN, "pet": "short"}), BadField("pet")),
            (
                json!({"type": "use-skill", "player": ANN, "skill": "s", "target": "both"}),
                BadField("target"),
            ),
            (json!({"type": "use-skill", "player": ANN, "skill": "s"}), BadField("target")),
            (json!({"type": "use-skill", "player": ANN, "target": "self"}), BadField("skill")),
            (
                json!({"type": "use-skill", "player": ANN, "skill": "s".repeat(1024), "target": "self"}),
                TooLong,
            ),
        ];
        for (payload, expected) in table {
            assert_eq!(parse(&payload, ann()), Err(expected), "{payload}");
        }
    }

    #[test]
    fn unrecognised_log_text_is_not_a_selection() {
        for text in ["", "{}", "null", r#"{"type":"dance"}"#, r#"{"type":"use-skill"}"#] {
            assert_eq!(Selection::from_log(text), None);
        }
    }
}
