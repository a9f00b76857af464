//! Sources of non-determinism that the deterministic core must not use: random ids from the operating system's RNG, and
//! the wall clock.

use std::time::{SystemTime, UNIX_EPOCH};

use rand::TryRng as _;
use rand::rngs::SysRng;
use serverv2_machine::NanoId;

/// Returns a new, unguessable id.
pub fn nano_id() -> NanoId {
    let mut entropy = [0; 32];
    SysRng.try_fill_bytes(&mut entropy).expect("the operating system RNG is available");
    NanoId::from_entropy(&entropy)
}

/// Milliseconds since the Unix epoch.
pub fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Formats a number in lower-case base 36, as used in generated names and session ids.
pub fn base36(mut number: u64) -> String {
    let mut digits = Vec::new();
    loop {
        let digit = u32::try_from(number % 36).expect("less than 36");
        digits.push(char::from_digit(digit, 36).expect("less than 36"));
        number /= 36;
        if number == 0 {
            return digits.into_iter().rev().collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base36_matches_the_node_server_format() {
        assert_eq!([0, 35, 36, 1_750_406_400_000].map(base36), ["0", "z", "10", "mc4iry80"]);
    }
}
