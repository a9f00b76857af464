//! Terminal formatting: colours, column widths, and values in JavaScript notation.
//!
//! Text from rules, players and files is escaped, so that it cannot move the cursor or change the text direction.

use std::fmt::Write as _;

use serde_json::Value as Json;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Line width, in columns.
pub(super) const WIDTH: usize = 100;

/// Applies terminal colours, if they are enabled.
#[derive(Clone, Copy, Debug)]
pub(super) struct Palette {
    pub(super) colours: bool,
}

impl Palette {
    fn with(self, code: &str, text: &str) -> String {
        let text = escaped(text);
        if self.colours { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text }
    }

    pub(super) fn bold(self, text: &str) -> String {
        self.with("1", text)
    }

    pub(super) fn dim(self, text: &str) -> String {
        self.with("2", text)
    }

    /// Dims trusted multi-line text, keeping its line breaks.
    pub(super) fn dim_lines(self, text: &str) -> String {
        text.lines().map(|line| self.dim(line)).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn success(self, text: &str) -> String {
        self.with("32", text)
    }

    pub(super) fn error(self, text: &str) -> String {
        self.with("1;31", text)
    }

    pub(super) fn warning(self, text: &str) -> String {
        self.with("33", text)
    }

    /// Colours text in the colour of the player in `seat`.
    pub(super) fn seat(self, seat: usize, text: &str) -> String {
        self.with(["36", "35", "34", "96", "95", "94", "93", "92"][seat % 8], text)
    }
}

/// Names the seats of a battle with this many, for an error message.
pub(crate) fn seat_numbers(seats: usize) -> String {
    match seats {
        0 | 1 => "0".into(),
        2 => "0 or 1".into(),
        _ => format!("from 0 to {}", seats - 1),
    }
}

/// Escapes control and text-direction characters, and replaces each tab with two spaces.
pub(super) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\t' => escaped.push_str("  "),
            _ if needs_escaping(character) => escaped.extend(character.escape_default()),
            _ => escaped.push(character),
        }
    }
    escaped
}

fn needs_escaping(character: char) -> bool {
    let is_bidi_control = matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    character.is_control() || is_bidi_control
}

/// Truncates text to `width` columns.
pub(super) fn truncate(text: &str, width: usize) -> String {
    let text = escaped(text);
    if text.width() <= width {
        return text;
    }
    let (mut kept, mut used) = (String::new(), 1);
    for character in text.chars() {
        used += character.width().unwrap_or(0);
        if used > width {
            break;
        }
        kept.push(character);
    }
    kept + "…"
}

/// Wraps text to at most `lines_max` lines, at spaces where possible. Continuation lines are indented.
pub(super) fn wrapped(text: &str, width: usize, lines_max: usize) -> Vec<String> {
    let text = escaped(text);
    let (mut rest, mut lines) = (text.as_str(), Vec::new());
    loop {
        let indent = if lines.is_empty() { "" } else { "  " };
        let available = width.saturating_sub(indent.len()).max(10);
        if rest.width() <= available || lines.len() + 1 >= lines_max {
            lines.push(format!("{indent}{}", truncate(rest, available)));
            return lines;
        }
        let mut used = 0;
        let fits = rest.char_indices().find(|(_, character)| {
            used += character.width().unwrap_or(0);
            used > available
        });
        let fits = fits.map_or(rest.len(), |(at, _)| at);
        let space = rest[..fits].rfind(' ').filter(|at| *at > fits / 2);
        let (line, remainder) = rest.split_at(space.unwrap_or(fits));
        lines.push(format!("{indent}{line}"));
        rest = remainder.trim_start();
    }
}

/// Pads text with trailing spaces to `width` columns.
pub(super) fn padded(text: &str, width: usize) -> String {
    let text = escaped(text);
    let spaces = width.saturating_sub(text.width());
    format!("{text}{:spaces$}", "")
}

