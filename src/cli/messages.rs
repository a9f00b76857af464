//! Formats a battle's messages for `room show` and `battle show`.

use std::collections::HashMap;

use serde_json::Value as Json;

/// Formats a battle's messages, one per line, with ids replaced by names.
pub(super) fn format_messages(heading: &str, battle: &Json, state: &str) -> String {
    let mut names = HashMap::new();
    let parts = |value: &Json| value.as_array().cloned().unwrap_or_default();
    for player in parts(&battle[state]["players"]) {
        let owner = player["name"].as_str().unwrap_or_default().to_owned();
        for pet in parts(&player["team"]) {
            if let (Some(id), Some(name)) = (pet["id"].as_str(), pet["name"].as_str()) {
                names.insert(id.to_owned(), format!("{owner}'s {name}"));
            }
            for skill in parts(&pet["skills"]) {
                if let (Some(id), Some(name)) = (skill["id"].as_str(), skill["baseId"].as_str()) {
                    names.insert(id.to_owned(), name.to_owned());
                }
            }
        }
        if let Some(id) = player["id"].as_str() {
            names.insert(id.to_owned(), owner);
        }
    }
    let value = |value: &Json| format_with_names(value, &names);
    let messages = parts(&battle["messages"]);
    let lines = messages.iter().map(|message| {
        let kind = message["type"].as_str().unwrap_or_default();
        let data: Vec<String> = match &message["data"] {
            Json::Object(data) => data
                .iter()
                .filter(|(_, it)| !it.is_null())
                .map(|(name, it)| format!("{name}={}", value(it)))
                .collect(),
            Json::Null => Vec::new(),
            other => vec![other.to_string()],
        };
        [format!("#{}", message["sequenceId"]), kind.to_owned(), data.join(" ")]
    });
    if messages.is_empty() {
        let why =
            battle["withoutMessages"].as_str().unwrap_or("no messages are stored, or none yet");
        return format!("{heading}\n\n{why}");
    }
    let lines = lines.map(|[number, kind, data]| format!("{number:<5} {kind:<20} {data}"));
    format!("{heading}\n\n{}", lines.collect::<Vec<_>>().join("\n"))
}

/// Formats a value with ids replaced by names.
fn format_with_names(value: &Json, names: &HashMap<String, String>) -> String {
    match value {
        Json::String(text) => names.get(text).unwrap_or(text).clone(),
        Json::Array(parts) => {
            parts.iter().map(|part| format_with_names(part, names)).collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}
