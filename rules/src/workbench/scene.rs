//! The data sent to the workbench page. Must match the types in `web/rules/types.js`.

use std::sync::Arc;

use serde::Serialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::bundle::{Bundle, SeatCounts};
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
    /// The error, if any.
    #[serde(rename = "fault")]
    pub error: Option<SceneError>,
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

/// An error in the rules, with the details that the author needs to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SceneError {
    /// The exception's name and message, or a description of the error.
    pub message: String,
    /// File, line and column.
    #[serde(rename = "where")]
    pub location: Option<String>,
    /// The stack trace, innermost frame first.
    pub stack: Vec<String>,
    /// The source lines around the error.
    pub excerpt: Option<Vec<SourceLine>>,
    /// The step that failed, or `None` if the rules failed to load.
    pub step: Option<usize>,
    /// The console output of that step before the error.
    pub log: Vec<String>,
}

/// A line of source code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SourceLine {
    /// The line number, starting at 1.
    pub line: u32,
    /// The text of the line.
    pub text: String,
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
        let seats = (0..battle.offers().len()).map(Viewer::Seat);
        let viewers: Vec<Viewer> = seats.chain([Viewer::Report]).collect();
        let RulesReply { choices, end, views, .. } = battle.views(&viewers)?;
        let view = |of: Viewer| RawValue::from_string(views.get(of.name())?.text()?.into()).ok();
        let seat = |(viewer, choices)| Some(SeatView { view: view(viewer)?, choices });
        let seats = viewers.into_iter().zip(choices).filter_map(seat).collect();
        Ok(Self { seats, report: view(Viewer::Report), end })
    }
}

impl SceneError {
    /// Creates an error without a source position.
    pub(super) fn from_message(message: String, step: Option<usize>) -> Self {
        Self { message, location: None, stack: Vec::new(), excerpt: None, step, log: Vec::new() }
    }

    /// Converts an error of the rules, resolving its stack trace to the author's sources.
    pub(super) fn from_rules_error(
        error: RulesError,
        bundle: &Bundle,
        step: Option<usize>,
    ) -> Self {
        let mut sentence = error.to_string();
        if let Some(first) = sentence.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let (message, stack, log) = match error {
            RulesError::Thrown { message, stack, log } => (message, stack, log),
            RulesError::TimedOut(hang) => (sentence, hang.stack, Vec::new()),
            RulesError::RunnerLost(_) | RulesError::Diverged(_) => {
                return Self::from_message(sentence, step);
            }
        };
        let trace = bundle.trace();
        let frames = trace.frames(&stack);
        let excerpt =
            frames.first().map(|frame| trace.excerpt(frame)).filter(|lines| !lines.is_empty());
        Self {
            message,
            location: frames
                .first()
                .map(|frame| format!("{}:{}:{}", frame.file, frame.line, frame.column)),
            stack: frames.iter().map(ToString::to_string).collect(),
            excerpt: excerpt.map(|lines| {
                lines.into_iter().map(|(line, text)| SourceLine { line, text }).collect()
            }),
            step,
            log,
        }
    }
}
