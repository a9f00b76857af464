//! The players' clocks and the animations that pause them (docs/protocol §5.8), in log time.
//!
//! The clocks are passive: [`Clocks::settle`] advances them to a given time, and [`Clocks::wake_at`] returns when the
//! battle next needs a tick. The accounting is exact even if that tick is late: an animation ends at its deadline, not
//! when the deadline is noticed.
//!
//! Animations are reported by untrusted clients, so they are limited in three ways: the number running at once, the
//! number per turn and player, and the total paused time per turn. No animation starts once a limit is reached.

use serde::{Deserialize, Serialize};
use serverv2_machine::{
    Clocks as Limits, LogTime, NanoId, PerSeat, PlayerId, Seat, Seats, WallTime,
};

use super::engine::{ClockSnapshot, PauseReason, TimerConfig, TimerPhase};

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
/// Allowed difference between a clock and the client's display, in seconds. Smaller differences are imperceptible.
const DISPLAY_TOLERANCE_S: f64 = 0.1;

/// What a rule set says about clocks besides their limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockRules {
    /// Seconds that each choice adds to the player's total time.
    pub increment_s: u32,
    /// Whether a player whose turn time runs out loses. Otherwise the server chooses for them.
    pub loses_on_timeout: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Clocks {
    limits: Limits,
    #[serde(default)]
    pub(crate) rules: ClockRules,
    /// Time to which the fields below have been advanced.
    settled: LogTime,
    seats: Seats<SeatClock>,
    animations: Vec<Animation>,
    /// Seats whose turn clocks are reset and started when the last animation ends.
    deferred: PerSeat<bool>,
    /// Number of animations that each seat has started this turn.
    #[serde(rename = "begun")]
    animations_started: PerSeat<u32>,
    /// Time for which animations have paused the clocks this turn.
    paused_ms: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct SeatClock {
    phase: TimerPhase,
    /// A negative value is the time since the clock ran out, and is displayed as 0.
    turn_ms: i64,
    total_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Animation {
    id: NanoId,
    ends: LogTime,
}

impl Clocks {
    pub(crate) fn new<T>(limits: Limits, seats: &Seats<T>, now: LogTime) -> Self {
        let (turn_ms, total_ms) = (limit_ms(limits.turn_s), limit_ms(limits.total_s));
        let seat = SeatClock { phase: TimerPhase::Stopped, turn_ms, total_ms };
        Self {
            limits,
            rules: ClockRules::default(),
            settled: now,
            seats: seats.map_seats(|_| seat),
            animations: Vec::new(),
            deferred: PerSeat::default(),
            animations_started: PerSeat::default(),
            paused_ms: 0,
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
            self.paused_ms = self.paused_ms.saturating_add(until.ms_since(from));
            self.animations.retain(|animation| animation.ends > now);
            if !self.animations.is_empty() {
                return;
            }
            self.run_deferred();
            from = until;
        }
        let elapsed = i64::try_from(now.ms_since(from)).unwrap_or(i64::MAX);
        for seat in self.seats.iter_mut() {
            if seat.phase == TimerPhase::Running {
                seat.turn_ms = seat.turn_ms.saturating_sub(elapsed);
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
            self.run_deferred();
        }
    }

    /// Resets and starts one seat's turn clock, immediately or after the last animation. The other seats are unaffected.
    pub(crate) fn reset_seat(&mut self, seat: Seat) {
        self.seats[seat].phase = TimerPhase::Paused;
        self.deferred[seat] = true;
        if self.animations.is_empty() {
            self.run_deferred();
        }
    }

    /// Resets the per-turn animation limits.
    pub(crate) fn new_turn(&mut self) {
        self.animations_started = PerSeat::default();
        self.paused_ms = 0;
    }

    fn run_deferred(&mut self) {
        let deferred = std::mem::take(&mut self.deferred);
        for (seat, &is_running) in self.seats.iter_mut().zip(deferred.iter()) {
            if is_running {
                seat.turn_ms = limit_ms(self.limits.turn_s);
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

    /// Adds the increment for a player's own choice, unless their time has already run out.
    pub(crate) fn add_increment(&mut self, seat: Seat) {
        let total_ms = &mut self.seats[seat].total_ms;
        if *total_ms > 0 {
            *total_ms = total_ms.saturating_add(i64::from(self.rules.increment_s) * 1000);
        }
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

    /// Leaves each running clock at least this long, even if it has run out. Call `settle` first.
    pub(crate) fn extend(&mut self, ms: u32) {
        for seat in self.seats.iter_mut().filter(|seat| seat.phase == TimerPhase::Running) {
            seat.turn_ms = seat.turn_ms.max(ms.into());
            seat.total_ms = seat.total_ms.max(ms.into());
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
            self.run_deferred();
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
        let running = self.seats.iter().filter(|seat| seat.phase == TimerPhase::Running);
        let left_ms = running.map(|seat| seat.turn_ms.min(seat.total_ms)).min()?;
        Some(self.settled.plus_ms(u64::try_from(left_ms).unwrap_or(0)))
    }

    /// Returns the seat that has lost on time first, or the earliest seat on a tie.
    pub(crate) fn loser(&self) -> Option<Seat> {
        let left_ms = |seat: Seat| {
            let SeatClock { phase, turn_ms, total_ms } = self.seats[seat];
            let turn_counts = self.rules.loses_on_timeout && phase == TimerPhase::Running;
            if turn_counts { total_ms.min(turn_ms) } else { total_ms }
        };
        let first = self.seats.seats().min_by_key(|seat| left_ms(*seat))?;
        let stopped = self.seats[first].phase == TimerPhase::Stopped;
        (left_ms(first) <= 0 && !stopped).then_some(first)
    }

    /// Whether this player's turn time has run out.
    pub(crate) fn is_turn_over(&self, seat: Seat) -> bool {
        let clock = self.seats[seat];
        clock.phase == TimerPhase::Running && clock.turn_ms <= 0 && self.animations.is_empty()
    }

    /// Returns snapshots of the players' clocks at `now`, for sending to clients.
    pub(crate) fn snapshots(
        &self,
        players: &Seats<PlayerId>,
        now: LogTime,
        WallTime(timestamp): WallTime,
    ) -> Seats<ClockSnapshot> {
        let advanced = self.at(now);
        players.map_seats(|seat| {
            let SeatClock { phase, turn_ms, total_ms } = advanced.seats[seat];
            let is_deferred = advanced.deferred[seat];
            let reason = if is_deferred { PauseReason::Animation } else { PauseReason::System };
            ClockSnapshot {
                timestamp,
                player_id: players[seat],
                state: phase,
                remaining_turn_time: seconds(turn_ms),
                remaining_total_time: seconds(total_ms),
                config: TimerConfig::from(advanced.limits),
                has_active_animations: !advanced.animations.is_empty(),
                pause_reason: (phase == TimerPhase::Paused).then_some(reason),
                last_update_time: timestamp,
            }
        })
    }

    /// Returns a copy of the clocks advanced to `now`.
    fn at(&self, now: LogTime) -> Self {
        let mut later = self.clone();
        later.settle(now);
        later
    }
}

impl ClockSnapshot {
    /// Whether a client that received this snapshot would display `later`, within the tolerance, just by counting down.
    pub(crate) fn predicts(&self, later: &Self) -> bool {
        let is_running = self.state == TimerPhase::Running && !self.has_active_animations;
        let passed_ms = if is_running { later.timestamp.saturating_sub(self.timestamp) } else { 0 };
        let is_close = |left: f64, actual: f64| {
            ((left - passed_ms as f64 / 1000.0).max(0.0) - actual).abs() < DISPLAY_TOLERANCE_S
        };
        self.state == later.state
            && self.has_active_animations == later.has_active_animations
            && self.pause_reason == later.pause_reason
            && is_close(self.remaining_turn_time, later.remaining_turn_time)
            && is_close(self.remaining_total_time, later.remaining_total_time)
    }
}

/// Converts milliseconds to seconds for clients, clamping at 0.
fn seconds(ms: i64) -> f64 {
    ms.max(0) as f64 / 1000.0
}

fn limit_ms(seconds: u32) -> i64 {
    if seconds == 0 { UNLIMITED_MS } else { i64::from(seconds) * 1000 }
}

#[cfg(test)]
mod tests;
