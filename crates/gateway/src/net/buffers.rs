//! The bound on the memory that this node holds for all clients together: what waits to be sent or handled, and the
//! buffers that a WebSocket keeps from its largest messages.
//!
//! Each session, large response or polling body has an [`Account`]. Above the bound, those that hold the most for the
//! longest are evicted, which disconnects their clients. The client whose message crosses the bound is seldom the cause.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::Mutex;
use serverv2_raft::log_limited;

/// The bytes of each account that do not count. An ordinary move thus touches nothing that all clients share.
pub const ALLOWANCE_BYTES: usize = 4 * 1024;
/// Eviction frees this fraction of the bound, so that it is rare.
const FREED_DIVISOR: usize = 8;

static LEDGER: Ledger = Ledger::new(usize::MAX);

/// Sets the bound. There is none until then.
pub fn set_bound(bytes: usize) {
    LEDGER.bound.store(bytes, Relaxed);
    LEDGER.enforce();
}

struct Ledger {
    bound: AtomicUsize,
    total: AtomicUsize,
    /// The accounts that have ever exceeded their allowance, by address.
    accounts: Mutex<BTreeMap<usize, Weak<Account>>>,
    evicting: Mutex<()>,
}

impl Ledger {
    const fn new(bound: usize) -> Self {
        let (bound, total) = (AtomicUsize::new(bound), AtomicUsize::new(0));
        Self { bound, total, accounts: Mutex::new(BTreeMap::new()), evicting: Mutex::new(()) }
    }

    fn accounts(&self) -> Vec<Arc<Account>> {
        self.accounts.lock().values().filter_map(Weak::upgrade).collect()
    }

    fn enforce(&self) {
        let bound = self.bound.load(Relaxed);
        if self.total.load(Relaxed) <= bound {
            return;
        }
        let Some(_evicting) = self.evicting.try_lock() else { return };
        log_limited!(warn, ""; bytes = bound, "the memory for clients is used up; disconnecting the slowest");
        let (mut accounts, now) = (self.accounts(), Instant::now());
        accounts.sort_by_cached_key(|it| Reverse(it.state.lock().weight(now)));
        let is_above = |_: &_| self.total.load(Relaxed) > bound - bound / FREED_DIVISOR;
        accounts.iter().take_while(is_above).for_each(|it| it.evict());
    }
}

/// The memory that is held for one client.
pub(crate) struct Account {
    ledger: &'static Ledger,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiting: usize,
    /// The time since which more than the allowance has been waiting.
    behind_since: Option<Instant>,
    kept: usize,
    is_listed: bool,
    is_evicted: bool,
    on_eviction: Vec<Box<dyn FnOnce() + Send>>,
}

impl State {
    fn counted(&self) -> usize {
        let bytes = if self.is_evicted { 0 } else { self.waiting + self.kept };
        bytes.saturating_sub(ALLOWANCE_BYTES)
    }

    /// The bytes held, where one that waits counts once more for every 100 ms.
    fn weight(&self, now: Instant) -> u128 {
        let ms = self.behind_since.map_or(0, |since| (now - since).as_millis());
        self.counted() as u128 + self.waiting as u128 * ms / 100
    }
}

impl Default for Account {
    fn default() -> Self {
        Self { ledger: &LEDGER, state: Mutex::default() }
    }
}

impl Account {
    /// Adds a step that frees this account's memory. It may run on any thread that adds to any account.
    pub(crate) fn on_eviction(&self, free: impl FnOnce() + Send + 'static) {
        let mut state = self.state.lock();
        if state.is_evicted {
            drop(state);
            return free();
        }
        state.on_eviction.reserve_exact(1);
        state.on_eviction.push(Box::new(free));
    }

