//! Bounded integers for rule set files. Error messages state the bounds.

use std::fmt;
use std::ops::RangeInclusive;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Unexpected, Visitor};

/// An integer from `MIN` to `MAX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BoundedInt<const MIN: u32, const MAX: u32>(pub(crate) u32);

impl<const MIN: u32, const MAX: u32> BoundedInt<MIN, MAX> {
    fn checked<E: Error>(number: i64, expected: &dyn serde::de::Expected) -> Result<Self, E> {
        let in_range = u32::try_from(number).ok().filter(|number| (MIN..=MAX).contains(number));
        let error = || E::invalid_value(Unexpected::Signed(number), expected);
        in_range.map(Self).ok_or_else(error)
    }
}

impl<'de, const MIN: u32, const MAX: u32> Deserialize<'de> for BoundedInt<MIN, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader<const MIN: u32, const MAX: u32>;

        impl<const MIN: u32, const MAX: u32> Visitor<'_> for Reader<MIN, MAX> {
            type Value = BoundedInt<MIN, MAX>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "a whole number from {MIN} to {MAX}")
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
                BoundedInt::checked(number, &self)
            }
        }

        deserializer.deserialize_any(Reader)
    }
}

/// An inclusive range: `3` means exactly three, and `[1, 6]` means one to six.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BoundedRange<const MIN: u32, const MAX: u32>(pub(crate) RangeInclusive<u32>);

impl<const MIN: u32, const MAX: u32> BoundedRange<MIN, MAX> {
    /// The full range.
    pub(crate) const ALL: Self = Self(MIN..=MAX);
}

impl<const MIN: u32, const MAX: u32> fmt::Display for BoundedRange<MIN, MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (low, high) = (self.0.start(), self.0.end());
        if low == high { write!(f, "{low}") } else { write!(f, "{low} to {high}") }
    }
}

impl<'de, const MIN: u32, const MAX: u32> Deserialize<'de> for BoundedRange<MIN, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader<const MIN: u32, const MAX: u32>;

        impl<'de, const MIN: u32, const MAX: u32> Visitor<'de> for Reader<MIN, MAX> {
            type Value = BoundedRange<MIN, MAX>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "a whole number from {MIN} to {MAX}, or a range as [min, max]")
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
                let BoundedInt::<MIN, MAX>(number) = BoundedInt::checked(number, &self)?;
                Ok(BoundedRange(number..=number))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
                let mut numbers = Vec::with_capacity(2);
                while let Some(BoundedInt::<MIN, MAX>(number)) = items.next_element()? {
                    numbers.push(number);
                }
                match numbers[..] {
                    [low, high] if low <= high => Ok(BoundedRange(low..=high)),
                    _ => Err(A::Error::invalid_value(Unexpected::Seq, &self)),
                }
            }
        }

        deserializer.deserialize_any(Reader)
    }
}
