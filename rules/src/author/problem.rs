//! Problems that a battle can have, and the checks that detect them.

use serde_json::Value as Json;

use super::terminal::{abbreviate, abbreviate_value, count, member_path};
use super::{CHOICE_BYTES_MAX, STEPS_MAX};
use crate::ABSENT_STEPS_MAX;
use crate::bundle::Bundle;
use crate::call::{RulesError, RulesReply, StateChecks, TimedOutCall, Viewer};
use crate::form::{is_form, is_prompted};
use crate::lazy_json::LazyJson;
use crate::record::Player;
use crate::trace::{SourceMapper, SourcePosition};

/// The start of a line in a stack trace, with which the text of `invariant` may end.
const FRAME: &str = "\n    at ";

/// A problem found in a battle.
#[derive(Clone, Debug, PartialEq)]
pub enum BattleProblem {
    /// The rules threw an exception, exceeded their time limit, or crashed their interpreter.
    RulesFailed(RulesError),
    /// The author's `invariant` reported a violation.
    Invariant(String),
    /// A player can see a value that `hidden` lists for them.
    LeakToPlayer {
        /// The player's seat.
        seat: usize,
        /// The leaked value.
        leaked: Json,
        /// The location of the leak.
        location: String,
    },
    /// Spectators can see a value that `hidden` lists for a player.
    LeakToSpectators {
        /// The leaked value.
        leaked: Json,
        /// The location of the leak.
        location: String,
    },
    /// An export or a return value does not conform to `rules.d.ts`. Contains one line per mistake.
    ApiMisuse(String),
    /// A mistake that can change a result without anybody noticing. The text may end with a stack trace.
    Unsound(String),
    /// The battle has a different result when no views are computed, or after `save` and `load`.
    Diverged {
        /// The path of the first difference.
        location: String,
        /// The value in the normal run.
        usual: String,
        /// The value in the second run.
        twin: String,
        /// Whether the second run had been saved and loaded.
        is_restored: bool,
    },
    /// The battle has a different result in the other engine.
    EnginesDiffer {
        /// The path of the first difference.
        location: String,
        /// Each engine's name and value.
        values: [(String, String); 2],
    },
    /// No player has a choice, but the battle has not ended.
    Stuck,
    /// No battle of the test had a move, or none was played to its end.
    Untested {
        /// Whether a move was made.
        has_moved: bool,
    },
    /// A recorded battle no longer plays as it did, for this reason.
    Changed(String),
    /// The battle reached the step limit.
    Endless,
    /// Only the player in this seat, who has left, has had a choice for too many steps.
    EndlessAbsence(usize),
    /// A choice is larger than clients may send.
    LongChoice {
        /// The seat to which it is offered.
        seat: usize,
        /// Its size.
        bytes: usize,
        /// The start of the choice.
        choice: String,
    },
    /// The battle's result depends on other battles in the same interpreter.
    NotIsolated {
        /// The path of the first difference.
        location: String,
        /// The value in an interpreter with no other battles.
        alone: String,
        /// The value in a shared interpreter.
        shared: String,
    },
}

impl BattleProblem {
    /// Returns whether a new pack is refused for this problem, because it shows a leak or a silent wrong result.
    pub(super) fn is_refused(&self) -> bool {
        match self {
            Self::Invariant(_)
            | Self::LeakToPlayer { .. }
            | Self::LeakToSpectators { .. }
            | Self::Unsound(_)
            | Self::Diverged { .. }
            | Self::NotIsolated { .. }
            | Self::RulesFailed(RulesError::Diverged(_)) => true,
            Self::RulesFailed(_) => self.is_unrated(),
            Self::ApiMisuse(_)
            | Self::EnginesDiffer { .. }
            | Self::Stuck
            | Self::Untested { .. }
            | Self::Changed(_)
            | Self::Endless
            | Self::EndlessAbsence(_)
            | Self::LongChoice { .. } => false,
        }
    }

