//! Derives the RNG seed for each call to the rules, and computes its stream for the built-in interpreter.

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use sha2::{Digest, Sha256};

/// The generator behind `Math.random` and `crypto`. A battle keeps its generator, or it would replay differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generator {
    /// xoshiro128**, for battles that began before 0.5.0. A few outputs reveal all others of the same call.
    Xoshiro,
    /// `ChaCha20`, whose outputs reveal nothing about each other.
    ChaCha,
}

/// The secret from which all of a battle's randomness derives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BattleSeed {
    /// The secret.
    pub bytes: [u8; 16],
    /// The generator that it seeds.
    pub generator: Generator,
}

impl BattleSeed {
    /// Returns the seed of a new battle.
    pub fn new(bytes: [u8; 16]) -> Self {
        Self { bytes, generator: Generator::ChaCha }
    }
}

/// Returns the seed for one input's call, in hexadecimal. The host recognises the generator by the length of its key.
/// Must match `node.mjs`.
pub fn input_seed(battle_seed: &BattleSeed, input: u32) -> String {
    let (domain, bytes) = match battle_seed.generator {
        Generator::Xoshiro => (b"serverv2 rules stream 1", 16),
        Generator::ChaCha => (b"serverv2 rules stream 2", 32),
    };
    let mut hash = Sha256::new();
    hash.update(domain);
    hash.update(battle_seed.bytes);
    hash.update(input.to_le_bytes());
    hash.finalize()[..bytes].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Does the same as `chachaBlock` in `js/environment.js`. Each eight digits of the key are one of its words.
pub(crate) fn chacha_block(key: &str, nonce: u32, counter: u32) -> [i32; 16] {
    let mut seed = [0; 32];
    for (at, bytes) in seed.as_chunks_mut().0.iter_mut().enumerate() {
        let word = key.get(8 * at..8 * at + 8).and_then(|it| u32::from_str_radix(it, 16).ok());
        *bytes = word.unwrap_or(0).to_le_bytes();
    }
    let mut stream = ChaCha20Rng::from_seed(seed);
    stream.set_stream(nonce.into());
    stream.set_word_pos(16 * u128::from(counter));
    // The interpreter stores signed words as integers, and larger ones as floats.
    std::array::from_fn(|_| stream.next_u32().cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_never_change() {
        // Must match `node.mjs`. Different seeds would change the replay of every recorded battle.
        let seed = BattleSeed::new([0; 16]);
        let released = BattleSeed { generator: Generator::Xoshiro, ..seed };
        assert_eq!(input_seed(&released, 1), "af19dffb4166f92db530c232cba6aecb");
        assert_eq!(
            input_seed(&seed, 1),
            "7d3b439c171fe715d84174f3e778d2561a964efa9a7834b59be1b990dbd0b76c"
        );
        assert_ne!(input_seed(&seed, 2), input_seed(&seed, 1));
        assert_ne!(input_seed(&BattleSeed::new([1; 16]), 1), input_seed(&seed, 1));
    }
}
