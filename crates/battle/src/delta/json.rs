//! Deltas between arbitrary JSON values, for the views of scripted rules.
//!
//! Arrays are matched by index. Values other than arrays and objects are replaced whole. An initial state that is not
//! an object replaces the client's empty object.

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};
use serverv2_rules::ChangedPaths;

/// The difference between two JSON values.
#[derive(Clone, Copy, Debug)]
pub struct JsonDelta<'a> {
    old: Option<&'a Value>,
    new: &'a Value,
    /// The only paths at which the values can differ.
    paths: &'a ChangedPaths,
}

impl<'a> JsonDelta<'a> {
    /// Returns `None` if the values are equal. A missing `old` stands for the empty object.
    pub(super) fn between(
        old: Option<&'a Value>,
        new: &'a Value,
        paths: &'a ChangedPaths,
    ) -> Option<Self> {
        paths.differ(old, Some(new)).then_some(Self { old, new, paths })
    }

    /// Writes the entry of a member or an item, unless it is unchanged.
    fn entry<M: SerializeMap>(
        &self,
        map: &mut M,
        key: &str,
        old: Option<&'a Value>,
        new: &'a Value,
    ) -> Result<(), M::Error> {
        if old.is_none() {
            return map.serialize_entry(key, &[new]);
        }
        let delta = self.paths.below(key).and_then(|paths| Self::between(old, new, paths));
        delta.map_or(Ok(()), |delta| map.serialize_entry(key, &delta))
    }
}

impl Serialize for JsonDelta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let empty = Value::Object(Map::new());
        match (self.old.unwrap_or(&empty), self.new) {
            (Value::Object(old), Value::Object(new)) => {
                let mut map = serializer.serialize_map(None)?;
                for (key, new) in new {
                    self.entry(&mut map, key, old.get(key), new)?;
                }
                for (key, old) in old.iter().filter(|(key, _)| !new.contains_key(*key)) {
                    map.serialize_entry(key, &(old, 0, 0))?;
                }
                map.end()
            }
            (Value::Array(old), Value::Array(new)) => {
                let mut map = serializer.serialize_map(None)?;
                map.serialize_entry("_t", "a")?;
                for (index, new) in new.iter().enumerate() {
                    self.entry(&mut map, &index.to_string(), old.get(index), new)?;
                }
                for (index, old) in old.iter().enumerate().skip(new.len()) {
                    map.serialize_entry(&format!("_{index}"), &(old, 0, 0))?;
                }
                map.end()
            }
            replaced => replaced.serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;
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
    fn change(mut view: &Value, picks: &[usize], value: Option<Value>) -> ViewChange {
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
        ViewChange { path, value }
    }

    proptest! {
        #[test]
        fn changed_paths_give_the_same_delta_as_a_full_comparison(
            old in state(),
            edits in prop::collection::vec((prop::collection::vec(0..3_usize, 1..4), state()), 0..4),
        ) {
            let (mut new, mut changes) = (old.clone(), Vec::new());
            for (picks, values) in edits {
                let change = change(&new, &picks, values.get("a").cloned());
                change.apply(&mut new);
                changes.push(change);
            }
            let delta = |paths| json!(JsonDelta::between(Some(&old), &new, &paths));
            prop_assert_eq!(delta(ChangedPaths::of(&changes)), delta(ChangedPaths::All));
        }

        #[test]
        fn applying_delta_yields_new_state(old in state(), new in state()) {
            let mut client = json!({});
            for (old, new) in [(None, &old), (Some(&old), &new)] {
                match JsonDelta::between(old, new, &ChangedPaths::All) {
                    Some(delta) => patch(&mut client, &serde_json::to_value(delta).unwrap()),
                    None => prop_assert_eq!(old, Some(new)),
                }
                prop_assert_eq!(&client, new);
            }
        }
    }
}
