//! Deltas between arbitrary JSON values, for the views of scripted rules.
//!
//! Arrays are matched by index. Values other than arrays and objects are replaced whole. An initial state that is not
//! an object replaces the client's empty object.

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// The difference between two JSON values.
#[derive(Clone, Copy, Debug)]
pub struct JsonDelta<'a> {
    old: Option<&'a Value>,
    new: &'a Value,
}

impl<'a> JsonDelta<'a> {
    /// Returns `None` if the values are equal. A missing `old` stands for the empty object.
    pub(super) fn between(old: Option<&'a Value>, new: &'a Value) -> Option<Self> {
        (old != Some(new)).then_some(Self { old, new })
    }
}

impl Serialize for JsonDelta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.old, self.new) {
            (None, Value::Object(new)) => diff_objects(&Map::new(), new, serializer),
            (None, new) => (&Map::new(), new).serialize(serializer),
            (Some(Value::Object(old)), Value::Object(new)) => diff_objects(old, new, serializer),
            (Some(Value::Array(old)), Value::Array(new)) => diff_arrays(old, new, serializer),
            (Some(old), new) => (old, new).serialize(serializer),
        }
    }
}

fn diff_objects<S: Serializer>(
    old: &Map<String, Value>,
    new: &Map<String, Value>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    for (key, new) in new {
        match old.get(key) {
            None => map.serialize_entry(key, &[new])?,
            Some(old) if old == new => {}
            old => map.serialize_entry(key, &JsonDelta { old, new })?,
        }
    }
    for (key, old) in old.iter().filter(|(key, _)| !new.contains_key(*key)) {
        map.serialize_entry(key, &(old, 0, 0))?;
    }
    map.end()
}

fn diff_arrays<S: Serializer>(
    old: &[Value],
    new: &[Value],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    map.serialize_entry("_t", "a")?;
    for (index, (old, new)) in old.iter().zip(new).enumerate().filter(|(_, (old, new))| old != new)
    {
        map.serialize_entry(&index.to_string(), &JsonDelta { old: Some(old), new })?;
    }
    for (index, new) in new.iter().enumerate().skip(old.len()) {
        map.serialize_entry(&index.to_string(), &[new])?;
    }
    for (index, old) in old.iter().enumerate().skip(new.len()) {
        map.serialize_entry(&format!("_{index}"), &(old, 0, 0))?;
    }
    map.end()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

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

    proptest! {
        #[test]
        fn applying_delta_yields_new_state(old in state(), new in state()) {
            let mut client = json!({});
            for (old, new) in [(None, &old), (Some(&old), &new)] {
                match JsonDelta::between(old, new) {
                    Some(delta) => patch(&mut client, &serde_json::to_value(delta).unwrap()),
                    None => prop_assert_eq!(old, Some(new)),
                }
                prop_assert_eq!(&client, new);
            }
        }
    }
}
