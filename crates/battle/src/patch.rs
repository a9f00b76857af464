//! Client-side counterpart of [`crate::engine::delta`], for tests. Applies deltas as jsondiffpatch does.
//!
//! Like that library, it trusts the delta: old values are not compared, and `[new]` overwrites an existing key. Unlike
//! the library, it panics on any form that the protocol does not define.

use serde_json::{Map, Value};

/// Applies a delta to a client's copy of the state.
pub(crate) fn patch(state: &mut Value, delta: &Value) {
    match delta {
        Value::Array(change) => match change.as_slice() {
            [new] | [_, new] => *state = new.clone(),
            other => panic!("not a value change: {other:?}"),
        },
        Value::Object(delta) if delta.get("_t") == Some(&Value::from("a")) => {
            patch_array(state.as_array_mut().expect("an array delta applies to an array"), delta);
        }
        Value::Object(delta) => {
            patch_object(
                state.as_object_mut().expect("an object delta applies to an object"),
                delta,
            );
        }
        other => panic!("not a delta: {other}"),
    }
}

fn patch_object(state: &mut Map<String, Value>, delta: &Map<String, Value>) {
    for (key, change) in delta {
        if is_removal(change) {
            state.remove(key).expect("the removed key exists");
        } else {
            patch(state.entry(key).or_insert(Value::Null), change);
        }
    }
}

fn patch_array(state: &mut Vec<Value>, delta: &Map<String, Value>) {
    let mut removed: Vec<usize> =
        delta.keys().filter_map(|key| key.strip_prefix('_')?.parse().ok()).collect();
    removed.sort_unstable();
    for index in removed.into_iter().rev() {
        assert!(is_removal(&delta[&format!("_{index}")]));
        state.remove(index);
    }
    let mut others: Vec<usize> = delta.keys().filter_map(|key| key.parse().ok()).collect();
    others.sort_unstable();
    for index in others {
        match &delta[&index.to_string()] {
            Value::Array(added) if added.len() == 1 => state.insert(index, added[0].clone()),
            change => patch(&mut state[index], change),
        }
    }
}

fn is_removal(change: &Value) -> bool {
    let zero = Value::from(0);
    change.as_array().is_some_and(|change| change.len() == 3 && change[1..] == [zero.clone(), zero])
}
