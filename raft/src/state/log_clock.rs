//! This node's clock for log time, the timestamp in proposals.
//!
//! Log time advances with the leader's monotonic clock, continuing from the newest applied log time. A follower
//! estimates it by counting on from the newest applied time for as long as it receives messages from the leader. A new
//! leader continues from its estimate, which stopped at the last message from the old leader. The wall clock therefore
//! cannot affect log time, and players are not charged for a full cluster stop or for time without a leader.
//!
//! Nor are they charged for other periods in which they could not act: the leader's clock advances only on ticks
//! (`consensus/timers.rs`), which stop while the process is paused (a paused container, a VM migration) and while the
//! leader has no majority.
//!
//! An estimate can run ahead. A leader that is cut off counts on until it notices, and a follower counts a short stall that
//! its leader skips. A follower's clock therefore goes back to the first entry of each term, and to the latest time that
//! each of its own proposals allows.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::LogTime;

/// A node's log clock. The caller supplies the monotonic time.
#[derive(Default)]
pub(crate) struct LogClock(Mutex<LogClockState>);

#[derive(Default)]
struct LogClockState {
    at: LogTime,
    /// The instant that `at` corresponds to. `None` if no leader is known.
    since: Option<Instant>,
    /// The term of the newest applied entry.
    term: u64,
    leading: bool,
    is_paused: bool,
    /// When the last message from a leader was received.
    last_leader_contact: Option<Instant>,
}

impl LogClockState {
    fn read(&self, now: Instant) -> LogTime {
        self.at.plus_ms(self.elapsed_ms(now))
    }

    fn set(&mut self, at: LogTime, now: Instant) {
        self.at = at;
        self.since = self.since.map(|_| now);
    }

    /// Lets a test pass days of log time.
    #[cfg(any(feature = "simulation", feature = "failpoints"))]
    fn skip(&mut self, ms: u64) {
        self.at = self.at.plus_ms(ms);
    }

    /// Returns the log time elapsed since `at`, in milliseconds.
    fn elapsed_ms(&self, now: Instant) -> u64 {
        let Some(since) = self.since.filter(|_| !self.is_paused) else { return 0 };
        let passed = if self.leading {
            now.saturating_duration_since(since).min(TICK_ADVANCE_MAX)
        } else {
            let until = self.last_leader_contact.map(|contact| contact.min(now));
            until.map_or(Duration::ZERO, |until| until.saturating_duration_since(since))
        };
        u64::try_from(passed.as_millis()).unwrap_or(u64::MAX)
    }
}

impl LogClock {
    /// Returns this node's estimate of the log time.
    pub(crate) fn read(&self, now: Instant) -> LogTime {
        self.0.lock().read(now)
    }

    /// Advances the leader's clock. Called while the leader is running and has a majority.
    pub(crate) fn tick(&self, now: Instant) {
        let mut state = self.0.lock();
        if !state.leading {
            return;
        }
        let Some(since) = state.since else { return };
        let passed = state.elapsed_ms(now);
        state.at = state.at.plus_ms(passed);
        #[cfg(feature = "simulation")]
        state.skip(crate::environment::SKIPPED_MS.take());
        #[cfg(feature = "failpoints")]
        state.skip(crate::failpoints::skipped_ms());
        // Carry the sub-millisecond remainder over to the next tick, but discard a pause.
        let counted = since + Duration::from_millis(passed);
        let paused = now.saturating_duration_since(since) > TICK_ADVANCE_MAX;
        state.since = Some(if paused { now } else { counted });
    }

    /// Records that an entry of this term, with this log time, was applied.
    pub(crate) fn record_applied(&self, term: u64, at: LogTime, now: Instant) {
        let mut state = self.0.lock();
        let is_new_term = std::mem::replace(&mut state.term, term) != term;
        if at > state.read(now) || is_new_term && !state.leading {
            state.set(at, now);
        }
    }

    /// Records that log time was at most `at` at the instant `then`.
    pub(crate) fn record_upper_bound(&self, at: LogTime, then: Instant, now: Instant) {
        let mut state = self.0.lock();
        let passed = now.saturating_duration_since(then).as_micros().div_ceil(1_000);
        let latest = at.plus_ms(u64::try_from(passed).unwrap_or(u64::MAX));
        if latest < state.read(now) && !state.leading {
            state.set(latest, now);
        }
    }

    /// Records a message from a leader. A follower's clock advances up to that instant.
    pub(crate) fn record_leader_contact(&self, now: Instant) {
        let mut state = self.0.lock();
        if state.since.is_none() {
            state.since = Some(now);
        }
        // Do not count the gap between the last message of one leader and the first of the next.
        if state
            .last_leader_contact
            .is_some_and(|before| now.saturating_duration_since(before) > LEADER_GAP_MAX)
        {
            state.at = state.read(now);
            state.since = Some(now);
        }
        state.last_leader_contact = Some(now);
    }

    /// Stops the clock, or lets it go on.
    pub(crate) fn set_paused(&self, is_paused: bool, now: Instant) {
        let mut state = self.0.lock();
        if is_paused != state.is_paused {
            let at = state.read(now);
            state.set(at, now);
            state.is_paused = is_paused;
        }
    }

