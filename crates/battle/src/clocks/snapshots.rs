//! The clocks as clients get them.

use serde::{Deserialize, Serialize};
use serverv2_machine::{Clocks as Limits, LogTime, PlayerId, Seat, Seats, WallTime};
use utoipa::ToSchema;

use super::{Clocks, SeatClock};
use crate::schema::NanoIdText;

/// Allowed difference between a clock and the client's display, in seconds. Smaller differences are imperceptible.
const DISPLAY_TOLERANCE_S: f64 = 0.1;

/// Time limits of a battle. Newer clients show a clock for each limit that is present.
// docs/protocol §5.8. Derived from the clocks in the battle's setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimerConfig {
    /// Whether the clocks are enabled.
    pub enabled: bool,
    /// Time limit for one choice, in seconds; absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub turn_time_limit: Option<u32>,
    /// Time limit for all choices of a battle, in seconds; absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total_time_limit: Option<u32>,
    /// Whether animations pause the clocks.
    pub animation_pause_enabled: bool,
    /// Maximum duration of an animation, in milliseconds, regardless of what the client reports.
    pub max_animation_duration: u32,
}

impl From<Limits> for TimerConfig {
    fn from(clocks: Limits) -> Self {
        let limit = |seconds: u32| (seconds > 0).then_some(seconds);
        Self {
            enabled: true,
            turn_time_limit: limit(clocks.turn_s),
            total_time_limit: limit(clocks.total_s),
            animation_pause_enabled: clocks.animation_max_ms().is_some(),
            max_animation_duration: clocks.animation_max_ms().unwrap_or(0),
        }
    }
}

/// A player's clocks, in fractional seconds.
// docs/protocol §5.8.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimerState {
    /// The player to whom the clocks belong.
    #[schema(value_type = NanoIdText)]
    pub player_id: PlayerId,
    /// State of the clocks.
    pub state: TimerPhase,
    /// Seconds left for this choice.
    pub remaining_turn_time: f64,
    /// Seconds left for the whole battle.
    pub remaining_total_time: f64,
    /// Wall-clock time of this reading, in milliseconds.
    pub last_update_time: u64,
}

/// A player's clocks as pushed to their client, which then counts down locally.
// docs/protocol §5.8. `lastUpdateTime` is the name of `timestamp` for clients that request a [`TimerState`].
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClockSnapshot {
    /// Wall-clock time of this reading, in milliseconds.
    pub timestamp: u64,
    /// The player to whom the clocks belong.
    #[schema(value_type = NanoIdText)]
    pub player_id: PlayerId,
    /// State of the clocks.
    pub state: TimerPhase,
    /// Seconds left for this choice.
    pub remaining_turn_time: f64,
    /// Seconds left for the whole battle.
    pub remaining_total_time: f64,
    /// Time limits.
    pub config: TimerConfig,
    /// Whether an animation is playing, which pauses all clocks.
    pub has_active_animations: bool,
    /// Reason why this player's clocks are `paused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub pause_reason: Option<PauseReason>,
    /// Present if the player has left or lost on time, and the battle goes on without them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub has_left: bool,
    /// Present if the rules have eliminated the player.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub is_out: bool,
    /// Present if the rules hide whose turn it is, and these clocks are another player's. They then have no limits and
    /// no time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub is_hidden: bool,
    /// The same as `timestamp`.
    pub last_update_time: u64,
}

impl From<ClockSnapshot> for TimerState {
    fn from(clock: ClockSnapshot) -> Self {
        Self {
            player_id: clock.player_id,
            state: clock.state,
            remaining_turn_time: clock.remaining_turn_time,
            remaining_total_time: clock.remaining_total_time,
            last_update_time: clock.last_update_time,
        }
    }
}

/// Reason why a player's clocks are paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PauseReason {
    /// The player has nothing to choose, or has already chosen.
    System,
    /// The player's time starts when the last animation ends.
    Animation,
}

/// State of a player's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TimerPhase {
    /// The first turn has not started, or the battle has ended.
    Stopped,
    /// The player is choosing.
    Running,
    /// The player has chosen, or a turn is waiting for animations.
    Paused,
    /// The turn clock ran out and the server chose for the player.
    Timeout,
}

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
