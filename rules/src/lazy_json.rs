//! JSON that is parsed one level at a time, and only where it is read or edited.
//!
//! A view can have tens of kilobytes, of which a turn changes little. Equal parts of two views are recognised by their
//! text, and an edit copies only the values on its path.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, LazyLock, OnceLock};

use indexmap::IndexMap;
use memchr::memmem::Finder;
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use self::source::Source;
use crate::{fingerprint, patch};

mod source;

/// Maximum nesting of arrays and objects. It is that of `serde_json`'s parser.
pub(crate) const DEPTH_MAX: usize = 127;

/// The one text that cannot be a key: `serde_json` marks its raw values with it, and refuses to write it.
pub const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// A JSON value. Clones share it. It keeps the order of an object's members, which `==` ignores.
#[derive(Clone)]
pub struct LazyJson(Arc<Node>);

#[derive(Clone)]
struct Node {
    /// The text that contains this value, and its place in it. `None` after an edit.
    text: Option<(Arc<Source>, Range<usize>)>,
    parts: OnceLock<JsonParts>,
}

/// The outermost level of a [`LazyJson`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JsonParts {
    /// The members of an object.
    Object(IndexMap<Arc<str>, LazyJson>),
    /// The items of an array.
    Array(Vec<LazyJson>),
    /// Any other value.
    Scalar(Json),
}

impl LazyJson {
    /// Returns `None` if the value cannot be sent.
    pub(crate) fn new(raw: &RawValue) -> Option<Self> {
        Self::if_sendable(Source::new(raw.get().into())?)
    }

