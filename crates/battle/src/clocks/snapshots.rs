//! The clocks as clients get them.

use serverv2_machine::{LogTime, PlayerId, Seat, Seats, WallTime};

use super::timers::{ClockSnapshot, PauseReason, TimerConfig, TimerPhase};
use super::{Clocks, SeatClock};

/// Allowed difference between a clock and the client's display, in seconds. Smaller differences are imperceptible.
const DISPLAY_TOLERANCE_S: f64 = 0.1;

impl Clocks {
    /// Returns the limits that a player's client shows. A first move has only its own.
    fn config(&self, clock: SeatClock) -> TimerConfig {
        let mut config = TimerConfig::from(self.limits);
        if self.rules.ignores_animations {
            (config.animation_pause_enabled, config.max_animation_duration) = (false, 0);
        }
        if clock.phase == TimerPhase::Running && clock.is_first_move(self.rules) {
            (config.turn_time_limit, config.total_time_limit) =
                (Some(self.rules.first_move_s), None);
        }
        config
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
            let clock @ SeatClock { mut phase, turn_ms, total_ms, .. } = advanced.seats[seat];
            if phase == TimerPhase::Running && clock.holiday_until > advanced.settled {
                phase = TimerPhase::Paused;
            }
            let is_deferred = advanced.deferred[seat];
            let reason = if is_deferred { PauseReason::Animation } else { PauseReason::System };
            ClockSnapshot {
                timestamp,
                player_id: players[seat],
                state: phase,
                remaining_turn_time: seconds(turn_ms),
                remaining_total_time: seconds(total_ms),
                config: advanced.config(clock),
                has_active_animations: !advanced.animations.is_empty(),
                pause_reason: (phase == TimerPhase::Paused).then_some(reason),
                has_left: clock.has_left,
                is_out: false,
                is_hidden: false,
                last_update_time: timestamp,
            }
        })
    }
}

impl ClockSnapshot {
    /// Blanks the hidden clocks, except the viewer's own. Even the total time would show who has been on turn.
    pub(crate) fn conceal(clocks: &mut Seats<Self>, viewer: Option<Seat>) {
        for (seat, clock) in clocks.seats().zip(clocks.iter_mut()) {
            clock.is_hidden &= viewer != Some(seat);
            if clock.is_hidden {
                (clock.state, clock.pause_reason) = (TimerPhase::Paused, Some(PauseReason::System));
                (clock.remaining_turn_time, clock.remaining_total_time) = (0.0, 0.0);
                (clock.config.turn_time_limit, clock.config.total_time_limit) = (None, None);
                clock.is_out = false;
            }
        }
    }

    /// Whether a client that received this snapshot would display `later`, within the tolerance, just by counting down.
    pub(crate) fn predicts(&self, later: &Self) -> bool {
        let is_running = self.state == TimerPhase::Running && !self.has_active_animations;
        let passed_ms = if is_running { later.timestamp.saturating_sub(self.timestamp) } else { 0 };
        let is_close = |left: f64, actual: f64| {
            ((left - passed_ms as f64 / 1000.0).max(0.0) - actual).abs() < DISPLAY_TOLERANCE_S
        };
        self.state == later.state
            && self.has_left == later.has_left
            && self.is_out == later.is_out
            && self.config == later.config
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
