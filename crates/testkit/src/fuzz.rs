//! Proptest strategies for untrusted input from clients and files: random JSON, and mutations of valid JSON and text.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::{Map, Number, Value, json};

/// Generates strings that match a regex. A bare pattern used as a strategy would be compiled again for every string.
fn matching(pattern: &str) -> impl Strategy<Value = String> + use<> {
    proptest::string::string_regex(pattern).unwrap()
}

/// Generates arbitrary JSON. Most keys are ones that the server looks for.
pub fn any_json() -> impl Strategy<Value = Value> {
    let key = key().boxed();
    leaf().prop_recursive(6, 60, 8, move |inner| {
        prop_oneof![
            vec(inner.clone(), 0..8).prop_map(Value::Array),
            vec((key.clone(), inner), 0..8).prop_map(|pairs| Value::Object(Map::from_iter(pairs))),
        ]
    })
}

fn key() -> impl Strategy<Value = String> {
    const KEYS: &[&str] = &[
        "name",
        "id",
        "team",
        "type",
        "player",
        "playerId",
        "skill",
        "target",
        "pet",
        "source",
        "expectedDuration",
        "ownerId",
        "animationId",
        "requestId",
        "playerSchema",
        "species",
        "level",
        "evs",
        "ivs",
        "hp",
        "nature",
        "skills",
        "maxHp",
        "__proto__",
    ];
    prop_oneof![3 => prop::sample::select(KEYS).prop_map(str::to_owned), 1 => matching(".{0,12}")]
}

/// Generates a leaf value: boundary numbers, all kinds of strings and empty containers.
pub fn leaf() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        any::<i64>().prop_map(|number| json!(number)),
        any::<u64>().prop_map(|number| json!(number)),
        (-2..300i64).prop_map(|number| json!(number)),
        any::<f64>().prop_map(|number| Number::from_f64(number).map_or(Value::Null, Value::Number)),
        prop::sample::select(vec![json!(1e308), json!(-0.0), json!(5e-324), json!(0.5)]),
        matching(".{0,30}").prop_map(Value::String),
        matching("[a-z_]{0,12}").prop_map(Value::String),
        matching("[A-Za-z0-9_-]{21}").prop_map(Value::String),
        (0..20_000usize).prop_map(|length| Value::String("x".repeat(length))),
        prop::sample::select(vec![json!([]), json!({}), json!("use-skill"), json!("surrender")]),
    ]
}

/// A mutation of a JSON value, applied at one of its nodes.
#[derive(Clone, Debug)]
pub enum JsonMutation {
    /// Replaces the node with another value.
    Replace(Index, Value),
    /// Removes the node.
    Remove(Index),
    /// Repeats the node in an array, or repeats its items if it is an array.
    Repeat(Index, usize),
    /// Adds a key to the node if it is an object.
    Add(Index, String, Value),
}

/// Generates a few JSON mutations.
pub fn json_mutations() -> impl Strategy<Value = Vec<JsonMutation>> {
    let position = any::<Index>;
    let mutation = prop_oneof![
        5 => (position(), leaf()).prop_map(|(at, value)| JsonMutation::Replace(at, value)),
        1 => (position(), any_json()).prop_map(|(at, value)| JsonMutation::Replace(at, value)),
        2 => position().prop_map(JsonMutation::Remove),
        1 => (position(), 0..40usize).prop_map(|(at, times)| JsonMutation::Repeat(at, times)),
        1 => (position(), key(), leaf()).prop_map(|(at, key, value)| JsonMutation::Add(at, key, value)),
    ];
    vec(mutation, 1..4)
}