    /// Returns whether a cluster notices this mistake too, and leaves the battle unrated.
    pub(super) fn is_unrated(&self) -> bool {
        match self {
            Self::RulesFailed(error) => {
                error.is_validate_crash() || error.to_string().starts_with("validate() must return")
            }
            _ => matches!(self, Self::Unsound(_)),
        }
    }

    /// Returns a one-line summary for display.
    pub fn title(&self) -> String {
        match self {
            Self::RulesFailed(RulesError::Thrown { .. }) => "The rules throw an exception".into(),
            Self::RulesFailed(RulesError::TimedOut(_)) => "The rules run for too long".into(),
            Self::RulesFailed(RulesError::RunnerLost(_)) => "The rules' interpreter fails".into(),
            Self::RulesFailed(RulesError::Diverged(_)) => "The rules are not deterministic".into(),
            Self::Invariant(_) => "The state violates an invariant".into(),
            Self::LeakToPlayer { seat, .. } => {
                format!("Player {seat} sees what is hidden from them")
            }
            Self::LeakToSpectators { .. } => "Spectators see what is hidden from a player".into(),
            Self::ApiMisuse(_) => "The rules do not follow rules.d.ts".into(),
            Self::Unsound(_) => "The rules can give a wrong result".into(),
            Self::Diverged { is_restored: true, .. } => {
                "The battle's result changes after save() and load()".into()
            }
            Self::Diverged { .. } => {
                "The battle's result changes when no views are computed".into()
            }
            Self::Stuck => "Neither player has a choice, but the battle has not ended".into(),
            Self::Untested { has_moved: false } => {
                "No move was made, so the rules are untested".into()
            }
            Self::Untested { .. } => {
                "No battle was played to its end, so the rules are untested".into()
            }
            Self::Changed(_) => "A recorded battle no longer plays as it did".into(),
            Self::Endless => {
                format!("The battle has not ended after {} steps", count(STEPS_MAX as u64))
            }
            Self::EndlessAbsence(_) => "The battle does not go on after a player has left".into(),
            Self::LongChoice { .. } => {
                format!("A choice has more than {} bytes", count(CHOICE_BYTES_MAX as u64))
            }
            Self::NotIsolated { .. } => "The battle's result depends on other battles".into(),
            Self::EnginesDiffer { .. } => {
                "The battle has a different result in the other engine".into()
            }
        }
    }

    /// Returns the title that battle files store as the start of `fault`. Replays compare against it, so these strings,
    /// and the titles that are passed through, must not change.
    pub(super) fn stored_title(&self) -> String {
        match self {
            Self::RulesFailed(RulesError::TimedOut(_)) => "The rules compute for too long".into(),
            Self::RulesFailed(RulesError::RunnerLost(_)) => {
                "The rules' interpreter breaks down".into()
            }
            Self::Invariant(_) => "The state is wrong".into(),
            Self::LeakToPlayer { seat, .. } => {
                format!("Player {seat} sees what is hidden from him")
            }
            Self::Diverged { is_restored: true, .. } => {
                "The battle comes out differently after save() and load()".into()
            }
            Self::Diverged { .. } => {
                "The battle comes out differently when nobody looks at it".into()
            }
            Self::Stuck => "Nobody may choose, and the battle has not ended".into(),
            Self::NotIsolated { .. } => {
                "The battle comes out differently when others are played beside it".into()
            }
            _ => self.title(),
        }
    }

