//! The seats of a battle, and the two collections that they index.
//!
//! Released builds know only two seats, and store their values without a count. From [`SEATS_LEVEL`] on, a layout has
//! the count. Data of two seats needs no such layout, and keeps its released bytes.

use std::ops::{Index, IndexMut};
use std::{array, fmt, iter, slice};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec;
use crate::levels::SEATS_LEVEL;
use crate::limits::SEATS_MAX;

/// A player's position in a battle. In a queue's battle, the oldest ticket gets A.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants are only letters")]
pub enum Seat {
    A,
    B,
    C,
    D,
    E,
    F,
    G,
    H,
}

impl Seat {
    /// Every seat that a battle can have, in order. [`Seats::seats`] returns those that one battle has.
    pub const ALL: [Self; SEATS_MAX] =
        [Self::A, Self::B, Self::C, Self::D, Self::E, Self::F, Self::G, Self::H];

    /// Returns the seat's number, from 0, as scripted rules see it.
    pub fn index(self) -> usize {
        self as usize
    }
}

impl fmt::Display for Seat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A value for each seat of one battle: 1 to [`SEATS_MAX`]. Indexing with a seat that the battle lacks panics.
#[derive(Clone, PartialEq, Eq)]
pub struct Seats<T>(Values<T>);

/// Two values need no allocation. A `SmallVec` would make the types that contain it invariant in their lifetimes.
#[derive(Clone, PartialEq, Eq)]
enum Values<T> {
    Two([T; 2]),
    Other(Box<[T]>),
}

impl<T> Seats<T> {
    /// Takes the values in the order of their seats. Returns `None` if there are none, or too many.
    pub fn new(values: Vec<T>) -> Option<Self> {
        match <[T; 2]>::try_from(values) {
            Ok(two) => Some(two.into()),
            Err(values) => {
                (1..=SEATS_MAX).contains(&values.len()).then(|| Self(Values::Other(values.into())))
            }
        }
    }

    /// Returns the number of seats.
    pub fn count(&self) -> usize {
        self.as_slice().len()
    }

    /// Returns the seats, in order.
    pub fn seats(&self) -> iter::Take<array::IntoIter<Seat, SEATS_MAX>> {
        Seat::ALL.into_iter().take(self.count())
    }

    /// Returns all seats but this one.
    pub fn others(&self, seat: Seat) -> impl Iterator<Item = Seat> + use<T> {
        self.seats().filter(move |other| *other != seat)
    }

    /// Returns the seat after this one, or the first after the last. Fields that name one opponent name this seat.
    pub fn after(&self, seat: Seat) -> Seat {
        Seat::ALL[(seat.index() + 1) % self.count()]
    }

    /// Returns the first seat whose value matches.
    pub fn find(&self, matches: impl FnMut(&T) -> bool) -> Option<Seat> {
        self.iter().position(matches).map(|at| Seat::ALL[at])
    }

    /// Returns a seat's value, if the battle has that seat.
    pub fn get(&self, seat: Seat) -> Option<&T> {
        self.as_slice().get(seat.index())
    }

    /// Returns the values, in the order of their seats.
    pub fn as_slice(&self) -> &[T] {
        match &self.0 {
            Values::Two(values) => values,
            Values::Other(values) => values,
        }
    }

    fn as_mut_slice(&mut self) -> &mut [T] {
        match &mut self.0 {
            Values::Two(values) => values,
            Values::Other(values) => values,
        }
    }

    /// Iterates over the values.
    pub fn iter(&self) -> slice::Iter<'_, T> {
        self.as_slice().iter()
    }

    /// Iterates over the values, for editing.
    pub fn iter_mut(&mut self) -> slice::IterMut<'_, T> {
        self.as_mut_slice().iter_mut()
    }

    /// Iterates over the seats with their values.
    pub fn entries(&self) -> impl Iterator<Item = (Seat, &T)> {
        self.seats().zip(self)
    }

    /// Borrows each value.
    pub fn each_ref(&self) -> Seats<&T> {
        self.map_seats(|seat| &self[seat])
    }

    /// Converts each value.
    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> Seats<U> {
        Seats(match self.0 {
            Values::Two(values) => Values::Two(values.map(convert)),
            Values::Other(values) => Values::Other(values.into_iter().map(convert).collect()),
        })
    }

    /// Computes a value for each of the same seats.
    pub fn map_seats<U>(&self, value: impl FnMut(Seat) -> U) -> Seats<U> {
        Seats(match &self.0 {
            Values::Two(_) => Values::Two([Seat::A, Seat::B].map(value)),
            Values::Other(_) => Values::Other(self.seats().map(value).collect()),
        })
    }
}

