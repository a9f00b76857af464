//! Problems that a battle can have, and the checks that detect them.

use serde_json::Value as Json;

use super::screen::{count, member, short, short_value};
use super::{CHOICE_BYTES_MAX, STEPS_MAX};
use crate::bundle::Bundle;
use crate::call::{Answer, Fault, Hang, Viewer};
use crate::record::Player;

/// A problem found in a battle.
#[derive(Clone, Debug, PartialEq)]
pub enum Wrong {
    /// The rules threw an exception, exceeded their time limit, or crashed their interpreter.
    Fault(Fault),
    /// The author's `invariant` reported a violation.
    Invariant(String),
    /// A player can see a value that `hidden` lists for them.
    Shown {
        /// The player's seat.
        seat: usize,
        /// The leaked value.
        what: Json,
        /// The location of the leak.
        place: String,
    },
    /// Spectators can see a value that `hidden` lists for a player.
    ShownToSpectators {
        /// The leaked value.
        what: Json,
        /// The location of the leak.
        place: String,
    },
    /// An export or a return value does not conform to `rules.d.ts`. Contains one line per mistake.
    Misuse(String),
    /// The battle has a different result when no views are computed, or after `save` and `load`.
    Diverged {
        /// The path of the first difference.
        place: String,
        /// The value in the normal run.
        usual: String,
        /// The value in the second run.
        twin: String,
        /// Whether the second run had been saved and loaded.
        is_restored: bool,
    },
    /// Neither player has a choice, but the battle has not ended.
    Stuck,
    /// The battle reached the step limit.
    Endless,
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
    Unsteady {
        /// The path of the first difference.
        place: String,
        /// The value in an interpreter with no other battles.
        alone: String,
        /// The value in a shared interpreter.
        beside: String,
    },
}

impl Wrong {
    /// Returns a one-line summary for display.
    pub fn title(&self) -> String {
        match self {
            Self::Fault(Fault::Thrown { .. }) => "The rules throw an exception".into(),
            Self::Fault(Fault::TooLong(_)) => "The rules run for too long".into(),
            Self::Fault(Fault::Gone(_)) => "The rules' interpreter fails".into(),
            Self::Invariant(_) => "The state violates an invariant".into(),
            Self::Shown { seat, .. } => format!("Player {seat} sees what is hidden from them"),
            Self::ShownToSpectators { .. } => "Spectators see what is hidden from a player".into(),
            Self::Misuse(_) => "The rules do not follow rules.d.ts".into(),
            Self::Diverged { is_restored: true, .. } => {
                "The battle's result changes after save() and load()".into()
            }
            Self::Diverged { .. } => {
                "The battle's result changes when no views are computed".into()
            }
            Self::Stuck => "Neither player has a choice, but the battle has not ended".into(),
            Self::Endless => {
                format!("The battle has not ended after {} steps", count(STEPS_MAX as u64))
            }
            Self::LongChoice { .. } => {
                format!("A choice has more than {} bytes", count(CHOICE_BYTES_MAX as u64))
            }
            Self::Unsteady { .. } => {
                "The battle's result depends on other battles".into()
            }
        }
    }

    /// Returns the title that battle files store as the start of `fault`. Replays compare against it, so these strings,
    /// and the titles that are passed through, must not change.
    pub(super) fn stored_title(&self) -> String {
        match self {
            Self::Fault(Fault::TooLong(_)) => "The rules compute for too long".into(),
            Self::Fault(Fault::Gone(_)) => "The rules' interpreter breaks down".into(),
            Self::Invariant(_) => "The state is wrong".into(),
            Self::Shown { seat, .. } => format!("Player {seat} sees what is hidden from him"),
            Self::Diverged { is_restored: true, .. } => {
                "The battle comes out differently after save() and load()".into()
            }
            Self::Diverged { .. } => {
                "The battle comes out differently when nobody looks at it".into()
            }
            Self::Stuck => "Nobody may choose, and the battle has not ended".into(),
            Self::Unsteady { .. } => {
                "The battle comes out differently when others are played beside it".into()
            }
            _ => self.title(),
        }
    }

