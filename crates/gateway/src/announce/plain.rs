//! Converts a value sent by a Node.js process into the value that clients receive. The result matches Socket.IO's own
//! adapter, which decodes with notepack and encodes as JSON with binary attachments.
//!
//! | Input | Output |
//! |---|---|
//! | a date | the string that `Date` produces in JSON |
//! | `undefined` | omitted in an object, `null` elsewhere |
//! | NaN or infinity | `null` |
//! | a key that is a number, a boolean or `null` | the key as a string |
//! | an extension unknown to notepack, such as other encoders use for sets | its type and its bytes |

use rmpv::Value;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::WallTime;

/// `MessagePack`'s timestamp extension type.
const TIMESTAMP: i8 = -1;
/// Extension type that older notepack versions use for `undefined`, dates and buffers, distinguished by length.
const LEGACY_EXTENSION: i8 = 0;
/// Length of the Gregorian calendar's 400-year cycle, in milliseconds.
const ERA_MS: i64 = 146_097 * 86_400_000;
/// Maximum distance of a JavaScript date from the Unix epoch, in milliseconds.
const DATE_MS_MAX: i64 = 8_640_000_000_000_000;

/// Converts a value to the form that clients receive. Returns `None` for `undefined`.
pub(super) fn for_client(value: &Value) -> Option<Value> {
    Some(match value {
        Value::F32(number) if !number.is_finite() => Value::Nil,
        Value::F64(number) if !number.is_finite() => Value::Nil,
        // JavaScript strings may contain lone surrogates.
        Value::String(text) => String::from_utf8_lossy(text.as_bytes()).as_ref().into(),
        Value::Array(values) => Value::Array(values.iter().map(for_client_or_null).collect()),
        Value::Map(fields) => {
            let field = |(name, value): &(Value, Value)| Some((key(name)?, for_client(value)?));
            Value::Map(fields.iter().filter_map(field).collect())
        }
        Value::Ext(LEGACY_EXTENSION, bytes) if bytes.len() == 1 => return None,
        Value::Ext(kind, bytes) => match timestamp_ms(*kind, bytes) {
            Some(ms) => date(ms).map_or(Value::Nil, Value::from),
            None if *kind == LEGACY_EXTENSION => Value::Binary(bytes.clone()),
            None => Value::Array(vec![(*kind).into(), Value::Binary(bytes.clone())]),
        },
        other => other.clone(),
    })
}

/// Like `for_client`, but maps `undefined` to `null`.
pub(super) fn for_client_or_null(value: &Value) -> Value {
    for_client(value).unwrap_or(Value::Nil)
}

/// Converts a map key to a property name. Returns `None` unless it is a string, number, boolean or `null`.
fn key(value: &Value) -> Option<Value> {
    Some(match value {
        Value::String(_) => for_client(value)?,
        Value::Nil => "null".into(),
        Value::Boolean(flag) => flag.to_string().into(),
        Value::Integer(number) => number.to_string().into(),
        Value::F32(_) | Value::F64(_) => value.as_f64()?.to_string().into(),
        _ => return None,
    })
}

/// Decodes a date extension into milliseconds since the Unix epoch. Returns `None` for other extensions.
fn timestamp_ms(kind: i8, bytes: &[u8]) -> Option<i64> {
    let ms = |seconds: i64, nanos: u32| {
        seconds.checked_mul(1_000)?.checked_add(i64::from(nanos / 1_000_000))
    };
    // An out-of-range timestamp is still a date, but it has no string form.
    let out_of_range = Some(i64::MAX);
    match (kind, bytes.len()) {
        (TIMESTAMP, 4) => ms(i64::from(u32::from_be_bytes(bytes.try_into().ok()?)), 0),
        (TIMESTAMP, 8) => {
            let both = u64::from_be_bytes(bytes.try_into().ok()?);
            ms(i64::try_from(both & 0x3_ffff_ffff).ok()?, u32::try_from(both >> 34).ok()?)
        }
        (TIMESTAMP, 12) => {
            let (nanos, seconds) = bytes.split_first_chunk::<4>()?;
            let seconds = i64::from_be_bytes(seconds.try_into().ok()?);
            ms(seconds, u32::from_be_bytes(*nanos)).or(out_of_range)
        }
        (LEGACY_EXTENSION, 8) => Some(i64::from_be_bytes(bytes.try_into().ok()?)),
        _ => None,
    }
}

