//! A JSON value whose objects keep the order of their keys, as a rule set's tables do.

use std::ops::Deref;

use indexmap::IndexMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};

/// It is written in its own order, and read like any other value.
#[derive(Clone, Debug)]
pub struct OrderedJson {
    text: Box<RawValue>,
    value: Json,
}

impl OrderedJson {
    /// Returns a value as it serialises, or `null` if it cannot be JSON.
    pub fn of(value: &impl Serialize) -> Self {
        let text = to_raw_value(value).unwrap_or_default();
        Self { value: serde_json::from_str(text.get()).unwrap_or_default(), text }
    }
}

impl Deref for OrderedJson {
    type Target = Json;

    fn deref(&self) -> &Json {
        &self.value
    }
}

impl PartialEq for OrderedJson {
    fn eq(&self, other: &Self) -> bool {
        self.text.get() == other.text.get()
    }
}

impl Serialize for OrderedJson {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.text.serialize(to)
    }
}

impl<'de> Deserialize<'de> for OrderedJson {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        /// A flattened struct, such as a battle file's record, cannot read a `RawValue`.
        #[derive(Serialize, Deserialize)]
        #[serde(untagged)]
        enum Node {
            List(Vec<Self>),
            Object(IndexMap<String, Self>),
            Other(Json),
        }
        Node::deserialize(from).map(|node| Self::of(&node))
    }
}
