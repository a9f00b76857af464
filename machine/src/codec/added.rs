//! Fields that a feature level adds to a released struct.
//!
//! bincode writes a struct's fields without names or a count, so a decoder has to know which ones are present. Each
//! encoded value therefore has a *layout*: the feature level whose fields it contains, or 0 for none. The encoder takes
//! the lowest layout that loses nothing, so a value that uses no added field keeps its released bytes. A type
//! whose form has changed, such as [`Seats`](crate::Seats), chooses between its forms in the same way.
//!
//! serde passes no context to a field, so the layout is in a thread-local that only this module sets.

use std::cell::Cell;
use std::ops::{Deref, DerefMut};

use serde::ser::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A field that exists from feature level `LEVEL` on. It has its default value in older data.
///
/// Leave it at that value while the cluster is below that level, because older builds could not decode it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Added<T, const LEVEL: u32>(pub T);

impl<T: Default + PartialEq, const LEVEL: u32> Added<T, LEVEL> {
    /// Returns the value if the cluster's feature level has this field, and the default otherwise.
    pub(crate) fn at_level(level: u32, value: T) -> Self {
        Self(if level >= LEVEL { value } else { T::default() })
    }

    /// Returns the lowest layout that holds this value.
    pub(crate) fn layout(&self) -> u32 {
        if self.0 == T::default() { 0 } else { LEVEL }
    }
}

/// Decides which added fields are written or read.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    /// All fields up to this feature level.
    Level(u32),
    /// The fields that differ from their default. The result can be hashed, but not decoded.
    Sparse,
}

thread_local! {
    static LAYOUT: Cell<Layout> = const { Cell::new(Layout::Level(u32::MAX)) };
}

/// Runs an encoder or a decoder with this layout. Also returns the layout afterwards, which is a higher one if the
/// encoder has failed because it needs that.
pub(super) fn with_layout<T>(layout: Layout, run: impl FnOnce() -> T) -> (T, Layout) {
    let outer = LAYOUT.replace(layout);
    let result = run();
    (result, LAYOUT.replace(outer))
}

/// Runs an encoder or a decoder of a message that is never stored, with the fields of this feature level. Encoding fails
/// if a later field has a value.
pub fn with_fields_of<T>(level: u32, run: impl FnOnce() -> T) -> T {
    with_layout(Layout::Level(level), run).0
}

/// Returns whether a value is to be written in the form that this level has introduced. `fits_older` is whether the
/// form before it loses nothing. An error makes the encoder start again with a higher layout.
pub(crate) fn writes_form_of<E: Error>(level: u32, fits_older: bool) -> Result<bool, E> {
    match LAYOUT.get() {
        Layout::Level(current) if current >= level => Ok(true),
        _ if fits_older => Ok(false),
        Layout::Sparse => Ok(true),
        Layout::Level(_) => {
            LAYOUT.set(Layout::Level(level));
            Err(E::custom("the value needs a later layout"))
        }
    }
}

/// Returns whether the data that is being decoded has the forms that this level has introduced.
pub(crate) fn reads_form_of(level: u32) -> bool {
    matches!(LAYOUT.get(), Layout::Level(current) if current >= level)
}

impl<T: Default + PartialEq + Serialize, const LEVEL: u32> Serialize for Added<T, LEVEL> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match writes_form_of::<S::Error>(LEVEL, self.layout() == 0)? {
            true => self.0.serialize(serializer),
            false => serializer.serialize_unit(),
        }
    }
}

impl<'de, T: Default + Deserialize<'de>, const LEVEL: u32> Deserialize<'de> for Added<T, LEVEL> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match reads_form_of(LEVEL) {
            true => T::deserialize(deserializer).map(Self),
            false => Ok(Self::default()),
        }
    }
}

impl<T, const LEVEL: u32> Deref for Added<T, LEVEL> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T, const LEVEL: u32> DerefMut for Added<T, LEVEL> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{CodecError, decode_record, encode};
    use crate::levels::LATEST_LEVEL;

    type Grown = (u8, Added<u8, 11>, Added<u8, 12>, u8);

    #[test]
    fn value_gets_the_lowest_layout_that_holds_it() {
        for (first, second, expected) in [
            (0, 0, vec![1, 7, 9]),
            (5, 0, vec![0x81, 11, 7, 5, 9]),
            (0, 6, vec![0x81, 12, 7, 0, 6, 9]),
            (5, 6, vec![0x81, 12, 7, 5, 6, 9]),
        ] {
            let value: Grown = (7, Added(first), Added(second), 9);
            assert_eq!(encode(1, &value), expected);
            assert_eq!(decode_record(1, &expected), Ok(value));
        }
    }

    #[test]
    fn layout_of_a_newer_build_is_rejected() {
        let level = LATEST_LEVEL + 1;
        let decoded = decode_record::<Grown>(1, &[0x81, level.try_into().unwrap(), 7, 5, 6, 9]);
        assert_eq!(decoded, Err(CodecError::UnknownLevel { level, known: LATEST_LEVEL }));
        assert!(matches!(decode_record::<Grown>(1, &[0x81]), Err(CodecError::Malformed(_))));
    }
}
