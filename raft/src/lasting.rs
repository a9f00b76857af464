//! Rate-limited logging of ongoing error conditions: one line when a condition starts, occasional lines while it lasts,
//! and one when it ends, however often it occurs. A condition that flaps, or whose reason keeps changing, is logged
//! with exponential backoff.
//!
//! The caller writes the log lines. If the end of a condition cannot be detected, [`seldom!`](crate::seldom) is
//! sufficient.

use std::fmt::{self, Display, Write};
use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Initial and maximum interval between log lines for an ongoing condition. The interval doubles each time. A condition
/// that has not occurred for the initial interval is considered over, even if its end was not reported.
const WHILE_IT_LASTS: Duration = Duration::from_secs(60);
const WHILE_IT_LASTS_MAX: Duration = Duration::from_secs(3_600);
/// Initial and maximum interval for a condition that has ended and recurs, or whose reason has changed.
const WHEN_IT_IS_BACK: Duration = Duration::from_secs(1);
const WHEN_IT_IS_BACK_MAX: Duration = Duration::from_secs(60);

/// Decides when to log an ongoing error condition.
#[derive(Debug, Default)]
pub struct Lasting(Mutex<Option<Told>>);

/// Logging state of a condition.
#[derive(Debug)]
struct Told {
    /// Time of the last log line.
    at: Instant,
    met_at: Instant,
    /// Number of occurrences since then.
    times: u64,
    /// Hash of the logged reason, or `None` if the condition has ended since it was logged.
    lasts: Option<u64>,
    /// Current intervals for an ongoing and for a recurring condition.
    pauses: [Duration; 2],
}

impl Lasting {
    /// Creates a tracker for a condition that has not occurred.
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Records an occurrence. If a log line is due, returns the number of occurrences since the last one.
    pub fn met(&self, why: &dyn Display) -> Option<u64> {
        self.met_at(why, Instant::now())
    }

    /// Records that the condition has ended. Returns whether that should be logged.
    pub fn over(&self) -> bool {
        self.0.lock().as_mut().is_some_and(|told| told.lasts.take().is_some())
    }

    fn met_at(&self, why: &dyn Display, now: Instant) -> Option<u64> {
        let mut reason = Reason::default();
        // A formatting error just leaves the reason empty.
        let _ = write!(reason, "{why}");
        let reason = Some(reason.0.finish());
        let mut known = self.0.lock();
        let Some(told) = known.as_mut().filter(|told| now - told.met_at < WHILE_IT_LASTS) else {
            let pauses = [WHILE_IT_LASTS, WHEN_IT_IS_BACK];
            *known = Some(Told { at: now, met_at: now, times: 0, lasts: reason, pauses });
            return Some(1);
        };
        told.met_at = now;
        told.times += 1;
        let is_back = usize::from(told.lasts != reason);
        let pause = &mut told.pauses[is_back];
        if now - told.at < *pause {
            return None;
        }
        *pause = (*pause * 2).min([WHILE_IT_LASTS_MAX, WHEN_IT_IS_BACK_MAX][is_back]);
        told.at = now;
        told.lasts = reason;
        Some(std::mem::take(&mut told.times))
    }
}

/// Hashes formatted text, so that reasons can be compared without storing them.
#[derive(Default)]
struct Reason(DefaultHasher);

impl Write for Reason {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}

/// Logs at the given level, unless this call site has recently logged the same reason: `seldom!(warn, error; %error,
/// "text")`. The field `times` holds the number of occurrences since the previous line.
#[macro_export]
macro_rules! seldom {
    ($level:ident, $why:expr; $($line:tt)+) => {{
        static TROUBLE: $crate::Lasting = $crate::Lasting::new();
        if let Some(times) = TROUBLE.met(&$why) {
            tracing::$level!(times, $($line)+);
        }
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of log lines for a condition that occurs 40 times a second for ten minutes.
    fn lines(why: impl Fn(u32) -> u32, goes_each_time: bool) -> usize {
        let (trouble, began) = (Lasting::new(), Instant::now());
        let lines = (0..600 * 40).filter(|at| {
            let told = trouble.met_at(&why(*at), began + Duration::from_millis(25) * *at).is_some();
            let over = goes_each_time && trouble.over();
            assert!(!over || told, "an end is only logged if the start was");
            told
        });
        lines.count()
    }

    #[test]
    fn a_trouble_that_is_met_forty_times_a_second_is_told_of_a_few_times() {
        assert_eq!(lines(|_| 0, false), 4, "immediately, and after 1, 3 and 7 minutes");
        assert!((10..20).contains(&lines(|_| 0, true)), "for a flapping condition");
        assert!((10..20).contains(&lines(|at| at, false)), "with a different reason each time");
    }

    #[test]
    fn its_end_is_told_once_and_a_new_beginning_or_reason_soon() {
        let (trouble, began) = (Lasting::new(), Instant::now());
        assert!(!trouble.over());
        assert_eq!(trouble.met_at(&"a", began), Some(1));
        assert_eq!(trouble.met_at(&"a", began + WHEN_IT_IS_BACK), None, "the condition is ongoing");
        assert!(trouble.over() && !trouble.over());
        assert_eq!(trouble.met_at(&"a", began + WHEN_IT_IS_BACK * 2), Some(2), "the condition has recurred");
        assert_eq!(trouble.met_at(&"b", began + WHEN_IT_IS_BACK * 4), Some(1), "the reason has changed");
        assert!(trouble.over());
        assert_eq!(trouble.met_at(&"b", began + WHILE_IT_LASTS * 2), Some(1));
    }
}
