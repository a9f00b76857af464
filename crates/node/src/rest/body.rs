//! Request body parsing, with size limits and only for the fields that a route needs.
//!
//! A body is JSON or a form. Any other content type is treated as no body, and no body as an empty object (contract
//! 1.1). The charset and compression do not affect the result (`body/`). Only the top-level fields that a route names
//! are kept. Nested values are skipped at any depth and use no memory.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use axum::extract::Request;
use axum::http::StatusCode;
use encoding_rs::{Encoding, UTF_8};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::error::Category;
use serverv2_base::text;

use super::App;
use super::error::ApiError;

pub mod arrival;
mod charset;
mod coding;

pub use arrival::BodyBudget;
use arrival::{Arrival, Kind};

/// The value of a top-level body field.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Given {
    /// The key is missing.
    #[default]
    Absent,
    /// A string.
    Text(String),
    /// Any other value: its JSON type name, and whether it is truthy in JavaScript.
    Other(&'static str, bool),
}

/// The body fields that a route requested.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Fields(BTreeMap<&'static str, Given>);

impl Fields {
    /// Rejects strings that some database could not store.
    fn lasting(self) -> Result<Self, ApiError> {
        let lasts = |given: &Given| !matches!(given, Given::Text(text) if !text::is_lasting(text));
        if self.0.values().all(lasts) { Ok(self) } else { Err(ApiError::not_lasting()) }
    }

    /// Returns a field, or `Absent` if the body lacks it.
    pub(super) fn get(&self, name: &str) -> &Given {
        self.0.get(name).unwrap_or(&Given::Absent)
    }

    /// Returns a field that must be a non-empty string. `empty` is the error message for an empty one.
    pub(super) fn text(&self, name: &str, empty: &str) -> Result<&str, ApiError> {
        match self.get(name) {
            Given::Absent => Err(ApiError::validation("Required")),
            Given::Other(found, _) => {
                Err(ApiError::validation(format!("Expected string, received {found}")))
            }
            Given::Text(text) if text.is_empty() => Err(ApiError::validation(empty)),
            Given::Text(text) => Ok(text),
        }
    }
}

/// Reads the body and returns the named fields.
pub(super) async fn fields(
    app: &App,
    request: Request,
    names: &'static [&'static str],
) -> Result<Fields, ApiError> {
    let Arrival { kind, charset, bytes, .. } = &mut arrival::read(app, request).await?;
    if bytes.is_empty() {
        return Ok(Fields::default());
    }
    let bytes = std::mem::take(bytes);
    match (kind, charset.holds_ascii()) {
        (Kind::Json, _) => parse_json(&charset.decode(bytes), names),
        (Kind::Form, Some(encoding)) => parse_form(&bytes, encoding, names),
        (Kind::Form, None) => parse_form(charset.decode(bytes).as_bytes(), UTF_8, names),
        (Kind::Other, _) => Ok(Fields::default()),
    }
}

/// Deserialises a whole JSON body of at most `max` bytes, for routes that forward its content.
pub(super) async fn json<T: DeserializeOwned>(
    app: &App,
    request: Request,
    max: usize,
) -> Result<T, ApiError> {
    let Arrival { kind, charset, bytes, .. } = &mut arrival::read(app, request).await?;
    if bytes.len() > max {
        return Err(ApiError::too_large());
    }
    if !matches!(kind, Kind::Json) || bytes.is_empty() {
        return Err(ApiError::validation("Required"));
    }
    let json = charset.decode(std::mem::take(bytes));
    serde_json::from_str(&text::mended(&json)).map_err(|error| match error.classify() {
        Category::Data => ApiError::validation(error.to_string()),
        Category::Io | Category::Syntax | Category::Eof => malformed(),
    })
}

fn malformed() -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, "请求体格式错误", "MALFORMED_BODY")
}

/// Parses the named fields from JSON text.
pub(super) fn parse_json(json: &str, names: &'static [&'static str]) -> Result<Fields, ApiError> {
    let json = text::mended(json);
    let mut json = serde_json::Deserializer::from_str(&json);
    let fields = FieldsSeed(names).deserialize(&mut json).map_err(|_| malformed())?;
    json.end().map_err(|_| malformed())?;
    fields.lasting()
}

