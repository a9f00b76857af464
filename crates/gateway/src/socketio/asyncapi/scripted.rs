//! `AsyncAPI` schemas for scripted rules, which define their own teams, choices, views and messages.
//!
//! Each such place is an `anyOf` whose first alternative is the built-in game's schema. `web/client/types.mjs` relies on
//! that order.

use serde_json::{Value, json};

/// Allows any value of scripted rules in place of `builtin`.
pub(super) fn or_value(builtin: &Value) -> Value {
    json!({"anyOf": [builtin, named("ScriptedValue")]})
}

/// Allows a form or a listed choice of scripted rules in place of `builtin`.
pub(super) fn or_offer(builtin: &Value) -> Value {
    json!({"anyOf": [builtin, named("ScriptedForm"), named("ScriptedValue")]})
}

/// Adds the schemas of scripted rules, and allows their values in the schemas that are derived from types.
pub(super) fn add_schemas(schemas: &mut Value) {
    for (name, key) in [("BattleReconnect", "fullBattleState"), ("PrivateRoomMember", "team")] {
        let property = &mut schemas[name]["properties"][key];
        let builtin = property.take();
        *property = or_value(&builtin);
        property["description"] = builtin["description"].clone();
    }
    let step = &mut schemas["BattleStep"]["properties"];
    step["messages"]["items"] =
        json!({"anyOf": [named("BattleMessage"), named("ScriptedMessage")]});
    for key in ["choices", "optional"] {
        step[key]["items"] = json!({"description": "A `ScriptedForm` or a `ScriptedValue`."});
    }
    schemas["ScriptedValue"] = json!({
        "description": "Any JSON value that scripted rules define: a team, a choice, a view or a message's data.",
    });
    schemas["ScriptedForm"] = json!({
        "description": "An offer to choose any value that matches a schema. Submit the value, not the form.",
        "type": "object",
        "required": ["$form"],
        "additionalProperties": false,
        "properties": {
            "$form": {"type": "object", "description": "The values, in the subset of JSON Schema that docs/rules.md describes."},
        },
    });
    schemas["ScriptedMessage"] = json!({
        "description": "A message of scripted rules. The server adds `BATTLE_START`, `TURN_ACTION` and `BATTLE_END`.",
        "type": "object",
        "required": ["type", "data"],
        "properties": {
            "type": {"type": "string"},
            "sequenceId": {"type": "integer", "minimum": 0, "description": "Consecutive from 0 for each viewer."},
            "battleId": named("NanoIdText"),
            "data": named("ScriptedValue"),
            "stateDelta": named("StateDelta"),
        },
    });
}

fn named(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}
