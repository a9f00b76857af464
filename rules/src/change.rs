//! An edit of a view, as the `changes` function of the rules describes it.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

/// Depth below which [`ChangedPaths`] treats everything as changed. It bounds the recursion.
const PATH_DEPTH_MAX: usize = 32;

/// Sets or removes one value in a view.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ViewChange {
    /// Object keys and array indexes, outermost first. Empty for the whole view.
    pub path: Vec<Json>,
    /// The new value. `None` removes the member, or the array item, after which later items move up.
    #[serde(default, deserialize_with = "present")]
    pub value: Option<Json>,
}

/// Distinguishes `null` from a missing value.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(from).map(Some)
}

impl ViewChange {
    /// Applies the change. Returns false, and leaves the view unchanged, if the path is invalid.
    ///
    /// Everything but the last part of the path must exist. An index equal to an array's length appends.
    pub fn apply(&self, view: &mut Json) -> bool {
        let Some((last, parents)) = self.path.split_last() else {
            return self.value.as_ref().map(|value| view.clone_from(value)).is_some();
        };
        let parent = parents.iter().try_fold(view, |parent, part| match parent {
            Json::Object(members) => members.get_mut(&key(part)?),
            Json::Array(items) => items.get_mut(index(part)?),
            _ => None,
        });
        match (parent, self.value.clone()) {
            (Some(Json::Object(members)), value) => {
                let Some(key) = key(last) else { return false };
                match value {
                    Some(value) => members.insert(key, value),
                    None => members.remove(&key),
                };
            }
            (Some(Json::Array(items)), value) => match (index(last), value) {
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

/// The parts of a view that some changes can have affected.
#[derive(Debug)]
pub enum ChangedPaths {
    /// Any part.
    All,
    /// Only parts of these members or items.
    Only(BTreeMap<String, Self>),
}

impl ChangedPaths {
    /// Collects the paths of these changes.
    pub fn of(changes: &[ViewChange]) -> Self {
        let mut paths = Self::Only(BTreeMap::new());
        for ViewChange { path, value } in changes {
            let moves_items = value.is_none() && path.last().is_some_and(Json::is_number);
            paths.add(&path[..(path.len() - usize::from(moves_items)).min(PATH_DEPTH_MAX)]);
        }
        paths
    }

    fn add(&mut self, path: &[Json]) {
        match (&mut *self, path.first().and_then(key)) {
            (Self::Only(parts), Some(key)) => {
                parts.entry(key).or_insert_with(|| Self::Only(BTreeMap::new())).add(&path[1..]);
            }
            _ => *self = Self::All,
        }
    }

    /// Returns the paths within a member or an item, or `None` if it is unchanged.
    pub fn below(&self, key: &str) -> Option<&Self> {
        match self {
            Self::All => Some(self),
            Self::Only(parts) => parts.get(key),
        }
    }

    /// Returns whether two values differ at these paths.
    pub fn differ<'a>(&self, old: Option<&'a Json>, new: Option<&'a Json>) -> bool {
        let (Self::Only(parts), Some(old), Some(new)) = (self, old, new) else { return old != new };
        parts.iter().any(|(key, paths)| {
            let part = |of: &'a Json| of.get(key).or_else(|| of.get(key.parse::<usize>().ok()?));
            paths.differ(part(old), part(new))
        })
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
        let mut view = before.clone();
        let fits = serde_json::from_str::<ViewChange>(change).unwrap().apply(&mut view);
        assert!(fits || view == before);
        fits.then_some(view)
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
}
