//! Deltas between arbitrary JSON values, for the views of scripted rules.
//!
//! Arrays are matched by index. Values other than arrays and objects are replaced whole. An initial state that is not
//! an object replaces the client's empty object.
//!
//! The format cannot move a member of an object. From the first one that is out of place, members are therefore added
//! again. A client that moves an added member to the end has the rules' order, and any other still has the right values.
//!
//! jsondiffpatch takes the key `_t` for the mark of an array, and skips `__proto__`. An object with either is replaced whole.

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
        (!old.is_some_and(|old| old.is_identical(new))).then_some(Self { old, new })
    }
}

/// Whether JavaScript sorts this key by its number, whenever it was added.
fn is_index(key: &str) -> bool {
    key.parse().is_ok_and(|index: u32| index < u32::MAX && index.to_string() == key)
}

fn is_reserved(key: &str) -> bool {
    matches!(key, "_t" | "__proto__")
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
        if let Some(changed) = self.old.and_then(|old| old.changed_items(self.new)) {
            let mut map = serializer.serialize_map(None)?;
            map.serialize_entry("_t", "a")?;
            for (index, [old, new]) in changed {
                match new {
                    Some(new) => entry(&mut map, index, old.as_ref(), &new)?,
                    None => map.serialize_entry(&format!("_{index}"), &(old, 0, 0))?,
                }
            }
            return map.end();
        }
        let empty = JsonParts::Object(Default::default());
        match (self.old.map_or(&empty, LazyJson::parts), self.new.parts()) {
            (JsonParts::Object(old), JsonParts::Object(new))
                if !old.keys().chain(new.keys()).any(|key| is_reserved(key)) =>
            {
                let mut map = serializer.serialize_map(None)?;
                let mut next_place = 0;
                for (key, new) in new {
                    let mut kept = old.get_full(key);
                    if !is_index(key) {
                        kept = kept.filter(|(place, ..)| *place >= next_place);
                        next_place = kept.map_or(usize::MAX, |(place, ..)| place + 1);
                    }
                    entry(&mut map, key, kept.map(|(.., old)| old), new)?;
                }
                for (key, old) in old.iter().filter(|(key, _)| !new.contains_key(*key)) {
                    map.serialize_entry(key, &(old, 0, 0))?;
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

    #[test]
    fn members_that_are_out_of_place_are_added_again() {
        let old: LazyJson = serde_json::from_str(r#"{"7":0,"c":1,"b":2,"a":3}"#).unwrap();
        for (new, expected) in [
            (r#"{"7":0,"b":2,"a":3,"c":1}"#, r#"{"c":[1]}"#),
            (r#"{"7":0,"c":1,"b":2,"z":{"y":0,"x":0},"a":3}"#, r#"{"z":[{"y":0,"x":0}],"a":[3]}"#),
            (r#"{"5":0,"7":0,"c":1,"a":4}"#, r#"{"5":[0],"a":[3,4],"b":[2,0,0]}"#),
        ] {
            let new = serde_json::from_str(new).unwrap();
            assert_eq!(
                serde_json::to_string(&JsonDelta::between(Some(&old), &new)).unwrap(),
                expected
            );
        }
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
            let text = serde_json::to_string(&new).unwrap();
            prop_assert_eq!(delta(serde_json::from_str(&text).unwrap()), delta(new));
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
