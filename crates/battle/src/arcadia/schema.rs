//! Schemas of battle messages between clients and the server, for the published API documents.
//!
//! Server messages are described by the types that are serialised. Client payloads are parsed by hand, so that each
//! error gets the protocol's message. Their schemas are defined here, and a test checks them against the parsers
//! ([`crate::arcadia::team`], [`crate::arcadia::selection`]).

use serde::Serialize;
use serde_json::{Value, json};
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};
use utoipa::{PartialSchema, ToSchema};

use crate::arcadia::event::Event;
use crate::arcadia::team::{Gender, Nature};
use crate::schema::NanoIdText;
use crate::selection::Target;

/// A team in the unwrapped form accepted by `joinMatchmaking`.
#[derive(ToSchema)]
#[schema(as = PlayerSchema)]
#[expect(dead_code, reason = "schema only; the payload is parsed by hand")]
pub struct TeamForm {
    /// Name shown to the opponent.
    #[schema(min_length = 1, max_length = 64)]
    name: String,
    /// Id of the connected player.
    #[schema(value_type = NanoIdText)]
    id: String,
    /// The pets. The first one starts the battle.
    #[schema(min_items = 1, max_items = 6)]
    team: Vec<PetForm>,
}

/// A team in the wrapped form that newer clients send to `joinMatchmaking`.
#[derive(ToSchema)]
#[schema(as = WrappedPlayerSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "schema only; the payload is parsed by hand")]
pub struct WrappedForm {
    player_schema: TeamForm,
    /// Id of the rule set. The default rule set applies if it is absent or unknown.
    #[schema(nullable = false)]
    rule_set_id: Option<String>,
    /// An ended battle, to offer or accept its rematch in place of a battle against anyone.
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    rematch_of: Option<String>,
}

/// A pet in a team. Its effort values must total at most 510.
#[derive(ToSchema)]
#[schema(as = PetSchema)]
#[expect(dead_code, reason = "schema only; the payload is parsed by hand")]
struct PetForm {
    #[schema(min_length = 1, max_length = 64)]
    name: String,
    /// Generated if it is missing or already used by another pet of the team.
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    id: Option<String>,
    #[schema(pattern = "^pet_")]
    species: String,
    #[schema(minimum = 1, maximum = 100)]
    level: u32,
    #[schema(schema_with = effort_values_schema)]
    evs: (),
    #[schema(schema_with = individual_values_schema)]
    ivs: (),
    nature: Nature,
    #[schema(max_items = 5)]
    skills: Vec<String>,
    #[schema(nullable = false)]
    gender: Option<Gender>,
    #[schema(nullable = false)]
    height: Option<f64>,
    #[schema(nullable = false)]
    weight: Option<f64>,
    /// Overrides the computed maximum HP.
    #[schema(nullable = false, minimum = 1, maximum = 1_000_000_000)]
    #[schema(rename = "maxHp")]
    max_hp: Option<u32>,
    #[schema(nullable = false)]
    ability: Option<String>,
    #[schema(nullable = false)]
    emblem: Option<String>,
}

fn effort_values_schema() -> Object {
    stat_points_schema(255)
}

fn individual_values_schema() -> Object {
    stat_points_schema(31)
}

fn stat_points_schema(max: u32) -> Object {
    let value =
        || ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0)).maximum(Some(max));
    ["hp", "atk", "def", "spa", "spd", "spe"]
        .into_iter()
        .fold(ObjectBuilder::new(), |object, name| object.property(name, value()).required(name))
        .build()
}

/// A player's choice. Extra keys are rejected.
#[derive(Serialize, ToSchema)]
#[schema(as = PlayerSelection)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum SelectionForm {
    /// Use a skill, given by its instance id. The skill's own target applies.
    UseSkill {
        /// The id of the player who makes the choice.
        #[schema(value_type = NanoIdText)]
        player: String,
        /// The skill's instance id.
        skill: String,
        /// The requested target. The skill's own target takes precedence.
        target: Target,
    },
    /// Switch a pet in.
    SwitchPet {
        /// The id of the player who makes the choice.
        #[schema(value_type = NanoIdText)]
        player: String,
        /// The id of the pet to switch in.
        #[schema(value_type = NanoIdText)]
        pet: String,
    },
    /// Pass.
    DoNothing {
        /// The id of the player who makes the choice.
        #[schema(value_type = NanoIdText)]
        player: String,
    },
    /// Give up.
    Surrender {
        /// The id of the player who makes the choice.
        #[schema(value_type = NanoIdText)]
        player: String,
    },
}

/// Returns the schema of [`SelectionForm`], with extra keys forbidden.
pub fn selection() -> Value {
    let mut schema = serde_json::to_value(SelectionForm::schema()).unwrap_or_default();
    for kind in schema["oneOf"].as_array_mut().into_iter().flatten() {
        kind["additionalProperties"] = json!(false);
    }
    schema
}

/// Returns the schema of `battleEvent`, with one variant per event type.
pub fn battle_message() -> Value {
    let data = serde_json::to_value(Event::schema()).unwrap_or_default();
    let variants = data["oneOf"].as_array().into_iter().flatten();
    let message_schema = |data: &Value| {
        let mut message = json!({
            "title": data["title"],
            "description": data["description"],
            "type": "object",
            "required": ["type", "sequenceId", "battleId", "data"],
            "properties": {
                "type": {"const": data["title"]},
                "sequenceId": {"type": "integer", "minimum": 0, "description": "Consecutive from 0 within each battle."},
                "battleId": {"$ref": "#/components/schemas/NanoIdText"},
                "data": data,
                "stateDelta": {"$ref": "#/components/schemas/StateDelta"},
            },
        });
        if data["title"] == "BATTLE_END" {
            let description = "The actual reason, `disconnect`, when `data.reason` only holds the closest standard value.";
            message["properties"]["endReason"] =
                json!({"type": "string", "description": description});
        }
        message
    };
    json!({"oneOf": variants.map(message_schema).collect::<Vec<_>>()})
}
