//! A witness's measurement of the time that a player has used.
//!
//! It follows the seat's [`Charge`], but starts only when the prompt has been sent, and stands while the player waits for
//! the server. The caller supplies the time, in milliseconds.

use serverv2_machine::limits::ALLOWANCE_MS;
use serverv2_machine::{LogTime, Reading};

use super::Charge;

/// The part of each provoked wait that is charged, so that refused values and queries gain nothing on a healthy server.
const WAIT_CHARGED_MS: u64 = 50;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch {
    charge: Charge,
    used_ms: u64,
    /// The time up to which it has been advanced. It is in the future while the clock is paused or held.
    since: u64,
    /// Number of the player's requests that wait for their answer, and the time for which they have stopped it.
    waits: u32,
    waited_ms: u64,
    allowance_ms: u32,
    /// `used_ms` and `allowance_ms` when the last wait began.
    before_wait: (u64, u32),
    /// Whether the player has asked for their choices in this turn.
    has_asked: bool,
}

impl Stopwatch {
    /// Starts from what the log had charged at `from`.
    pub(crate) fn new(charge: Charge, from: LogTime, now: u64) -> Self {
        Self {
            charge,
            used_ms: charge.used_at(from),
            since: now + charge.runs_from.map_or(0, |it| it.ms_since(from.max(charge.at))),
            waits: 0,
            waited_ms: 0,
            allowance_ms: charge.allowance_ms,
            before_wait: (0, charge.allowance_ms),
            has_asked: false,
        }
    }

    fn advance(&mut self, now: u64) {
        let elapsed = self.charge.runs_from.map_or(0, |_| now.saturating_sub(self.since));
        *(if self.waits > 0 { &mut self.waited_ms } else { &mut self.used_ms }) += elapsed;
        self.since = self.since.max(now);
    }

    /// Takes the charge after an input whose messages have just been sent.
    pub(crate) fn follow(&mut self, charge: Charge, now: u64) {
        if charge == self.charge {
            return;
        }
        self.advance(now);
        let has_changed = charge.changed_at != self.charge.changed_at;
        // A clock that runs on may be ahead of the input's time here.
        if has_changed || charge.runs_from != Some(charge.at) {
            (self.used_ms, self.waited_ms) = (self.used_ms.min(charge.used_ms), 0);
        }
        if charge.confirmed_ms != self.charge.confirmed_ms {
            // The wait of a choice that was taken is no part of the allowance, even if it ended before this call.
            let (used_ms, allowance_ms) = self.before_wait;
            if charge.confirmed_ms <= used_ms {
                self.allowance_ms = allowance_ms;
            }
            // A lag does not outlast a reading, which may be another node's.
            self.used_ms = self.used_ms.max(charge.confirmed_ms);
        }
        self.allowance_ms = self.allowance_ms.max(charge.allowance_ms);
        self.has_asked &= !has_changed;
        self.since = now + charge.runs_from.map_or(0, |it| it.ms_since(charge.at));
        self.charge = charge;
    }

    /// Stops for a request.
    pub(crate) fn begin_wait(&mut self, now: u64) {
        self.advance(now);
        self.waits += 1;
        self.before_wait = (self.used_ms, self.allowance_ms);
    }

    /// Returns whether this is the turn's first query for the choices. Some clients cannot play without it.
    pub(crate) fn note_query(&mut self) -> bool {
        !std::mem::replace(&mut self.has_asked, true)
    }

    /// Goes on after a request. Unless it is free, its wait is excused only within the allowance.
    pub(crate) fn end_wait(&mut self, is_free: bool, now: u64) {
        self.advance(now);
        self.waits = self.waits.saturating_sub(1);
        let waited_ms = std::mem::take(&mut self.waited_ms);
        if !is_free {
            let excess_ms =
                waited_ms.saturating_sub(WAIT_CHARGED_MS).try_into().unwrap_or(u32::MAX);
            let excused_ms = ALLOWANCE_MS.saturating_sub(self.allowance_ms).min(excess_ms);
            self.allowance_ms += excused_ms;
            self.used_ms += waited_ms - u64::from(excused_ms);
        }
    }

    fn used_ms(mut self, now: u64) -> u64 {
        self.advance(now);
        self.used_ms
    }

    /// Returns the reading for a choice that arrives now, after this input.
    pub(crate) fn read(mut self, after: u32, now: u64) -> Reading {
        // Another of the player's requests may be waiting.
        self.end_wait(false, now);
        Reading::Choice { used_ms: self.used_ms(now), allowance_ms: self.allowance_ms, after }
    }

    /// Returns the reading for such a choice if log time decides.
    pub(crate) fn read_log(self, after: u32, log_time: LogTime) -> Reading {
        Reading::Choice { used_ms: self.charge.used_at(log_time), allowance_ms: 0, after }
    }

    /// Returns how much more the log has charged.
    pub(crate) fn lag_ms(self, log_time: LogTime, now: u64) -> u64 {
        self.charge.used_at(log_time).saturating_sub(self.used_ms(now))
    }

    /// Returns the least time that the player has left, if the battle's next deadline is theirs.
    pub(crate) fn left_ms(self, now: u64) -> Option<u64> {
        Some(self.charge.due_ms?.saturating_sub(self.used_ms(now)))
    }

    pub(crate) fn is_waiting(self) -> bool {
        self.waits > 0
    }
}