impl<T> From<[T; 2]> for Seats<T> {
    fn from(values: [T; 2]) -> Self {
        Self(Values::Two(values))
    }
}

impl<T> Index<Seat> for Seats<T> {
    type Output = T;

    fn index(&self, seat: Seat) -> &T {
        &self.as_slice()[seat.index()]
    }
}

impl<T> IndexMut<Seat> for Seats<T> {
    fn index_mut(&mut self, seat: Seat) -> &mut T {
        &mut self.as_mut_slice()[seat.index()]
    }
}

impl<'a, T> IntoIterator for &'a Seats<T> {
    type Item = &'a T;
    type IntoIter = slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> IntoIterator for Seats<T> {
    type Item = T;
    type IntoIter = std::vec::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        match self.0 {
            Values::Two(values) => Vec::from(values).into_iter(),
            Values::Other(values) => values.into_iter(),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Seats<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_slice().fmt(f)
    }
}

impl<T: Serialize> Serialize for Seats<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize_values(self.as_slice(), serializer)
    }
}

fn serialize_values<T: Serialize, S: Serializer>(
    values: &[T],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match (codec::writes_form_of::<S::Error>(SEATS_LEVEL, values.len() == 2)?, values) {
        (false, [first, second]) => (first, second).serialize(serializer),
        _ => values.serialize(serializer),
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Seats<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !codec::reads_form_of(SEATS_LEVEL) {
            return <[T; 2]>::deserialize(deserializer).map(Self::from);
        }
        let seats = Self::new(Vec::deserialize(deserializer)?);
        seats.ok_or_else(|| D::Error::custom("invalid number of seats"))
    }
}

/// A value for every possible seat, for counters and the like. Seats that a battle lacks keep the default.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct PerSeat<T>([T; SEATS_MAX]);

impl<T> PerSeat<T> {
    /// Iterates over the values.
    pub fn iter(&self) -> slice::Iter<'_, T> {
        self.0.iter()
    }

    /// Iterates over the values, for editing.
    pub fn iter_mut(&mut self) -> slice::IterMut<'_, T> {
        self.0.iter_mut()
    }

    /// Iterates over the seats with their values.
    pub fn entries(&self) -> impl Iterator<Item = (Seat, &T)> {
        Seat::ALL.into_iter().zip(&self.0)
    }
}

impl<T: Default + PartialEq> PerSeat<T> {
    /// Returns the values that are stored or displayed: all but trailing defaults, and at least two.
    pub(crate) fn trimmed(&self) -> &[T] {
        let last = self.0.iter().rposition(|value| *value != T::default());
        &self.0[..=last.unwrap_or(0).max(1)]
    }
}

/// Takes the values in the order of their seats.
impl<T: Default> FromIterator<T> for PerSeat<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        let mut values = values.into_iter().fuse();
        Self(array::from_fn(|_| values.next().unwrap_or_default()))
    }
}

impl<T: Default> From<[T; 2]> for PerSeat<T> {
    fn from(values: [T; 2]) -> Self {
        values.into_iter().collect()
    }
}

impl<T> Index<Seat> for PerSeat<T> {
    type Output = T;

    fn index(&self, seat: Seat) -> &T {
        &self.0[seat.index()]
    }
}

impl<T> IndexMut<Seat> for PerSeat<T> {
    fn index_mut(&mut self, seat: Seat) -> &mut T {
        &mut self.0[seat.index()]
    }
}

impl<T: Default + PartialEq + fmt::Debug> fmt::Debug for PerSeat<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.trimmed().fmt(f)
    }
}

impl<T: Default + PartialEq + Serialize> Serialize for PerSeat<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize_values(self.trimmed(), serializer)
    }
}

impl<'de, T: Default + Deserialize<'de>> Deserialize<'de> for PerSeat<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Seats::<T>::deserialize(deserializer)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests;
