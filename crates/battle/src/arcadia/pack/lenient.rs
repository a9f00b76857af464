//! Lenient parsing of optional pack values. The battle rules do not need these values, so earlier versions did not
//! validate them, and a pack that was accepted once must always be accepted.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// A leniently parsed value: a number, a pair of numbers, `null`, or anything else.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum LenientValue {
    /// Any other value, or a missing one.
    #[default]
    Other,
    /// `null`.
    Null,
    /// A number.
    Number(f64),
    /// A list of two numbers.
    Pair(f64, f64),
}

impl<'de> Deserialize<'de> for LenientValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LenientVisitor)
    }
}

struct LenientVisitor;

impl<'de> Visitor<'de> for LenientVisitor {
    type Value = LenientValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("anything")
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<LenientValue, E> {
        Ok(LenientValue::Other)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<LenientValue, E> {
        Ok(LenientValue::Number(number as f64))
    }

    fn visit_i128<E: Error>(self, _: i128) -> Result<LenientValue, E> {
        Ok(LenientValue::Other)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<LenientValue, E> {
        Ok(LenientValue::Number(number as f64))
    }

    fn visit_u128<E: Error>(self, _: u128) -> Result<LenientValue, E> {
        Ok(LenientValue::Other)
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<LenientValue, E> {
        Ok(LenientValue::Number(number))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<LenientValue, E> {
        Ok(LenientValue::Other)
    }

    fn visit_bytes<E: Error>(self, _: &[u8]) -> Result<LenientValue, E> {
        Ok(LenientValue::Other)
    }

    fn visit_unit<E: Error>(self) -> Result<LenientValue, E> {
        Ok(LenientValue::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<LenientValue, A::Error> {
        let first = items.next_element()?;
        let second = items.next_element()?;
        let mut more = false;
        while items.next_element::<IgnoredAny>()?.is_some() {
            more = true;
        }
        Ok(match (first, second) {
            (Some(LenientValue::Number(first)), Some(LenientValue::Number(second))) if !more => {
                LenientValue::Pair(first, second)
            }
            _ => LenientValue::Other,
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<LenientValue, A::Error> {
        while entries.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(LenientValue::Other)
    }
}
