//! The players' clocks and the animations that pause them (docs/protocol §5.8), in log time.
//!
//! The clocks are passive: [`Clocks::settle`] advances them to a given time, and [`Clocks::wake_at`] returns when the
//! battle next needs a tick. The accounting is exact even if that tick is late: an animation ends at its deadline, not
//! when the deadline is noticed.
//!
//! Log time is an upper bound: `clocks/readings.rs` gives back what was not the player's.
//!
//! Animations are reported by untrusted clients, so they are limited in three ways: the number running at once, the
//! number per turn and player, and the total paused time per turn. No animation starts once a limit is reached.

use serde::{Deserialize, Serialize};
use serverv2_machine::{Clocks as Limits, Input, LogTime, NanoId, PerSeat, Seat, Seats};

pub use self::readings::Charge;
pub use self::snapshots::{ClockSnapshot, PauseReason, TimerConfig, TimerPhase, TimerState};
pub(crate) use self::stopwatch::Stopwatch;

mod readings;
mod snapshots;
mod stopwatch;

/// Maximum number of concurrent animations.
pub const ANIMATIONS_MAX: usize = 8;
/// Maximum number of animations that one player's client may start per turn, regardless of the owner it reports.
pub const ANIMATIONS_PER_TURN_MAX: u32 = 64;
/// Maximum time for which animations may pause the clocks per turn, in milliseconds.
pub const PAUSE_PER_TURN_MAX_MS: u64 = 60_000;
/// Time that an animation may take beyond its expected duration, in milliseconds.
const ANIMATION_GRACE_MS: u64 = 1_000;
/// Represents "no limit" (a limit of 0 in the settings). Equal to JavaScript's `Number.MAX_SAFE_INTEGER`.
const UNLIMITED_MS: i64 = 9_007_199_254_740_991;

/// What a rule set says about clocks besides their limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRules {
    /// Seconds that each choice adds to the player's total time.
    pub increment_s: u32,
    /// Whether a player whose turn time runs out loses. Otherwise the server chooses for them.
    pub loses_on_timeout: bool,
    /// Seconds that a player has for their first choice, apart from their clocks; 0 for none. They lose after that.
    #[serde(skip)]
    pub first_move_s: u32,
    /// Most of a player's round trip time that each of their choices gets back, in milliseconds.
    #[serde(skip)]
    pub lag_credit_ms: u32,
    /// Whether clients may not report animations.
    #[serde(skip)]
    pub ignores_animations: bool,
}

/// The clocks of one battle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Clocks {
    limits: Limits,
    #[serde(default)]
    pub(crate) rules: ClockRules,
    /// Time to which the fields below have been advanced.
    settled: LogTime,
    /// Time until which the clocks were last paused.
    #[serde(default)]
    resumed: LogTime,
    seats: Seats<SeatClock>,
    animations: Vec<Animation>,
    /// Seats whose turn clocks are reset and started when the last animation ends.
    deferred: PerSeat<bool>,
    /// Number of animations that each seat has started this turn.
    #[serde(rename = "begun")]
    animations_started: PerSeat<u32>,
    /// Time for which animations have paused the clocks this turn.
    paused_ms: u64,
    /// Whether an input has had a reading or was an excuse.
    #[serde(default)]
    has_readings: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct SeatClock {
    phase: TimerPhase,
    /// A negative value is the time since the clock ran out, and is displayed as 0.
    turn_ms: i64,
    total_ms: i64,
    #[serde(default)]
    has_moved: bool,
    /// Time that the current choice has taken.
    #[serde(default)]
    spent_ms: i64,
    /// Time that the earlier choices have taken. The next three fields are those of [`Charge`].
    #[serde(default)]
    earlier_ms: u64,
    #[serde(default)]
    changed_at: LogTime,
    #[serde(default)]
    confirmed_ms: u64,
    #[serde(default)]
    allowance_ms: u32,
    #[serde(default)]
    round_trip_ms: u16,
    /// Time that was added while the player was not on turn, for their next turn.
    #[serde(default)]
    added_ms: i64,
    /// The clocks are paused until this time, for a holiday or a hold.
    #[serde(default)]
    holiday_until: LogTime,
    /// The battle goes on without this player, who has no time for any choice and cannot lose again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_left: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Animation {
    id: NanoId,
    ends: LogTime,
}

