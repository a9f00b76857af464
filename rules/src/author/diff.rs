//! Structural diff of two JSON values.

use serde_json::{Map, Value as Json};
use unicode_width::UnicodeWidthStr as _;

use super::terminal::{abbreviate_value, member_path};

/// Maximum number of differences to collect.
const CHANGES_MAX: usize = 200;
/// Maximum width, in columns, of an object that is shown whole when several of its members differ.
const SMALL_OBJECT_WIDTH: usize = 60;

/// A difference between two values at one path.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Change {
    /// The path in JavaScript notation: `sides[0].crew`.
    pub(super) path: String,
    /// The old value, or `None` if it was added.
    pub(super) before: Option<Json>,
    /// The new value, or `None` if it was removed.
    pub(super) after: Option<Json>,
}

impl Change {
    /// Formats the change as one line: `coming: 8 → 7`. Each value is truncated to `width` columns.
    pub(super) fn render(&self, width: usize) -> String {
        let value = |value: &Json| abbreviate_value(value, width);
        let text = match (&self.before, &self.after) {
            (Some(before), Some(after)) => contrast(before, after, width).join(" → "),
            (None, Some(after)) => format!("+ {}", value(after)),
            (Some(before), None) => format!("− {}", value(before)),
            (None, None) => String::new(),
        };
        if self.path.is_empty() { text } else { format!("{}: {text}", self.path) }
    }
}

/// Abbreviates two different values. Texts that would then look the same begin shortly before their first difference.
pub(super) fn contrast(before: &Json, after: &Json, width: usize) -> [String; 2] {
    let shown = [before, after].map(|it| abbreviate_value(it, width));
    let texts = before.as_str().zip(after.as_str()).filter(|_| shown[0] == shown[1]);
    let Some((before, after)) = texts else { return shown };
    let common = before.chars().zip(after.chars()).take_while(|(old, new)| old == new).count();
    [before, after].map(|text| {
        let rest: String = text.chars().skip(common.saturating_sub(width / 4)).collect();
        abbreviate_value(&format!("…{rest}").into(), width)
    })
}

/// Returns all differences, in path order.
pub(super) fn changes(before: &Json, after: &Json) -> Vec<Change> {
    let mut found = Vec::new();
    compare(&mut found, String::new(), before, after);
    found
}

fn compare(found: &mut Vec<Change>, path: String, before: &Json, after: &Json) {
    if before == after || found.len() >= CHANGES_MAX {
        return;
    }
    let count_before = found.len();
    match (before, after) {
        (Json::Object(old), Json::Object(new)) => {
            for (key, before) in old {
                match new.get(key) {
                    Some(after) => compare(found, member_path(&path, key), before, after),
                    None => add(found, member_path(&path, key), Some(before), None),
                }
            }
            for (key, after) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
                add(found, member_path(&path, key), None, Some(after));
            }
            // Report a small object that was replaced as one change, not as one change per member.
            if found.len() > count_before + 1 && !path.is_empty() && is_small(old) && is_small(new)
            {
                found.truncate(count_before);
                add(found, path, Some(before), Some(after));
            }
        }
        (Json::Array(old), Json::Array(new)) => {
            let prefix = old.iter().zip(new).take_while(|(old, new)| old == new).count();
            let (old, new) = (&old[prefix..], &new[prefix..]);
            let suffix = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new);
            let suffix = suffix.count();
            let (old, new) = (&old[..old.len() - suffix], &new[..new.len() - suffix]);
            for at in 0..old.len().max(new.len()) {
                let path = format!("{path}[{}]", prefix + at);
                match (old.get(at), new.get(at)) {
                    (Some(old), Some(new)) => compare(found, path, old, new),
                    (old, new) => add(found, path, old, new),
                }
            }
        }
        _ => add(found, path, Some(before), Some(after)),
    }
}

/// Returns whether an object is short and has no nested values.
fn is_small(members: &Map<String, Json>) -> bool {
    let is_plain = |value: &Json| !value.is_array() && !value.is_object();
    members.values().all(is_plain)
        && abbreviate_value(&Json::from(members.clone()), SMALL_OBJECT_WIDTH + 1).width()
            <= SMALL_OBJECT_WIDTH
}

fn add(found: &mut Vec<Change>, path: String, before: Option<&Json>, after: Option<&Json>) {
    if found.len() < CHANGES_MAX {
        found.push(Change { path, before: before.cloned(), after: after.cloned() });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shown(before: &Json, after: &Json) -> Vec<String> {
        changes(before, after).iter().map(|change| change.render(60)).collect()
    }

    #[test]
    fn each_differing_path_is_reported_once() {
        let before = json!({"coming": 8, "gone": 1, "sides": [{"crew": ["Ann", "Bea", "Cid"], "won": []}], "x y": {}});
        let after = json!({"coming": 7, "new": [1], "sides": [{"crew": ["Ann", "Cid"], "won": ["Heron"]}], "x y": null});
        assert_eq!(
            shown(&before, &after),
            [
                "coming: 8 → 7",
                "gone: − 1",
                "sides[0].crew[1]: − 'Bea'",
                "sides[0].won[0]: + 'Heron'",
                "['x y']: {} → null",
                "new: + [1]",
            ]
        );
        assert_eq!(shown(&json!(1), &json!(2)), ["1 → 2"]);
        assert!(changes(&after, &after).is_empty());
    }

    #[test]
    fn long_texts_are_shown_where_they_differ() {
        let text = |end: &str| json!(format!("{}{end}", "é".repeat(100)));
        let common = "é".repeat(15);
        assert_eq!(shown(&text("a"), &text("b")), [format!("'…{common}a' → '…{common}b'")]);
    }

    #[test]
    fn replaced_small_object_is_one_difference() {
        let ship = |name: &str, worth: i32| json!({"ship": {"name": name, "worth": worth}});
        let line = "ship: {name: 'Heron', worth: 1} → {name: 'Osprey', worth: 2}";
        assert_eq!(shown(&ship("Heron", 1), &ship("Osprey", 2)), [line]);
    }
}