    /// Returns the details, one per line. Empty if the title is sufficient.
    pub fn details(&self) -> Vec<String> {
        match self {
            Self::Fault(fault) => vec![fault.to_string()],
            Self::Invariant(said) => vec![format!("invariant() returned: {said}")],
            Self::Misuse(mistakes) => mistakes.lines().map(str::to_owned).collect(),
            Self::Diverged { place, usual, twin, is_restored } => {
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
                    format!("{place} differs:"),
                    format!("  as played  {usual}"),
                    format!("  {label:<9}  {twin}"),
                    advice.into(),
                ]
            }
            Self::Shown { what, place, .. } | Self::ShownToSpectators { what, place } => {
                vec![format!("{} is in {place}", short_value(what, 60))]
            }
            Self::Stuck => {
                vec!["choices() returns nothing for either player, and end() returns no result.".into()]
            }
            Self::Endless => {
                vec!["end() returns no result. The server ends such a battle without a winner.".into()]
            }
            Self::LongChoice { seat, bytes, choice } => {
                vec![format!("player {seat} may choose {choice} ({bytes} bytes)")]
            }
            Self::Unsteady { place, alone, beside } => vec![
                format!("{place} differs:"),
                format!("  alone          {alone}"),
                format!("  with others    {beside}"),
            ],
        }
    }

    /// Returns the full description, as stored in a record.
    pub fn text(&self, bundle: &Bundle) -> String {
        let mut lines = vec![self.stored_title()];
        lines.extend(self.details());
        let places = bundle.trace().places(self.stack());
        lines.extend(places.iter().map(|place| format!("    at {place}")));
        lines.join("\n")
    }

    /// Returns the interpreter's stack trace. Empty unless the rules threw or were interrupted.
    pub(super) fn stack(&self) -> &str {
        match self {
            Self::Fault(Fault::Thrown { stack, .. } | Fault::TooLong(Hang { stack, .. })) => stack,
            _ => "",
        }
    }

    /// Returns a key that is equal for problems of the same kind, regardless of the names and numbers in them.
    pub(super) fn way(&self) -> String {
        let unnumbered = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
        match self {
            // Stack frames are more stable than the message, which may name a different value each time.
            Self::Fault(Fault::Thrown { message, stack, .. }) => {
                let places: Vec<&str> = stack.lines().take(3).collect();
                if places.is_empty() { unnumbered(message) } else { places.join("\n") }
            }
            Self::Invariant(said) => unnumbered(said.split(':').next().unwrap_or_default()),
            Self::Shown { place, .. } | Self::ShownToSpectators { place, .. } => unnumbered(place),
            Self::Misuse(mistakes) => unnumbered(mistakes.lines().next().unwrap_or_default()),
            _ => self.title(),
        }
    }
}

/// Checks a reply and returns the first problem. With `has_left`, a player has left, so the battle is over regardless
/// of the rules.
pub(super) fn judged(answer: &Answer, players: &[Player; 2], has_left: bool) -> Option<Wrong> {
    if let Some(said) = answer.broken.as_ref().and_then(|broken| broken.wrong.clone()) {
        return Some(Wrong::Invariant(said));
    }
    if let Some(shown) =
        [0, 1].into_iter().find_map(|seat| shown(answer, seat, &players[seat].team))
    {
        return Some(shown);
    }
    if answer.end.is_none() && !has_left && answer.choices.iter().all(Vec::is_empty) {
        return Some(Wrong::Stuck);
    }
    answer.choices.iter().enumerate().find_map(|(seat, choices)| {
        let choice = choices.iter().find(|choice| choice.get().len() > CHOICE_BYTES_MAX)?;
        let choice = choice.get();
        Some(Wrong::LongChoice { seat, bytes: choice.len(), choice: short(choice, 60) })
    })
}

/// Checks whether a hidden value reaches the player in `seat`.
fn shown(answer: &Answer, seat: usize, team: &Json) -> Option<Wrong> {
    let (what, place) = secret_shown(answer, Viewer::Seat(seat), &secrets(answer, seat, team))?;
    Some(Wrong::Shown { seat, what, place })
}

