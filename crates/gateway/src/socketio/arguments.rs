//! Parses an event's text, `["name", payload, {"requestId"}]`, with bounded memory.
//!
//! Most events must be small and are otherwise rejected without being parsed. A team is the exception: clients may send
//! arbitrary extra data with it, up to the message size limit (docs/protocol §10.1), and that data is silently dropped
//! (§5.1). Its keys are therefore filtered during parsing, so only the retained values use memory. The decoder rejects
//! retained values nested deeper than 128 levels.
//!
//! Scripted rules may use additional keys, so for them the team is parsed again, unfiltered, if it is small enough.

use std::cell::Cell;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Map, Number, Value as Json};
use serverv2_base::events::Event;
use serverv2_base::text;
use serverv2_battle::arcadia::team;
use serverv2_battle::engine::forms;
use serverv2_machine::ClientKey;

/// Maximum size of an event with all its arguments, or of the retained part of a team, in bytes.
pub const EVENT_BYTES_MAX: usize = 64 * 1024;
/// Overhead charged for each retained value, in addition to its text.
pub(super) const VALUE_BYTES: usize = 32;
const REQUEST_ID: &str = "requestId";
pub(super) const GAME: &str = "game";
pub(super) const REMATCH_OF: &str = "rematchOf";

/// The parsed arguments of an event.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Arguments {
    /// The payload, if any.
    pub(crate) payload: Option<Json>,
    /// The client's request id (docs/protocol §3.3, *New in our server*).
    pub(crate) key: Option<ClientKey>,
    /// The prompt that a choice answers (docs/protocol §3.13).
    pub(crate) prompt: Option<u64>,
}

/// Error returned when an event's arguments cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadArguments {
    /// The text is not valid JSON or is nested too deeply.
    NotJson,
    /// The text is larger than any valid payload.
    TooLarge,
    /// `requestId` is not 1 to 64 characters from `A-Za-z0-9_-`.
    BadRequestId,
    /// A string contains a NUL character, which some databases cannot store.
    ContainsNul,
}

/// Returns the maximum size of an event's text. The largest choice needs room for the event's name and options.
pub(super) fn bytes_max(event: Event) -> usize {
    if event == Event::SubmitPlayerSelection {
        forms::VALUE_BYTES_MAX + 1024
    } else {
        EVENT_BYTES_MAX
    }
}

/// Parses an event's text. Arguments after the payload and the options are ignored.
pub(super) fn arguments(event: Event, text: &str) -> Result<Arguments, BadArguments> {
    let all = match event {
        Event::JoinMatchmaking => filtered(&text::replace_lone_surrogates(text))?,
        _ if text.len() > bytes_max(event) => return Err(BadArguments::TooLarge),
        _ => serde_json::from_str(&text::replace_lone_surrogates(text))
            .map_err(|_| BadArguments::NotJson)?,
    };
    let mut rest = all.into_iter().skip(1);
    let payload = if event.has_payload() { rest.next() } else { None };
    let is_persisted = matches!(event, Event::JoinMatchmaking | Event::SubmitPlayerSelection);
    if is_persisted && payload.as_ref().is_some_and(|payload| !text::is_json_storable(payload)) {
        return Err(BadArguments::ContainsNul);
    }
    let options = rest.next().unwrap_or_default();
    let key = match options.get(REQUEST_ID) {
        None => None,
        Some(id) => {
            Some(id.as_str().and_then(|id| id.parse().ok()).ok_or(BadArguments::BadRequestId)?)
        }
    };
    Ok(Arguments { payload, key, prompt: options["prompt"].as_u64() })
}