    /// Reads JSON, or a patch for one of these values. Returns `None` if it is neither, or is nested too deeply.
    pub fn from_update<'a>(
        update: &str,
        bases: impl IntoIterator<Item = &'a Self>,
    ) -> Option<Self> {
        if !patch::is_patch(update) {
            return Self::unless_too_deep(Source::new(update.into())?);
        }
        bases.into_iter().find_map(|base| {
            if patch::is_empty(update) {
                return patch::fits(update, base.text()?).then(|| base.clone());
            }
            let mut source = Source::new(patch::apply(update, base.text()?)?)?;
            source.patch = Some(update.into());
            Self::unless_too_deep(source)
        })
    }

    /// Returns what [`Self::from_update`] needs besides `base`: a patch if one is at hand, or else the text.
    pub fn to_update(&self, base: Option<&Self>) -> Option<String> {
        let (text, (source, _)) = self.text().zip(self.0.text.as_ref())?;
        let patch = base.and_then(Self::text).and_then(|base| match base == text {
            true => Some(patch::empty(base)),
            false if text.len() < source.text.len() => None,
            false => source.patch.as_deref().filter(|it| patch::fits(it, base)).map(Into::into),
        });
        Some(patch.unwrap_or_else(|| text.to_owned()))
    }

    /// Takes the members out of the object under `key`, in one pass over the text. Returns the text without them, and those
    /// that can be sent. Returns `None` if the text is not JSON, or has no such object.
    pub(crate) fn take_members(text: &str, key: &str) -> Option<(String, BTreeMap<String, Self>)> {
        let whole = Self::whole(Source::new(text.into())?);
        let object = whole.member(key)?;
        let JsonParts::Object(members) = object.parts() else { return None };
        let members = members.iter().filter_map(|(name, value)| {
            let (source, range) = value.0.text.as_ref()?;
            Some((name.to_string(), Self::if_sendable(source.copy(range.clone()))?))
        });
        let (_, place) = object.0.text.as_ref()?;
        Some(([&text[..place.start], "{}", &text[place.end..]].concat(), members.collect()))
    }

    fn unless_too_deep(source: Source) -> Option<Self> {
        (source.depth() <= DEPTH_MAX).then(|| Self::whole(source))
    }

    fn if_sendable(source: Source) -> Option<Self> {
        Self::unless_too_deep(source).filter(|it| !it.has_reserved_key())
    }

    /// Whether the text has the [`RESERVED_KEY`], which the rules write without escapes. Such a value cannot be sent.
    pub(crate) fn has_reserved_key(&self) -> bool {
        static FINDER: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(RESERVED_KEY));
        let text = self.text().unwrap_or_default();
        let is_key =
            |at| text[..at].ends_with('"') && text[at + RESERVED_KEY.len()..].starts_with("\":");
        FINDER.find_iter(text.as_bytes()).any(is_key)
    }

    fn whole(source: Source) -> Self {
        let range = 0..source.text.len();
        Self::within(Arc::new(source), range)
    }

    fn within(source: Arc<Source>, range: Range<usize>) -> Self {
        Self(Arc::new(Node { text: Some((source, range)), parts: OnceLock::new() }))
    }

    /// Returns the text as the rules wrote it, unless the value has been edited.
    pub fn text(&self) -> Option<&str> {
        self.0.text.as_ref().map(|(source, range)| &source.text[range.clone()])
    }

    /// Returns the outermost level, which is parsed on first use.
    pub fn parts(&self) -> &JsonParts {
        self.0.parts.get_or_init(|| self.parse().unwrap_or(JsonParts::Scalar(Json::Null)))
    }

    /// Like [`Self::parts`], for an edit that clones do not see.
    pub(crate) fn parts_mut(&mut self) -> Option<&mut JsonParts> {
        self.parts();
        let node = Arc::make_mut(&mut self.0);
        node.text = None;
        node.parts.get_mut()
    }

    fn parse(&self) -> Option<JsonParts> {
        let (text, (source, range)) = self.text().zip(self.0.text.as_ref())?;
        let part = |range| Self::within(source.clone(), range);
        let mut values = source.values_in(range.start);
        Some(match text.as_bytes().first()? {
            b'{' => {
                let mut members = IndexMap::new();
                while let Some((key, value)) = values.next().zip(values.next()) {
                    let quoted = &source.text[key];
                    let key = match quoted.contains('\\') {
                        true => serde_json::from_str(quoted).ok()?,
                        false => quoted.get(1..quoted.len() - 1)?.into(),
                    };
                    members.insert(key, part(value));
                }
                JsonParts::Object(members)
            }
            b'[' => JsonParts::Array(values.map(part).collect()),
            _ => JsonParts::Scalar(serde_json::from_str(text).ok()?),
        })
    }

    /// If both values are arrays, returns each index at which they are not [identical](Self::is_identical), with both items.
    pub fn changed_items(&self, new: &Self) -> Option<Vec<(usize, [Option<Self>; 2])>> {
        // Equal items, which most are, are compared in their text without becoming values.
        let Some((old, new)) = self.0.text.as_ref().zip(new.0.text.as_ref()) else {
            let (JsonParts::Array(old), JsonParts::Array(new)) = (self.parts(), new.parts()) else {
                return None;
            };
            let pairs = (0..old.len().max(new.len())).map(|at| (at, [old.get(at), new.get(at)]));
            let changed =
                pairs.filter(|(_, [a, b])| !a.zip(*b).is_some_and(|(a, b)| a.is_identical(b)));
            return Some(
                changed.map(|(at, both)| (at, both.map(Option::<&Self>::cloned))).collect(),
            );
        };
        if [old, new].iter().any(|(source, range)| !source.text[range.clone()].starts_with('[')) {
            return None;
        }
        let mut places = [old, new].map(|(source, range)| source.values_in(range.start).fuse());
        let mut changed = Vec::new();
        for at in 0.. {
            match places.each_mut().map(Iterator::next) {
                [None, None] => break,
                [Some(a), Some(b)] if old.0.text[a.clone()] == new.0.text[b.clone()] => {}
                [a, b] => {
                    let item = |place: Option<_>, source: &Arc<Source>| {
                        Some(Self::within(source.clone(), place?))
                    };
                    changed.push((at, [item(a, &old.0), item(b, &new.0)]));
                }
            }
        }
        Some(changed)
    }

    /// Returns a member, if this is an object that has it.
    pub fn member(&self, key: &str) -> Option<&Self> {
        let JsonParts::Object(members) = self.parts() else { return None };
        members.get(key)
    }

    /// Whether both values have the same text, and so their members in the same order.
    pub fn is_identical(&self, other: &Self) -> bool {
        if Arc::ptr_eq(&self.0, &other.0) {
            return true;
        }
        if let Some((own, other)) = self.text().zip(other.text()) {
            return own == other;
        }
        match (self.parts(), other.parts()) {
            (JsonParts::Object(own), JsonParts::Object(other)) => {
                own.keys().eq(other.keys())
                    && own.values().zip(other.values()).all(|(a, b)| a.is_identical(b))
            }
            (JsonParts::Array(own), JsonParts::Array(other)) => {
                own.len() == other.len() && own.iter().zip(other).all(|(a, b)| a.is_identical(b))
            }
            (own, other) => own == other,
        }
    }

    /// Returns the value's [fingerprint](crate::fingerprint).
    pub fn fingerprint(&self) -> u64 {
        match &self.0.text {
            Some((source, range)) if range.len() == source.text.len() => {
                *source.fingerprint.get_or_init(|| fingerprint::of_json(&source.text))
            }
            _ => fingerprint::of_json(&self.to_value().to_string()),
        }
    }

    /// Parses the whole value, which sorts the members of each object.
    pub fn to_value(&self) -> Json {
        let parsed = self.text().and_then(|text| serde_json::from_str(text).ok());
        parsed.unwrap_or_else(|| match self.parts() {
            JsonParts::Object(members) => {
                members.iter().map(|(key, value)| (&**key, value.to_value())).collect()
            }
            JsonParts::Array(items) => items.iter().map(Self::to_value).collect(),
            JsonParts::Scalar(value) => value.clone(),
        })
    }
}

impl From<&Json> for LazyJson {
    fn from(value: &Json) -> Self {
        Self::whole(Source::new(value.to_string()).unwrap_or_default())
    }
}

