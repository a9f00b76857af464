//! Sanitises text from external sources: repairs it where possible, and rejects text that cannot be stored.
//!
//! JavaScript strings can contain lone surrogates, for example when a name is truncated in the middle of an emoji.
//! UTF-8 cannot encode them, so each becomes U+FFFD, as it does when a browser sends it as plain text.
//!
//! NUL is an ordinary character everywhere except in PostgreSQL. Text to be stored is rejected if it contains NUL, with
//! or without PostgreSQL, so that behaviour does not change when accounts move there. Lookups of such text find
//! nothing.

pub mod file;
pub mod secret;
pub mod time;

use std::borrow::Cow;

use serde_json::Value as Json;

/// Replaces the escapes of lone surrogates in JSON text with the escape of U+FFFD.
pub fn replace_lone_surrogates(json: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(json);
    let mut at = 0;
    while let Some(next) = json.as_bytes().get(at..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        let escape = at + next;
        at = match (escaped_code_unit(json, escape), escaped_code_unit(json, escape + 6)) {
            // Every other escape is at least two bytes long.
            (None, _) => escape + 2,
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => escape + 12,
            (Some(0xd800..=0xdfff), _) => {
                text.to_mut().replace_range(escape + 2..escape + 6, "fffd");
                escape + 6
            }
            (Some(_), _) => escape + 6,
        };
    }
    text
}

/// Returns the UTF-16 code unit if a `\u1234` escape starts at `at`.
fn escaped_code_unit(json: &str, at: usize) -> Option<u16> {
    let digits = json.get(at..at + 6)?.strip_prefix("\\u")?;
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hex.then(|| u16::from_str_radix(digits, 16).ok()).flatten()
}

/// Returns whether every supported database can store this text.
pub fn is_storable(text: &str) -> bool {
    !text.contains('\0')
}

/// Returns whether every supported database can store all strings and keys in this value.
pub fn is_json_storable(value: &Json) -> bool {
    match value {
        Json::String(text) => is_storable(text),
        Json::Array(values) => values.iter().all(is_json_storable),
        Json::Object(fields) => {
            fields.iter().all(|(name, value)| is_storable(name) && is_json_storable(value))
        }
        Json::Null | Json::Bool(_) | Json::Number(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_lone_surrogates_are_replaced() {
        for (text, expected) in [
            (r#""\ud83d""#, r#""\ufffd""#),
            (r#""\uD83D\uDC20""#, r#""\uD83D\uDC20""#),
            (r#""\udc20\ud83d""#, r#""\ufffd\ufffd""#),
            (r#""\ud83d\ud83d\udc20x""#, r#""\ufffd\ud83d\udc20x""#),
            (r#""\ud83d\n""#, r#""\ufffd\n""#),
            // An escaped backslash followed by plain characters.
            (r#""\\ud83d""#, r#""\\ud83d""#),
            (r#""\\\ud83d""#, r#""\\\ufffd""#),
            (r#""\ud83""#, r#""\ud83""#),
            (r#""\u+83d""#, r#""\u+83d""#),
            ("\\", "\\"),
            ("\\é\\ud8é", "\\é\\ud8é"),
        ] {
            assert_eq!(replace_lone_surrogates(text), expected);
        }
        assert!(matches!(replace_lone_surrogates(r#"{"name":"\u6e38 🐠"}"#), Cow::Borrowed(_)));
    }

    #[test]
    fn nul_is_found_in_nested_values_and_keys() {
        assert!(is_json_storable(&json!({"a": ["x", 1, null, {"b": "\u{1}"}]})));
        assert!(!is_json_storable(&json!({"a": ["x", {"b": "\u{0}"}]})));
        assert!(!is_json_storable(&json!({"a\u{0}": 1})));
    }

    proptest! {
        /// The result matches the standard library's lossy UTF-16 decoding.
        #[test]
        fn any_utf_16_matches_lossy_decoding(
            units in prop::collection::vec(prop_oneof![any::<u16>(), 0xd700_u16..0xe100], 0..12),
        ) {
            let escaped: String = units.iter().map(|unit| format!("\\u{unit:04x}")).collect();
            let text: String = serde_json::from_str(&replace_lone_surrogates(&format!("\"{escaped}\""))).unwrap();
            prop_assert_eq!(text, String::from_utf16_lossy(&units));
        }

        #[test]
        fn arbitrary_text_keeps_its_length(text in "(\\\\|u|d|8|é|\"|.){0,20}") {
            prop_assert_eq!(replace_lone_surrogates(&text).len(), text.len());
        }
    }
}
