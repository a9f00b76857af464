//! Decides what each reader gets of a stored report.
//!
//! A scripted battle's messages and final state are stored with nothing hidden. Its final state also has, in
//! [`RECORD_KEY`], the *audiences*: what a spectator and each player have seen instead. No release publishes that key.

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::PlayerId;

use super::RECORD_KEY;
use super::difference::{self, Members};
use crate::engine::message::WireMessage;

/// Key of the audiences within [`RECORD_KEY`].
const AUDIENCES_KEY: &str = "audiences";
/// Key within [`RECORD_KEY`] of a final state that is not an object.
const STATE_KEY: &str = "state";
/// Version of the audiences' format.
const FORMAT: u32 = 1;
/// Stands for the delta of a message that has none, and for the difference of one that a viewer did not receive.
const NULL: &str = "null";

/// Whoever asks for a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// Gets what a spectator could see.
    Anybody,
    /// Gets what their seat has seen, and in other players' battles what a spectator could see.
    Player(PlayerId),
    /// The backend or an operator, who gets everything.
    Studio,
}

/// The stored audiences. Each list of viewers has a spectator first, and then the seats.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Audiences<'a> {
    format: u32,
    /// Whether everybody gets the whole report, which the clients of `wire: 'battle'` replay.
    is_public: bool,
    /// The players' ids, by seat.
    players: Vec<String>,
    /// For each message and viewer, the difference of their delta. `None` if they did not receive the message.
    #[serde(borrow)]
    messages: Vec<Vec<Option<&'a RawValue>>>,
    /// For each viewer, the difference of their final state. Empty if the audiences were too large to store.
    #[serde(borrow)]
    states: Vec<&'a RawValue>,
}

/// Collects the audiences of a battle, message by message.
pub(super) struct AudienceWriter {
    /// The earlier messages' rows, separated by commas.
    rows: String,
    /// The report's delta of the current message.
    delta: String,
    /// The current message's differences. Empty before the first message.
    row: Vec<String>,
    players: Vec<PlayerId>,
    bytes_max: usize,
}

fn delta_of(message: &WireMessage<'_>) -> String {
    // Writing JSON values to memory cannot fail.
    serde_json::to_string(&message.delta()).unwrap_or_default()
}

impl AudienceWriter {
    pub(super) fn new(players: Vec<PlayerId>, bytes_max: usize) -> Self {
        Self { rows: String::new(), delta: String::new(), row: Vec::new(), players, bytes_max }
    }

    pub(super) fn bytes(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() > self.bytes_max
    }

    /// Begins a message, as the report has it.
    pub(super) fn begin(&mut self, message: &WireMessage<'_>) {
        self.end_row();
        self.delta = delta_of(message);
        self.row = vec![NULL.to_owned(); 1 + self.players.len()];
    }

    /// Adds the current message as a viewer receives it.
    pub(super) fn add(&mut self, viewer: usize, message: &WireMessage<'_>) {
        if let Some(cell) = self.row.get_mut(viewer) {
            *cell = difference::between(&self.delta, &delta_of(message));
        }
    }

    fn end_row(&mut self) {
        let row = std::mem::take(&mut self.row);
        if !row.is_empty() && !self.is_full() {
            self.rows.push_str(if self.rows.is_empty() { "[" } else { ",[" });
            self.rows.push_str(&row.join(","));
            self.rows.push(']');
        }
    }

    /// Returns the audiences as JSON. `state` is the report's final state, and `states` are the viewers'.
    pub(super) fn finish(&mut self, state: &str, states: &[String]) -> String {
        self.end_row();
        if self.is_full() {
            return nobody();
        }
        let state = Stored::parse(state).state;
        let states: Vec<_> = states.iter().map(|own| difference::between(&state, own)).collect();
        let players: Json = self.players.iter().map(ToString::to_string).collect();
        let (rows, states) = (&self.rows, states.join(","));
        format!(
            r#"{{"format":{FORMAT},"players":{players},"messages":[{rows}],"states":[{states}]}}"#
        )
    }
}

