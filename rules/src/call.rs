//! What rules are asked, and what they answer.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::change::Change;

/// Who looks at a battle, as rules know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Viewer {
    /// A player's place, 0 or 1.
    Seat(usize),
    /// Somebody who only watches.
    Spectator,
    /// The battle's report: nothing is hidden.
    Report,
}

impl Viewer {
    /// By this name its view stands in an answer.
    pub fn name(self) -> &'static str {
        match self {
            Self::Seat(0) => "0",
            Self::Seat(_) => "1",
            Self::Spectator => "spectator",
            Self::Report => "report",
        }
    }
}

impl Serialize for Viewer {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Seat(seat) => serializer.serialize_u64(*seat as u64),
            other => serializer.serialize_str(other.name()),
        }
    }
}

/// What is to happen in a battle.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub enum Order<'a> {
    /// It begins. Two players, each with `id`, `name` and `team`.
    Start {
        /// As the rules get them.
        players: &'a RawValue,
        /// `{"id": …, "settings": {…}}`.
        rule_set: &'a RawValue,
    },
    /// A player has chosen; what he chose must be among what he was offered.
    Choose {
        /// Whose choice.
        seat: usize,
        /// As it was offered.
        choice: &'a RawValue,
    },
    /// A player's time is up.
    Timeout {
        /// Whose.
        seat: usize,
    },
    /// A player is gone for good.
    Leave {
        /// Who.
        seat: usize,
        /// `surrender`, `total_time_timeout` or `disconnect`.
        reason: &'a str,
    },
    /// Nothing happens: only an answer is wanted.
    Look,
    /// Somebody wants to queue with this. It has nothing to do with any battle.
    Team {
        /// Any JSON.
        team: &'a RawValue,
        /// The rule set that the team is to play in.
        rule_set: &'a RawValue,
    },
}

/// What rules answer to anything that happens in a battle.
#[derive(Debug, Deserialize)]
pub struct Answer {
    /// What happened, in order.
    #[serde(default)]
    pub messages: Vec<Told>,
    /// What each player may choose now.
    #[serde(default)]
    pub choices: Offers,
    /// Set once it is over.
    #[serde(default)]
    pub end: Option<End>,
    /// The views that were asked for, by [`Viewer::name`].
    #[serde(default, deserialize_with = "by_viewer")]
    pub views: BTreeMap<String, Json>,
    /// What is wrong with the team that was asked about.
    #[serde(default)]
    pub refused: Option<String>,
    /// What the rules wrote to the console.
    pub log: Vec<String>,
    /// Probable mistakes in what the rules returned, each naming the function. The battle can go on.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The whole state, if it was asked for.
    #[serde(default)]
    pub state: Option<Box<RawValue>>,
    /// What is wrong with the state, if that was asked for.
    #[serde(default)]
    pub broken: Option<Broken>,
}

/// What each player may choose.
pub type Offers = [Vec<Box<RawValue>>; 2];

/// Something that happened.
#[derive(Debug, Deserialize)]
pub struct Told {
    /// `all`, 0 or 1.
    to: Json,
    /// What kind.
    #[serde(rename = "type")]
    pub kind: String,
    /// More of it.
    pub data: Box<RawValue>,
    /// The views at that moment, of the viewers for whom the rules wanted a whole one.
    #[serde(default, deserialize_with = "some_by_viewer")]
    pub views: Option<BTreeMap<String, Json>>,
    /// How the views of other viewers changed, according to the rules.
    #[serde(default, deserialize_with = "by_viewer")]
    pub changes: BTreeMap<String, Vec<Change>>,
}

/// Leaves out a viewer whose value is nested too deeply to parse, so that it does not fail the whole answer.
fn by_viewer<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    let texts = BTreeMap::<String, &RawValue>::deserialize(from)?.into_iter();
    Ok(texts
        .filter_map(|(name, text)| Some((name, serde_json::from_str(text.get()).ok()?)))
        .collect())
}

fn some_by_viewer<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<BTreeMap<String, Json>>, D::Error> {
    by_viewer(from).map(Some)
}

impl Told {
    /// The one player who may know; `None`: both.
    pub fn only_for(&self) -> Option<usize> {
        self.to.as_u64().map(|seat| usize::from(seat != 0))
    }
}

/// How a battle ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// Who won; nobody: a draw.
    pub winner: Option<usize>,
    /// In the rules' own word.
    pub reason: String,
}

/// What an author's own checks say of a state.
#[derive(Debug, Deserialize)]
pub struct Broken {
    /// What is wrong with it.
    pub wrong: Option<String>,
    /// What each player must not find in anything he sees.
    pub hidden: [Vec<Json>; 2],
}

/// What there is to know of a bundle before any battle.
#[derive(Clone, Debug, Deserialize)]
pub struct About {
    /// `battle` if it tells all messages itself, in the shapes of the existing clients; else `plain`.
    pub wire: String,
    /// Ready-made teams.
    pub teams: Vec<Json>,
    /// Whether it wants to say something when a player is gone.
    pub leave: bool,
    /// `message` if clients get the state with each message, `choice` if with each choice.
    pub views: String,
    /// Whether it has `save` and `load`.
    pub saves: bool,
    /// Probable mistakes in what it exports. It can be played all the same.
    pub warnings: Vec<String>,
    /// What it wrote to the console while it was loaded.
    #[serde(default)]
    pub log: Vec<String>,
}

/// Why there is no answer. The battle can't go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The rules threw an exception.
    #[error("{message}")]
    Thrown {
        /// Its name and message.
        message: String,
        /// Where, innermost first, as the interpreter says it.
        stack: String,
        /// What was written to the console before.
        log: Vec<String>,
    },
    /// They computed for too long.
    #[error("the rules computed for more than {} ms", .0.ms)]
    TooLong(Hang),
    /// The interpreter's process is gone, and a new one fared no better.
    #[error("the rules' interpreter {0}")]
    Gone(String),
}

/// A call that was stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hang {
    /// How long it might have computed.
    pub ms: u64,
    /// Where it was, as the interpreter says it; empty if only the whole process could be stopped.
    pub stack: String,
}
