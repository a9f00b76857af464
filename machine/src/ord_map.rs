//! What `OrdMap` lacks: in-place filtering, and safe deserialization for `#[serde(with = "crate::ord_map")]`.
//!
//! The library's own deserializer allocates memory for the claimed length, so corrupt input would abort the process.

use std::fmt;
use std::marker::PhantomData;

use imbl::OrdMap;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<K: Ord + Serialize, V: Serialize, S: Serializer>(
    map: &OrdMap<K, V>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    use serde::ser::SerializeMap as _;
    let mut entries = serializer.serialize_map(Some(map.len()))?;
    map.iter().try_for_each(|(key, value)| entries.serialize_entry(key, value))?;
    entries.end()
}

pub(crate) fn deserialize<'de, K, V, D>(deserializer: D) -> Result<OrdMap<K, V>, D::Error>
where
    K: Ord + Clone + Deserialize<'de>,
    V: Clone + Deserialize<'de>,
    D: Deserializer<'de>,
{
    deserializer.deserialize_map(MapVisitor(PhantomData))
}

struct MapVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K, V> Visitor<'de> for MapVisitor<K, V>
where
    K: Ord + Clone + Deserialize<'de>,
    V: Clone + Deserialize<'de>,
{
    type Value = OrdMap<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = OrdMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(map)
    }
}

pub(crate) trait Retain<K, V> {
    /// Visits every entry in order, and removes those for which `keep` returns false.
    fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool);
}

impl<K: Ord + Clone, V: Clone> Retain<K, V> for OrdMap<K, V> {
    fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for key in self.keys().cloned().collect::<Vec<_>>() {
            if self.get_mut(&key).is_some_and(|value| !keep(&key, value)) {
                self.remove(&key);
            }
        }
    }
}
