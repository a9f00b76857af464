//! Corrects the clocks by what the seats' witnesses have measured, and tells a witness what the log has charged.
//!
//! A reading is the total time that a player has used, so no other input, retry or change of owner can spoil it.

use serverv2_machine::limits::ALLOWANCE_MS;
use serverv2_machine::{LogTime, Reading, Seat};

use super::{ClockRules, Clocks, SeatClock, TimerPhase};

/// The time that the log has charged a seat, from which its witness's stopwatch starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Charge {
    /// The log time of this state.
    pub(crate) at: LogTime,
    pub(crate) used_ms: u64,
    /// The time from which more is charged, if the clock is running.
    pub(crate) runs_from: Option<LogTime>,
    /// The last time at which a turn has begun, or `used_ms` was corrected.
    pub(crate) changed_at: LogTime,
    /// The part of `used_ms` that a reading has confirmed.
    pub(crate) confirmed_ms: u64,
    pub(crate) allowance_ms: u32,
    /// What `used_ms` will be at the battle's next deadline, if that is this player's.
    pub(crate) due_ms: Option<u64>,
}

impl Charge {
    pub(crate) fn used_at(&self, now: LogTime) -> u64 {
        self.used_ms + self.runs_from.map_or(0, |from| now.ms_since(from))
    }
}

impl SeatClock {
    fn used_ms(self) -> u64 {
        self.earlier_ms + u64::try_from(self.spent_ms).unwrap_or(0)
    }

    /// Gives back time that no reading has confirmed. Returns how much.
    fn give_back(&mut self, ms: u64, rules: ClockRules, now: LogTime) -> u64 {
        let ms = ms.min(self.used_ms().saturating_sub(self.confirmed_ms));
        let (all, spent) = (i64::try_from(ms).unwrap_or(0), self.spent_ms);
        let of_turn = all.min(spent);
        self.spent_ms -= of_turn;
        self.earlier_ms -= (all - of_turn).unsigned_abs();
        self.turn_ms = self.turn_ms.saturating_add(of_turn);
        if !self.is_first_move(rules) {
            self.total_ms = self.total_ms.saturating_add(all);
        }
        self.changed_at = now;
        ms
    }

    /// Returns the time of the choice that is over. Until the battle's first reading, only the current choice counts as
    /// used, because a checkpoint from before readings has no more than that.
    pub(super) fn end_choice(&mut self, has_readings: bool) -> i64 {
        let spent_ms = std::mem::take(&mut self.spent_ms);
        if has_readings {
            self.earlier_ms += u64::try_from(spent_ms).unwrap_or(0);
        }
        spent_ms
    }
}

impl Clocks {
    /// Returns the time that a seat has left on a clock that can time it out. It is negative if that has run out.
    fn left_ms(&self, seat: Seat) -> Option<i64> {
        let clock = self.seats[seat];
        match clock.phase {
            TimerPhase::Stopped => None,
            TimerPhase::Running if self.animations.is_empty() || self.has_lost(seat) => {
                Some(clock.turn_ms.min(clock.total_ms).saturating_add(clock.slack_ms(self.rules)))
            }
            _ => self.has_lost(seat).then_some(clock.total_ms),
        }
    }

    /// Returns the seats whose deadline is the battle's next. Their stopwatches differ by jitter, so log time decides.
    ///
    /// One whose turn an opponent has closed is left out. Its stopwatch stands, and may have time left for the next.
    fn due_seats(&self) -> Vec<Seat> {
        let deadline = |seat: Seat| {
            let held_ms = self.seats[seat].holiday_until.ms_since(self.settled);
            let held_ms = if self.has_lost(seat) { 0 } else { held_ms };
            Some(self.left_ms(seat)?.saturating_add_unsigned(held_ms))
        };
        let first = self.seats.seats().filter_map(deadline).min();
        let is_decided = |clock: SeatClock| {
            clock.phase == TimerPhase::Running || clock.confirmed_ms == clock.used_ms()
        };
        let is_due = |it: &Seat| deadline(*it) == first && is_decided(self.seats[*it]);
        self.seats.seats().filter(|it| first.is_some() && is_due(it)).collect()
    }

    /// Returns each seat's charge.
    pub(crate) fn charges(&self) -> impl Iterator<Item = Charge> {
        let due = self.due_seats();
        self.seats.entries().map(move |(seat, clock)| {
            let from = self.settled.max(clock.holiday_until);
            let left_ms = self.left_ms(seat).filter(|_| due.contains(&seat) && !clock.has_left);
            Charge {
                at: self.settled,
                used_ms: clock.used_ms(),
                runs_from: (clock.phase == TimerPhase::Running)
                    .then(|| from.max(self.resumes_at().unwrap_or(from))),
                changed_at: clock.changed_at,
                confirmed_ms: clock.confirmed_ms,
                allowance_ms: clock.allowance_ms,
                due_ms: left_ms.map(|left| clock.used_ms().saturating_add_signed(left)),
            }
        })
    }

    /// Applies the reading of an input at this time, before the input itself. `by` is the player who has chosen.
    pub(crate) fn apply_reading(&mut self, reading: Reading, by: Option<Seat>, now: LogTime) {
        self.has_readings = true;
        match (reading, by) {
            (Reading::Choice { used_ms, allowance_ms, .. }, Some(seat)) => {
                self.settle(now);
                let clock = &mut self.seats[seat];
                clock.give_back(clock.used_ms().saturating_sub(used_ms), self.rules, now);
                clock.confirmed_ms = clock.used_ms();
                clock.allowance_ms = clock.allowance_ms.max(allowance_ms);
            }
            (Reading::Exhausted, None) => self.run_to_deadline(now),
            _ => {}
        }
    }

    /// Advances the clocks. Those who were due are charged exactly their limit, and everybody else keeps a millisecond until
    /// their own witness has been asked.
    fn run_to_deadline(&mut self, now: LogTime) {
        let due = self.due_seats();
        self.settle(now);
        for seat in self.seats.seats() {
            let Some(left_ms) = self.left_ms(seat).filter(|it| *it <= 0 && !self.has_left(seat))
            else {
                continue;
            };
            let (clock, is_due) = (&mut self.seats[seat], due.contains(&seat));
            clock.give_back(left_ms.unsigned_abs() + u64::from(!is_due), self.rules, now);
            if is_due {
                clock.confirmed_ms = clock.used_ms();
            }
        }
    }

    /// Returns a copy of the clocks as a confirmed deadline at this time leaves them.
    pub(crate) fn at_deadline(&self, now: LogTime) -> Self {
        let mut later = self.clone();
        later.apply_reading(Reading::Exhausted, None, now);
        later
    }

    /// Applies an [`Input::Excuse`](serverv2_machine::Input::Excuse). Call `settle` first.
    pub(super) fn excuse(&mut self, seat: Seat, back_ms: u32, hold_ms: u32, is_provoked: bool) {
        self.has_readings = true;
        let clock = &mut self.seats[seat];
        let limit_ms =
            if is_provoked { ALLOWANCE_MS.saturating_sub(clock.allowance_ms) } else { back_ms };
        let given_ms = clock.give_back(back_ms.min(limit_ms).into(), self.rules, self.settled);
        if is_provoked {
            clock.allowance_ms += u32::try_from(given_ms).unwrap_or(0);
        }
        if !self.limits.is_correspondence() {
            clock.holiday_until = self.settled.plus_ms(hold_ms.into());
        }
    }
}