impl Clocks {
    pub(crate) fn new<T>(limits: Limits, seats: &Seats<T>, now: LogTime) -> Self {
        let (turn_ms, total_ms) = (limit_ms(limits.turn_s), limit_ms(limits.total_s));
        let seat = SeatClock {
            phase: TimerPhase::Stopped,
            turn_ms,
            total_ms,
            has_moved: false,
            spent_ms: 0,
            earlier_ms: 0,
            changed_at: now,
            confirmed_ms: 0,
            allowance_ms: 0,
            round_trip_ms: 0,
            added_ms: 0,
            holiday_until: LogTime::default(),
            has_left: false,
        };
        Self {
            limits,
            rules: ClockRules::default(),
            settled: now,
            resumed: now,
            seats: seats.map_seats(|_| seat),
            animations: Vec::new(),
            deferred: PerSeat::default(),
            animations_started: PerSeat::default(),
            paused_ms: 0,
            has_readings: false,
        }
    }

    /// Advances the clocks to `now`. An earlier time has no effect.
    pub(crate) fn settle(&mut self, now: LogTime) {
        let mut from = self.settled;
        if now <= from {
            return;
        }
        self.settled = now;
        if let Some(resumed) = self.resumes_at() {
            let until = resumed.min(now).max(from);
            self.resumed = until;
            self.paused_ms = self.paused_ms.saturating_add(until.ms_since(from));
            self.animations.retain(|animation| animation.ends > now);
            if !self.animations.is_empty() {
                return;
            }
            self.run_deferred(until);
            from = until;
        }
        for seat in self.seats.iter_mut().filter(|seat| seat.phase == TimerPhase::Running) {
            let elapsed = now.ms_since(from.max(seat.holiday_until));
            let elapsed = i64::try_from(elapsed).unwrap_or(i64::MAX);
            seat.spent_ms = seat.spent_ms.saturating_add(elapsed);
            seat.turn_ms = seat.turn_ms.saturating_sub(elapsed);
            if !seat.is_first_move(self.rules) && !seat.has_left {
                seat.total_ms = seat.total_ms.saturating_sub(elapsed);
            }
        }
    }

    /// Resets and starts the given seats' turn clocks, immediately or after the last animation.
    pub(crate) fn reset(&mut self, active_seats: impl Into<PerSeat<bool>>) {
        for seat in self.seats.iter_mut() {
            seat.phase = TimerPhase::Paused;
        }
        self.deferred = active_seats.into();
        if self.animations.is_empty() {
            self.run_deferred(self.settled);
        }
    }

    /// Resets and starts one seat's turn clock, immediately or after the last animation. The other seats are unaffected.
    pub(crate) fn reset_seat(&mut self, seat: Seat) {
        self.seats[seat].phase = TimerPhase::Paused;
        self.deferred[seat] = true;
        if self.animations.is_empty() {
            self.run_deferred(self.settled);
        }
    }

    /// Resets the per-turn animation limits.
    pub(crate) fn new_turn(&mut self) {
        self.animations_started = PerSeat::default();
        self.paused_ms = 0;
    }

    fn run_deferred(&mut self, now: LogTime) {
        let deferred = std::mem::take(&mut self.deferred);
        for (seat, &is_running) in self.seats.iter_mut().zip(deferred.iter()) {
            if is_running {
                let is_first = seat.is_first_move(self.rules);
                let limit =
                    limit_ms(if is_first { self.rules.first_move_s } else { self.limits.turn_s });
                let limit = with_added(limit, std::mem::take(&mut seat.added_ms));
                seat.turn_ms = if seat.has_left { 0 } else { limit };
                seat.end_choice(self.has_readings);
                seat.changed_at = now;
                seat.phase = TimerPhase::Running;
            }
        }
    }

    /// Stops a player's clock after they have chosen, or after the server has chosen for them.
    pub(crate) fn chosen(&mut self, seat: Seat, by_timeout: bool) {
        self.deferred[seat] = false;
        self.seats[seat].phase = match by_timeout {
            true => TimerPhase::Timeout,
            false => TimerPhase::Paused,
        };
    }

    /// Gives a player back the time since their choice reached the cluster, for a step without a reading. Call `settle`
    /// first.
    pub(crate) fn refund_since(&mut self, seat: Seat, received: LogTime) {
        let clock = &mut self.seats[seat];
        let since = received.max(self.resumed).max(clock.holiday_until);
        let ms = i64::try_from(self.settled.ms_since(since)).unwrap_or(0).min(clock.spent_ms);
        clock.spent_ms -= ms;
        clock.turn_ms = clock.turn_ms.saturating_add(ms);
        if !clock.is_first_move(self.rules) {
            clock.total_ms = clock.total_ms.saturating_add(ms);
        }
    }