    /// Records whether this node is the leader.
    pub(crate) fn set_leading(&self, leading: bool, now: Instant) {
        let mut state = self.0.lock();
        if leading != state.leading {
            state.at = state.read(now);
            // After stepping down, the clock stops until a message from another leader arrives.
            state.since = leading.then_some(now);
            state.leading = leading;
            state.last_leader_contact = None;
        }
    }
}

/// Maximum advance of the leader's clock between two ticks.
const TICK_ADVANCE_MAX: Duration = Duration::from_millis(500);
/// A gap between leader messages that is longer than this does not count as log time.
const LEADER_GAP_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advances_only_while_leading_and_is_monotonic() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let clock = LogClock::default();
        clock.record_applied(0, LogTime(1000), start);
        assert_eq!(clock.read(after(500)), LogTime(1000), "there is no leader");
        clock.set_leading(true, after(500));
        clock.set_leading(true, after(600));
        assert_eq!(clock.read(after(700)), LogTime(1200));
        clock.record_applied(0, LogTime(1100), after(700));
        assert_eq!(clock.read(after(700)), LogTime(1200), "an applied time is a lower bound");
        clock.set_leading(false, after(800));
        assert_eq!(clock.read(after(9000)), LogTime(1300));
        clock.record_applied(0, LogTime(5000), after(9000));
        assert_eq!(clock.read(after(9500)), LogTime(5000));
        clock.set_leading(true, after(9500));
        assert_eq!(clock.read(after(9501)), LogTime(5001));
    }

    #[test]
    fn time_of_a_pause_does_not_count() {
        let (start, clock) = (Instant::now(), LogClock::default());
        let after = |ms| start + Duration::from_millis(ms);
        clock.set_leading(true, start);
        clock.set_paused(true, after(100));
        clock.tick(after(300));
        clock.set_paused(false, after(400));
        assert_eq!(clock.read(after(450)), LogTime(150));
    }

    #[test]
    fn paused_or_isolated_leader_resumes_where_it_stopped() {
        let start = Instant::now();
        let after = |us| start + Duration::from_micros(us);
        let clock = LogClock::default();
        clock.record_applied(0, LogTime(1000), start);
        clock.tick(after(100));
        assert_eq!(clock.read(after(200)), LogTime(1000), "not the leader");
        clock.set_leading(true, start);
        for step in 1..=1_000 {
            clock.tick(after(step * 15_700));
        }
        assert_eq!(
            clock.read(after(15_700_000)),
            LogTime(16_700),
            "sub-millisecond remainders are kept"
        );
        let minute = 60_000_000;
        let paused = clock.read(after(15_700_000 + minute));
        assert_eq!(paused, LogTime(17_200));
        clock.tick(after(15_700_000 + minute));
        assert_eq!(clock.read(after(15_700_000 + minute)), paused);
        assert_eq!(clock.read(after(15_900_000 + minute)), LogTime(17_400), "the clock resumes");
    }

    #[test]
    fn follower_clock_advances_only_while_in_contact_with_leader() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let clock = LogClock::default();
        clock.record_leader_contact(start);
        clock.record_applied(0, LogTime(1000), start);
        for ms in [100, 200, 300] {
            clock.record_leader_contact(after(ms));
        }
        assert_eq!(clock.read(after(300)), LogTime(1300));
        assert_eq!(clock.read(after(5_000)), LogTime(1300), "no leader message since then");
        clock.set_leading(true, after(5_000));
        assert_eq!(clock.read(after(5_010)), LogTime(1310), "the outage does not count");
        clock.set_leading(false, after(5_010));
        clock.record_leader_contact(after(9_000));
        assert_eq!(clock.read(after(9_000)), LogTime(1310), "the clock resumes where it stopped");
    }

    #[test]
    fn deposed_leader_goes_back_to_the_time_of_its_successor() {
        let (start, clock) = (Instant::now(), LogClock::default());
        let after = |ms| start + Duration::from_millis(ms);
        clock.set_leading(true, start);
        clock.record_applied(1, LogTime(0), start);
        // It is cut off at once, and notices after a second.
        clock.tick(after(500));
        clock.tick(after(1_000));
        clock.set_leading(false, after(3_000));
        clock.record_leader_contact(after(3_000));
        assert_eq!(clock.read(after(3_000)), LogTime(1_500));
        clock.record_applied(2, LogTime(200), after(3_000));
        clock.record_leader_contact(after(3_100));
        assert_eq!(clock.read(after(3_100)), LogTime(300));
    }

    #[test]
    fn own_proposal_corrects_only_a_follower_that_is_ahead() {
        let (start, clock) = (Instant::now(), LogClock::default());
        let after = |ms| start + Duration::from_millis(ms);
        clock.record_leader_contact(start);
        clock.record_leader_contact(after(900));
        clock.record_upper_bound(LogTime(100), after(100), after(900));
        assert_eq!(clock.read(after(900)), LogTime(900), "it was only applied late");
        // The leader has stalled, and has counted 500 ms of those 900.
        clock.record_upper_bound(LogTime(500), after(890), after(900));
        assert_eq!(clock.read(after(900)), LogTime(510));
        clock.set_leading(true, after(900));
        clock.record_upper_bound(LogTime(0), after(900), after(900));
        assert_eq!(clock.read(after(900)), LogTime(510), "a leader's clock is log time");
    }
}