/// Formats a number with thousands separators: 12,345.
pub(super) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Formats a count with its noun, adding `s` for the plural: `1 step`, `2 steps`.
pub(super) fn pluralise(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats JSON text on one line in JavaScript notation, truncated to `width` columns.
pub(super) fn abbreviate(json: &str, width: usize) -> String {
    let mut shown = String::new();
    let mut rest = json;
    // Stop early: the input may be very long, and the rest would be truncated anyway.
    while let Some(next) = rest.chars().next().filter(|_| shown.len() <= 4 * width) {
        if next == '"' {
            let end = string_end(rest);
            let (text, remainder) = rest.split_at(end);
            let text: String = serde_json::from_str(text).unwrap_or_else(|_| text.to_owned());
            let is_key = remainder.trim_start().starts_with(':');
            shown += &if is_key && is_identifier(&text) { text } else { quoted(&text) };
            rest = remainder;
            continue;
        }
        match next {
            ',' => shown.push_str(", "),
            ':' => shown.push_str(": "),
            _ if next.is_whitespace() => {}
            _ => shown.push(next),
        }
        rest = &rest[next.len_utf8()..];
    }
    truncate(&shown, width)
}

/// Like [`abbreviate`], for a parsed value.
pub(super) fn abbreviate_value(value: &Json, width: usize) -> String {
    abbreviate(&value.to_string(), width)
}

/// Returns the offset just past the JSON string literal at the start of `json`.
fn string_end(json: &str) -> usize {
    let bytes = json.as_bytes();
    let mut at = 1;
    while at < bytes.len() {
        match bytes[at] {
            b'\\' => at += 2,
            b'"' => return at + 1,
            _ => at += 1,
        }
    }
    json.len()
}

fn quoted(text: &str) -> String {
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    let mut quoted = String::from(quote);
    for character in text.chars() {
        match character {
            '\n' => quoted.push_str("\\n"),
            '\\' => quoted.push_str("\\\\"),
            _ if character == quote => quoted.extend(['\\', quote]),
            _ => quoted.push(character),
        }
    }
    quoted.push(quote);
    quoted
}

/// Returns whether a key can be written without quotes.
pub(super) fn is_identifier(key: &str) -> bool {
    let is_letter = |it: char| it.is_alphabetic() || it == '_' || it == '$';
    key.starts_with(is_letter) && key.chars().all(|it| is_letter(it) || it.is_numeric())
}

/// Returns the path of the member `key` of the object at `path`.
pub(super) fn member_path(path: &str, key: &str) -> String {
    match (is_identifier(key), path.is_empty()) {
        (true, true) => key.to_owned(),
        (true, false) => format!("{path}.{key}"),
        (false, _) => format!("{path}[{}]", quoted(key)),
    }
}

/// Formats a value in full: on one line if it fits, otherwise with one item per line.
pub(super) fn pretty(value: &Json, indent: usize) -> String {
    let mut text = String::new();
    write_pretty(&mut text, value, indent, 0);
    text
}

/// Appends a formatted value. `before` is the number of columns already used on its first line, after the indentation.
fn write_pretty(text: &mut String, value: &Json, indent: usize, before: usize) {
    let spaces = |text: &mut String, count: usize| text.extend(std::iter::repeat_n(' ', count));
    let line = abbreviate_value(value, usize::MAX / 8);
    let is_empty = matches!(value, Json::Array(items) if items.is_empty())
        || matches!(value, Json::Object(members) if members.is_empty());
    if indent + before + line.width() < WIDTH
        || is_empty
        || !(value.is_array() || value.is_object())
    {
        text.push_str(&line);
        return;
    }
    let item = |text: &mut String, key: Option<&str>, value: &Json| {
        text.push('\n');
        spaces(text, indent + 2);
        let key =
            key.map(|key| if is_identifier(key) { escaped(key) } else { escaped(&quoted(key)) });
        let before = key.as_ref().map_or(0, |key| key.width() + 2);
        if let Some(key) = key {
            _ = write!(text, "{key}: ");
        }
        write_pretty(text, value, indent + 2, before);
        text.push(',');
    };
    let (open, close) = if value.is_array() { ('[', ']') } else { ('{', '}') };
    text.push(open);
    match value {
        Json::Array(items) => items.iter().for_each(|value| item(text, None, value)),
        Json::Object(members) => {
            members.iter().for_each(|(key, value)| item(text, Some(key), value));
        }
        _ => {}
    }
    text.push('\n');
    spaces(text, indent);
    text.push(close);
}

/// Quotes a command-line argument for the shell, if necessary.
pub(super) fn shell_quote(word: &str) -> String {
    let is_safe = |it: char| it.is_alphanumeric() || "/._-+=:@%,".contains(it);
    if !word.is_empty() && word.chars().all(is_safe) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_formatted_in_javascript_notation() {
        for (json, shown) in [
            (r#"{"send":{"name":"Irene","n":1.5}}"#, "{send: {name: 'Irene', n: 1.5}}"),
            (r#"{ "a b" : [ null, true ] }"#, "{'a b': [null, true]}"),
            (r#""Bob's\n\"x\" \u00fc\\""#, r#"'Bob\'s\n"x" ü\\'"#),
            (r#"["Bob's"]"#, r#"["Bob's"]"#),
            ("\"\\u001b[2J\\u202e\"", r"'\u{1b}[2J\u{202e}'"),
            (r#"{"阿":"卡"}"#, "{阿: '卡'}"),
            (r#""cut"#, "'\"cut'"),
        ] {
            assert_eq!(abbreviate(json, 80), shown, "{json}");
        }
        assert_eq!(abbreviate(r#"["aaaa","阿卡迪亚"]"#, 13), "['aaaa', '阿…");
    }

    #[test]
    fn long_value_has_one_item_per_line() {
        let value =
            json!({"crew": ["x".repeat(50), "y".repeat(50)], "ship": {"name": "Heron"}, "z": []});
        let expected = format!(
            "{{\n    crew: [\n      '{}',\n      '{}',\n    ],\n    ship: {{name: 'Heron'}},\n    z: [],\n  }}",
            "x".repeat(50),
            "y".repeat(50)
        );
        assert_eq!(pretty(&value, 2), expected);
    }

    #[test]
    fn long_line_wraps_with_indentation() {
        assert_eq!(wrapped("short", 20, 3), ["short"]);
        let text = "taken {ship: {name: 'Heron'}, by: 0}";
        assert_eq!(wrapped(text, 20, 3), ["taken {ship: {name:", "  'Heron'}, by: 0}"]);
        assert_eq!(wrapped(text, 20, 1), ["taken {ship: {name:…"]);
        assert_eq!(
            wrapped(&"阿".repeat(12), 20, 2),
            ["阿".repeat(10), format!("  {}", "阿".repeat(2))]
        );
    }

    #[test]
    fn shell_arguments_are_quoted_and_numbers_grouped() {
        let words = ["a/b.json", "my game", "it's", ""].map(shell_quote);
        assert_eq!(words, ["a/b.json", "'my game'", r"'it'\''s'", "''"]);
        assert_eq!([0, 999, 1_000, 1_234_567].map(count), ["0", "999", "1,000", "1,234,567"]);
    }
}
