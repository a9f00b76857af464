//! Request body parsing, with size limits and only for the fields that a route needs.
//!
//! A body is JSON or a form. Any other content type is treated as no body, and no body as an empty object
//! (docs/protocol §1.1). The charset and compression do not affect the result (`body/`). Only the top-level fields that
//! a route names are kept. Nested values are skipped at any depth and use no memory.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use axum::extract::Request;
use axum::http::StatusCode;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::error::Category;
use serverv2_base::text;

use super::App;
use super::error::ApiError;

mod charset;
mod coding;
pub mod receive;

use receive::{BodyKind, ReceivedBody};

/// The value of a top-level body field.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum FieldValue {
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
pub(super) struct BodyFields(BTreeMap<&'static str, FieldValue>);

impl BodyFields {
    /// Rejects strings that some database could not store.
    pub(super) fn check_storable(self) -> Result<Self, ApiError> {
        let is_storable = |value: &FieldValue| !matches!(value, FieldValue::Text(text) if !text::is_storable(text));
        if self.0.values().all(is_storable) { Ok(self) } else { Err(ApiError::contains_nul()) }
    }

    /// Returns a field, or `Absent` if the body lacks it.
    pub(super) fn get(&self, name: &str) -> &FieldValue {
        self.0.get(name).unwrap_or(&FieldValue::Absent)
    }

    /// Returns a field that must be a non-empty string. `empty` is the error message for an empty one.
    pub(super) fn text(&self, name: &str, empty: &str) -> Result<&str, ApiError> {
        match self.get(name) {
            FieldValue::Absent => Err(ApiError::validation("Required")),
            FieldValue::Other(found, _) => {
                Err(ApiError::validation(format!("Expected string, received {found}")))
            }
            FieldValue::Text(text) if text.is_empty() => Err(ApiError::validation(empty)),
            FieldValue::Text(text) => Ok(text),
        }
    }
}

/// Reads the body and returns the named fields.
pub(super) async fn fields(
    app: &App,
    request: Request,
    names: &'static [&'static str],
) -> Result<BodyFields, ApiError> {
    raw_fields(app, request, names).await?.check_storable()
}

/// Like [`fields`], but leaves it to the caller to reject strings that some database could not store.
pub(super) async fn raw_fields(
    app: &App,
    request: Request,
    names: &'static [&'static str],
) -> Result<BodyFields, ApiError> {
    let ReceivedBody { kind, encoding, bytes, .. } = &receive::read(app, request).await?;
    if bytes.is_empty() {
        return Ok(BodyFields::default());
    }
    match kind {
        BodyKind::Json => parse_json(&charset::decode(bytes, encoding)?, names),
        // Only an encoding that extends ASCII can be split before it is decoded.
        BodyKind::Form if [UTF_16LE, UTF_16BE].contains(encoding) => {
            parse_form(charset::decode(bytes, encoding)?.as_bytes(), UTF_8, names)
        }
        BodyKind::Form => parse_form(bytes, encoding, names),
        BodyKind::Other => Ok(BodyFields::default()),
    }
}

/// Deserialises a whole JSON body of at most `max` bytes, for routes that forward its content.
pub(super) async fn json<T: DeserializeOwned>(
    app: &App,
    request: Request,
    max: usize,
) -> Result<T, ApiError> {
    let ReceivedBody { kind, encoding, bytes, .. } = &receive::read(app, request).await?;
    if bytes.len() > max {
        return Err(ApiError::too_large());
    }
    if !matches!(kind, BodyKind::Json) || bytes.is_empty() {
        return Err(ApiError::validation("Required"));
    }
    let json = charset::decode(bytes, encoding)?;
    serde_json::from_str(&text::replace_lone_surrogates(&json)).map_err(|error| {
        match error.classify() {
            Category::Data => ApiError::validation(error.to_string()),
            Category::Io | Category::Syntax | Category::Eof => malformed(),
        }
    })
}

fn malformed() -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, "请求体格式错误", "MALFORMED_BODY")
}

/// Returns the error for a body that is not valid in its compression format or character encoding.
fn invalid_data(format: &str) -> ApiError {
    let text = format!("请求体不是有效的 {format} 数据");
    ApiError::new(StatusCode::BAD_REQUEST, text, "MALFORMED_BODY")
}

/// Parses the named fields from JSON text.
pub(super) fn parse_json(
    json: &str,
    names: &'static [&'static str],
) -> Result<BodyFields, ApiError> {
    let json = text::replace_lone_surrogates(json);
    let mut json = serde_json::Deserializer::from_str(&json);
    let fields = FieldsSeed(names).deserialize(&mut json).map_err(|_| malformed())?;
    json.end().map_err(|_| malformed())?;
    Ok(fields)
}

