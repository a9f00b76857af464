//! The commands sent to the rules, and their replies.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::attachments::Attached;
use crate::change::ViewChange;
use crate::fingerprint::{chain, of_json, of_text};
use crate::lazy_json::LazyJson;

const SEAT_NAMES: [&str; crate::SEATS_MAX] = ["0", "1", "2", "3", "4", "5", "6", "7"];

/// A viewer of a battle, from the perspective of the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Viewer {
    /// The player in this seat, from 0.
    Seat(usize),
    /// A spectator.
    Spectator,
    /// The battle's report, in which nothing is hidden.
    Report,
}

impl Viewer {
    /// Returns every viewer of a battle with this many seats.
    pub fn all(seats: usize) -> Vec<Self> {
        (0..seats).map(Self::Seat).chain([Self::Spectator, Self::Report]).collect()
    }

    /// Returns the key of this viewer's view in a reply.
    pub fn name(self) -> &'static str {
        match self {
            Self::Seat(seat) => SEAT_NAMES.get(seat).copied().unwrap_or("unseated"),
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

/// A command to the rules.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub enum RulesCommand<'a> {
    /// Starts a battle.
    Start {
        /// The players, each with `id`, `name` and `team`.
        players: &'a RawValue,
        /// `{"id": …, "settings": {…}}`.
        rule_set: &'a RawValue,
    },
    /// Applies a player's choice, which must be one of those listed, or a valid value of a form.
    Choose {
        /// The player's seat.
        seat: usize,
        /// The choice, exactly as it was offered.
        choice: &'a RawValue,
    },
    /// A player ran out of time.
    Timeout {
        /// The player's seat.
        seat: usize,
    },
    /// A player left the battle permanently.
    Leave {
        /// The player's seat.
        seat: usize,
        /// `surrender`, `total_time_timeout` or `disconnect`.
        reason: &'a str,
    },
    /// Requests a reply without changing the battle.
    #[serde(rename = "look")]
    View,
    /// Validates a team before a player queues with it. Independent of any battle.
    Team {
        /// The team: any JSON value.
        team: &'a RawValue,
        /// The rule set that the team is to play in.
        rule_set: &'a RawValue,
    },
    /// Validates a host's options, and the form that declares them. Independent of any battle.
    Options {
        /// The schema of each option, by name.
        form: &'a Json,
        /// The value of each option.
        values: &'a Json,
    },
}

impl RulesCommand<'_> {
    /// Whether the rules may load their data in this call. Engines do so on first use, which is slow and must not be
    /// interrupted.
    pub(crate) fn may_load(&self) -> bool {
        matches!(self, Self::Start { .. } | Self::Team { .. })
    }
}

/// The rules' reply to a command.
#[derive(Debug, Deserialize)]
pub struct RulesReply {
    /// The messages that the command produced, in order.
    #[serde(default)]
    pub messages: Vec<RulesMessage>,
    /// The choices now offered to each player.
    #[serde(default)]
    pub choices: Offers,
    /// The result, once the battle is over.
    #[serde(default)]
    pub end: Option<BattleResult>,
    /// The seats that are eliminated.
    #[serde(default)]
    pub out: Vec<usize>,
    /// Whether the player who chose gets no new time for their next choice.
    #[serde(default)]
    pub continues_turn: bool,
    /// The requested views.
    #[serde(default, deserialize_with = "views")]
    pub views: Views,
    /// Those of them that the reply's text lacks.
    #[serde(skip)]
    pub attached: Views,
    /// The reason why a team or the options were rejected.
    #[serde(default)]
    pub refused: Option<String>,
    /// The console output of the rules.
    pub log: Vec<String>,
    /// The exceptions that have not failed the call.
    #[serde(default)]
    pub caught: Vec<CaughtException>,
    /// Probable mistakes in what the rules returned, each naming the function. The battle can continue.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The full state, if requested.
    #[serde(default)]
    pub state: Option<Box<RawValue>>,
    /// The results of the author's checks, if requested.
    #[serde(default)]
    pub broken: Option<StateChecks>,
}

/// An exception that the host has caught, or that the rules have passed to `console.error`.
#[derive(Debug, Deserialize)]
pub struct CaughtException {
    message: String,
    stack: String,
}

impl From<CaughtException> for RulesError {
    fn from(CaughtException { message, stack }: CaughtException) -> Self {
        Self::Thrown { message, stack, log: Vec::new() }
    }
}

/// What calls have reported besides their results.
#[derive(Debug, Default)]
pub struct RulesOutput {
    /// The console output.
    pub log: Vec<String>,
    /// The exceptions that have not failed a call.
    pub caught: Vec<CaughtException>,
}

impl RulesOutput {
    /// Adds the output of a later call.
    pub fn append(&mut self, Self { log, caught }: Self) {
        self.log.extend(log);
        self.caught.extend(caught);
    }
}

/// The type of a runner's reply.
pub trait Reply: DeserializeOwned {
    /// Parses the reply's JSON.
    fn parse(text: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(text)
    }

