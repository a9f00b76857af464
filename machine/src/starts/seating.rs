//! How many players a battle may have, which of them play together, and what its host has chosen.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::codec::Added;
use crate::levels::{SEATING_LEVEL, TABLES_LEVEL};
use crate::limits::{OPTIONS_BYTES_MAX, SEATS_MAX};
use crate::seats::{Seat, Seats};

/// The smallest and the largest number of seats. The default is exactly two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatRange {
    min: u8,
    max: u8,
}

impl Default for SeatRange {
    fn default() -> Self {
        Self { min: 2, max: 2 }
    }
}

impl SeatRange {
    /// Returns `None` unless `1 <= min <= max <= SEATS_MAX`.
    pub fn new(min: usize, max: usize) -> Option<Self> {
        let is_valid = 1 <= min && min <= max && max <= SEATS_MAX;
        is_valid.then_some(Self { min: min.try_into().ok()?, max: max.try_into().ok()? })
    }

    /// Returns the smallest number. Like [`Self::max`], it is valid whatever was decoded.
    pub fn min(self) -> usize {
        usize::from(self.min).clamp(1, self.max())
    }

    /// Returns the largest number.
    pub fn max(self) -> usize {
        usize::from(self.max).clamp(1, SEATS_MAX)
    }

    /// Returns the smallest number in a queue, where a player waits for an opponent if the rules allow one.
    pub fn queue_min(self) -> usize {
        self.min().max(2).min(self.max())
    }

    /// Returns whether a battle may have this many seats.
    pub fn contains(self, seats: usize) -> bool {
        (self.min()..=self.max()).contains(&seats)
    }
}

impl fmt::Display for SeatRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.min(), self.max()) {
            (min, max) if min == max => write!(f, "{min}"),
            (min, max) => write!(f, "{min} to {max}"),
        }
    }
}

/// The seats that play together. By default, each seat is a side of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sides(pub Vec<Vec<Seat>>);

impl Sides {
    /// Returns whether two seats are on the same side.
    pub fn are_partners(&self, one: Seat, other: Seat) -> bool {
        one == other || self.0.iter().any(|side| side.contains(&one) && side.contains(&other))
    }

    /// Returns the players in their seats for another battle. Everybody moves up one seat, unless that splits partners.
    /// Sides of one size then change places, and the players of other sides move up within them.
    pub(crate) fn rotate<T: Clone>(&self, players: &Seats<T>) -> Seats<T> {
        let stays = |one, other| {
            self.are_partners(one, other)
                == self.are_partners(players.after(one), players.after(other))
        };
        let mut named = self.0.concat();
        named.sort();
        // Sides that do not name each seat once have been decoded, but come from no rule set.
        let is_plain = !players.seats().eq(named)
            || players.seats().all(|one| players.seats().all(|other| stays(one, other)));
        let is_even = self.0.iter().all(|side| side.len() == self.0[0].len());
        let source = |seat: Seat| {
            let (at, side) = self.0.iter().enumerate().find(|(_, side)| side.contains(&seat))?;
            let place = side.iter().position(|it| *it == seat)?;
            Some(match self.0.get(at + 1) {
                Some(next) if is_even => next[place],
                None if is_even => self.0[0][(place + 1) % side.len()],
                _ => side[(place + 1) % side.len()],
            })
        };
        players.map_seats(|seat| {
            players[source(seat).filter(|_| !is_plain).unwrap_or_else(|| players.after(seat))]
                .clone()
        })
    }

    /// Returns whether these sides name no more seats than a battle can have.
    pub(crate) fn fit(&self) -> bool {
        self.0.len() <= SEATS_MAX && self.0.iter().map(Vec::len).sum::<usize>() <= SEATS_MAX
    }
}

/// What only the rules know about the sides of a battle that ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndSides {
    /// The sides that the rules have drawn, if any. They replace those of the rule set in the ratings.
    pub drawn: Sides,
    /// Whether the rules have named them. Otherwise they are the winners and the rest, and no result shows them.
    pub are_named: bool,
    /// The seats that are rated with their side even if they have left, as an eliminated player may.
    pub excused: Vec<Seat>,
}

impl From<Sides> for EndSides {
    fn from(drawn: Sides) -> Self {
        Self { are_named: !drawn.0.is_empty(), drawn, excused: Vec::new() }
    }
}

/// How a rule set fills its battles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seating {
    /// The number of seats.
    pub range: SeatRange,
    /// Seconds that the oldest ticket waits for a full battle, before a smaller one starts.
    pub fill_after_s: u32,
    /// The seats that play together.
    pub sides: Sides,
}

/// What the host of a private room or the author of an invitation offers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The number of seats.
    pub seats: SeatRange,
    /// The values of the rule set's options, as a JSON object. `None` stands for the defaults.
    pub options: Option<Arc<str>>,
    /// In a private room, the seats that play together.
    pub sides: Added<Sides, TABLES_LEVEL>,
}

impl Terms {
    /// Creates terms without sides.
    pub fn new(seats: SeatRange, options: Option<Arc<str>>) -> Self {
        Self { seats, options, sides: Added::default() }
    }

    /// Returns the lowest feature level that has these terms, or 0.
    pub(crate) fn level(&self) -> u32 {
        if *self == Self::default() { 0 } else { self.sides.layout().max(SEATING_LEVEL) }
    }

    pub(crate) fn fits(&self) -> bool {
        self.sides.fit() && self.options.as_ref().is_none_or(|it| it.len() <= OPTIONS_BYTES_MAX)
    }
}
