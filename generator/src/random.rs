//! Seeded random numbers behind a shared reference, so that draws can be nested in one expression.

use std::cell::Cell;

/// A `SplitMix64` generator.
pub struct Random(Cell<u64>);

impl Random {
    /// Creates a generator. Equal seeds give equal numbers.
    pub fn new(seed: u64) -> Self {
        Self(Cell::new(seed))
    }

    /// Returns any number.
    pub fn number(&self) -> u64 {
        let state = self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.0.set(state);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number below `end`, which must not be 0.
    pub fn below(&self, end: usize) -> usize {
        (self.number() % end as u64) as usize
    }

    /// Returns `true` with a probability of one in `count`.
    pub fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// Returns one of these values.
    pub fn of<T, const N: usize>(&self, values: [T; N]) -> T {
        Vec::from(values).swap_remove(self.below(N))
    }

    /// Returns one of these items, if there are any.
    pub fn pick<T>(&self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let (mut picked, mut seen) = (None, 0);
        for item in items {
            seen += 1;
            if self.one_in(seen) {
                picked = Some(item);
            }
        }
        picked
    }
}
