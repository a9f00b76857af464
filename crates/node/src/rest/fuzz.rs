//! Property tests: any body is either rejected as malformed or yields exactly the requested fields.

use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Value, json};
use serverv2_testkit::fuzz::{any_json, changed, changes, slipped, slips};

use super::body::{Given, parse_form, parse_json};

const NAMES: &[&str] = &["playerId", "name"];
const BITS: &[&str] = &[
    "[",
    "]",
    "{",
    "}",
    ",",
    ":",
    "\"",
    "\\",
    "\\u12",
    "null",
    "\"name\":",
    "1e999",
    "\u{0}",
    "[[[[",
];

/// Returns the expected field value for this JSON value.
fn given(value: Option<&Value>) -> Given {
    match value {
        None => Given::Absent,
        Some(Value::String(text)) => Given::Text(text.clone()),
        Some(Value::Null) => Given::Other("null", false),
        Some(Value::Bool(value)) => Given::Other("boolean", *value),
        Some(Value::Number(number)) => Given::Other("number", number.as_f64() != Some(0.0)),
        Some(Value::Array(_)) => Given::Other("array", true),
        Some(Value::Object(_)) => Given::Other("object", true),
    }
}

proptest! {
    #[test]
    fn a_body_of_json_says_what_it_says(
        any in any_json(),
        changes in changes(),
        spoilt in any::<bool>(),
    ) {
        let good = json!({"playerId": "x", "name": "Ann", "more": {"name": 5}});
        let value = if spoilt { changed(good, &changes) } else { any };
        let read = parse_json(&value.to_string(), NAMES);
        let nul = |name: &&str| value[*name].as_str().is_some_and(|text| text.contains('\0'));
        let fine = (value.is_object() || value.is_array()) && !NAMES.iter().any(nul);
        prop_assert_eq!(read.is_ok(), fine);
        if let Ok(fields) = read {
            for name in NAMES {
                prop_assert_eq!(fields.get(name), &given(value.get(name)));
            }
        }
    }

    #[test]
    fn a_slipped_body_is_malformed_or_read(slips in slips(BITS)) {
        let text = slipped(r#"{"playerId":"x","name":"Ann \u6e38","more":[{"name":1}]}"#, &slips);
        let read = parse_json(&text, NAMES);
        let is_json = serde_json::from_str::<Value>(&text)
            .is_ok_and(|value| value.is_object() || value.is_array());
        // A number that overflows `f64` is skipped if it is not in a requested field.
        prop_assert!(read.is_ok() == is_json || text.contains("1e999"), "{text}");
    }

    #[test]
    fn bytes_are_malformed_or_read(bytes in vec(any::<u8>(), 0..200)) {
        let _ = parse_json(&String::from_utf8_lossy(&bytes), NAMES);
        let _ = parse_form(&bytes, encoding_rs::UTF_8, NAMES);
    }
}