/// Returns the unfiltered value of `team`, or the whole payload if it has no such key. Returns `None` if that is too large
/// or too deeply nested. `text` is a `joinMatchmaking` event that [`arguments`] has accepted.
pub(super) fn whole_team(text: &str) -> Option<Json> {
    #[derive(Default, Deserialize)]
    struct Keys<'a> {
        #[serde(default, borrow, rename = "playerSchema", deserialize_with = "present")]
        schema: Option<&'a RawValue>,
        #[serde(default, borrow, deserialize_with = "present")]
        team: Option<&'a RawValue>,
    }
    /// Deserialises `null` as a present value instead of `None`.
    fn present<'de, D: Deserializer<'de>>(value: D) -> Result<Option<&'de RawValue>, D::Error> {
        <&RawValue>::deserialize(value).map(Some)
    }
    fn keys(value: &RawValue) -> Option<Keys<'_>> {
        let is_object = value.get().starts_with('{');
        if is_object { serde_json::from_str(value.get()).ok() } else { Some(Keys::default()) }
    }
    // `filtered` has already bounded the number of arguments.
    let text = text::replace_lone_surrogates(text);
    let all: Vec<&RawValue> = serde_json::from_str(&text).ok()?;
    let Some(&payload) = all.get(1) else { return Some(Json::Null) };
    let schema = keys(payload)?.schema.unwrap_or(payload);
    let team = keys(schema)?.team.unwrap_or(schema).get();
    (team.len() <= EVENT_BYTES_MAX).then(|| serde_json::from_str(team).ok())?
}

/// Parses all arguments, dropping the keys that are not part of a team.
fn filtered(text: &str) -> Result<Vec<Json>, BadArguments> {
    let budget = Cell::new(Some(EVENT_BYTES_MAX));
    let mut json = serde_json::Deserializer::from_str(text);
    let filtered =
        TeamKeyFilter(&budget).deserialize(&mut json).and_then(|all| json.end().map(|()| all));
    match filtered {
        Ok(Json::Array(all)) => Ok(all),
        Err(_) if budget.get().is_none() => Err(BadArguments::TooLarge),
        _ => Err(BadArguments::NotJson),
    }
}

/// Deserialiser that retains only team keys, and fails once its byte budget is used up.
#[derive(Clone, Copy)]
struct TeamKeyFilter<'a>(&'a Cell<Option<usize>>);

impl TeamKeyFilter<'_> {
    fn charge<E: Error>(self, text_bytes: usize) -> Result<(), E> {
        let budget = self.0.get().and_then(|budget| budget.checked_sub(VALUE_BYTES + text_bytes));
        self.0.set(budget);
        budget.map(|_| ()).ok_or_else(|| E::custom("too large"))
    }

    fn charged<E: Error>(self, value: Json) -> Result<Json, E> {
        self.charge(0).map(|()| value)
    }
}

