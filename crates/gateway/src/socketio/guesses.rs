//! Protects room codes, which are short because people type them, against brute-force guessing.
//!
//! Distinct unknown codes are counted per IP address (IPv6: per network). Once a client exceeds the limit, it finds no
//! rooms other than its own until the window ends. Repeating the same code counts only once, because a client whose
//! room has closed does that.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::PartyCode;

use crate::net::client::place;

/// Maximum number of distinct unknown codes per window.
pub const GUESSES_MAX: usize = 30;
const WINDOW: Duration = Duration::from_secs(600);
/// Maximum number of tracked addresses. Further addresses are not tracked until a window expires.
const PLACES_MAX: usize = 50_000;

/// Failed room code lookups by IP address. Each node counts separately.
#[derive(Default)]
pub(super) struct Guesses(Mutex<HashMap<IpAddr, Window>>);

struct Window {
    since: Instant,
    codes: BTreeSet<PartyCode>,
}

impl Guesses {
    /// Returns whether the address has reached the limit.
    pub(super) fn are_too_many(&self, address: &str) -> bool {
        let Ok(from) = address.parse().map(place) else { return false };
        let windows = self.0.lock();
        let window = windows.get(&from).filter(|window| window.since.elapsed() < WINDOW);
        window.is_some_and(|window| window.codes.len() >= GUESSES_MAX)
    }

    /// Records a lookup of an unknown code.
    pub(super) fn note(&self, address: &str, code: &PartyCode) {
        let Ok(from) = address.parse().map(place) else { return };
        let mut windows = self.0.lock();
        if windows.len() >= PLACES_MAX && !windows.contains_key(&from) {
            windows.retain(|_, window| window.since.elapsed() < WINDOW);
            if windows.len() >= PLACES_MAX {
                return;
            }
        }
        let fresh = || Window { since: Instant::now(), codes: BTreeSet::new() };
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

    fn code(number: usize) -> PartyCode {
        format!("A{number:05}").parse().unwrap()
    }

    #[test]
    fn who_tries_many_codes_finds_no_room_and_who_repeats_one_does() {
        let guesses = Guesses::default();
        (0..1_000).for_each(|_| guesses.note("192.0.2.1", &code(7)));
        assert!(!guesses.are_too_many("192.0.2.1"));
        (0..GUESSES_MAX).for_each(|number| guesses.note("192.0.2.1", &code(number)));
        assert!(guesses.are_too_many("192.0.2.1"));
        assert!(!guesses.are_too_many("192.0.2.2"));
    }

    #[test]
    fn a_network_of_the_sixth_version_is_one_place() {
        let guesses = Guesses::default();
        for number in 0..GUESSES_MAX {
            guesses.note(&format!("2001:db8::{number:x}"), &code(number));
        }
        assert!(guesses.are_too_many("2001:db8::ffff"));
        assert!(!guesses.are_too_many("2001:db9::1"));
    }
}