    /// Returns the details, one per line. Empty if the title is sufficient.
    pub fn details(&self) -> Vec<String> {
        match self {
            Self::RulesFailed(error @ RulesError::TimedOut(_)) => vec![
                error.to_string(),
                "Unless this is an endless loop, Node.js may be fast enough. See docs/engines.md.".into(),
            ],
            Self::RulesFailed(error) => vec![error.to_string()],
            Self::Invariant(violation) => {
                let text = violation.split(FRAME).next().unwrap_or_default();
                vec![format!("invariant() returned: {text}")]
            }
            Self::ApiMisuse(mistakes) => mistakes.lines().map(str::to_owned).collect(),
            Self::Unsound(text) => text.split(FRAME).take(1).map(str::to_owned).collect(),
            Self::Diverged { location, usual, twin, is_restored } => {
                let (label, advice) = match is_restored {
                    true => (
                        "restored",
                        "save() must include the whole state and, like view() and changes(), must not modify it.",
                    ),
                    false => (
                        "unwatched",
                        "view(), changes(), invariant() and hidden() must not modify the state.",
                    ),
                };
                vec![
                    format!("{location} differs:"),
                    format!("  as played  {usual}"),
                    format!("  {label:<9}  {twin}"),
                    advice.into(),
                ]
            }
            Self::LeakToPlayer { leaked, location, .. }
            | Self::LeakToSpectators { leaked, location } => {
                vec![format!("{} is in {location}", abbreviate_value(leaked, 60))]
            }
            Self::Stuck => {
                vec![
                    "choices() returns nothing for either player, and end() returns no result."
                        .into(),
                ]
            }
            Self::Untested { .. } => vec![
                "Random players need suggest() to find valid values for a form. A boardgame.io game needs ai.enumerate.".into(),
                "Or play a whole battle on /rules/ of `serverv2 dev`, and press Save as test.".into(),
            ],
            Self::Changed(reason) => vec![reason.clone(), "If that is intended, delete the file and record another battle.".into()],
            Self::Endless => {
                vec![
                    "end() returns no result. The server ends such a battle without a winner."
                        .into(),
                ]
            }
            Self::EndlessAbsence(seat) => vec![
                format!(
                    "Player {seat} has run out of time {ABSENT_STEPS_MAX} times in a row, and the server would end the battle."
                ),
                "Define timeout() to end the turn, or skip the player after leave().".into(),
            ],
            Self::LongChoice { seat, bytes, choice } => {
                vec![format!("player {seat} may choose {choice} ({bytes} bytes)")]
            }
            Self::EnginesDiffer { location, values } => {
                let values = values.iter().map(|(engine, value)| format!("  {engine:<24}{value}"));
                std::iter::once(format!("{location} differs:")).chain(values).collect()
            }
            Self::NotIsolated { location, alone, shared } => vec![
                format!("{location} differs:"),
                format!("  alone          {alone}"),
                format!("  with others    {shared}"),
            ],
        }
    }

    /// Returns the full description, as stored in a record.
    pub fn text(&self, bundle: &Bundle) -> String {
        let mut lines = vec![self.stored_title()];
        lines.extend(self.details());
        let frames = bundle.trace().frames(self.stack());
        lines.extend(frames.iter().map(|location| format!("    at {location}")));
        lines.join("\n")
    }

    /// Returns the interpreter's stack trace. Empty unless the rules threw, were interrupted, or returned one.
    pub(crate) fn stack(&self) -> &str {
        match self {
            Self::RulesFailed(
                RulesError::Thrown { stack, .. } | RulesError::TimedOut(TimedOutCall { stack, .. }),
            ) => stack,
            Self::Invariant(text) | Self::Unsound(text) => {
                text.find(FRAME).map_or("", |at| &text[at..])
            }
            _ => "",
        }
    }

    /// Returns the place in the author's source: where the rules failed, or else the function that the problem is about.
    pub(crate) fn position(&self, trace: &SourceMapper) -> Option<SourcePosition> {
        let named_in = |text: &str| {
            let called = text.split("()").filter_map(|it| it.rsplit([' ', '\n']).next());
            let called = called.take(text.matches("()").count());
            let mut names = called.chain(text.split('`').skip(1).step_by(2));
            names.find_map(|name| trace.definition(name).filter(|_| !name.is_empty()))
        };
        trace.own_frame(self.stack()).or_else(|| match self {
            Self::LeakToPlayer { location, .. } | Self::LeakToSpectators { location, .. } => {
                match location.strip_prefix("the message ") {
                    Some(rest) => trace.sender(rest.split(['\'', '"']).nth(1)?),
                    None if location.starts_with("their view") => trace.definition("view"),
                    None if location == "their form" => trace.definition("choices"),
                    None => named_in(location),
                }
            }
            Self::LongChoice { .. } => trace.definition("choices"),
            Self::Untested { .. } | Self::Changed(_) => None,
            _ => named_in(&self.details().join("\n")),
        })
    }