    /// Adds what the runner has sent beside that JSON.
    fn attach(&mut self, _attached: Attached) {}
}

impl Reply for BundleInfo {}
impl Reply for IgnoredAny {}

impl Reply for RulesReply {
    /// The views are most of a large game's reply, and `serde_json` would read them twice before they are indexed.
    fn parse(text: &[u8]) -> serde_json::Result<Self> {
        match str::from_utf8(text).ok().and_then(|it| LazyJson::take_members(it, "views")) {
            Some((rest, views)) => Ok(Self { views, ..serde_json::from_str(&rest)? }),
            None => serde_json::from_slice(text),
        }
    }

    fn attach(&mut self, Attached { views, .. }: Attached) {
        self.views.extend(views.clone());
        self.attached = views;
    }
}

impl RulesReply {
    /// Takes the console output and the caught exceptions.
    pub fn take_output(&mut self) -> RulesOutput {
        RulesOutput { log: std::mem::take(&mut self.log), caught: std::mem::take(&mut self.caught) }
    }

    /// Returns the [fingerprint](crate::fingerprint) of the messages, the choices and the result. It leaves out the
    /// views, which have fingerprints of their own.
    pub fn fingerprint(&self) -> u64 {
        let seat = |seat: Option<usize>| seat.map_or(u64::MAX, |seat| seat as u64);
        let messages = self.messages.iter().flat_map(|message| {
            [seat(message.recipient()), of_text(&message.kind), of_json(message.data.get())]
        });
        let choices = self.choices.iter();
        let choices =
            choices.map(|offers| offers.iter().map(|it| of_json(it.get())).fold(0, chain));
        let end = self.end.iter().flat_map(|end| {
            let ranks = end.places.iter().chain(&end.winners).flatten().map(|it| *it as u64);
            [seat(end.winner), of_text(&end.reason)].into_iter().chain(ranks)
        });
        let out = self.out.iter().map(|it| *it as u64);
        messages
            .chain(choices)
            .chain(end)
            .chain(out)
            .chain(self.continues_turn.then_some(1))
            .fold(0, chain)
    }
}

/// Views, by [`Viewer::name`].
pub type Views = BTreeMap<String, LazyJson>;

/// The choices offered to each player.
pub type Offers = Vec<Vec<Box<RawValue>>>;

/// A message from the rules to one player or to all.
#[derive(Debug, Deserialize)]
pub struct RulesMessage {
    /// The recipient: `all`, or a seat.
    to: Json,
    /// The message type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The payload.
    pub data: Box<RawValue>,
    /// The views at the time of the message, for the viewers to whom the rules send a full view.
    #[serde(default, deserialize_with = "views")]
    pub views: Views,
    /// The changes to the other viewers' views, as computed by the rules.
    #[serde(default, deserialize_with = "changes")]
    pub changes: BTreeMap<String, Vec<ViewChange>>,
}

/// Omits a viewer whose value is nested too deeply to parse, so that it does not fail the whole reply.
fn by_viewer<'de, D: Deserializer<'de>, T>(
    from: D,
    parse: impl Fn(&RawValue) -> Option<T>,
) -> Result<BTreeMap<String, T>, D::Error> {
    let texts = BTreeMap::<String, &RawValue>::deserialize(from)?.into_iter();
    Ok(texts.filter_map(|(name, text)| Some((name, parse(text)?))).collect())
}

fn views<'de, D: Deserializer<'de>>(from: D) -> Result<Views, D::Error> {
    by_viewer(from, LazyJson::new)
}

fn changes<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<BTreeMap<String, Vec<ViewChange>>, D::Error> {
    by_viewer(from, |text| serde_json::from_str(text.get()).ok())
}

impl RulesMessage {
    /// Returns the seat of the only recipient, or `None` if the message is for all.
    pub fn recipient(&self) -> Option<usize> {
        self.to.as_u64().map(|seat| usize::try_from(seat).unwrap_or(usize::MAX))
    }
}

/// The result of a battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BattleResult {
    /// The only winner's seat. Without it and the next two, the battle is a draw.
    pub winner: Option<usize>,
    /// Each seat's place, from 1. Only a pack that declares seats has this or `winners`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub places: Option<Vec<usize>>,
    /// The seats that have won; all others have lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub winners: Option<Vec<usize>>,
    /// The seats that have played together. Any other is a side of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sides: Option<Vec<Vec<usize>>>,
    /// The reason, as defined by the rules.
    pub reason: String,
    /// Whether the rules cannot say who has won. The battle is then not rated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undecided: bool,
}

impl BattleResult {
    /// Returns the seats that have won, or `None` for a draw.
    pub fn winning_seats(&self) -> Option<Vec<usize>> {
        let Some(places) = &self.places else {
            return self.winners.clone().or_else(|| Some(vec![self.winner?]));
        };
        let best = places.iter().min();
        let first: Vec<usize> =
            (0..places.len()).filter(|seat| places.get(*seat) == best).collect();
        (first.len() < places.len()).then_some(first)
    }
}

