//! The data sent to the workbench page. Must match the types in `web/rules/types.js`.

use std::sync::Arc;

use serde::Serialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::error::SceneError;
use crate::bundle::SeatCounts;
use crate::call::{BattleResult, RulesError, RulesMessage, RulesReply, Viewer};
use crate::local_battle::LocalBattle;
use crate::record::Player;

/// The current state of the battle, with any error.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Scene {
    /// The revision number, which increases with every change.
    pub number: u64,
    /// The rules in use, or `None` if none have loaded yet.
    pub pack: Option<LoadedPack>,
    /// The players, by seat.
    pub players: Vec<Player>,
    /// The numbers of seats that a new battle can have.
    #[serde(rename = "seatCounts")]
    pub seat_counts: Option<SeatCounts>,
    /// The preset teams of the rules.
    pub teams: Vec<Json>,
    /// The battle's seed: 32 hexadecimal digits.
    pub seed: String,
    /// The steps so far, including the start. Empty if the battle failed to start.
    pub steps: Vec<Arc<SceneStep>>,
    /// The current views.
    #[serde(flatten)]
    pub views: Arc<StepViews>,
    /// The error that has stopped the rules from loading, or a step from being played.
    #[serde(rename = "fault")]
    pub error: Option<SceneError>,
    /// What else `rules test` would report. The battle can continue.
    pub problems: Vec<SceneError>,
    /// The step at which the replay stopped, because the new rules do not allow it.
    pub stopped: Option<StoppedStep>,
    /// Set if the last change was a reload of the rules.
    pub replayed: Option<ReplayStats>,
}

/// Rules that were loaded successfully.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LoadedPack {
    /// The pack's id.
    pub id: String,
    /// The pack's version.
    pub version: String,
    /// The bundle's digest: 64 hexadecimal digits.
    pub digest: String,
    /// Time taken to load the rules, in milliseconds.
    pub loaded: u64,
}

/// One step of the battle.
#[derive(Clone, Debug, Serialize)]
pub struct SceneStep {
    /// The kind of step.
    pub kind: StepKind,
    /// The player's seat. `None` for the start.
    pub seat: Option<usize>,
    /// The choice, exactly as it was offered.
    pub choice: Option<Box<RawValue>>,
    /// The messages sent to players.
    pub messages: Vec<SceneMessage>,
    /// The console output of the rules.
    pub log: Vec<String>,
}

/// Kinds of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum StepKind {
    /// The battle started.
    Start,
    /// A player made a choice.
    Choose,
    /// A player ran out of time.
    Timeout,
}

/// A message sent to players.
#[derive(Clone, Debug, Serialize)]
pub struct SceneMessage {
    /// The recipient: `all`, or a seat.
    pub to: Json,
    /// The message type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The payload.
    pub data: Box<RawValue>,
}

/// All views at one step of the battle.
#[derive(Clone, Debug, Default, Serialize)]
pub struct StepViews {
    /// The players' views. Empty if the rules failed to compute them.
    pub seats: Vec<SeatView>,
    /// The view that spectators get.
    pub spectator: Option<Box<RawValue>>,
    /// The path of something that not every player sees, if spectators get no view because of it.
    pub withheld: Option<String>,
    /// The report's view, in which nothing is hidden.
    pub report: Option<Box<RawValue>>,
    /// The result, if the battle has ended.
    pub end: Option<BattleResult>,
}

/// One player's view and choices.
#[derive(Clone, Debug, Serialize)]
pub struct SeatView {
    /// The player's view.
    pub view: Box<RawValue>,
    /// The choices offered to the player.
    pub choices: Vec<Box<RawValue>>,
}

/// A step that could not be replayed with the new rules.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StoppedStep {
    /// The step number.
    pub step: usize,
    /// The player's seat.
    pub seat: usize,
    /// The choice, or `null` for a timeout.
    pub choice: Json,
    /// The reason, as a sentence.
    pub why: String,
}

/// Statistics of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ReplayStats {
    /// Number of steps that the battle has now.
    pub steps: usize,
    /// Duration of the replay, in milliseconds.
    pub ms: u64,
}

impl SceneStep {
    /// Describes the start, or a step of this seat, with the rules' reply to it.
    pub(super) fn new(
        seat: Option<usize>,
        choice: Option<Box<RawValue>>,
        reply: &RulesReply,
    ) -> Self {
        let kind = match (seat, &choice) {
            (None, _) => StepKind::Start,
            (_, Some(_)) => StepKind::Choose,
            (_, None) => StepKind::Timeout,
        };
        let message = |it: &RulesMessage| SceneMessage {
            to: it.recipient().map_or_else(|| "all".into(), Json::from),
            kind: it.kind.clone(),
            data: it.data.clone(),
        };
        let (messages, log) = (reply.messages.iter().map(message).collect(), reply.log.clone());
        Self { kind, seat, choice, messages, log }
    }

    /// Returns the size of the messages and the console output.
    pub(super) fn output_bytes(&self) -> usize {
        let messages = self.messages.iter().map(|it| it.kind.len() + it.data.get().len());
        messages.chain(self.log.iter().map(String::len)).sum()
    }
}

impl StepViews {
    /// Computes a battle's current views. They are kept as text, to preserve the author's key order.
    pub(super) fn of(battle: &mut LocalBattle) -> Result<Self, RulesError> {
        let RulesReply { choices, end, views, broken, .. } = battle.views()?;
        let view = |of: Viewer| RawValue::from_string(views.get(of.name())?.text()?.into()).ok();
        let seat = |(viewer, choices)| Some(SeatView { view: view(viewer)?, choices });
        let seats = (0..).map(Viewer::Seat).zip(choices).filter_map(seat).collect();
        let (spectator, report) = (view(Viewer::Spectator), view(Viewer::Report));
        Ok(Self {
            seats,
            spectator,
            withheld: broken.and_then(|it| it.spectator_secret),
            report,
            end,
        })
    }
}
