//! Runs the matches of a boardgame.io game: each call gets a stored state, and no call depends on another.
//!
//! A state is stored as compressed JSON. The log has a line for each move with entries: the mover's seat, the entries as
//! the mover sees them, and as the others do if that differs. Tabs separate these.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_base::system::random::wall_ms;
use serverv2_machine::{Blob, MatchState};
use serverv2_raft::log_limited;
use serverv2_rules::rng::{BattleSeed, input_seed};
use serverv2_rules::{RulesContext, RulesError, result_codec};

use super::ScriptedEngine;
use crate::rules_log::{self, RulesLog};

/// CPU time of one call. These games were written for a server without a limit.
pub const MATCH_CALL_TIME_MAX: Duration = Duration::from_secs(5);

/// A seat, or `None` for a spectator.
pub type MatchViewer = Option<u8>;

/// A client's action.
#[derive(Clone, Debug, Serialize)]
pub struct MatchAction {
    /// Its `type`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the move, event or plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The arguments, as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub args: Option<String>,
    /// The number of the state that the client has acted on.
    #[serde(rename = "stateID")]
    pub state_id: i64,
}

/// The reason why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MatchFailure {
    /// The rules have refused it or have failed, with a text for the player.
    Refused(String),
    /// This node cannot run the rules now.
    Unavailable,
}

/// The views of a state.
#[derive(Default)]
pub struct MatchViews(Vec<MatchViewer>, Vec<Option<Box<RawValue>>>);

impl MatchViews {
    /// Returns the JSON for a viewer, unless that was not requested or is withheld.
    pub fn of(&self, viewer: MatchViewer) -> Option<&str> {
        let at = self.0.iter().position(|it| *it == viewer)?;
        // A single view is everybody's.
        self.1.get(if self.1.len() == 1 { 0 } else { at })?.as_deref().map(RawValue::get)
    }
}

/// The result of a move.
pub struct MatchStep {
    /// The state after it.
    pub state: MatchState,
    /// What it adds to the log.
    pub log: String,
    /// The requested views.
    pub views: MatchViews,
}

#[derive(Serialize)]
#[serde(tag = "op", rename_all = "lowercase", rename_all_fields = "camelCase")]
enum Call<'a> {
    Start {
        num_players: u8,
        #[serde(skip_serializing_if = "Option::is_none")]
        setup_data: Option<&'a RawValue>,
    },
    Move {
        state: &'a RawValue,
        seat: u8,
        action: &'a MatchAction,
        viewers: &'a [MatchViewer],
    },
    View {
        state: &'a RawValue,
        viewers: &'a [MatchViewer],
    },
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Answer {
    refused: Option<String>,
    state: Option<Box<RawValue>>,
    #[serde(deserialize_with = "even_if_null")]
    gameover: Option<Box<RawValue>>,
    log: Vec<Box<RawValue>>,
    redacted: Option<Vec<Box<RawValue>>>,
    views: Vec<Option<Box<RawValue>>>,
}

fn even_if_null<'de, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<Option<Box<RawValue>>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}

impl Answer {
    fn stored_state(&self) -> Result<MatchState, MatchFailure> {
        let bytes = result_codec::encode("", self.state.as_ref().ok_or_else(failed)?.get());
        let bytes = bytes.ok_or_else(|| MatchFailure::Refused(result_codec::too_large()))?;
        let gameover = self.gameover.as_ref().map(|it| Arc::from(it.get()));
        Ok(MatchState { bytes: Blob(bytes.into()), gameover })
    }

    fn log_line(&self, seat: u8) -> String {
        let joined =
            |all: &[Box<RawValue>]| all.iter().map(|it| it.get()).collect::<Vec<_>>().join(",");
        match &self.redacted {
            _ if self.log.is_empty() => String::new(),
            Some(redacted) => format!("{seat}\t{}\t{}\n", joined(&self.log), joined(redacted)),
            None => format!("{seat}\t{}\n", joined(&self.log)),
        }
    }
}

fn failed() -> MatchFailure {
    MatchFailure::Refused("The game has failed. The server's log says where.".into())
}

fn decode(state: &[u8]) -> Result<Box<RawValue>, MatchFailure> {
    result_codec::decode("", state).and_then(|it| RawValue::from_string(it).ok()).ok_or_else(failed)
}