impl<'de> DeserializeSeed<'de> for TeamKeyFilter<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for TeamKeyFilter<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<Json, E> {
        self.charged(Json::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Json, E> {
        self.charged(Json::Bool(value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Json, E> {
        self.charged(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Json, E> {
        self.charged(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Json, E> {
        self.charged(Number::from_f64(value).map_or(Json::Null, Json::Number))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Json, E> {
        self.charge(text.len())?;
        Ok(Json::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Json, A::Error> {
        self.charge(0)?;
        let mut values = Vec::new();
        while let Some(value) = seq.next_element_seed(self)? {
            values.push(value);
        }
        Ok(Json::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        self.charge(0)?;
        let mut retained = Map::new();
        while let Some(key) = map.next_key::<std::borrow::Cow<'de, str>>()? {
            if [REQUEST_ID, REMATCH_OF, GAME].contains(&&*key) || team::KEYS.contains(&&*key) {
                retained.insert(key.into_owned(), map.next_value_seed(self)?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(Json::Object(retained))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Parses an event with the given arguments, each a JSON string.
    fn parse_args(event: Event, rest: &[&str]) -> Result<Arguments, BadArguments> {
        let name = format!("{:?}", event.name());
        let all: Vec<&str> = std::iter::once(name.as_str()).chain(rest.iter().copied()).collect();
        arguments(event, &format!("[{}]", all.join(",")))
    }

    #[test]
    fn payload_is_first_argument_and_request_id_follows() {
        for event in [Event::JoinMatchmaking, Event::SubmitPlayerSelection] {
            let found = parse_args(event, &[r#"{"name":1}"#, r#"{"requestId":"x-1"}"#]).unwrap();
            assert_eq!(found.payload, Some(json!({"name": 1})));
            assert_eq!(found.key, Some("x-1".parse().unwrap()));
        }
    }

    #[test]
    fn event_without_payload_can_have_request_id() {
        let found = parse_args(Event::CancelMatchmaking, &[r#"{"requestId":"x"}"#]).unwrap();
        assert_eq!(found.key, Some("x".parse().unwrap()));
    }

    #[test]
    fn missing_payload_differs_from_null() {
        assert_eq!(parse_args(Event::JoinMatchmaking, &[]).unwrap().payload, None);
        assert_eq!(
            parse_args(Event::JoinMatchmaking, &["null"]).unwrap().payload,
            Some(Json::Null)
        );
    }

    #[test]
    fn non_callback_trailing_arguments_are_ignored() {
        assert_eq!(parse_args(Event::GetState, &["7", "\"x\"", "[]"]), Ok(Arguments::default()));
    }

    #[test]
    fn malformed_request_id_is_rejected() {
        let bad = parse_args(Event::Ready, &[r#"{"requestId":"a b"}"#]);
        assert_eq!(bad, Err(BadArguments::BadRequestId));
    }

    #[test]
    fn deep_nesting_and_large_payloads_are_rejected() {
        let deep = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
        let large = format!("{:?}", "x".repeat(bytes_max(Event::SubmitPlayerSelection)));
        for event in [Event::JoinMatchmaking, Event::SubmitPlayerSelection] {
            assert_eq!(parse_args(event, &[&deep]), Err(BadArguments::NotJson));
            assert_eq!(parse_args(event, &[&large]), Err(BadArguments::TooLarge));
        }
        let many = format!(r#"{{"team":[{}0]}}"#, "0,".repeat(EVENT_BYTES_MAX));
        assert_eq!(parse_args(Event::JoinMatchmaking, &[&many]), Err(BadArguments::TooLarge));
    }

    #[test]
    fn lone_surrogate_is_replaced_and_nul_is_rejected() {
        for event in [Event::JoinMatchmaking, Event::SubmitPlayerSelection] {
            let found = parse_args(event, &[r#"{"name":"A\ud83d"}"#]).unwrap();
            assert_eq!(found.payload, Some(json!({"name": "A\u{fffd}"})));
            let rejected = parse_args(event, &[r#"{"team":[{"name":"A\u0000"}]}"#]);
            assert_eq!(rejected, Err(BadArguments::ContainsNul));
        }
        let with_extra_key =
            parse_args(Event::JoinMatchmaking, &[r#"{"name":"A","notes":"\u0000"}"#]);
        assert_eq!(with_extra_key.unwrap().payload, Some(json!({"name": "A"})));
    }

    #[test]
    fn whole_team_keeps_keys_for_scripted_rules() {
        let whole = |payload: &str| whole_team(&format!(r#"["event",{payload}]"#));
        for payload in [
            r#"{"power": 3}"#,
            r#"{"team": {"power": 3}, "notes": 1}"#,
            r#"{"playerSchema": {"team": {"power": 3}}, "ruleSetId": "cup"}"#,
        ] {
            assert_eq!(whole(payload), Some(json!({"power": 3})), "{payload}");
        }
        assert_eq!(whole(r#"{"team": null}"#), Some(Json::Null));
        assert_eq!(whole("[1, 2]"), Some(json!([1, 2])));
        assert_eq!(whole(&json!({"team": {"x": "x".repeat(EVENT_BYTES_MAX)}}).to_string()), None);
    }

    #[test]
    fn unknown_keys_do_not_count_towards_size_limit() {
        let mut payload = json!({"playerSchema": {"name": "Ann", "team": [{"level": 5}]}});
        let expected = payload.clone();
        payload["notes"] = json!("x".repeat(20 * EVENT_BYTES_MAX));
        payload["playerSchema"]["team"][0]["history"] = json!(vec![[1, 2]; EVENT_BYTES_MAX]);
        let deep = format!(r#"{}1{}, "playerSchema""#, "[".repeat(90_000), "]".repeat(90_000));
        let text = payload.to_string().replacen(r#""playerSchema""#, &format!(r#""x": {deep}"#), 1);
        let found = parse_args(Event::JoinMatchmaking, &[&text]).unwrap();
        assert_eq!(found.payload, Some(expected));
    }
}