    /// Counts a player's own choice: gives back its round trip, and adds the increment unless their time has run out.
    pub(crate) fn count_move(&mut self, seat: Seat) {
        let clock = &mut self.seats[seat];
        let credit_ms = clock.slack_ms(self.rules).min(clock.end_choice(self.has_readings));
        if !clock.is_first_move(self.rules) {
            clock.total_ms = clock.total_ms.saturating_add(credit_ms);
        }
        clock.has_moved = true;
        if clock.total_ms > 0 {
            clock.total_ms =
                clock.total_ms.saturating_add(i64::from(self.rules.increment_s) * 1000);
        }
    }

    /// Makes each turn of a player time out at once, from now on.
    pub(crate) fn remove(&mut self, seat: Seat) {
        let clock = &mut self.seats[seat];
        (clock.has_left, clock.turn_ms, clock.round_trip_ms) = (true, 0, 0);
        clock.holiday_until = LogTime::default();
    }

    pub(crate) fn has_left(&self, seat: Seat) -> bool {
        self.seats[seat].has_left
    }

    pub(crate) fn is_correspondence(&self) -> bool {
        self.limits.is_correspondence()
    }

    /// Stops all clocks at the end of the battle.
    pub(crate) fn stop(&mut self) {
        self.animations.clear();
        self.deferred = PerSeat::default();
        for seat in self.seats.iter_mut() {
            seat.phase = TimerPhase::Stopped;
        }
    }

    /// Starts an animation. Returns `false` if a limit is reached. Call `settle` first.
    pub(crate) fn start_animation(&mut self, id: NanoId, by: Seat, expected_ms: u32) -> bool {
        let Some(animation_max_ms) = self.limits.animation_max_ms() else { return false };
        let left_ms = PAUSE_PER_TURN_MAX_MS.saturating_sub(self.paused_ms);
        if self.animations.len() >= ANIMATIONS_MAX
            || self.animations_started[by] >= ANIMATIONS_PER_TURN_MAX
            || left_ms == 0
        {
            return false;
        }
        self.animations_started[by] += 1;
        let longest_ms = u64::from(expected_ms.min(animation_max_ms)) + ANIMATION_GRACE_MS;
        let ends = self.settled.plus_ms(longest_ms.min(left_ms));
        self.animations.push(Animation { id, ends });
        true
    }

    /// Applies an input that changes only the clocks, at this time.
    pub(crate) fn adjust(&mut self, input: &Input, now: LogTime) {
        self.settle(now);
        match *input {
            Input::AddTime { seat, .. }
            | Input::Holiday { seat, .. }
            | Input::RoundTrip { seat, .. }
            | Input::Excuse { seat, .. }
                if self.has_left(seat) => {}
            // It also revives a clock that has run out.
            Input::ExtendClocks { ms } => {
                for seat in self.seats.iter_mut().filter(|it| it.phase == TimerPhase::Running) {
                    seat.turn_ms = seat.turn_ms.max(ms.into());
                    seat.total_ms = seat.total_ms.max(ms.into());
                }
            }
            Input::AddTime { seat, ms } => {
                let clock = &mut self.seats[seat];
                clock.total_ms = with_added(clock.total_ms, ms.into());
                match clock.phase == TimerPhase::Running {
                    true => clock.turn_ms = with_added(clock.turn_ms, ms.into()),
                    false => clock.added_ms += i64::from(ms),
                }
            }
            Input::Holiday { seat, ms } => {
                self.seats[seat].holiday_until = self.settled.plus_ms(ms);
            }
            Input::RoundTrip { seat, ms } => self.seats[seat].round_trip_ms = ms,
            Input::Excuse { seat, back_ms, hold_ms, is_provoked } => {
                self.excuse(seat, back_ms, hold_ms, is_provoked);
            }
            _ => {}
        }
    }

    /// Pauses the clocks like an animation with this id, but without the limits on client animations. A duration of 0
    /// ends the pause. Call `settle` first.
    pub(crate) fn pause(&mut self, id: NanoId, ms: u32) {
        if ms == 0 {
            return self.end_animation(id);
        }
        self.animations.retain(|animation| animation.id != id);
        self.animations.push(Animation { id, ends: self.settled.plus_ms(ms.into()) });
    }

    /// Ends an animation. Unknown ids are ignored. Call `settle` first.
    pub(crate) fn end_animation(&mut self, id: NanoId) {
        let before = self.animations.len();
        self.animations.retain(|animation| animation.id != id);
        if before > 0 && self.animations.is_empty() {
            self.run_deferred(self.settled);
        }
    }