/// Applies the mutations to the value.
pub fn mutate_json(mut value: Value, json_mutations: &[JsonMutation]) -> Value {
    for mutation in json_mutations {
        let mut pointers = Vec::new();
        collect_pointers(&value, String::new(), &mut pointers);
        let at = |index: &Index| index.get(&pointers).clone();
        match mutation {
            JsonMutation::Replace(index, new) => {
                let at = at(index);
                value.pointer_mut(&at).into_iter().for_each(|old| *old = new.clone());
            }
            JsonMutation::Remove(index) => remove(&mut value, &at(index)),
            JsonMutation::Repeat(index, times) => {
                let at = at(index);
                if let Some(old) = value.pointer_mut(&at) {
                    *old = match old.take() {
                        Value::Array(items) => Value::Array(
                            items.iter().cycle().take(items.len() * times).cloned().collect(),
                        ),
                        other => Value::Array(vec![other; *times]),
                    };
                }
            }
            JsonMutation::Add(index, key, new) => {
                let at = at(index);
                if let Some(Value::Object(object)) = value.pointer_mut(&at) {
                    object.insert(key.clone(), new.clone());
                }
            }
        }
    }
    value
}

fn remove(value: &mut Value, at: &str) {
    let Some((parent, key)) = at.rsplit_once('/') else { return };
    let key = key.replace("~1", "/").replace("~0", "~");
    match value.pointer_mut(parent) {
        Some(Value::Object(object)) => drop(object.remove(&key)),
        Some(Value::Array(items)) => {
            if let Some(at) = key.parse().ok().filter(|at| *at < items.len()) {
                items.remove(at);
            }
        }
        _ => {}
    }
}

/// Collects the JSON pointers of a value and all its descendants.
fn collect_pointers(value: &Value, at: String, pointers: &mut Vec<String>) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                let key = key.replace('~', "~0").replace('/', "~1");
                collect_pointers(value, format!("{at}/{key}"), pointers);
            }
        }
        Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                collect_pointers(value, format!("{at}/{index}"), pointers);
            }
        }
        _ => {}
    }
    pointers.push(at);
}

/// A mutation of a string, at a position counted in characters.
#[derive(Clone, Debug)]
pub enum TextMutation {
    /// Truncates the string.
    Truncate(Index),
    /// Deletes characters.
    Delete(Index, usize),
    /// Inserts text.
    Insert(Index, String),
    /// Duplicates a range of characters.
    Duplicate(Index, usize),
}

/// Generates a few text mutations. Inserted text is either one of `fragments` or random.
pub fn text_mutations(
    fragments: &'static [&'static str],
) -> impl Strategy<Value = Vec<TextMutation>> {
    let position = any::<Index>;
    let inserted = prop_oneof![3 => prop::sample::select(fragments).prop_map(str::to_owned), 1 => matching(".{1,5}")];
    let mutation = prop_oneof![
        1 => position().prop_map(TextMutation::Truncate),
        3 => (position(), 1..20usize).prop_map(|(at, count)| TextMutation::Delete(at, count)),
        5 => (position(), inserted).prop_map(|(at, inserted)| TextMutation::Insert(at, inserted)),
        1 => (position(), 1..200usize).prop_map(|(at, count)| TextMutation::Duplicate(at, count)),
    ];
    vec(mutation, 1..4)
}

/// Applies the mutations to the text.
pub fn mutate_text(text: &str, text_mutations: &[TextMutation]) -> String {
    let mut chars: Vec<char> = text.chars().collect();
    for mutation in text_mutations {
        let position = |index: &Index, chars: &[char]| index.index(chars.len() + 1);
        match mutation {
            TextMutation::Truncate(at) => chars.truncate(position(at, &chars)),
            TextMutation::Delete(at, count) => {
                let from = position(at, &chars);
                chars.drain(from..(from + count).min(chars.len()));
            }
            TextMutation::Insert(at, inserted) => {
                let at = position(at, &chars);
                chars.splice(at..at, inserted.chars());
            }
            TextMutation::Duplicate(at, count) => {
                let from = position(at, &chars);
                let copy = chars[from..(from + count).min(chars.len())].to_vec();
                chars.splice(from..from, copy);
            }
        }
    }
    chars.into_iter().collect()
}