/// Parses the named fields from a form in the given character encoding.
pub(super) fn parse_form(
    form: &[u8],
    encoding: &'static Encoding,
    names: &'static [&'static str],
) -> Result<Fields, ApiError> {
    let read = |text: &[u8]| {
        let spaced: Vec<u8> =
            text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
        let bytes = Cow::from(percent_encoding::percent_decode(&spaced));
        encoding.decode_without_bom_handling(&bytes).0.into_owned()
    };
    let mut fields = Fields::default();
    // A trailing newline comes from the sender's editor. An intended one would be escaped.
    for pair in form.trim_ascii_end().split(|byte| *byte == b'&') {
        let end = pair.iter().position(|byte| *byte == b'=').unwrap_or(pair.len());
        let (name, value) = (read(&pair[..end]), pair.get(end + 1..).unwrap_or_default());
        if let Some(name) = names.iter().copied().find(|known| *known == name) {
            fields.0.insert(name, Given::Text(read(value)));
        }
    }
    fields.lasting()
}

/// Reads the named fields of an object. An array has no fields, and any other top-level value is malformed.
struct FieldsSeed(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for FieldsSeed {
    type Value = Fields;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Fields, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FieldsSeed {
    type Value = Fields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
        let mut fields = BTreeMap::new();
        while let Some(key) = map.next_key::<std::borrow::Cow<'de, str>>()? {
            match self.0.iter().copied().find(|name| *name == key) {
                Some(name) => drop(fields.insert(name, map.next_value_seed(GivenSeed)?)),
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(Fields(fields))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Fields, A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Fields::default())
    }
}

struct GivenSeed;

impl<'de> DeserializeSeed<'de> for GivenSeed {
    type Value = Given;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Given, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for GivenSeed {
    type Value = Given;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_str<E>(self, text: &str) -> Result<Given, E> {
        Ok(Given::Text(text.to_owned()))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Given, E> {
        Ok(Given::Other("boolean", value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Given, E> {
        Ok(Given::Other("number", value != 0))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Given, E> {
        Ok(Given::Other("number", value != 0))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Given, E> {
        Ok(Given::Other("number", value != 0.0))
    }

    fn visit_unit<E>(self) -> Result<Given, E> {
        Ok(Given::Other("null", false))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Given, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Given::Other("object", true))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Given, A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Given::Other("array", true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["playerId", "name"];

    fn json(text: &str) -> Option<Fields> {
        parse_json(text, NAMES).ok()
    }

    #[test]
    fn only_named_fields_are_kept_and_the_last_of_a_name_counts() {
        let fields =
            json(r#"{"a":[{"playerId":"inner"}],"playerId":"x","name":5,"playerId":"y"}"#).unwrap();
        assert_eq!(*fields.get("playerId"), Given::Text("y".into()));
        assert_eq!(*fields.get("name"), Given::Other("number", true));
        assert_eq!(*fields.get("a"), Given::Absent);
    }

    #[test]
    fn what_is_no_json_object_or_array_is_malformed() {
        for text in
            ["{", "5", "\"x\"", "null", "{} {}", "{\"a\":}", "\u{0}", "{\"name\":\"\\ud80\"}"]
        {
            assert!(json(text).is_none(), "{text}");
        }
        assert_eq!(*json("[1,{}]").unwrap().get("name"), Given::Absent);
    }

    #[test]
    fn deep_nesting_is_malformed_and_costs_no_stack() {
        for open in ["[", "{\"name\":", "{\"x\":"] {
            assert!(json(&open.repeat(100_000)).is_none());
        }
    }

    #[test]
    fn a_form_is_read_like_an_object_in_its_encoding() {
        let name = |form: &[u8], encoding| {
            parse_form(form, encoding, NAMES).map(|fields| fields.get("name").clone())
        };
        for (form, encoding, text) in [
            (&b"name=%E6%B8%B8+x&other=1"[..], UTF_8, "游 x"),
            (b"&&name=a&=&name=b%3D=c%&x", UTF_8, "b==c%"),
            (b"name=%D3%CE%0A\r\n", encoding_rs::GBK, "游\n"),
            (b"name", UTF_8, ""),
            (b"name=%FF", UTF_8, "\u{fffd}"),
        ] {
            assert_eq!(name(form, encoding), Ok(Given::Text(text.into())));
        }
        assert_eq!(name(b"", UTF_8), Ok(Given::Absent));
        assert_eq!(name(b"name=a%00", UTF_8), Err(ApiError::not_lasting()));
    }

    #[test]
    fn half_a_character_is_replaced_and_a_nul_is_refused_where_it_would_be_kept() {
        let fields = json(r#"{"name":"A\ud83d","x":"\u0000"}"#).unwrap();
        assert_eq!(*fields.get("name"), Given::Text("A\u{fffd}".into()));
        assert_eq!(parse_json(r#"{"name":"A\u0000"}"#, NAMES), Err(ApiError::not_lasting()));
    }
}