impl PartialEq for LazyJson {
    fn eq(&self, other: &Self) -> bool {
        // Different texts can still be equal objects, with their members in another order.
        Arc::ptr_eq(&self.0, &other.0)
            || self.text().is_some_and(|text| other.text() == Some(text))
            || self.parts() == other.parts()
    }
}

impl Eq for LazyJson {}

impl PartialEq<Json> for LazyJson {
    fn eq(&self, other: &Json) -> bool {
        self.to_value() == *other
    }
}

impl fmt::Debug for LazyJson {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_value().fmt(formatter)
    }
}

impl Serialize for LazyJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(text) = self.text() {
            let raw: &RawValue = serde_json::from_str(text).map_err(S::Error::custom)?;
            return raw.serialize(serializer);
        }
        match self.parts() {
            JsonParts::Object(members) => serializer.collect_map(members),
            JsonParts::Array(items) => items.serialize(serializer),
            JsonParts::Scalar(value) => value.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for LazyJson {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::new(Deserialize::deserialize(from)?)
            .ok_or_else(|| D::Error::custom("nested too deeply"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lazy(text: &str) -> LazyJson {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn keeps_the_order_of_members_but_compares_without_it() {
        let text = r#"{"b":[1e+21,{"y":"é\"","x":null}],"a\n":-0.5}"#;
        let (mut value, parsed) = (lazy(text), serde_json::from_str::<Json>(text).unwrap());
        assert_eq!(value, LazyJson::from(&parsed));
        assert_ne!(value, lazy(&text.replace("null", "0")));
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
        value.parts_mut();
        assert!(value.is_identical(&lazy(text)) && !value.is_identical(&LazyJson::from(&parsed)));
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
    }

    #[test]
    fn every_level_has_the_parts_that_the_parser_finds() {
        fn check(lazy: &LazyJson, parsed: &Json) {
            let parts: Vec<(&LazyJson, &Json)> = match lazy.parts() {
                JsonParts::Object(all) => {
                    all.iter().map(|(key, it)| (it, &parsed[&**key])).collect()
                }
                JsonParts::Array(all) => {
                    all.iter().zip(0..).map(|(it, at)| (it, &parsed[at])).collect()
                }
                JsonParts::Scalar(value) => return assert_eq!(value, parsed),
            };
            let count =
                parsed.as_object().map(|it| it.len()).or_else(|| parsed.as_array().map(Vec::len));
            assert_eq!(Some(parts.len()), count);
            parts.into_iter().for_each(|(lazy, parsed)| check(lazy, parsed));
        }
        let text = r#"{"":[],"]\\":{},"é\"}":[[true],",",-1.5e-7,{"a":"\\\"","b":0}],"z":null}"#;
        let parsed: Json = serde_json::from_str(text).unwrap();
        check(&lazy(text), &parsed);
        check(&lazy(&format!(" {parsed:#}\r\n")), &parsed);
    }

    #[test]
    fn comparison_does_not_parse_equal_parts() {
        let [old, new] = [1, 2].map(|turn| lazy(&format!(r#"{{"board":[[1]],"turn":{turn}}}"#)));
        assert_ne!(old, new);
        assert!([old, new].iter().all(|it| it.member("board").unwrap().0.parts.get().is_none()));
    }

    #[test]
    fn nesting_is_limited_as_in_the_parser() {
        for levels in [DEPTH_MAX, DEPTH_MAX + 1] {
            let text = format!(r#"{}"\\","\"[{{"{}"#, "[".repeat(levels), "]".repeat(levels));
            let (lazy, parsed) = (serde_json::from_str::<LazyJson>, serde_json::from_str::<Json>);
            assert_eq!([lazy(&text).is_ok(), parsed(&text).is_ok()], [levels == DEPTH_MAX; 2]);
        }
    }

    #[test]
    fn members_are_taken_out_unless_they_are_nested_too_deeply() {
        let [deep, too_deep] =
            [DEPTH_MAX, DEPTH_MAX + 1].map(|it| "[".repeat(it) + &"]".repeat(it));
        let small = r#"{"a":[[],{"b":"é]"}],"c":[2]}"#;
        let views = format!(r#"{{"0":{deep},"1":{too_deep},"2":{small},"3":7}}"#);
        let text = format!(r#"{{"data":{{"views":[]}},"views":{views},"log":[[]]}}"#);
        let (rest, members) = LazyJson::take_members(&text, "views").unwrap();
        assert_eq!(rest, r#"{"data":{"views":[]},"views":{},"log":[[]]}"#);
        assert!(members.keys().eq(["0", "2", "3"]));
        for (taken, text) in members.values().zip([&deep, small, "7"]) {
            assert_eq!(
                (taken.parts(), taken.fingerprint()),
                (lazy(text).parts(), lazy(text).fingerprint())
            );
        }
        for text in [r#"{"views":[]}"#, r#"{"views":{"0":[1,]}}"#, "{}", "[]"] {
            assert!(LazyJson::take_members(text, "views").is_none(), "{text}");
        }
    }
}
