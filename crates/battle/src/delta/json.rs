//! Deltas between arbitrary JSON values, for the views of scripted rules.
//!
//! Arrays are matched by index. Values other than arrays and objects are replaced whole. An initial state that is not
//! an object replaces the client's empty object.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serverv2_rules::{JsonParts, LazyJson};

/// The difference between two JSON values.
#[derive(Clone, Copy, Debug)]
pub struct JsonDelta<'a> {
    old: Option<&'a LazyJson>,
    new: &'a LazyJson,
}

impl<'a> JsonDelta<'a> {
    /// Returns `None` if the values are equal. A missing `old` stands for the empty object.
    pub(super) fn between(old: Option<&'a LazyJson>, new: &'a LazyJson) -> Option<Self> {
        (old != Some(new)).then_some(Self { old, new })
    }
}

/// Writes the entry of a member or an item, unless it is unchanged.
fn entry<M: SerializeMap>(
    map: &mut M,
    key: impl Display,
    old: Option<&LazyJson>,
    new: &LazyJson,
) -> Result<(), M::Error> {
    match JsonDelta::between(old, new) {
        None => Ok(()),
        Some(_) if old.is_none() => map.serialize_entry(&key.to_string(), &[new]),
        Some(delta) => map.serialize_entry(&key.to_string(), &delta),
    }
}

impl Serialize for JsonDelta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let empty = JsonParts::Object(BTreeMap::new());
        match (self.old.map_or(&empty, LazyJson::parts), self.new.parts()) {
            (JsonParts::Object(old), JsonParts::Object(new)) => {
                let mut map = serializer.serialize_map(None)?;
                for (key, new) in new {
                    entry(&mut map, key, old.get(key), new)?;
                }
                for (key, old) in old.iter().filter(|(key, _)| !new.contains_key(*key)) {
                    map.serialize_entry(key, &(old, 0, 0))?;
                }
                map.end()
            }
            (JsonParts::Array(old), JsonParts::Array(new)) => {
                let mut map = serializer.serialize_map(None)?;
                map.serialize_entry("_t", "a")?;
                for (index, new) in new.iter().enumerate() {
                    entry(&mut map, index, old.get(index), new)?;
                }
                for (index, old) in old.iter().enumerate().skip(new.len()) {
                    map.serialize_entry(&format!("_{index}"), &(old, 0, 0))?;
                }
                map.end()
            }
            _ if self.old.is_none() => (serde_json::Map::new(), self.new).serialize(serializer),
            _ => (self.old, self.new).serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};
    use serverv2_rules::ViewChange;

    use super::*;
    use crate::patch::patch;

    /// Generates JSON objects with few distinct keys, so that any two of them overlap a lot.
    fn state() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            (0..4).prop_map(Value::from),
            "[ab]{0,2}".prop_map(Value::from),
        ];
        let value = leaf.prop_recursive(3, 24, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[abc_]|_t", inner, 0..4).prop_map(|it| json!(it)),
            ]
        });
        prop::collection::btree_map("[abc]", value, 0..4).prop_map(|it| json!(it))
    }

    /// Builds a change whose path mostly exists in the view.
    fn change(mut view: &Value, picks: &[usize], value: Option<&Value>) -> ViewChange {
        let mut path = Vec::new();
        for &pick in picks {
            let key = ["a", "b", "c"][pick];
            let (part, next) = match view {
                Value::Array(_) => (json!(pick), &view[pick]),
                Value::Object(_) => (json!(key), &view[key]),
                _ => break,
            };
            path.push(part);
            view = next;
        }
        ViewChange { path, value: value.map(LazyJson::from) }
    }

    proptest! {
        #[test]
        fn edited_view_gives_the_same_delta_as_its_text(
            old in state(),
            edits in prop::collection::vec((prop::collection::vec(0..3_usize, 1..4), state()), 0..4),
        ) {
            let old = LazyJson::from(&old);
            let mut new = old.clone();
            for (picks, values) in edits {
                change(&new.to_value(), &picks, values.get("a")).apply(&mut new);
            }
            let delta = |new| json!(JsonDelta::between(Some(&old), &new));
            prop_assert_eq!(delta(LazyJson::from(&new.to_value())), delta(new));
        }

        #[test]
        fn applying_delta_yields_new_state(old in state(), new in state()) {
            let mut client = json!({});
            for (old, new) in [(None, &old), (Some(&old), &new)] {
                match JsonDelta::between(old.map(LazyJson::from).as_ref(), &new.into()) {
                    Some(delta) => patch(&mut client, &serde_json::to_value(delta).unwrap()),
                    None => prop_assert_eq!(old, Some(new)),
                }
                prop_assert_eq!(&client, new);
            }
        }
    }
}