    /// Returns a key that is equal for problems of the same kind, regardless of the names and numbers in them.
    pub(crate) fn signature(&self) -> String {
        let without_digits = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
        match self {
            // Stack frames are more stable than the message, which may name a different value each time.
            Self::RulesFailed(RulesError::Thrown { message, stack, .. }) => {
                // The host's frames below the rules' differ between a choice and a timeout.
                let is_own = |(at, frame): &(usize, &str)| *at == 0 || !frame.contains("host.js:");
                let frames: Vec<&str> = stack
                    .lines()
                    .enumerate()
                    .take(3)
                    .filter(is_own)
                    .map(|(_, frame)| frame)
                    .collect();
                if frames.is_empty() { without_digits(message) } else { frames.join("\n") }
            }
            Self::Invariant(violation) => {
                without_digits(violation.split(':').next().unwrap_or_default())
            }
            Self::LeakToPlayer { location, .. } | Self::LeakToSpectators { location, .. } => {
                without_digits(location)
            }
            Self::ApiMisuse(mistakes) | Self::Unsound(mistakes) => {
                without_digits(mistakes.lines().next().unwrap_or_default())
            }
            _ => self.title(),
        }
    }
}

/// Checks a reply and returns the first problem. With `has_left`, too few players are left, so the battle is over regardless
/// of the rules.
pub(super) fn check_reply(
    reply: &RulesReply,
    players: &[Player],
    has_left: bool,
) -> Option<BattleProblem> {
    if let Some(violation) = reply.broken.as_ref().and_then(|broken| broken.violation.clone()) {
        return Some(BattleProblem::Invariant(violation));
    }
    if let Some(leak) =
        (0..).zip(players).find_map(|(seat, it)| check_player_leak(reply, seat, &it.team))
    {
        return Some(leak);
    }
    if reply.end.is_none() && !has_left && !reply.choices.iter().any(|it| is_prompted(it)) {
        return Some(BattleProblem::Stuck);
    }
    reply.choices.iter().enumerate().find_map(|(seat, choices)| {
        let mut listed = choices.iter().filter(|choice| !is_form(choice.get()));
        let choice = listed.find(|choice| choice.get().len() > CHOICE_BYTES_MAX)?;
        let choice = choice.get();
        Some(BattleProblem::LongChoice {
            seat,
            bytes: choice.len(),
            choice: abbreviate(choice, 60),
        })
    })
}

/// Checks whether a hidden value reaches the player in `seat`.
fn check_player_leak(reply: &RulesReply, seat: usize, team: &Json) -> Option<BattleProblem> {
    let hidden = secrets(reply, seat, team);
    let (leaked, location) = find_leak(reply, Viewer::Seat(seat), &hidden)
        .or_else(|| find_form_leak(reply.broken.as_ref()?, seat, &hidden))?;
    Some(BattleProblem::LeakToPlayer { seat, leaked, location })
}

/// Returns the first of the `hidden` values that is in a player's forms or refusals, and its location.
fn find_form_leak(checks: &StateChecks, seat: usize, hidden: &[&Json]) -> Option<(Json, String)> {
    if let Some((_, leaked)) = checks.forms[seat].iter().find_map(|part| find(part, hidden)) {
        return Some((leaked.clone(), "their form".to_owned()));
    }
    checks.refusals[seat].iter().find_map(|(value, refusal)| {
        // A refusal may quote what the player has entered.
        let unknown: Vec<&Json> =
            hidden.iter().copied().filter(|it| find(value, &[*it]).is_none()).collect();
        let (_, leaked) = find(&Json::from(refusal.as_deref()?), &unknown)?;
        Some((leaked.clone(), "a text that validate() returns".to_owned()))
    })
}

