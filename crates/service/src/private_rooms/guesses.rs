//! Protects room codes, which are short because people type them, against brute-force guessing.
//!
//! Distinct unknown codes are counted per player at each IP address (IPv6: per network). Guest accounts are free, so
//! the address as a whole has a limit too, which is high enough for the typos of hundreds of players. A client that has
//! reached either limit can look up no room other than its own until the address's window ends. Repeating the same code
//! counts only once, because a client whose room has closed does that.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::{PlayerId, PrivateRoomCode};

use crate::access::limit_key;

/// Maximum number of distinct unknown codes of one player per window.
pub const PLAYER_GUESSES_MAX: usize = 30;
/// Maximum sum of the players' unknown codes at one IP address per window.
pub const ADDRESS_GUESSES_MAX: usize = 1_500;
const WINDOW: Duration = Duration::from_secs(600);
/// Maximum number of codes stored for all addresses. Further codes are not counted until a window expires.
const STORED_MAX: usize = 200_000;
/// Interval between removals of expired windows.
const SWEEP_PERIOD: Duration = Duration::from_secs(10);

/// Failed room code lookups by IP address and player. Each node counts separately.
#[derive(Default)]
pub(crate) struct RoomCodeGuesses(Mutex<GuessTable>);

#[derive(Default)]
struct GuessTable {
    windows: HashMap<IpAddr, GuessWindow>,
    /// Number of codes in all windows.
    stored: usize,
    last_sweep: Option<Instant>,
}

struct GuessWindow {
    since: Instant,
    codes: BTreeMap<PlayerId, BTreeSet<PrivateRoomCode>>,
    /// Number of codes of all players.
    total: usize,
}

impl GuessWindow {
    fn is_open(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.since) < WINDOW
    }

    fn blocks(&self, player: PlayerId) -> bool {
        self.total >= ADDRESS_GUESSES_MAX
            || self.codes.get(&player).is_some_and(|codes| codes.len() >= PLAYER_GUESSES_MAX)
    }
}

impl RoomCodeGuesses {
    /// Returns whether the player or their address has reached its limit.
    pub(super) fn is_blocked(&self, address: &str, player: PlayerId) -> bool {
        let Ok(address_key) = address.parse().map(limit_key) else { return false };
        let table = self.0.lock();
        let window = table.windows.get(&address_key);
        window.is_some_and(|window| window.is_open(Instant::now()) && window.blocks(player))
    }

    /// Records a lookup of an unknown code.
    pub(super) fn record_miss(&self, address: &str, player: PlayerId, code: &PrivateRoomCode) {
        if let Ok(address_key) = address.parse().map(limit_key) {
            self.0.lock().record(address_key, player, code, Instant::now());
        }
    }
}

impl GuessTable {
    fn record(
        &mut self,
        address_key: IpAddr,
        player: PlayerId,
        code: &PrivateRoomCode,
        now: Instant,
    ) {
        if self.last_sweep.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP_PERIOD) {
            self.last_sweep = Some(now);
            self.windows.retain(|_, window| window.is_open(now));
            self.stored = self.windows.values().map(|window| window.total).sum();
        }
        if self.stored >= STORED_MAX {
            return;
        }
        let fresh = || GuessWindow { since: now, codes: BTreeMap::new(), total: 0 };
        let window = self.windows.entry(address_key).or_insert_with(fresh);
        if !window.is_open(now) {
            self.stored -= window.total;
            *window = fresh();
        }
        if !window.blocks(player) && window.codes.entry(player).or_default().insert(code.clone()) {
            window.total += 1;
            self.stored += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: &str = "192.0.2.1";

    fn code(number: usize) -> PrivateRoomCode {
        format!("A{number:05}").parse().unwrap()
    }

    fn player(number: usize) -> PlayerId {
        format!("p{number:-<20}").parse().unwrap()
    }

    #[test]
    fn distinct_codes_block_a_player_but_repeats_do_not() {
        let guesses = RoomCodeGuesses::default();
        (0..1_000).for_each(|_| guesses.record_miss(ADDRESS, player(0), &code(7)));
        assert!(!guesses.is_blocked(ADDRESS, player(0)));
        for number in 0..2 * ADDRESS_GUESSES_MAX {
            guesses.record_miss(ADDRESS, player(0), &code(number));
        }
        assert!(guesses.is_blocked(ADDRESS, player(0)));
        assert!(!guesses.is_blocked(ADDRESS, player(1)), "one player cannot block the address");
        assert!(!guesses.is_blocked("192.0.2.2", player(0)), "another address is not blocked");
    }

    #[test]
    fn guesses_of_many_players_block_their_address() {
        let guesses = RoomCodeGuesses::default();
        for number in 0..ADDRESS_GUESSES_MAX {
            let address = format!("2001:db8::{number:x}");
            assert!(!guesses.is_blocked(&address, player(number)));
            guesses.record_miss(&address, player(number), &code(number));
        }
        assert!(guesses.is_blocked("2001:db8::ffff", player(ADDRESS_GUESSES_MAX)));
        assert!(!guesses.is_blocked("2001:db9::1", player(0)));
    }

    #[test]
    fn expired_windows_are_removed() {
        let (mut table, start) = (GuessTable::default(), Instant::now());
        table.record([192, 0, 2, 1].into(), player(0), &code(0), start);
        table.record([192, 0, 2, 2].into(), player(0), &code(0), start + WINDOW);
        assert_eq!((table.windows.len(), table.stored), (1, 1));
    }
}
