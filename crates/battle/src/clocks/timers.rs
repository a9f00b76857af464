//! The clocks of a battle, as clients receive them.

use serde::{Deserialize, Serialize};
use serverv2_machine::{Clocks, PlayerId};
use utoipa::ToSchema;

use crate::schema::NanoIdText;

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

impl From<Clocks> for TimerConfig {
    fn from(clocks: Clocks) -> Self {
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
