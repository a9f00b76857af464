//! Derives the RNG seed for each call to the rules.

use sha2::{Digest, Sha256};

/// Domain separator that distinguishes these seeds from anything else derived from a battle's seed.
const DOMAIN: &[u8] = b"serverv2 rules stream 1";

/// Returns the seed for one input's call, as the 32 hexadecimal digits that the host expects. Must match `node.mjs`.
pub fn input_seed(battle_seed: &[u8; 16], input: u32) -> String {
    let mut hash = Sha256::new();
    hash.update(DOMAIN);
    hash.update(battle_seed);
    hash.update(input.to_le_bytes());
    hash.finalize()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_never_change() {
        // Must match `node.mjs`. Different seeds would change the replay of every recorded battle.
        assert_eq!(input_seed(&[0; 16], 1), "af19dffb4166f92db530c232cba6aecb");
        assert_ne!(input_seed(&[0; 16], 2), input_seed(&[0; 16], 1));
        assert_ne!(input_seed(&[1; 16], 1), input_seed(&[0; 16], 1));
    }
}