/// Formats a date like `Date.prototype.toISOString`.
fn date(ms: i64) -> Option<String> {
    if !(-DATE_MS_MAX..=DATE_MS_MAX).contains(&ms) {
        return None;
    }
    // The calendar repeats, so the date is formatted in the cycle that begins with the Unix epoch.
    let shifted = iso_timestamp(WallTime(ms.rem_euclid(ERA_MS).unsigned_abs()));
    let (year, rest) = shifted.split_once('-')?;
    let year = year.parse::<i64>().ok()? + ms.div_euclid(ERA_MS) * 400;
    Some(match year {
        0..=9_999 => format!("{year:04}-{rest}"),
        _ => format!("{year:+07}-{rest}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_json(value: &Value) -> String {
        serde_json::to_string(&for_client_or_null(value)).unwrap()
    }

    /// Encodes a timestamp in the 96-bit format, as notepack 3 and msgpackr do for dates that do not fit a shorter one.
    fn timestamp(seconds: i64, nanos: u32) -> Value {
        let bytes = [&nanos.to_be_bytes()[..], &seconds.to_be_bytes()].concat();
        Value::Ext(TIMESTAMP, bytes)
    }

    #[test]
    fn dates_are_formatted_as_in_javascript() {
        let short = Value::Ext(TIMESTAMP, 1_750_406_400_u32.to_be_bytes().to_vec());
        assert_eq!(to_json(&short), r#""2025-06-20T08:00:00.000Z""#);
        let with_ms = (123_000_000_u64 << 34) | 1_750_406_400;
        let with_ms = Value::Ext(TIMESTAMP, with_ms.to_be_bytes().to_vec());
        assert_eq!(to_json(&with_ms), r#""2025-06-20T08:00:00.123Z""#);
        let older = Value::Ext(LEGACY_EXTENSION, 1_750_406_400_123_i64.to_be_bytes().to_vec());
        assert_eq!(to_json(&older), r#""2025-06-20T08:00:00.123Z""#);
        for (seconds, nanos, text) in [
            (-1, 999_000_000, r#""1969-12-31T23:59:59.999Z""#),
            (-62_198_755_200, 0, r#""-000001-01-01T00:00:00.000Z""#),
            (8_640_000_000_000, 0, r#""+275760-09-13T00:00:00.000Z""#),
            (-8_640_000_000_000, 0, r#""-271821-04-20T00:00:00.000Z""#),
            (8_640_000_000_001, 0, "null"),
            (i64::MIN, u32::MAX, "null"),
        ] {
            assert_eq!(to_json(&timestamp(seconds, nanos)), text);
        }
    }

    #[test]
    fn values_without_json_form_are_omitted_or_null() {
        let undefined = || Value::Ext(LEGACY_EXTENSION, vec![0]);
        assert_eq!(
            to_json(&Value::Array(vec![undefined(), f64::NAN.into(), 1.into()])),
            "[null,null,1]"
        );
        let map = |fields: Vec<(Value, Value)>| to_json(&Value::Map(fields));
        assert_eq!(map(vec![("a".into(), undefined()), ("b".into(), 2.into())]), r#"{"b":2}"#);
        assert_eq!(map(vec![(7.into(), 1.into()), (true.into(), 2.into())]), r#"{"7":1,"true":2}"#);
        assert_eq!(to_json(&Value::Ext(115, vec![1])), "[115,[1]]");
        assert_eq!(to_json(&Value::Ext(LEGACY_EXTENSION, vec![1, 2])), "[1,2]", "bytes");
    }
}
