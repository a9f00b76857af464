//! The wire format of `battleStep` (docs/protocol §3.17), the one event for a step of a scripted battle.

use serde::Serialize;
use serde_json::Value;
use serverv2_battle::engine::{ClockSnapshot, PauseReason, TimerConfig, TimerPhase};
use serverv2_battle::replica::{SeatMessage, Step};
use serverv2_battle::schema::NanoIdText;
use serverv2_battle::selection::WireSelection;
use serverv2_machine::PlayerId;
use utoipa::ToSchema;

/// The player and the limits of each seat's clocks, as a socket's steps have last had them.
pub(super) type KnownClocks = Vec<(PlayerId, TimerConfig)>;

/// What one step of a scripted battle changes for a player.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BattleStep<'a> {
    /// In order, each as the argument of a `battleEvent`.
    #[schema(value_type = Vec<Object>)]
    messages: &'a [SeatMessage],
    /// The player's choices after a step that has a prompt. If they are absent after one, ask for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>, nullable = false)]
    choices: Option<Vec<WireSelection<'a>>>,
    /// With `choices`: the number of the prompt, if the player has to choose.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    prompt: Option<u32>,
    /// With `choices`: the optional ones, unless the rules never offer any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>, nullable = false)]
    optional: Option<&'a [Value]>,
    /// All players' clocks, in the order of their seats. Absent if counting down gives the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    clocks: Option<Vec<StepClock>>,
    /// With `clocks`: the wall-clock time of their reading, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    timestamp: Option<u64>,
}

/// A `ClockSnapshot` without what the client already has.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct StepClock {
    /// Absent, like `config`, if both are as in this connection's last step with clocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    player_id: Option<PlayerId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    config: Option<TimerConfig>,
    state: TimerPhase,
    remaining_turn_time: f64,
    remaining_total_time: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pause_reason: Option<PauseReason>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    has_active_animations: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    has_left: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    is_out: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    is_hidden: bool,
}

impl<'a> BattleStep<'a> {
    /// Words a step for this player's socket, and notes the clocks that it then knows.
    pub(super) fn new(step: Step<'a>, player: PlayerId, known: &mut KnownClocks) -> Self {
        let Step { messages, choices, clocks } = step;
        Self {
            messages,
            choices: choices.map(|it| it.listed.iter().map(|it| it.on_wire(player)).collect()),
            prompt: choices.and_then(|it| it.prompt),
            optional: choices.and_then(|it| it.optional.as_deref()),
            clocks: clocks.map(|clocks| shorten(clocks, known)),
            timestamp: clocks.and_then(<[_]>::first).map(|it| it.timestamp),
        }
    }
}

fn shorten(clocks: &[ClockSnapshot], known: &mut KnownClocks) -> Vec<StepClock> {
    let short = clocks.iter().enumerate().map(|(seat, clock)| {
        // Every field is named, so that a new one cannot be forgotten here.
        let ClockSnapshot {
            timestamp: _,
            last_update_time: _,
            player_id,
            config,
            state,
            remaining_turn_time,
            remaining_total_time,
            pause_reason,
            has_active_animations,
            has_left,
            is_out,
            is_hidden,
        } = *clock;
        let (player_id, config) =
            Some((player_id, config)).filter(|it| known.get(seat) != Some(it)).unzip();
        StepClock {
            player_id,
            config,
            state,
            remaining_turn_time,
            remaining_total_time,
            pause_reason,
            has_active_animations,
            has_left,
            is_out,
            is_hidden,
        }
    });
    let short = short.collect();
    known.clear();
    known.extend(clocks.iter().map(|it| (it.player_id, it.config)));
    short
}