/// Returns the entries in these lines of a log that a viewer gets, as a JSON array.
pub fn log_for(lines: &str, viewer: MatchViewer) -> String {
    let entries = lines.lines().filter_map(|line| {
        let (seat, entries) = line.split_once('\t')?;
        let (own, others) = entries.split_once('\t').unwrap_or((entries, entries));
        Some(if viewer.is_some() && seat.parse::<u8>().ok() == viewer { own } else { others })
    });
    format!("[{}]", entries.filter(|it| !it.is_empty()).collect::<Vec<_>>().join(","))
}

/// All of these block. `seed` must be random.
impl ScriptedEngine {
    /// Computes the first state of a match.
    pub fn start_match(
        &self,
        seats: u8,
        setup_data: Option<&str>,
        seed: [u8; 16],
    ) -> Result<MatchState, MatchFailure> {
        let setup_data = setup_data.map(serde_json::from_str).transpose();
        let setup_data = setup_data.map_err(|it| MatchFailure::Refused(it.to_string()))?;
        self.serve("setup", &Call::Start { num_players: seats, setup_data }, seed)?.stored_state()
    }

    /// Runs a seat's action on a state, and computes these views of the result.
    pub fn move_in_match(
        &self,
        state: &[u8],
        (seat, action): (u8, &MatchAction),
        viewers: Vec<MatchViewer>,
        seed: [u8; 16],
    ) -> Result<MatchStep, MatchFailure> {
        let call = Call::Move { state: &decode(state)?, seat, action, viewers: &viewers };
        let answer = self.serve("move", &call, seed)?;
        let (state, log) = (answer.stored_state()?, answer.log_line(seat));
        Ok(MatchStep { state, log, views: MatchViews(viewers, answer.views) })
    }

    /// Computes these views of a state.
    pub fn view_match(
        &self,
        state: &[u8],
        viewers: Vec<MatchViewer>,
        seed: [u8; 16],
    ) -> Result<MatchViews, MatchFailure> {
        let call = Call::View { state: &decode(state)?, viewers: &viewers };
        let views = self.serve("playerView", &call, seed)?.views;
        Ok(MatchViews(viewers, views))
    }

    fn serve(&self, name: &str, call: &Call<'_>, seed: [u8; 16]) -> Result<Answer, MatchFailure> {
        let (seed, now) = (input_seed(&BattleSeed::new(seed), 0), wall_ms());
        let context =
            RulesContext { seed: &seed, now, views: &[], state: false, check: false, lazy: true };
        let log = RulesLog::of(self.bundle());
        let mut handle = self.pool.battle_handle().muted(rules_log::is_muted());
        handle.set_time_limit(MATCH_CALL_TIME_MAX);
        match handle.serve::<Answer>(call, matches!(call, Call::Start { .. }), &context) {
            Ok((mut answer, output)) => {
                log.output(name, output);
                answer.refused.take().map_or(Ok(answer), |text| Err(MatchFailure::Refused(text)))
            }
            Err(error) => {
                if let RulesError::Thrown { log: lines, .. } = &error {
                    log.console(lines);
                }
                log.failure(name, &error);
                if matches!(error, RulesError::TimedOut(_)) && self.bundle().nodejs.is_none() {
                    log_limited!(warn, ""; game = log.game, "a game is too slow for the built-in interpreter; set NODEJS_PATHS on every node, and deploy it again");
                }
                let is_lost = matches!(error, RulesError::RunnerLost(_));
                Err(if is_lost { MatchFailure::Unavailable } else { failed() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mover_reads_a_redacted_entry() {
        let line = |seat, json| serde_json::from_str::<Answer>(json).unwrap().log_line(seat);
        let lines = [
            line(0, r#"{"log":[1,2]}"#),
            line(0, r#"{"log":[]}"#),
            line(11, r#"{"log":["a\tb"],"redacted":[null]}"#),
        ]
        .concat();
        assert_eq!(log_for(&lines, Some(11)), r#"[1,2,"a\tb"]"#);
        assert_eq!([Some(1), None].map(|it| log_for(&lines, it)), ["[1,2,null]"; 2]);
        assert_eq!(log_for("", None), "[]");
    }
}