/// Returns the audiences of a report that is public as a whole.
pub(super) fn everybody() -> String {
    format!(r#"{{"format":{FORMAT},"isPublic":true}}"#)
}

/// Returns the audiences of a report that only the studio can read.
pub(super) fn nobody() -> String {
    format!(r#"{{"format":{FORMAT}}}"#)
}

/// Returns a final state with its audiences, as it is stored.
pub(super) fn attach(state: &str, audiences: &str) -> String {
    let (mut members, wrapped) = match Members::parse(state) {
        Some(members) => (members, None),
        None => (Members::default(), Some((STATE_KEY.to_owned(), state))),
    };
    let mut record = members.remove(RECORD_KEY).and_then(Members::parse).unwrap_or_default();
    record.0.extend(wrapped);
    members.to_json_with(RECORD_KEY, &record.to_json_with(AUDIENCES_KEY, audiences))
}

/// The parts of a stored final state.
struct Stored<'a> {
    /// The report's view.
    state: String,
    /// The replay record. `None` if the battle has no scripted rules.
    record: Option<Members<'a>>,
    audiences: Option<&'a str>,
}

impl<'a> Stored<'a> {
    fn parse(text: &'a str) -> Self {
        let Some(mut members) = Members::parse(text) else {
            // Only scripted rules have such a view.
            let record = Some(Members::default());
            return Self { state: text.to_owned(), record, audiences: None };
        };
        let mut record =
            members.remove(RECORD_KEY).map(|it| Members::parse(it).unwrap_or_default());
        let [wrapped, audiences] =
            [STATE_KEY, AUDIENCES_KEY].map(|key| record.as_mut()?.remove(key));
        Self { state: wrapped.map_or_else(|| members.to_json(), str::to_owned), record, audiences }
    }

    /// Returns the view with the replay record.
    fn whole(self) -> String {
        match self.record.filter(|it| !it.0.is_empty()).zip(Members::parse(&self.state)) {
            Some((record, members)) => members.to_json_with(RECORD_KEY, &record.to_json()),
            None => self.state.clone(),
        }
    }

    /// Whether the view is one for Arcadia Eternity's clients. A report without audiences does not name its `wire`.
    fn has_battle_wire(&self) -> bool {
        let Some(view) = Members::parse(&self.state) else { return false };
        let players = view.get("players").and_then(|it| serde_json::from_str(it).ok());
        let players: Vec<Members<'_>> = players.unwrap_or_default();
        let has_pets =
            |it: &Members<'_>| ["team", "activePet"].iter().all(|key| it.get(key).is_some());
        ["status", "currentPhase", "currentTurn"].iter().all(|key| view.get(key).is_some())
            && players.len() == 2
            && players.iter().all(has_pets)
    }
}

impl Reader {
    /// Returns what this reader gets of a report's stored messages and final state. Returns `None` if the report does
    /// not say what they may see.
    pub fn read(
        self,
        messages: Box<RawValue>,
        state: Box<RawValue>,
    ) -> Option<(Box<RawValue>, Box<RawValue>)> {
        let raw = |text| RawValue::from_string(text).ok();
        let stored = Stored::parse(state.get());
        if stored.record.is_none() {
            drop(stored);
            return Some((messages, state));
        }
        if self == Self::Studio {
            return Some((messages, raw(stored.whole())?));
        }
        let audiences = match stored.audiences {
            Some(text) => {
                serde_json::from_str(text).ok().filter(|it: &Audiences<'_>| it.format == FORMAT)?
            }
            None => Audiences { is_public: stored.has_battle_wire(), ..Audiences::default() },
        };
        if audiences.is_public {
            return Some((messages, raw(stored.state)?));
        }
        let seat = match self {
            Self::Player(player) => audiences.players.iter().position(|it| it == player.as_str()),
            Self::Anybody | Self::Studio => None,
        };
        let viewer = seat.map_or(0, |seat| seat + 1);
        let state = difference::restore(&stored.state, audiences.states.get(viewer)?.get())?;
        Some((raw(audiences.messages_of(viewer, messages.get())?)?, raw(state)?))
    }
}

impl Audiences<'_> {
    /// Returns the messages as a viewer has received them, with their own deltas and consecutive sequence ids.
    fn messages_of(&self, viewer: usize, all: &str) -> Option<String> {
        let all: Vec<Members<'_>> = serde_json::from_str(all).ok()?;
        if all.len() != self.messages.len() {
            return None;
        }
        let mut received = Vec::new();
        for (message, row) in all.into_iter().zip(&self.messages) {
            let Some(own) = row.get(viewer)? else { continue };
            let sequence_id = received.len().to_string();
            let mut message: Members<'_> = message;
            let delta =
                difference::restore(message.remove("stateDelta").unwrap_or(NULL), own.get())?;
            message.0.iter_mut().find(|(key, _)| key == "sequenceId")?.1 = &sequence_id;
            received.push(match delta.as_str() {
                NULL => message.to_json(),
                delta => message.to_json_with("stateDelta", delta),
            });
        }
        Some(format!("[{}]", received.join(",")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: &str = r#"[{"type":"DEAL","sequenceId":0,"stateDelta":{"card":[7]}},{"type":"END","sequenceId":1}]"#;

    fn read(reader: Reader, state: &str) -> Option<[String; 2]> {
        let raw = |text: &str| RawValue::from_string(text.to_owned()).unwrap();
        let (messages, state) = reader.read(raw(MESSAGES), raw(state))?;
        Some([messages, state].map(|it| it.get().to_owned()))
    }

    fn both(messages: &str, state: &str) -> [String; 2] {
        [messages, state].map(str::to_owned)
    }

    #[test]
    fn format_1_gives_each_reader_their_part() {
        let state = r#"{"card":7,"$record":{"seed":"5","audiences":{"format":1,"players":["aaaaaaaaaaaaaaaaaaaaa"],
            "messages":[[null,0],[[{"card":[0]}],0]],"states":[{"card":[0]},0]}}}"#;
        let [own, other] = ["a", "b"].map(|it| Reader::Player(it.repeat(21).parse().unwrap()));
        let public =
            both(r#"[{"type":"END","sequenceId":0,"stateDelta":{"card":[0]}}]"#, r#"{"card":0}"#);
        assert_eq!(read(Reader::Anybody, state), Some(public.clone()));
        assert_eq!(read(other, state), Some(public));
        assert_eq!(read(own, state), Some(both(MESSAGES, r#"{"card":7}"#)));
        let whole = r#"{"card":7,"$record":{"seed":"5"}}"#;
        assert_eq!(read(Reader::Studio, state), Some(both(MESSAGES, whole)));
        assert_eq!(read(own, &state.replace(r#""format":1"#, r#""format":2"#)), None);
    }

    #[test]
    fn scripted_report_without_viewers_opens_only_for_the_studio() {
        for state in [r#"{"card":7,"$record":{"seed":"5"}}"#, "[7]", "7"] {
            for stored in [state.to_owned(), attach(state, &nobody())] {
                assert_eq!(read(Reader::Anybody, &stored), None);
                assert_eq!(read(Reader::Studio, &stored), Some(both(MESSAGES, state)));
            }
        }
    }

    #[test]
    fn reports_that_clients_replay_are_public_without_their_record() {
        let player = r#"{"team":[],"activePet":"a"}"#;
        let view = format!(
            r#"{{"status":"Ended","currentPhase":"ENDED","currentTurn":1,"players":[{player},{player}]}}"#
        );
        let scripted = Members::parse(&view).unwrap().to_json_with(RECORD_KEY, r#"{"seed":"5"}"#);
        for stored in [&view, &scripted, &attach(&scripted, &everybody())] {
            assert_eq!(read(Reader::Anybody, stored), Some(both(MESSAGES, &view)));
        }
        assert_eq!(read(Reader::Anybody, &attach(&scripted, &nobody())), None);
    }
}
