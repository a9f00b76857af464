//! Normalisation of raw values, which may be surrounded by whitespace, line endings or quotes.
//!
//! Shells, systemd and Compose strip the quotes in an environment file, but `docker run --env-file` and Kubernetes do
//! not. Files from Windows leave a trailing carriage return. None of these characters is intended as part of the value.

/// Pairs of opening and closing quotes. The curly ones come from word processors.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// The byte order mark.
pub(super) const BOM: char = '\u{feff}';

/// Returns whether a character is whitespace or otherwise invisible.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || c.is_control() || matches!(c, BOM | '\u{200b}')
}

fn is_quote(c: char) -> bool {
    QUOTES.iter().any(|(open, close)| c == *open || c == *close)
}

/// Strips surrounding whitespace and quotes.
pub(super) fn trimmed(text: &str) -> &str {
    let mut trimmed = text.trim_matches(is_blank);
    while let Some(inner) = unquoted(trimmed) {
        trimmed = inner.trim_matches(is_blank);
    }
    trimmed
}

/// Strips surrounding whitespace and a byte order mark from a secret. `CLUSTER_SECRET` keeps its mark, because all
/// nodes must have the same secret and earlier versions keep the mark.
pub(super) fn trim_secret<'a>(name: &str, text: &'a str) -> &'a str {
    let keeps_bom = name == "CLUSTER_SECRET";
    text.trim_matches(|c: char| c.is_whitespace() || c == BOM && !keeps_bom)
}

/// Returns the contents of `text` if it is enclosed in one pair of quotes.
fn unquoted(text: &str) -> Option<&str> {
    QUOTES.iter().find_map(|(open, close)| {
        let inner = text.strip_prefix(*open)?.strip_suffix(*close)?;
        (!inner.contains([*open, *close])).then_some(inner)
    })
}

/// Removes whitespace around `=`, so that `1 = host:port` is a single list item.
pub(super) fn trim_around_equals(text: &str) -> String {
    let sides: Vec<&str> = text.split('=').collect();
    let last = sides.len() - 1;
    let trimmed_sides = sides.iter().enumerate().map(|(at, side)| {
        let side = if at > 0 { side.trim_start_matches(is_blank) } else { side };
        if at < last { side.trim_end_matches(is_blank) } else { side }
    });
    trimmed_sides.collect::<Vec<_>>().join("=")
}

/// Returns whether the whole string is enclosed in quotes.
pub(super) fn is_quoted(text: &str) -> bool {
    unquoted(text).is_some()
}

/// Splits a list on commas, semicolons, whitespace or line endings. No list setting has items that contain these.
pub(super) fn split_list(text: &str) -> Vec<&str> {
    let is_separator = |c| is_blank(c) || matches!(c, ',' | ';' | '，' | '；' | '、');
    let text = text.trim_matches(is_blank);
    // Also accept a JSON-style array: `["a", "b"]`.
    let array_items = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let text = array_items.filter(|text| text.trim().starts_with(is_quote)).unwrap_or(text);
    text.split(is_separator)
        .map(|part| part.trim_matches(is_quote))
        .filter(|part| !part.is_empty())
        .collect()
}

/// Returns whether the string was decoded from invalid UTF-8.
pub(super) fn is_garbled(text: &str) -> bool {
    text.contains(char::REPLACEMENT_CHARACTER)
}

/// Describes an anomaly in a value that would go unnoticed if the value is redacted.
pub(super) fn anomaly(text: &str) -> Option<&'static str> {
    let visible = text.trim_matches(is_blank);
    if is_garbled(text) {
        Some("not valid UTF-8")
    } else if unquoted(visible).is_some() {
        Some("in quotes")
    } else if visible.starts_with(is_quote) || visible.ends_with(is_quote) {
        Some("with a quotation mark at one end")
    } else if text.starts_with(BOM) {
        Some("with a leading byte order mark")
    } else if text.ends_with('\r') {
        Some("with a trailing carriage return")
    } else if visible.len() < text.len() {
        Some("with surrounding whitespace")
    } else if visible.contains(is_blank) {
        Some("containing whitespace")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surrounding_whitespace_and_quotes_are_stripped() {
        for text in [
            "8102",
            " 8102\r\n",
            "\"8102\"",
            "'8102'\r",
            "\" 8102 \"",
            "“8102”",
            "\u{feff}8102",
            "'\"8102\"'",
        ] {
            assert_eq!(trimmed(text), "8102", "{text:?}");
        }
        for text in ["", "\r", " \t", "\"\"", "''", "\" \""] {
            assert_eq!(trimmed(text), "", "{text:?}");
        }
        for text in ["\"", "\"8102", "\"a\" or \"b\"", "it's", "'a\""] {
            assert_eq!(trimmed(text), text);
        }
    }

    #[test]
    fn list_splits_on_any_separator() {
        for text in [
            "a@x,b@x",
            "a@x;b@x",
            " a@x ; b@x;\r\n",
            "a@x b@x",
            "a@x\nb@x\n",
            "\"a@x,b@x\"",
            "\"a@x\",\"b@x\"",
            "[\"a@x\", \"b@x\"]",
            "a@x，b@x",
        ] {
            assert_eq!(split_list(text), ["a@x", "b@x"], "{text:?}");
        }
        assert_eq!(split_list("[::1]:1"), ["[::1]:1"]);
        assert_eq!(
            split_list(&trim_around_equals(" 1 = a:1; 2=b:2 3 =c:3")),
            ["1=a:1", "2=b:2", "3=c:3"]
        );
        assert_eq!(split_list(" ; ,"), Vec::<&str>::new());
    }

    #[test]
    fn anomalies_are_described() {
        for (text, expected) in [
            ("plain", None),
            ("\"secret\"", Some("in quotes")),
            ("\"secret\"\r", Some("in quotes")),
            ("'secret", Some("with a quotation mark at one end")),
            ("secret\r", Some("with a trailing carriage return")),
            ("\u{feff}secret\r", Some("with a leading byte order mark")),
            ("secr\u{fffd}t", Some("not valid UTF-8")),
            ("secret ", Some("with surrounding whitespace")),
            ("two words", Some("containing whitespace")),
        ] {
            assert_eq!(anomaly(text), expected, "{text:?}");
        }
    }
}
