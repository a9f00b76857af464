//! Text from outside, by whichever way it comes: what can be mended is, what can't be kept is refused.
//!
//! Our clients' language holds halves of characters: a name that was cut to a length may end in the middle of an
//! emoji. UTF-8 has no such thing, so each half becomes U+FFFD, as it does when a browser sends it as plain text.
//! A NUL is a character like others everywhere but in PostgreSQL. What would be kept is refused with one in it, whether
//! or not there is a PostgreSQL, so that nothing changes when accounts move there; what is looked for isn't found.

pub mod file;
pub mod secret;
pub mod time;

use std::borrow::Cow;

use serde_json::Value as Json;

/// Text of JSON in which no escape stands for half a character.
pub fn mended(json: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(json);
    let mut at = 0;
    while let Some(next) = json.as_bytes().get(at..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        let escape = at + next;
        at = match (unit(json, escape), unit(json, escape + 6)) {
            // Whatever it is, it is two bytes long at least.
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

/// The UTF-16 unit that is escaped here, if one is: `\u1234`.
fn unit(json: &str, at: usize) -> Option<u16> {
    let digits = json.get(at..at + 6)?.strip_prefix("\\u")?;
    let plain = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    plain.then(|| u16::from_str_radix(digits, 16).ok()).flatten()
}

/// Whether every database keeps this text.
pub fn is_lasting(text: &str) -> bool {
    !text.contains('\0')
}

/// Whether every database keeps all texts in there.
pub fn is_all_lasting(value: &Json) -> bool {
    match value {
        Json::String(text) => is_lasting(text),
        Json::Array(values) => values.iter().all(is_all_lasting),
        Json::Object(fields) => {
            fields.iter().all(|(name, value)| is_lasting(name) && is_all_lasting(value))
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
    fn halves_of_characters_are_replaced_and_nothing_else() {
        for (text, mended_text) in [
            (r#""\ud83d""#, r#""\ufffd""#),
            (r#""\uD83D\uDC20""#, r#""\uD83D\uDC20""#),
            (r#""\udc20\ud83d""#, r#""\ufffd\ufffd""#),
            (r#""\ud83d\ud83d\udc20x""#, r#""\ufffd\ud83d\udc20x""#),
            (r#""\ud83d\n""#, r#""\ufffd\n""#),
            // An escaped backslash and four letters.
            (r#""\\ud83d""#, r#""\\ud83d""#),
            (r#""\\\ud83d""#, r#""\\\ufffd""#),
            (r#""\ud83""#, r#""\ud83""#),
            (r#""\u+83d""#, r#""\u+83d""#),
            ("\\", "\\"),
            ("\\é\\ud8é", "\\é\\ud8é"),
        ] {
            assert_eq!(mended(text), mended_text);
        }
        assert!(matches!(mended(r#"{"name":"\u6e38 🐠"}"#), Cow::Borrowed(_)));
    }

    #[test]
    fn a_nul_is_found_wherever_it_stands() {
        assert!(is_all_lasting(&json!({"a": ["x", 1, null, {"b": "\u{1}"}]})));
        assert!(!is_all_lasting(&json!({"a": ["x", {"b": "\u{0}"}]})));
        assert!(!is_all_lasting(&json!({"a\u{0}": 1})));
    }

    proptest! {
        /// As the standard library reads UTF-16 with halves in it.
        #[test]
        fn any_utf_16_becomes_text(
            units in prop::collection::vec(prop_oneof![any::<u16>(), 0xd700_u16..0xe100], 0..12),
        ) {
            let escaped: String = units.iter().map(|unit| format!("\\u{unit:04x}")).collect();
            let text: String = serde_json::from_str(&mended(&format!("\"{escaped}\""))).unwrap();
            prop_assert_eq!(text, String::from_utf16_lossy(&units));
        }

        #[test]
        fn no_text_does_harm(text in "(\\\\|u|d|8|é|\"|.){0,20}") {
            prop_assert_eq!(mended(&text).len(), text.len());
        }
    }
}
