//! The only source of randomness in a battle.
//!
//! Each call has its own random stream, derived from the battle's seed and the number of the input that caused the
//! call. Replaying the inputs reproduces the draws, and a version that draws more values in one call cannot shift the
//! draws of later calls.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serverv2_machine::NanoId;
use sha2::{Digest, Sha256};

/// Domain separation label, which keeps these streams independent of anything else derived from a battle's seed.
const DOMAIN: &[u8] = b"serverv2 builtin battle stream 1";

/// Random stream of one call.
pub(super) struct RandomStream(ChaCha8Rng);

impl RandomStream {
    pub(super) fn new(battle_seed: &[u8; 16], input: u32) -> Self {
        let mut hash = Sha256::new();
        hash.update(DOMAIN);
        hash.update(battle_seed);
        hash.update(input.to_le_bytes());
        Self(ChaCha8Rng::from_seed(hash.finalize().into()))
    }

    /// Returns a uniform value in `0..bound`. The bias is below `bound` in 2^32, which is negligible for these rules.
    pub(super) fn below(&mut self, bound: u32) -> u32 {
        let wide = u64::from(self.0.next_u32()) * u64::from(bound);
        (wide >> 32) as u32
    }

    /// Returns a uniform value in `least..=most`.
    pub(super) fn between(&mut self, low: u32, high: u32) -> u32 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns `true` with probability `numerator` / `denominator`.
    pub(super) fn roll(&mut self, numerator: u32, denominator: u32) -> bool {
        self.below(denominator) < numerator
    }

    pub(super) fn id(&mut self) -> NanoId {
        let mut bytes = [0; 32];
        self.0.fill_bytes(&mut bytes);
        NanoId::from_entropy(&bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_depends_only_on_seed_and_input() {
        let ids = |seed, input| {
            let mut stream = RandomStream::new(&[seed; 16], input);
            [stream.id(), stream.id()]
        };
        assert_eq!(ids(1, 7), ids(1, 7));
        assert_ne!(ids(1, 7), ids(1, 8));
        assert_ne!(ids(1, 7), ids(2, 7));
        assert_ne!(ids(1, 7)[0], ids(1, 7)[1]);
    }

    #[test]
    fn first_draws_are_stable() {
        let mut stream = RandomStream::new(&[7; 16], 3);
        let draws: Vec<u32> = (0..6).map(|_| stream.below(1000)).collect();
        // Different values would change the replay of every recorded battle.
        assert_eq!(draws, [101, 392, 365, 84, 882, 813]);
    }

    #[test]
    fn draws_cover_their_range_and_stay_within_it() {
        let mut stream = RandomStream::new(&[0; 16], 0);
        let mut seen = [false; 16];
        for _ in 0..1000 {
            seen[stream.below(16) as usize] = true;
            assert!((2..=5).contains(&stream.between(2, 5)));
            assert_eq!(stream.between(3, 3), 3);
            assert!(stream.roll(100, 100) && !stream.roll(0, 100));
        }
        assert_eq!(seen, [true; 16]);
    }
}
