//! The workbench's own RNG, for the seeds of new battles and for random choices. The same calls at the same times give
//! the same values, so tests are deterministic.

use sha2::{Digest, Sha256};

/// Domain separator that distinguishes these values from those of the rules.
const DOMAIN: &[u8] = b"serverv2 workbench";

/// An RNG that hashes the current time and a counter.
#[derive(Default)]
pub(super) struct WorkbenchRng {
    drawn: u64,
    at: u64,
}

impl WorkbenchRng {
    /// Sets the time for the following draws.
    pub(super) fn at(&mut self, at: u64) -> &mut Self {
        self.at = at;
        self
    }

    pub(super) fn seed(&mut self) -> [u8; 16] {
        self.drawn += 1;
        let mut hash = Sha256::new();
        hash.update(DOMAIN);
        hash.update(self.at.to_le_bytes());
        hash.update(self.drawn.to_le_bytes());
        let mut seed = [0; 16];
        seed.copy_from_slice(&hash.finalize()[..16]);
        seed
    }

    /// Picks a random item, or `None` if there are none.
    pub(super) fn pick<'a, T>(&mut self, all: &'a [T]) -> Option<&'a T> {
        let drawn = u128::from_le_bytes(self.seed()).checked_rem(all.len() as u128)?;
        all.get(drawn as usize)
    }
}