/// Returns the values that `hidden` lists for a seat, without those that cannot be searched for.
pub(super) fn secrets<'a>(answer: &'a Answer, seat: usize, team: &Json) -> Vec<&'a Json> {
    let hidden = answer.broken.iter().flat_map(|broken| &broken.hidden[seat]);
    // Null, booleans and empty values would match everywhere.
    let names_something = |it: &&Json| match it {
        Json::Null | Json::Bool(_) => false,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(members) => !members.is_empty(),
        Json::Number(_) => true,
    };
    let hidden = hidden.filter(names_something);
    // A player may see their own team, even if the opponent's has the same values.
    hidden.filter(|it| find(team, &[*it]).is_none()).collect()
}

/// Returns the first of the `hidden` values that reaches a viewer, and its location.
pub(super) fn secret_shown(
    answer: &Answer,
    viewer: Viewer,
    hidden: &[&Json],
) -> Option<(Json, String)> {
    if hidden.is_empty() {
        return None;
    }
    let found = |value: &Json, in_what: &str| {
        let (path, what) = find(value, hidden)?;
        let place =
            if path.is_empty() { in_what.to_owned() } else { format!("{in_what} at {path}") };
        Some((what.clone(), place))
    };
    let name = viewer.name();
    let whose = "their view";
    if let Some(shown) = answer.views.get(name).and_then(|view| found(view, whose)) {
        return Some(shown);
    }
    let mut told = answer
        .messages
        .iter()
        .filter(|told| told.only_for().is_none_or(|only| Viewer::Seat(only) == viewer));
    told.find_map(|told| {
        let data: Json = serde_json::from_str(told.data.get()).ok()?;
        let kind = short(&Json::from(&*told.kind).to_string(), 40);
        let view = told.views.as_ref().and_then(|views| views.get(name));
        let changes = told.changes.get(name).into_iter().flatten();
        let mut changed = changes.flat_map(|change| {
            change.path.iter().filter(|part| part.is_string()).chain(&change.value)
        });
        found(&data, &format!("the message {kind}"))
            .or_else(|| found(view?, &format!("{whose} with the message {kind}")))
            .or_else(|| {
                changed.find_map(|value| found(value, &format!("the changes() for {kind}")))
            })
    })
}

/// A segment of a JSON path.
enum Part<'a> {
    Key(&'a str),
    Place(usize),
}

/// Returns the first occurrence of any of the values, with its path. Strings match as substrings, and other values by
/// equality.
fn find<'a>(value: &Json, things: &[&'a Json]) -> Option<(String, &'a Json)> {
    let mut parts = Vec::new();
    let thing = walk(value, things, &mut parts)?;
    let path = parts.iter().rev().fold(String::new(), |path, part| match part {
        Part::Key(key) => member(&path, key),
        Part::Place(at) => format!("{path}[{at}]"),
    });
    Some((path, thing))
}

/// Searches recursively. Builds the path while unwinding, innermost segment first, because most searches find nothing.
fn walk<'a, 'b>(
    value: &'b Json,
    things: &[&'a Json],
    parts: &mut Vec<Part<'b>>,
) -> Option<&'a Json> {
    let in_text = |text: &str| {
        let is_part = |thing: &&&Json| thing.as_str().is_some_and(|thing| text.contains(thing));
        things.iter().find(is_part).copied()
    };
    let itself = match value {
        Json::String(text) => in_text(text),
        _ => things.iter().find(|thing| **thing == value).copied(),
    };
    if itself.is_some() {
        return itself;
    }
    match value {
        Json::Array(items) => items.iter().enumerate().find_map(|(at, item)| {
            let thing = walk(item, things, parts)?;
            parts.push(Part::Place(at));
            Some(thing)
        }),
        Json::Object(members) => members.iter().find_map(|(key, value)| {
            let thing = in_text(key).or_else(|| walk(value, things, parts))?;
            parts.push(Part::Key(key));
            Some(thing)
        }),
        _ => None,
    }
}