    /// Whether clients that need this many bytes leave room for this one. They may take half the bound, because a message
    /// both waits and is kept. Without this limit they would evict each other, and return, for ever.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        let (needed, ledger) = (bytes.saturating_sub(ALLOWANCE_BYTES), self.ledger);
        let half = ledger.bound.load(Relaxed) / 2;
        if ledger.total.load(Relaxed) + needed <= half || self.state.lock().kept >= bytes {
            return true;
        }
        // A client that holds more is evicted first, and so cannot keep others out.
        let held = ledger.accounts().into_iter().map(|it| it.state.lock().counted().min(needed));
        held.sum::<usize>() + needed <= half
    }

    /// Counts bytes that wait. Returns `false` if this account had been evicted.
    pub(crate) fn add(self: &Arc<Self>, bytes: usize) -> bool {
        self.change(|state| state.waiting += bytes)
    }

    /// Stops counting bytes that have waited.
    pub(crate) fn remove(self: &Arc<Self>, bytes: usize) {
        self.change(|state| state.waiting -= bytes);
    }

    /// Counts bytes that wait until the result is dropped.
    pub(crate) fn hold(self: &Arc<Self>, bytes: usize) -> Held {
        self.add(bytes);
        Held(self.clone(), bytes)
    }

    /// Counts bytes that stay allocated for as long as this account exists.
    pub(crate) fn keep(self: &Arc<Self>, bytes: usize) {
        self.change(|state| state.kept += bytes);
    }

    fn change(self: &Arc<Self>, change: impl FnOnce(&mut State)) -> bool {
        let mut state = self.state.lock();
        let before = state.counted();
        change(&mut state);
        let (after, is_open) = (state.counted(), !state.is_evicted);
        state.behind_since = (state.waiting > ALLOWANCE_BYTES)
            .then(|| state.behind_since.unwrap_or_else(Instant::now));
        if after < before {
            self.ledger.total.fetch_sub(before - after, Relaxed);
        } else if after > before {
            self.ledger.total.fetch_add(after - before, Relaxed);
            if !std::mem::replace(&mut state.is_listed, true) {
                self.ledger.accounts.lock().insert(Arc::as_ptr(self).addr(), Arc::downgrade(self));
            }
            drop(state);
            self.ledger.enforce();
        }
        is_open
    }

    /// Disconnects the client.
    pub(crate) fn evict(&self) {
        let mut state = self.state.lock();
        self.ledger.total.fetch_sub(state.counted(), Relaxed);
        state.is_evicted = true;
        let steps = std::mem::take(&mut state.on_eviction);
        drop(state);
        steps.into_iter().for_each(|free| free());
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let address = std::ptr::from_mut(self).addr();
        let state = self.state.get_mut();
        if state.is_listed {
            self.ledger.total.fetch_sub(state.counted(), Relaxed);
            self.ledger.accounts.lock().remove(&address);
        }
    }
}

/// Bytes that count until this is dropped.
pub(crate) struct Held(Arc<Account>, usize);

impl Held {
    pub(crate) fn bytes(&self) -> usize {
        self.1
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.remove(self.1);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    #[test]
    fn those_who_hold_the_most_for_the_longest_are_evicted() {
        const UNIT: usize = 100 * ALLOWANCE_BYTES;
        static LEDGER: Ledger = Ledger::new(10 * UNIT);
        let (evict, evicted) = channel();
        let [slow, idle, prompt, small] = ["slow", "idle", "prompt", "small"].map(|name| {
            let account = Arc::new(Account { ledger: &LEDGER, state: Mutex::default() });
            let evict = evict.clone();
            account.on_eviction(move || evict.send(name).unwrap());
            account
        });
        slow.add(2 * UNIT);
        slow.state.lock().behind_since = Instant::now().checked_sub(Duration::from_secs(60));
        idle.keep(5 * UNIT);
        small.add(ALLOWANCE_BYTES);
        let message = prompt.hold(3 * UNIT);
        assert_eq!(evicted.try_recv().ok(), None);

        prompt.add(UNIT / 2);
        assert_eq!(Vec::from_iter(evicted.try_iter()), ["slow"]);
        assert!(!slow.add(UNIT));
        drop(message);
        small.keep(4 * UNIT + UNIT / 2 + 2 * ALLOWANCE_BYTES + 1);
        assert_eq!(Vec::from_iter(evicted.try_iter()), ["idle"]);

        drop((slow, idle, prompt, small));
        assert_eq!((LEDGER.total.load(Relaxed), LEDGER.accounts.lock().len()), (0, 0));
    }

    #[test]
    fn client_that_holds_much_takes_the_room_of_only_one() {
        const UNIT: usize = 100 * ALLOWANCE_BYTES;
        static LEDGER: Ledger = Ledger::new(8 * UNIT);
        let [large, a, b, c, last] =
            [(); 5].map(|()| Arc::new(Account { ledger: &LEDGER, state: Mutex::default() }));
        large.keep(4 * UNIT);
        for account in [&a, &b, &c] {
            assert!(account.has_room_for(UNIT));
            account.keep(UNIT);
        }
        assert!(!last.has_room_for(UNIT) && last.has_room_for(UNIT / 2) && a.has_room_for(UNIT));
    }
}
