//! What can be wrong with a battle, and how it is noticed.

use serde_json::Value as Json;

use super::screen::{count, member, short, short_value};
use super::{CHOICE_BYTES_MAX, STEPS_MAX};
use crate::bundle::Bundle;
use crate::call::{Answer, Fault, Hang, Viewer};
use crate::record::Player;

/// Something that must not be in a battle.
#[derive(Clone, Debug, PartialEq)]
pub enum Wrong {
    /// The rules threw an exception, computed for too long, or took their interpreter with them.
    Fault(Fault),
    /// The author's own `invariant` says so.
    Invariant(String),
    /// A player sees what `hidden` names.
    Shown {
        /// Who sees it.
        seat: usize,
        /// What he should not see.
        what: Json,
        /// Where he sees it.
        place: String,
    },
    /// Spectators see what `hidden` names for a player.
    ShownToSpectators {
        /// What they should not see.
        what: Json,
        /// Where they see it.
        place: String,
    },
    /// An export or a return value is not what `rules.d.ts` asks for. One line for each mistake.
    Misuse(String),
    /// The battle comes out differently where no views are taken, or after `save` and `load`.
    Diverged {
        /// What differs first.
        place: String,
        /// What it is in the battle as it is usually played.
        usual: String,
        /// What it is in the other one.
        twin: String,
        /// Whether the other one had been saved and loaded.
        is_restored: bool,
    },
    /// Nobody may choose, and the battle has not ended.
    Stuck,
    /// It does not end.
    Endless,
    /// A choice is longer than clients may send.
    LongChoice {
        /// Who may choose it.
        seat: usize,
        /// Its length.
        bytes: usize,
        /// How it begins.
        choice: String,
    },
    /// Beside other battles it comes out differently.
    Unsteady {
        /// What differs first.
        place: String,
        /// What it is in an interpreter that plays nothing else.
        alone: String,
        /// What it is in one that plays others, too.
        beside: String,
    },
}

impl Wrong {
    /// What it is, in one line.
    pub fn title(&self) -> String {
        match self {
            Self::Fault(Fault::Thrown { .. }) => "The rules throw an exception".into(),
            Self::Fault(Fault::TooLong(_)) => "The rules compute for too long".into(),
            Self::Fault(Fault::Gone(_)) => "The rules' interpreter breaks down".into(),
            Self::Invariant(_) => "The state is wrong".into(),
            Self::Shown { seat, .. } => format!("Player {seat} sees what is hidden from him"),
            Self::ShownToSpectators { .. } => "Spectators see what is hidden from a player".into(),
            Self::Misuse(_) => "The rules do not follow rules.d.ts".into(),
            Self::Diverged { is_restored: true, .. } => {
                "The battle comes out differently after save() and load()".into()
            }
            Self::Diverged { .. } => {
                "The battle comes out differently when nobody looks at it".into()
            }
            Self::Stuck => "Nobody may choose, and the battle has not ended".into(),
            Self::Endless => {
                format!("The battle has not ended after {} steps", count(STEPS_MAX as u64))
            }
            Self::LongChoice { .. } => {
                format!("A choice has more than {} bytes", count(CHOICE_BYTES_MAX as u64))
            }
            Self::Unsteady { .. } => {
                "The battle comes out differently when others are played beside it".into()
            }
        }
    }

    /// More of it, a line for each thing; nothing if the title says it all.
    pub fn details(&self) -> Vec<String> {
        match self {
            Self::Fault(fault) => vec![fault.to_string()],
            Self::Invariant(said) => vec![format!("invariant() says: {said}")],
            Self::Misuse(mistakes) => mistakes.lines().map(str::to_owned).collect(),
            Self::Diverged { place, usual, twin, is_restored } => {
                let (label, advice) = match is_restored {
                    true => (
                        "restored",
                        "save() must keep all of the state, and like view() and changes() must not change it.",
                    ),
                    false => (
                        "unwatched",
                        "view(), changes(), invariant() and hidden() must not change the state.",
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
                vec!["choices() gives nothing for either player, and end() neither.".into()]
            }
            Self::Endless => {
                vec!["end() gives nothing. The server ends such a battle without a winner.".into()]
            }
            Self::LongChoice { seat, bytes, choice } => {
                vec![format!("player {seat} may choose {choice} ({bytes} bytes)")]
            }
            Self::Unsteady { place, alone, beside } => vec![
                format!("{place} differs:"),
                format!("  alone          {alone}"),
                format!("  beside others  {beside}"),
            ],
        }
    }

    /// The whole of it as a record keeps it.
    pub fn text(&self, bundle: &Bundle) -> String {
        let mut lines = vec![self.title()];
        lines.extend(self.details());
        let places = bundle.trace().places(self.stack());
        lines.extend(places.iter().map(|place| format!("    at {place}")));
        lines.join("\n")
    }

    /// Where the rules were, as the interpreter says it; empty if nothing stopped them there.
    pub(super) fn stack(&self) -> &str {
        match self {
            Self::Fault(Fault::Thrown { stack, .. } | Fault::TooLong(Hang { stack, .. })) => stack,
            _ => "",
        }
    }

    /// Equal for things that are wrong in the same way, whatever the names and numbers are.
    pub(super) fn way(&self) -> String {
        let unnumbered = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
        match self {
            // The places say more than the message, which may name something else each time.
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

/// What is wrong with a state of a battle of these two. `has_left`: a player is gone, so the battle is over whatever the rules say.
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

/// Whether this player finds anything that he must not.
fn shown(answer: &Answer, seat: usize, team: &Json) -> Option<Wrong> {
    let (what, place) = secret_shown(answer, Viewer::Seat(seat), &secrets(answer, seat, team))?;
    Some(Wrong::Shown { seat, what, place })
}

/// What `hidden` names for a seat, as far as it can be searched for.
pub(super) fn secrets<'a>(answer: &'a Answer, seat: usize, team: &Json) -> Vec<&'a Json> {
    let hidden = answer.broken.iter().flat_map(|broken| &broken.hidden[seat]);
    // What is everywhere names nothing.
    let names_something = |it: &&Json| match it {
        Json::Null | Json::Bool(_) => false,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(members) => !members.is_empty(),
        Json::Number(_) => true,
    };
    let hidden = hidden.filter(names_something);
    // What he brought himself he may see, even if the other one has the same.
    hidden.filter(|it| find(team, &[*it]).is_none()).collect()
}

/// The first of the `hidden` things that reaches a viewer, and where it is.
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
    let whose = if viewer == Viewer::Spectator { "their view" } else { "his view" };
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

/// A part of a path.
enum Part<'a> {
    Key(&'a str),
    Place(usize),
}

/// The first place with any of these things: a text as a part of any text, everything else as it is.
fn find<'a>(value: &Json, things: &[&'a Json]) -> Option<(String, &'a Json)> {
    let mut parts = Vec::new();
    let thing = walk(value, things, &mut parts)?;
    let path = parts.iter().rev().fold(String::new(), |path, part| match part {
        Part::Key(key) => member(&path, key),
        Part::Place(at) => format!("{path}[{at}]"),
    });
    Some((path, thing))
}

/// The path comes together on the way back, the innermost part first: most places have nothing.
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
