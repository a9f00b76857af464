//! Stores one viewer's JSON as its difference from the report's, because most viewers see nearly the same.
//!
//! A difference is `0` for an equal value, `[value]` for another value, or an object with a difference for each member.

use std::collections::HashMap;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;

/// Number of levels of objects that are compared. Each level parses its text again.
const DEPTH_MAX: u32 = 4;

/// The members of a JSON object in their order, each as JSON text.
#[derive(Default)]
pub(super) struct Members<'a>(pub(super) Vec<(String, &'a str)>);

impl<'a> Members<'a> {
    /// Returns `None` if the text is not an object.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        self.0.iter().find(|(own, _)| own == key).map(|(_, value)| *value)
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<&'a str> {
        let at = self.0.iter().position(|(own, _)| own == key)?;
        Some(self.0.remove(at).1)
    }

    pub(super) fn to_json(&self) -> String {
        object(self.0.iter().map(|(key, value)| (key.as_str(), *value)))
    }

    /// Returns the object as JSON, with a further member.
    pub(super) fn to_json_with(&self, key: &str, value: &str) -> String {
        object(self.0.iter().map(|(key, value)| (key.as_str(), *value)).chain([(key, value)]))
    }

    fn by_key(self) -> HashMap<String, &'a str> {
        self.0.into_iter().collect()
    }
}

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            self.0.push((key, value.get()));
        }
        Ok(self)
    }
}

fn object<'a>(members: impl IntoIterator<Item = (&'a str, impl fmt::Display)>) -> String {
    let members = members.into_iter().map(|(key, value)| format!("{}:{value}", Json::from(key)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Returns the difference from which [`restore`] computes `own`.
pub(super) fn between(base: &str, own: &str) -> String {
    down_to(DEPTH_MAX, base, own)
}

fn down_to(depth: u32, base: &str, own: &str) -> String {
    if base == own {
        return "0".to_owned();
    }
    let is_compared = depth > 0 && base.starts_with('{') && own.starts_with('{');
    let parsed = is_compared.then(|| Members::parse(base).zip(Members::parse(own)));
    let Some((base, members)) = parsed.flatten() else { return format!("[{own}]") };
    let base = base.by_key();
    object(members.0.iter().map(|(key, own)| {
        (key.as_str(), down_to(depth - 1, base.get(key).copied().unwrap_or_default(), own))
    }))
}

/// Returns `None` if the difference is not from this base.
pub(super) fn restore(base: &str, difference: &str) -> Option<String> {
    if difference == "0" {
        return Some(base.to_owned());
    }
    if let Some(own) = difference.strip_prefix('[') {
        return Some(own.strip_suffix(']')?.to_owned());
    }
    let (base, members) = (Members::parse(base)?.by_key(), Members::parse(difference)?);
    let members = members.0.iter().map(|(key, difference)| {
        Some((key.as_str(), restore(base.get(key).copied().unwrap_or_default(), difference)?))
    });
    Some(object(members.collect::<Option<Vec<_>>>()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_restored_from_every_other() {
        let values = [
            "0",
            "null",
            "[0]",
            "{}",
            r#"{"b":0,"a":{"\"":[1e+21],"c":null}}"#,
            r#"{"a":{"c":null,"d":{}},"b":0}"#,
            r#"{"a":{"a":{"a":{"a":{"a":1,"b":2}}}}}"#,
            r#"{"a":{"a":{"a":{"a":{"a":1}}}}}"#,
        ];
        for base in values {
            for own in values {
                assert_eq!(restore(base, &between(base, own)).as_deref(), Some(own), "{base}");
            }
        }
    }

    #[test]
    fn equal_members_are_not_stored_again() {
        let difference = between(r#"{"log":[1,2],"hand":7}"#, r#"{"log":[1,2],"hand":null}"#);
        assert_eq!(difference, r#"{"log":0,"hand":[null]}"#);
    }
}
