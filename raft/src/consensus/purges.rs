//! Decides when the entries that exceed the Raft log's size limit are purged.
//!
//! A leader keeps those that a follower lacks for a limited time, so that a restart needs no snapshot even if the log
//! grows fast.

use std::time::{Duration, Instant};

/// Tracks how long the excess entries have waited for followers.
#[derive(Default)]
pub(super) struct PurgeDelay {
    /// The last entry that was in excess when the wait began, and that time.
    waiting: Option<(u64, Instant)>,
}

impl PurgeDelay {
    /// Returns the last entry to purge now. Those up to `excess` should go, and all nodes have those up to `replicated`.
    pub(super) fn due(
        &mut self,
        excess: u64,
        replicated: u64,
        wait: Duration,
        now: Instant,
    ) -> u64 {
        self.waiting.take_if(|(index, _)| *index <= replicated);
        if excess <= replicated {
            return excess;
        }
        self.waiting.get_or_insert((excess, now));
        let overdue = self.waiting.take_if(|(_, since)| now >= *since + wait);
        overdue.map_or(replicated, |(index, _)| index.min(excess))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_entry_waits_for_a_follower_for_a_limited_time() {
        let (mut delay, start) = (PurgeDelay::default(), Instant::now());
        for (seconds, excess, replicated, due) in [
            (0, 10, 15, 10),
            (1, 20, 15, 15),
            (60, 30, 15, 15),
            (61, 40, 15, 20),
            (62, 40, 15, 15),
            // The follower has returned, and is gone again.
            (200, 60, 50, 50),
            (260, 70, 50, 60),
        ] {
            let (wait, now) = (Duration::from_secs(60), start + Duration::from_secs(seconds));
            assert_eq!(delay.due(excess, replicated, wait, now), due, "at {seconds} s");
        }
    }
}