/// The results of the author's `invariant` and `hidden` checks on a state.
#[derive(Debug, Deserialize)]
pub struct StateChecks {
    /// The invariant violation, if any.
    #[serde(rename = "wrong")]
    pub violation: Option<String>,
    /// For each player, the values that must not appear in anything they see.
    pub hidden: Vec<Vec<Json>>,
    /// For each player, the texts, defaults, examples and bounds of their forms.
    pub forms: Vec<Vec<Json>>,
    /// For each player with hidden values, some values of their forms and the text, if any, from `validate`.
    pub refusals: Vec<Vec<(Json, Option<String>)>>,
    /// Whether the step had another result when it was repeated from the same state.
    pub uses_globals: bool,
    /// A mistake for which a cluster ends the battle unrated: data that JSON loses, or an `end` that names nobody.
    pub unsound: Option<String>,
    /// The path of something that not every player sees, for which the spectators' view is withheld.
    pub spectator_secret: Option<String>,
}

/// Information about a bundle, available once it is loaded.
#[derive(Clone, Debug, Deserialize)]
pub struct BundleInfo {
    /// `battle` if the rules produce all messages themselves, in the format of legacy clients. Otherwise `plain`.
    pub wire: String,
    /// The preset teams.
    pub teams: Vec<Json>,
    /// Whether the rules export `leave`, to handle a player leaving.
    pub leave: bool,
    /// `message` if clients receive the state with each message, `choice` if with each choice.
    pub views: String,
    /// Whether the rules export `save` and `load`.
    pub saves: bool,
    /// Whether the rules set `replicate: 'state'`: each step is stored with the state after it.
    pub replicates_state: bool,
    /// Whether players may know only their own turn, if the rules set `turns`.
    pub hides_turns: Option<bool>,
    /// Whether the rules export `optional`, to offer choices that a player need not make.
    pub optional: bool,
    /// Whether the rules export `hidden`.
    pub lists_hidden: bool,
    /// Whether players need no team: the rules have neither `teams` nor `checkTeam`, and their `wire` is `plain`.
    pub teamless: bool,
    /// Maximum size of a form's value, in bytes of JSON.
    pub value_bytes: usize,
    /// Whether the server's bots can play the game.
    pub has_bots: bool,
    /// Whether spectators get a view only if it shows no more than each seat's.
    pub guards_spectators: bool,
    /// Probable mistakes in the exports. The bundle is still playable.
    pub warnings: Vec<String>,
    /// Those of them for which a new pack is refused.
    pub refusals: Vec<String>,
    /// The console output while the bundle was loading.
    #[serde(default)]
    pub log: Vec<String>,
}

/// Error of a call to the rules. The battle cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RulesError {
    /// The rules threw an exception.
    #[error("{message}")]
    Thrown {
        /// The exception's name and message.
        message: String,
        /// The interpreter's stack trace, innermost frame first.
        stack: String,
        /// The console output before the exception.
        log: Vec<String>,
    },
    /// The call exceeded its CPU time limit.
    #[error("the rules ran for more than {} ms", .0.ms)]
    TimedOut(TimedOutCall),
    /// The interpreter's process was lost, and retrying in a new one failed too.
    #[error("the rules' interpreter {0}")]
    RunnerLost(String),
    /// The battle was replayed in a new process, and this part came out differently than before.
    #[error(
        "the battle cannot be rebuilt as its players saw it, because the rules computed {0} differently. They keep \
         data outside their state, such as a counter: move it into the state, or set `replicate: 'state'`"
    )]
    Diverged(&'static str),
}

impl RulesError {
    /// A step's messages, choices or result differ.
    pub const EVENTS_DIVERGED: Self = Self::Diverged("the messages, choices or result of a step");
    /// A player's view differs.
    pub const VIEW_DIVERGED: Self = Self::Diverged("a player's view");

    /// Returns the interpreter's stack trace, which may be empty.
    pub fn stack(&self) -> &str {
        match self {
            Self::Thrown { stack, .. } | Self::TimedOut(TimedOutCall { stack, .. }) => stack,
            Self::RunnerLost(_) | Self::Diverged(_) => "",
        }
    }

    /// Whether `validate` has thrown what a typo causes, in an author tool. `host.js` has the same text.
    pub fn is_validate_crash(&self) -> bool {
        matches!(self, Self::Thrown { message, .. } if message.starts_with("validate() crashed: "))
    }

    /// Creates an error that counts like an exception, and has no stack trace.
    pub fn thrown(message: impl Into<String>) -> Self {
        Self::Thrown { message: message.into(), stack: String::new(), log: Vec::new() }
    }
}

/// Details of a call that exceeded its time limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedOutCall {
    /// The time limit, in milliseconds.
    pub ms: u64,
    /// The interpreter's stack trace. Empty if the call could only be stopped by ending the process.
    pub stack: String,
}