    pub(crate) fn animations(&self) -> usize {
        self.animations.len()
    }

    fn resumes_at(&self) -> Option<LogTime> {
        self.animations.iter().map(|animation| animation.ends).max()
    }

    /// Returns the next deadline: when a clock runs out, or when the clocks resume after an animation.
    pub(crate) fn wake_at(&self) -> Option<LogTime> {
        if self.loser().is_some() {
            return Some(self.settled);
        }
        if let Some(resumed) = self.resumes_at() {
            return Some(resumed);
        }
        self.seats.iter().filter_map(|seat| self.runs_out_at(seat)).min()
    }

    fn runs_out_at(&self, seat: &SeatClock) -> Option<LogTime> {
        let left_ms = seat.turn_ms.min(seat.total_ms).saturating_add(seat.slack_ms(self.rules));
        let at = self.settled.max(seat.holiday_until).plus_ms(u64::try_from(left_ms).unwrap_or(0));
        (seat.phase == TimerPhase::Running).then_some(at)
    }

    /// Returns the time at which a player's time runs out, if they are on turn and have a limit.
    pub(crate) fn deadline(&self, seat: Seat) -> Option<LogTime> {
        let resumed = self.at(self.resumes_at().unwrap_or(self.settled));
        let clock = &resumed.seats[seat];
        resumed.runs_out_at(clock).filter(|_| is_limited(clock.turn_ms.min(clock.total_ms)))
    }

    /// Returns the time until a player loses on time, if their clock goes on as it does.
    fn until_loss_ms(&self, seat: Seat) -> i64 {
        let clock @ SeatClock { phase, turn_ms, total_ms, .. } = self.seats[seat];
        let is_strict = self.rules.loses_on_timeout || clock.is_first_move(self.rules);
        let turn_counts = is_strict && phase == TimerPhase::Running;
        let left_ms = if turn_counts { total_ms.min(turn_ms) } else { total_ms };
        left_ms.saturating_add(clock.slack_ms(self.rules))
    }

    fn has_lost(&self, seat: Seat) -> bool {
        let SeatClock { phase, has_left, .. } = self.seats[seat];
        !has_left && phase != TimerPhase::Stopped && self.until_loss_ms(seat) <= 0
    }

    /// Returns the seat that has lost on time first, or the earliest seat on a tie.
    pub(crate) fn loser(&self) -> Option<Seat> {
        let seats = self.seats.seats().filter(|it| !self.has_left(*it));
        seats.min_by_key(|it| self.until_loss_ms(*it)).filter(|it| self.has_lost(*it))
    }

    /// Returns the seats that have lost on time in the same instant, if there are several. A battle without readings has
    /// only its [`Self::loser`].
    pub(crate) fn tied_losers(&self) -> Option<Vec<Seat>> {
        let first_ms = self.until_loss_ms(self.loser().filter(|_| self.has_readings)?);
        let is_tied = |it: &Seat| self.has_lost(*it) && self.until_loss_ms(*it) == first_ms;
        Some(self.seats.seats().filter(is_tied).collect()).filter(|it: &Vec<_>| it.len() > 1)
    }

    /// Whether this player's turn time has run out.
    pub(crate) fn is_turn_over(&self, seat: Seat) -> bool {
        let clock = self.seats[seat];
        clock.phase == TimerPhase::Running
            && clock.turn_ms <= -clock.slack_ms(self.rules)
            && self.animations.is_empty()
    }

    /// Returns a copy of the clocks advanced to `now`.
    pub(crate) fn at(&self, now: LogTime) -> Self {
        let mut later = self.clone();
        later.settle(now);
        later
    }
}

impl SeatClock {
    fn is_first_move(self, rules: ClockRules) -> bool {
        rules.first_move_s > 0 && !self.has_moved
    }

    /// Returns how long a running clock waits past zero for a choice that may be under way.
    fn slack_ms(self, rules: ClockRules) -> i64 {
        let is_running = self.phase == TimerPhase::Running;
        if is_running { u32::from(self.round_trip_ms).min(rules.lag_credit_ms).into() } else { 0 }
    }
}

fn is_limited(ms: i64) -> bool {
    ms < UNLIMITED_MS / 2
}

fn with_added(ms: i64, added_ms: i64) -> i64 {
    if is_limited(ms) { ms + added_ms } else { ms }
}

fn limit_ms(seconds: u32) -> i64 {
    if seconds == 0 { UNLIMITED_MS } else { i64::from(seconds) * 1000 }
}

#[cfg(test)]
mod ledger_tests;
#[cfg(test)]
mod tests;
