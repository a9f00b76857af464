//! Reads clients' JSON as JavaScript would. Values stay text, which keeps the order of their keys.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

/// A value that may be `undefined`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Js<'a>(pub(crate) Option<&'a RawValue>);

/// The fields of an object. Any other value has none.
pub(crate) struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> Fields<'a> {
    pub(crate) fn get(&self, name: &str) -> Js<'a> {
        Js(self.0.get(name).copied())
    }
}

impl<'a> Js<'a> {
    fn text(self) -> &'a str {
        self.0.map_or("undefined", RawValue::get)
    }

    pub(crate) fn fields(self) -> Fields<'a> {
        Fields(serde_json::from_str(self.text()).unwrap_or_default())
    }

    pub(crate) fn is_nullish(self) -> bool {
        matches!(self.text(), "undefined" | "null")
    }

    /// Returns the value if it is truthy, and `undefined` otherwise.
    pub(crate) fn truthy(self) -> Self {
        let is_falsy =
            matches!(self.text(), "null" | "false" | "\"\"") || self.text().parse() == Ok(0.0);
        Self(self.0.filter(|_| !is_falsy))
    }

    pub(crate) fn is_truthy(self) -> bool {
        self.truthy().0.is_some()
    }

    pub(crate) fn type_of(self) -> &'static str {
        match self.text().as_bytes().first() {
            Some(b'u') => "undefined",
            Some(b'"') => "string",
            Some(b't' | b'f') => "boolean",
            Some(b'{' | b'[' | b'n') => "object",
            _ => "number",
        }
    }

    pub(crate) fn string(self) -> Option<String> {
        serde_json::from_str(self.text()).ok()
    }

    pub(crate) fn integer(self) -> Option<i64> {
        self.text().parse().ok()
    }

    /// Returns a string's contents, or any other value's JSON.
    pub(crate) fn display(self) -> String {
        self.string().unwrap_or_else(|| self.text().to_owned())
    }

    /// Returns the JSON on one line. Inside strings, these characters are escaped.
    pub(crate) fn json(self) -> Option<String> {
        self.0.map(|it| it.get().replace(['\n', '\r', '\t'], ""))
    }

    /// Returns the seat that a `playerID` names, as a number or as a string.
    pub(crate) fn seat(self) -> Option<u8> {
        let id = self.display();
        id.parse().ok().filter(|seat: &u8| seat.to_string() == id)
    }
}

/// JavaScript's `parseInt`, with `None` for `NaN`.
pub(crate) fn parse_int(text: &str) -> Option<i64> {
    let text = text.trim_start();
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let count = digits.bytes().take_while(u8::is_ascii_digit).count();
    let number = (count > 0).then(|| digits[..count].parse().unwrap_or(i64::MAX))?;
    Some(if text.starts_with('-') { -number } else { number })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn js(text: &str) -> Js<'_> {
        Js(serde_json::from_str(text).ok())
    }

    #[test]
    fn values_are_read_as_javascript_reads_them() {
        let truthy = ["0", "-0.0", "\"\"", "null", "", "\"0\"", "[]"].map(|it| js(it).is_truthy());
        assert_eq!(truthy, [false, false, false, false, false, true, true]);
        let seats = ["1", "\"1\"", "\"01\"", "\"+1\"", "256", "null"].map(|it| js(it).seat());
        assert_eq!(seats, [Some(1), Some(1), None, None, None, None]);
        assert_eq!([" 3 players", "-2.9", "x", ""].map(parse_int), [Some(3), Some(-2), None, None]);
        let last = js("{\"a\":1,\"\\u0061\":{\"z\":\"\\n\",\n\"b\":2}}").fields().get("a");
        assert_eq!(last.json().as_deref(), Some(r#"{"z":"\n","b":2}"#));
    }
}
