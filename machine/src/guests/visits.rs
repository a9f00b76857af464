//! Stored data for guest expiry: its period, each player's last *visit* (any activity, such as connecting), and the
//! guests whose expiry is unfinished or recent. All of it is stored in the cluster's records even if accounts are external.
//!
//! Visits are recorded only while expiry is enabled, and a player without a later one counts as having visited when it
//! was enabled. Times are log times, so neither an outage nor a jump of the wall clock makes a guest inactive.

use crate::clock::LogTime;
use crate::erasures::player_in;
use crate::guests;
use crate::ids::PlayerId;
use crate::limits::RESULT_MS;
use crate::records::{
    Counter, KeyKind, Order, PLAYER_KEY, Records, counter_key, number, read_number,
};
use crate::reports::ReportReader as _;

/// Maximum number of times that a player's visit is written per period. Guests expire one such interval late, which
/// covers the visits that were not written.
const WRITES_PER_PERIOD: u64 = 32;
/// Number of outdated records of retired guests that each new one removes.
const RETIRED_SWEPT: usize = 4;

fn visit_key(player: PlayerId) -> Vec<u8> {
    KeyKind::LAST_VISIT.key(&[player.as_str().as_bytes()])
}

fn expiring_key(player: PlayerId) -> Vec<u8> {
    KeyKind::EXPIRING_GUEST.key(&[player.as_str().as_bytes()])
}

fn retired_key(player: PlayerId) -> Vec<u8> {
    KeyKind::RETIRED_GUEST.key(&[player.as_str().as_bytes()])
}

fn order_key(at: u64, player: PlayerId) -> Vec<u8> {
    KeyKind::RETIRED_ORDER.key(&[&at.to_be_bytes(), player.as_str().as_bytes()])
}

/// A read-only view of the visits in the records.
#[derive(Clone, Copy)]
pub struct VisitsView<'a>(&'a dyn Records);

impl<'a> VisitsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the time without a visit after which a guest expires, in milliseconds; `None` if expiry is disabled.
    pub fn period_ms(self) -> Option<u64> {
        Some(self.0.counter(Counter::GuestExpiryMs)).filter(|ms| *ms > 0)
    }

    /// Returns whether visits have been recorded for a whole period. Until then, no guest expires.
    pub fn covers_period(self, now: LogTime) -> bool {
        self.period_ms().is_some_and(|period| now.ms_since(self.since()) >= period)
    }

    /// Returns whether this player's stored visit is old enough for a new one to be written.
    pub fn is_outdated(self, player: PlayerId, now: LogTime) -> bool {
        let is_old =
            |period: u64| now.ms_since(self.last_visit(player)) > period / WRITES_PER_PERIOD;
        self.period_ms().is_some_and(is_old)
    }

    /// Returns whether this guest has expired, so that a row in the external database does not count.
    pub fn has_expired(self, player: PlayerId) -> bool {
        self.is_expiring(player) || self.is_retired(player)
    }

    /// Returns whether this guest's row was deleted so recently that the external database may lose the deletion.
    pub(crate) fn is_retired(self, player: PlayerId) -> bool {
        self.0.get(&retired_key(player)).is_some()
    }

    /// Returns whether this guest has expired, but may still have a row in the external database.
    pub(crate) fn is_expiring(self, player: PlayerId) -> bool {
        self.0.get(&expiring_key(player)).is_some()
    }

    /// Returns up to `limit` such guests.
    pub fn expiring(self, limit: usize) -> Vec<PlayerId> {
        let (from, to) = KeyKind::EXPIRING_GUEST.span(&[]);
        let found = self.0.range(&from, &to, Order::Ascending).take(limit);
        found.filter_map(|(key, _)| player_in(&key, 0)).collect()
    }

    /// Returns whether this player has certainly not visited for a whole period.
    pub(crate) fn is_inactive(self, player: PlayerId, now: LogTime) -> bool {
        self.period_ms().is_some_and(|period| {
            let limit = period.saturating_add(period / WRITES_PER_PERIOD);
            now.ms_since(self.last_visit(player)) > limit
        })
    }

    fn since(self) -> LogTime {
        LogTime(self.0.counter(Counter::VisitsSince))
    }

    fn last_visit(self, player: PlayerId) -> LogTime {
        let written = self.0.get(&visit_key(player)).map_or(0, |value| read_number(&value));
        LogTime(written).max(self.since())
    }
}

/// Sets the period, or disables expiry with 0.
pub(crate) fn set_period(records: &mut dyn Records, period_ms: u64, now: LogTime) {
    // Restart the period, because earlier visits were not written, or not often enough for the new one.
    if VisitsView::new(records).period_ms().is_none_or(|before| period_ms < before) {
        records.set(counter_key(Counter::VisitsSince), Some(number(now.0)));
    }
    records.set(counter_key(Counter::GuestExpiryMs), (period_ms > 0).then(|| number(period_ms)));
}

/// Records a visit, if expiry is enabled. This includes registered players, who can become guests again.
pub(crate) fn record(records: &mut dyn Records, player: PlayerId, now: LogTime) {
    if VisitsView::new(records).is_outdated(player, now) {
        records.set(visit_key(player), Some(number(now.0)));
    }
}

pub(crate) fn set_expiring(records: &mut dyn Records, player: PlayerId, is_expiring: bool) {
    records.set(expiring_key(player), is_expiring.then(|| [1][..].into()));
}

/// Keeps a deleted guest locked out for at least as long as a result is kept.
pub(crate) fn retire(records: &mut dyn Records, player: PlayerId, now: LogTime) {
    let (from, _) = KeyKind::RETIRED_ORDER.span(&[]);
    let (to, _) = KeyKind::RETIRED_ORDER.span(&[&now.0.saturating_sub(RESULT_MS).to_be_bytes()]);
    let id = |key: &[u8]| std::str::from_utf8(&key[key.len() - PLAYER_KEY..]).ok()?.parse().ok();
    let outdated = records.range(&from, &to, Order::Ascending).take(RETIRED_SWEPT);
    let outdated: Vec<PlayerId> = outdated.filter_map(|(key, _)| id(&key)).collect();
    for old in outdated {
        forget_retired(records, old);
        guests::forget(records, old);
    }
    records.set(retired_key(player), Some(number(now.0)));
    records.set(order_key(now.0, player), Some([1][..].into()));
}

fn forget_retired(records: &mut dyn Records, player: PlayerId) {
    if let Some(at) = records.get(&retired_key(player)) {
        records.set(order_key(read_number(&at), player), None);
        records.set(retired_key(player), None);
    }
}

/// Removes everything that this module stores about a player.
pub(crate) fn forget(records: &mut dyn Records, player: PlayerId) {
    records.set(visit_key(player), None);
    set_expiring(records, player, false);
    forget_retired(records, player);
}
