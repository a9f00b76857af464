//! Rate-limited logging of ongoing error conditions: one line when a condition starts, occasional lines while it lasts,
//! and one when it ends, however often it occurs. A condition that flaps, or whose reason keeps changing, is logged
//! with exponential backoff.
//!
//! The caller writes the log lines. If the end of a condition cannot be detected, [`log_limited!`](crate::log_limited)
//! is sufficient.

use std::fmt::{self, Display, Write};
use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Initial and maximum interval between log lines for an ongoing condition. The interval doubles each time. A condition
/// that has not occurred for the initial interval is considered over, even if its end was not reported.
const ONGOING_INTERVAL: Duration = Duration::from_secs(60);
const ONGOING_INTERVAL_MAX: Duration = Duration::from_secs(3_600);
/// Initial and maximum interval for a condition that has ended and recurs, or whose reason has changed.
const RECURRING_INTERVAL: Duration = Duration::from_secs(1);
const RECURRING_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Decides when to log an ongoing error condition.
#[derive(Debug, Default)]
pub struct OngoingCondition(Mutex<Option<LogState>>);

/// Logging state of a condition.
#[derive(Debug)]
struct LogState {
    /// Time of the last log line.
    logged_at: Instant,
    occurred_at: Instant,
    /// Number of occurrences since then.
    times: u64,
    /// Hash of the logged reason, or `None` if the condition has ended since it was logged.
    reason_hash: Option<u64>,
    /// Current intervals for an ongoing and for a recurring condition.
    intervals: [Duration; 2],
}

impl OngoingCondition {
    /// Creates a tracker for a condition that has not occurred.
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Records an occurrence. If a log line is due, returns the number of occurrences since the last one.
    pub fn occurred(&self, cause: &dyn Display) -> Option<u64> {
        self.occurred_at(cause, Instant::now())
    }

    /// Records that the condition has ended. Returns whether that should be logged.
    pub fn resolve(&self) -> bool {
        self.0.lock().as_mut().is_some_and(|logged| logged.reason_hash.take().is_some())
    }

    fn occurred_at(&self, cause: &dyn Display, now: Instant) -> Option<u64> {
        let mut reason = ReasonHasher::default();
        // A formatting error just leaves the reason empty.
        let _ = write!(reason, "{cause}");
        let reason = Some(reason.0.finish());
        let mut state = self.0.lock();
        let Some(logged) =
            state.as_mut().filter(|logged| now - logged.occurred_at < ONGOING_INTERVAL)
        else {
            let intervals = [ONGOING_INTERVAL, RECURRING_INTERVAL];
            *state = Some(LogState {
                logged_at: now,
                occurred_at: now,
                times: 0,
                reason_hash: reason,
                intervals,
            });
            return Some(1);
        };
        logged.occurred_at = now;
        logged.times += 1;
        let is_recurring = usize::from(logged.reason_hash != reason);
        let interval = &mut logged.intervals[is_recurring];
        if now - logged.logged_at < *interval {
            return None;
        }
        *interval =
            (*interval * 2).min([ONGOING_INTERVAL_MAX, RECURRING_INTERVAL_MAX][is_recurring]);
        logged.logged_at = now;
        logged.reason_hash = reason;
        Some(std::mem::take(&mut logged.times))
    }
}

/// Hashes formatted text, so that reasons can be compared without storing them.
#[derive(Default)]
struct ReasonHasher(DefaultHasher);

impl Write for ReasonHasher {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}

/// Logs at the given level, unless this call site has recently logged the same reason:
/// `log_limited!(warn, error; %error, "text")`. The field `times` holds the number of occurrences since the previous
/// line.
#[macro_export]
macro_rules! log_limited {
    ($level:ident, $why:expr; $($line:tt)+) => {{
        static CONDITION: $crate::OngoingCondition = $crate::OngoingCondition::new();
        if let Some(times) = CONDITION.occurred(&$why) {
            tracing::$level!(times, $($line)+);
        }
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of log lines for a condition that occurs 40 times a second for ten minutes.
    fn lines(cause: impl Fn(u32) -> u32, resolves_each_time: bool) -> usize {
        let (condition, start) = (OngoingCondition::new(), Instant::now());
        let lines = (0..600 * 40).filter(|at| {
            let logged = condition
                .occurred_at(&cause(*at), start + Duration::from_millis(25) * *at)
                .is_some();
            let resolved = resolves_each_time && condition.resolve();
            assert!(!resolved || logged, "an end is only logged if the start was");
            logged
        });
        lines.count()
    }

    #[test]
    fn frequent_condition_is_logged_only_a_few_times() {
        assert_eq!(lines(|_| 0, false), 4, "immediately, and after 1, 3 and 7 minutes");
        assert!((10..20).contains(&lines(|_| 0, true)), "for a flapping condition");
        assert!((10..20).contains(&lines(|at| at, false)), "with a different reason each time");
    }

    #[test]
    fn end_is_logged_once_and_recurrence_or_new_reason_soon() {
        let (condition, start) = (OngoingCondition::new(), Instant::now());
        assert!(!condition.resolve());
        assert_eq!(condition.occurred_at(&"a", start), Some(1));
        assert_eq!(
            condition.occurred_at(&"a", start + RECURRING_INTERVAL),
            None,
            "the condition is ongoing"
        );
        assert!(condition.resolve() && !condition.resolve());
        assert_eq!(
            condition.occurred_at(&"a", start + RECURRING_INTERVAL * 2),
            Some(2),
            "the condition has recurred"
        );
        assert_eq!(
            condition.occurred_at(&"b", start + RECURRING_INTERVAL * 4),
            Some(1),
            "the reason has changed"
        );
        assert!(condition.resolve());
        assert_eq!(condition.occurred_at(&"b", start + ONGOING_INTERVAL * 2), Some(1));
    }
}
