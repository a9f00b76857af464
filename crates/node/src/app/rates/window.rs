//! A fixed-window rate limiter. Each key's window starts with its first request.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::CLIENTS_MAX;

/// Counts accepted requests per key.
pub(crate) struct WindowLimiter<K> {
    /// Requests per window. 0 means no limit.
    pub(crate) limit: u32,
    length: Duration,
    open: Mutex<OpenWindows<K>>,
}

struct OpenWindows<K> {
    counts: HashMap<K, (u32, Instant)>,
    /// Keys in the order in which their windows started, and therefore end.
    order: VecDeque<K>,
}

impl<K: Copy + Eq + Hash> WindowLimiter<K> {
    pub(crate) fn new(limit: u32, length: Duration) -> Self {
        let open = OpenWindows { counts: HashMap::new(), order: VecDeque::new() };
        Self { limit, length, open: Mutex::new(open) }
    }

    /// Counts a request. If the limit has been reached, returns the seconds until the window ends instead, rounded up.
    pub(crate) fn check(&self, key: K, now: Instant) -> Option<u64> {
        if self.limit == 0 {
            return None;
        }
        let mut open = self.open.lock();
        open.evict(self.length, now);
        if let Some((count, since)) = open.counts.get_mut(&key) {
            if *count >= self.limit {
                let left = self.length.saturating_sub(now.saturating_duration_since(*since));
                return Some(left.as_millis().div_ceil(1_000) as u64);
            }
            *count += 1;
            return None;
        }
        open.counts.insert(key, (1, now));
        open.order.push_back(key);
        None
    }

    /// Takes back a request that [`Self::check`] counted.
    pub(crate) fn refund(&self, key: K) {
        if let Some((count, _)) = self.open.lock().counts.get_mut(&key) {
            *count = count.saturating_sub(1);
        }
    }
}

impl<K: Eq + Hash> OpenWindows<K> {
    fn evict(&mut self, length: Duration, now: Instant) {
        while let Some(oldest) = self.order.front() {
            let is_expired = self
                .counts
                .get(oldest)
                .is_none_or(|(_, since)| now.saturating_duration_since(*since) >= length);
            if !is_expired && self.counts.len() < CLIENTS_MAX {
                break;
            }
            self.counts.remove(oldest);
            self.order.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn window_starts_with_first_request_and_lasts_a_minute() {
        let windows = WindowLimiter::new(2, MINUTE);
        let start = Instant::now();
        let at = |ms: u64, client: char| windows.check(client, start + Duration::from_millis(ms));
        assert_eq!([at(0, 'a'), at(100, 'a')], [None, None]);
        assert_eq!(at(18_500, 'a'), Some(42));
        assert_eq!(at(18_500, 'b'), None, "each client has its own window");
        assert_eq!(at(59_999, 'a'), Some(1), "rejected requests do not extend the window");
        assert_eq!([at(60_000, 'a'), at(60_000, 'a')], [None, None]);
        assert_eq!(at(60_001, 'a'), Some(60));
    }

    #[test]
    fn refund_frees_one_request_however_many_were_rejected() {
        let (windows, now) = (WindowLimiter::new(1, MINUTE), Instant::now());
        let check = || windows.check('a', now);
        assert_eq!([check(), check(), check()], [None, Some(60), Some(60)]);
        windows.refund('a');
        assert_eq!([check(), check()], [None, Some(60)]);
    }

    #[test]
    fn number_of_tracked_clients_is_bounded() {
        let windows = WindowLimiter::new(1, MINUTE);
        let now = Instant::now();
        for number in 0..CLIENTS_MAX + 5 {
            assert_eq!(windows.check(number, now), None);
        }
        assert_eq!(windows.open.lock().counts.len(), CLIENTS_MAX);
        assert_eq!(windows.open.lock().order.len(), CLIENTS_MAX);
        // The last client is still tracked, and the first was evicted.
        assert!(windows.check(CLIENTS_MAX + 4, now).is_some());
        assert!(windows.check(0, now).is_none());
    }

    #[test]
    fn zero_limit_disables_tracking() {
        let windows = WindowLimiter::new(0, MINUTE);
        assert!((0..100).all(|_| windows.check('a', Instant::now()).is_none()));
        assert!(windows.open.lock().counts.is_empty());
    }
}
