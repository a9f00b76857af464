//! Property tests: any body is either rejected as malformed or yields exactly the requested fields.

use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Value, json};
use serverv2_testkit::fuzz::{any_json, json_mutations, mutate_json, mutate_text, text_mutations};

use super::body::{FieldValue, parse_form, parse_json};

const NAMES: &[&str] = &["playerId", "name"];
const FRAGMENTS: &[&str] = &[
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
fn expected_value(value: Option<&Value>) -> FieldValue {
    match value {
        None => FieldValue::Absent,
        Some(Value::String(text)) => FieldValue::Text(text.clone()),
        Some(Value::Null) => FieldValue::Other("null", false),
        Some(Value::Bool(value)) => FieldValue::Other("boolean", *value),
        Some(Value::Number(number)) => FieldValue::Other("number", number.as_f64() != Some(0.0)),
        Some(Value::Array(_)) => FieldValue::Other("array", true),
        Some(Value::Object(_)) => FieldValue::Other("object", true),
    }
}

proptest! {
    #[test]
    fn json_body_yields_its_fields(
        any in any_json(),
        changes in json_mutations(),
        mutate in any::<bool>(),
    ) {
        let good = json!({"playerId": "x", "name": "Ann", "more": {"name": 5}});
        let value = if mutate { mutate_json(good, &changes) } else { any };
        let read = parse_json(&value.to_string(), NAMES).and_then(super::body::BodyFields::check_storable);
        let nul = |name: &&str| value[*name].as_str().is_some_and(|text| text.contains('\0'));
        let is_valid = (value.is_object() || value.is_array()) && !NAMES.iter().any(nul);
        prop_assert_eq!(read.is_ok(), is_valid);
        if let Ok(fields) = read {
            for name in NAMES {
                prop_assert_eq!(fields.get(name), &expected_value(value.get(name)));
            }
        }
    }

    #[test]
    fn mutated_body_is_accepted_only_if_valid_json(mutations in text_mutations(FRAGMENTS)) {
        let text = mutate_text(r#"{"playerId":"x","name":"Ann \u6e38","more":[{"name":1}]}"#, &mutations);
        let read = parse_json(&text, NAMES);
        let is_json = serde_json::from_str::<Value>(&text)
            .is_ok_and(|value| value.is_object() || value.is_array());
        // A number that overflows `f64` is skipped if it is not in a requested field.
        prop_assert!(read.is_ok() == is_json || text.contains("1e999"), "{text}");
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in vec(any::<u8>(), 0..200)) {
        let _ = parse_json(&String::from_utf8_lossy(&bytes), NAMES);
        let _ = parse_form(&bytes, encoding_rs::UTF_8, NAMES);
    }
}