/// Returns the values that `hidden` lists for a seat, without those that cannot be searched for.
pub(super) fn secrets<'a>(reply: &'a RulesReply, seat: usize, team: &Json) -> Vec<&'a Json> {
    let hidden = reply.broken.iter().flat_map(|broken| &broken.hidden[seat]);
    // Null, booleans and empty values would match everywhere.
    let is_searchable = |it: &&Json| match it {
        Json::Null | Json::Bool(_) => false,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(members) => !members.is_empty(),
        Json::Number(_) => true,
    };
    let hidden = hidden.filter(is_searchable);
    // A player may see their own team, even if the opponent's has the same values.
    hidden.filter(|it| find(team, &[*it]).is_none()).collect()
}

/// Returns the first of the `hidden` values that reaches a viewer, and its location.
pub(super) fn find_leak(
    reply: &RulesReply,
    viewer: Viewer,
    hidden: &[&Json],
) -> Option<(Json, String)> {
    if hidden.is_empty() {
        return None;
    }
    let found = |value: &Json, container: &str| {
        let (path, leaked) = find(value, hidden)?;
        let location =
            if path.is_empty() { container.to_owned() } else { format!("{container} at {path}") };
        Some((leaked.clone(), location))
    };
    let name = viewer.name();
    let view_label = "their view";
    if let Some(leak) = reply.views.get(name).and_then(|view| found(&view.to_value(), view_label)) {
        return Some(leak);
    }
    let mut message = reply
        .messages
        .iter()
        .filter(|message| message.recipient().is_none_or(|only| Viewer::Seat(only) == viewer));
    message.find_map(|message| {
        let data: Json = serde_json::from_str(message.data.get()).ok()?;
        let kind = abbreviate(&Json::from(&*message.kind).to_string(), 40);
        let view = message.views.get(name);
        let changes = message.changes.get(name).into_iter().flatten();
        let mut changed = changes.flat_map(|change| {
            let keys = change.path.iter().filter(|part| part.is_string()).cloned();
            keys.chain(change.value.as_ref().map(LazyJson::to_value))
        });
        found(&data, &format!("the message {kind}"))
            .or_else(|| found(&view?.to_value(), &format!("{view_label} with the message {kind}")))
            .or_else(|| {
                changed.find_map(|value| found(&value, &format!("the changes() for {kind}")))
            })
    })
}

/// A segment of a JSON path.
enum PathSegment<'a> {
    Key(&'a str),
    Index(usize),
}

/// Returns the first occurrence of any of the values, with its path. Strings match as substrings, and other values by
/// equality.
fn find<'a>(value: &Json, needles: &[&'a Json]) -> Option<(String, &'a Json)> {
    let mut parts = Vec::new();
    let needle = walk(value, needles, &mut parts)?;
    let path = parts.iter().rev().fold(String::new(), |path, part| match part {
        PathSegment::Key(key) => member_path(&path, key),
        PathSegment::Index(at) => format!("{path}[{at}]"),
    });
    Some((path, needle))
}

/// Searches recursively. Builds the path while unwinding, innermost segment first, because most searches find nothing.
fn walk<'a, 'b>(
    value: &'b Json,
    needles: &[&'a Json],
    parts: &mut Vec<PathSegment<'b>>,
) -> Option<&'a Json> {
    let in_text = |text: &str| {
        let is_part = |needle: &&&Json| needle.as_str().is_some_and(|needle| text.contains(needle));
        needles.iter().find(is_part).copied()
    };
    let direct_match = match value {
        Json::String(text) => in_text(text),
        _ => needles.iter().find(|needle| **needle == value).copied(),
    };
    if direct_match.is_some() {
        return direct_match;
    }
    match value {
        Json::Array(items) => items.iter().enumerate().find_map(|(at, item)| {
            let needle = walk(item, needles, parts)?;
            parts.push(PathSegment::Index(at));
            Some(needle)
        }),
        Json::Object(members) => members.iter().find_map(|(key, value)| {
            let needle = in_text(key).or_else(|| walk(value, needles, parts))?;
            parts.push(PathSegment::Key(key));
            Some(needle)
        }),
        _ => None,
    }
}
