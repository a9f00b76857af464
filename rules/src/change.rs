//! An edit of a view, as the `changes` function of the rules describes it.

use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::lazy_json::{DEPTH_MAX, JsonParts, LazyJson};

/// Sets or removes one value in a view.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ViewChange {
    /// Object keys and array indexes, outermost first. Empty for the whole view.
    pub path: Vec<Json>,
    /// The new value. `None` removes the member, or the array item, after which later items move up.
    #[serde(default, deserialize_with = "present")]
    pub value: Option<LazyJson>,
}

/// Distinguishes `null` from a missing value.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<LazyJson>, D::Error> {
    LazyJson::deserialize(from).map(Some)
}

impl ViewChange {
    /// Applies the change. Returns false, and leaves the view unchanged, if the path is invalid.
    ///
    /// Everything but the last part of the path must exist. An index equal to an array's length appends.
    pub fn apply(&self, view: &mut LazyJson) -> bool {
        let Some((last, parents)) = self.path.split_last() else {
            return self.value.as_ref().map(|value| view.clone_from(value)).is_some();
        };
        // Otherwise a series of changes could nest a view without limit.
        if self.path.len() > DEPTH_MAX {
            return false;
        }
        let parent = parents.iter().try_fold(view, |parent, part| match parent.parts_mut()? {
            JsonParts::Object(members) => members.get_mut(&*key(part)?),
            JsonParts::Array(items) => items.get_mut(index(part)?),
            JsonParts::Scalar(_) => None,
        });
        match (parent.and_then(LazyJson::parts_mut), self.value.clone()) {
            (Some(JsonParts::Object(members)), value) => {
                let Some(key) = key(last) else { return false };
                match value {
                    Some(value) => members.insert(key.into(), value),
                    None => members.shift_remove(&*key),
                };
            }
            (Some(JsonParts::Array(items)), value) => match (index(last), value) {
                (Some(at), Some(value)) if at < items.len() => items[at] = value,
                (Some(at), Some(value)) if at == items.len() => items.push(value),
                (Some(at), None) if at < items.len() => drop(items.remove(at)),
                _ => return false,
            },
            _ => return false,
        }
        true
    }
}

/// As in JavaScript, a number also names a member of an object.
fn key(part: &Json) -> Option<String> {
    part.as_str().map(str::to_owned).or_else(|| Some(part.as_u64()?.to_string()))
}

fn index(part: &Json) -> Option<usize> {
    part.as_u64()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn applied(change: &str) -> Option<Json> {
        let before = json!({"a": [1, 2], "7": 0});
        let held = LazyJson::from(&before);
        let mut view = held.clone();
        let fits = serde_json::from_str::<ViewChange>(change).unwrap().apply(&mut view);
        assert!(held == before && (fits || view == before));
        fits.then(|| view.to_value())
    }

    #[test]
    fn changes_set_append_and_remove() {
        for (change, expected) in [
            (r#"{"path":["a",0],"value":null}"#, json!({"a": [null, 2], "7": 0})),
            (r#"{"path":["a",2],"value":3}"#, json!({"a": [1, 2, 3], "7": 0})),
            (r#"{"path":["a",0]}"#, json!({"a": [2], "7": 0})),
            (r#"{"path":[7]}"#, json!({"a": [1, 2]})),
            (r#"{"path":[],"value":1}"#, json!(1)),
        ] {
            assert_eq!(applied(change), Some(expected), "{change}");
        }
    }

    #[test]
    fn invalid_path_changes_nothing() {
        for path in [r#"["a",3]"#, r#"["a","x"]"#, r#"["b","c"]"#, r#"["7",0]"#, r#"["a",-1]"#] {
            assert_eq!(applied(&format!(r#"{{"path":{path},"value":1}}"#)), None, "{path}");
        }
        assert_eq!(applied(r#"{"path":[]}"#), None);
        assert_eq!(applied(r#"{"path":["a",2]}"#), None);
    }

    #[test]
    fn changes_cannot_nest_a_view_without_limit() {
        let mut view = LazyJson::from(&json!([]));
        let value = Some(view.clone());
        let nest = |length| ViewChange { path: vec![json!(0); length], value: value.clone() };
        let applied = (1..2 * DEPTH_MAX).take_while(|length| nest(*length).apply(&mut view));
        assert_eq!(applied.count(), DEPTH_MAX);
    }
}