/// Parses the named fields from a form in the given character encoding.
pub(super) fn parse_form(
    form: &[u8],
    encoding: &'static Encoding,
    names: &'static [&'static str],
) -> Result<BodyFields, ApiError> {
    let read = |text: &[u8]| {
        let with_spaces: Vec<u8> =
            text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
        let bytes = Cow::from(percent_encoding::percent_decode(&with_spaces));
        charset::decode(&bytes, encoding).map(Cow::into_owned)
    };
    let mut fields = BodyFields::default();
    // A trailing newline comes from the sender's editor. An intended one would be escaped.
    for pair in form.trim_ascii_end().split(|byte| *byte == b'&') {
        let end = pair.iter().position(|byte| *byte == b'=').unwrap_or(pair.len());
        let (name, value) = (read(&pair[..end])?, pair.get(end + 1..).unwrap_or_default());
        if let Some(name) = names.iter().copied().find(|known| *known == name) {
            fields.0.insert(name, FieldValue::Text(read(value)?));
        }
    }
    Ok(fields)
}

/// Reads the named fields of an object. An array has no fields, and any other top-level value is malformed.
struct FieldsSeed(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for FieldsSeed {
    type Value = BodyFields;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<BodyFields, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FieldsSeed {
    type Value = BodyFields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<BodyFields, A::Error> {
        let mut fields = BTreeMap::new();
        while let Some(key) = map.next_key::<std::borrow::Cow<'de, str>>()? {
            match self.0.iter().copied().find(|name| *name == key) {
                Some(name) => drop(fields.insert(name, map.next_value_seed(FieldValueSeed)?)),
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(BodyFields(fields))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<BodyFields, A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(BodyFields::default())
    }
}

struct FieldValueSeed;

impl<'de> DeserializeSeed<'de> for FieldValueSeed {
    type Value = FieldValue;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<FieldValue, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FieldValueSeed {
    type Value = FieldValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_str<E>(self, text: &str) -> Result<FieldValue, E> {
        Ok(FieldValue::Text(text.to_owned()))
    }

    fn visit_bool<E>(self, value: bool) -> Result<FieldValue, E> {
        Ok(FieldValue::Other("boolean", value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<FieldValue, E> {
        Ok(FieldValue::Other("number", value != 0))
    }

    fn visit_i64<E>(self, value: i64) -> Result<FieldValue, E> {
        Ok(FieldValue::Other("number", value != 0))
    }

    fn visit_f64<E>(self, value: f64) -> Result<FieldValue, E> {
        Ok(FieldValue::Other("number", value != 0.0))
    }

    fn visit_unit<E>(self) -> Result<FieldValue, E> {
        Ok(FieldValue::Other("null", false))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<FieldValue, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(FieldValue::Other("object", true))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<FieldValue, A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(FieldValue::Other("array", true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["playerId", "name"];

    fn json(text: &str) -> Option<BodyFields> {
        parse_json(text, NAMES).ok()
    }

    #[test]
    fn only_named_fields_are_kept_and_last_duplicate_wins() {
        let fields =
            json(r#"{"a":[{"playerId":"inner"}],"playerId":"x","name":5,"playerId":"y"}"#).unwrap();
        assert_eq!(*fields.get("playerId"), FieldValue::Text("y".into()));
        assert_eq!(*fields.get("name"), FieldValue::Other("number", true));
        assert_eq!(*fields.get("a"), FieldValue::Absent);
    }

    #[test]
    fn top_level_must_be_json_object_or_array() {
        for text in
            ["{", "5", "\"x\"", "null", "{} {}", "{\"a\":}", "\u{0}", "{\"name\":\"\\ud80\"}"]
        {
            assert!(json(text).is_none(), "{text}");
        }
        assert_eq!(*json("[1,{}]").unwrap().get("name"), FieldValue::Absent);
    }

    #[test]
    fn deep_nesting_is_malformed_without_stack_overflow() {
        for open in ["[", "{\"name\":", "{\"x\":"] {
            assert!(json(&open.repeat(100_000)).is_none());
        }
    }

    #[test]
    fn form_is_parsed_in_its_charset() {
        let name = |form: &[u8], encoding| {
            parse_form(form, encoding, NAMES)
                .and_then(BodyFields::check_storable)
                .map(|fields| fields.get("name").clone())
        };
        for (form, encoding, text) in [
            (&b"name=%E6%B8%B8+x&other=1"[..], UTF_8, "游 x"),
            (b"&&name=a&=&name=b%3D=c%&x", UTF_8, "b==c%"),
            (b"name=%D3%CE%0A\r\n", encoding_rs::GBK, "游\n"),
            (b"name", UTF_8, ""),
        ] {
            assert_eq!(name(form, encoding), Ok(FieldValue::Text(text.into())));
        }
        assert_eq!(name(b"name=%FF", UTF_8), Err(invalid_data("UTF-8")));
        assert_eq!(name(b"", UTF_8), Ok(FieldValue::Absent));
        assert_eq!(name(b"name=a%00", UTF_8), Err(ApiError::contains_nul()));
    }

    #[test]
    fn lone_surrogate_is_replaced_and_nul_in_kept_field_is_rejected() {
        let fields = json(r#"{"name":"A\ud83d","x":"\u0000"}"#).unwrap();
        assert_eq!(*fields.get("name"), FieldValue::Text("A\u{fffd}".into()));
        assert_eq!(
            json(r#"{"name":"A\u0000"}"#).unwrap().check_storable(),
            Err(ApiError::contains_nul())
        );
    }
}
