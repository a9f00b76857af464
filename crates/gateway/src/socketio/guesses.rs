//! Protects room codes, which are short because people type them, against brute-force guessing.
//!
//! Distinct unknown codes are counted per IP address (IPv6: per network). Once a client exceeds the limit, it finds no
//! rooms other than its own until the window ends. Repeating the same code counts only once, because a client whose
//! room has closed does that.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::PrivateRoomCode;

use crate::net::client::limit_key;

/// Maximum number of distinct unknown codes per window.
pub const GUESSES_MAX: usize = 30;
const WINDOW: Duration = Duration::from_secs(600);
/// Maximum number of tracked addresses. Further addresses are not tracked until a window expires.
const ADDRESSES_MAX: usize = 50_000;

/// Failed room code lookups by IP address. Each node counts separately.
#[derive(Default)]
pub(super) struct RoomCodeGuesses(Mutex<HashMap<IpAddr, GuessWindow>>);

struct GuessWindow {
    since: Instant,
    codes: BTreeSet<PrivateRoomCode>,
}

impl RoomCodeGuesses {
    /// Returns whether the address has reached the limit.
    pub(super) fn is_blocked(&self, address: &str) -> bool {
        let Ok(from) = address.parse().map(limit_key) else { return false };
        let windows = self.0.lock();
        let window = windows.get(&from).filter(|window| window.since.elapsed() < WINDOW);
        window.is_some_and(|window| window.codes.len() >= GUESSES_MAX)
    }

    /// Records a lookup of an unknown code.
    pub(super) fn record_miss(&self, address: &str, code: &PrivateRoomCode) {
        let Ok(from) = address.parse().map(limit_key) else { return };
        let mut windows = self.0.lock();
        if windows.len() >= ADDRESSES_MAX && !windows.contains_key(&from) {
            windows.retain(|_, window| window.since.elapsed() < WINDOW);
            if windows.len() >= ADDRESSES_MAX {
                return;
            }
        }
        let fresh = || GuessWindow { since: Instant::now(), codes: BTreeSet::new() };
        let window = windows.entry(from).or_insert_with(fresh);
        if window.since.elapsed() >= WINDOW {
            *window = fresh();
        }
        if window.codes.len() < GUESSES_MAX {
            window.codes.insert(code.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(number: usize) -> PrivateRoomCode {
        format!("A{number:05}").parse().unwrap()
    }

    #[test]
    fn distinct_codes_block_an_address_but_repeats_do_not() {
        let guesses = RoomCodeGuesses::default();
        (0..1_000).for_each(|_| guesses.record_miss("192.0.2.1", &code(7)));
        assert!(!guesses.is_blocked("192.0.2.1"));
        (0..GUESSES_MAX).for_each(|number| guesses.record_miss("192.0.2.1", &code(number)));
        assert!(guesses.is_blocked("192.0.2.1"));
        assert!(!guesses.is_blocked("192.0.2.2"));
    }

    #[test]
    fn ipv6_addresses_in_one_network_share_a_limit() {
        let guesses = RoomCodeGuesses::default();
        for number in 0..GUESSES_MAX {
            guesses.record_miss(&format!("2001:db8::{number:x}"), &code(number));
        }
        assert!(guesses.is_blocked("2001:db8::ffff"));
        assert!(!guesses.is_blocked("2001:db9::1"));
    }
}
