//! Values as people type them and as programs hand them on: with blanks, line ends and quotes around them.
//!
//! A shell, systemd and Compose take the quotes of an environment file off; `docker run --env-file` and
//! Kubernetes do not, and files from Windows leave a carriage return behind. None of that is meant.

/// Quotes that belong together; word processors make the curved ones.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// A byte order mark.
pub(super) const MARK: char = '\u{feff}';

/// What nobody sees.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || c.is_control() || matches!(c, MARK | '\u{200b}')
}

fn is_quote(c: char) -> bool {
    QUOTES.iter().any(|(open, close)| c == *open || c == *close)
}

/// A text without the blanks and quotes around it.
pub(super) fn bare(text: &str) -> &str {
    let mut bare = text.trim_matches(is_blank);
    while let Some(inner) = unquoted(bare) {
        bare = inner.trim_matches(is_blank);
    }
    bare
}

/// A secret without what was never meant to be a part of it: blanks around it, and the mark with which Windows begins a
/// file. That of the cluster keeps its mark: all nodes must have the same one, and earlier versions keep it.
pub(super) fn secret<'a>(name: &str, text: &'a str) -> &'a str {
    let keeps_mark = name == "CLUSTER_SECRET";
    text.trim_matches(|c: char| c.is_whitespace() || c == MARK && !keeps_mark)
}

/// What stands in one pair of quotes.
fn unquoted(text: &str) -> Option<&str> {
    QUOTES.iter().find_map(|(open, close)| {
        let inner = text.strip_prefix(*open)?.strip_suffix(*close)?;
        (!inner.contains([*open, *close])).then_some(inner)
    })
}

/// A list without the blanks around its signs of equality: `1 = host:port` is one part.
pub(super) fn closed_up(text: &str) -> String {
    let sides: Vec<&str> = text.split('=').collect();
    let last = sides.len() - 1;
    let closed = sides.iter().enumerate().map(|(at, side)| {
        let side = if at > 0 { side.trim_start_matches(is_blank) } else { side };
        if at < last { side.trim_end_matches(is_blank) } else { side }
    });
    closed.collect::<Vec<_>>().join("=")
}

/// Whether all of a text stands in quotes.
pub(super) fn is_quoted(text: &str) -> bool {
    unquoted(text).is_some()
}

/// The parts of a list, whatever stands between them: commas, semicolons, blanks or line ends. None of our lists
/// has parts with one of these in them.
pub(super) fn parts(text: &str) -> Vec<&str> {
    let is_between = |c| is_blank(c) || matches!(c, ',' | ';' | '，' | '；' | '、');
    let text = text.trim_matches(is_blank);
    // As programs print a list: ["a", "b"].
    let printed = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    let text = printed.filter(|text| text.trim().starts_with(is_quote)).unwrap_or(text);
    text.split(is_between)
        .map(|part| part.trim_matches(is_quote))
        .filter(|part| !part.is_empty())
        .collect()
}

/// Whether a text came as bytes that are none in UTF-8.
pub(super) fn is_garbled(text: &str) -> bool {
    text.contains(char::REPLACEMENT_CHARACTER)
}

/// What is odd about a text and can't be seen where it is hidden.
pub(super) fn oddity(text: &str) -> Option<&'static str> {
    let seen = text.trim_matches(is_blank);
    if is_garbled(text) {
        Some("in another encoding than UTF-8")
    } else if unquoted(seen).is_some() {
        Some("in quotes")
    } else if seen.starts_with(is_quote) || seen.ends_with(is_quote) {
        Some("with a quotation mark at one end")
    } else if text.starts_with(MARK) {
        Some("with a byte order mark before it")
    } else if text.ends_with('\r') {
        Some("with a carriage return at its end")
    } else if seen.len() < text.len() {
        Some("with blanks around it")
    } else if seen.contains(is_blank) {
        Some("with blanks in it")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_and_quotes_around_a_value_are_no_part_of_it() {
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
            assert_eq!(bare(text), "8102", "{text:?}");
        }
        for text in ["", "\r", " \t", "\"\"", "''", "\" \""] {
            assert_eq!(bare(text), "", "{text:?}");
        }
        for text in ["\"", "\"8102", "\"a\" or \"b\"", "it's", "'a\""] {
            assert_eq!(bare(text), text);
        }
    }

    #[test]
    fn a_list_is_the_same_whatever_stands_between_its_parts() {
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
            assert_eq!(parts(text), ["a@x", "b@x"], "{text:?}");
        }
        assert_eq!(parts("[::1]:1"), ["[::1]:1"]);
        assert_eq!(parts(&closed_up(" 1 = a:1; 2=b:2 3 =c:3")), ["1=a:1", "2=b:2", "3=c:3"]);
        assert_eq!(parts(" ; ,"), Vec::<&str>::new());
    }

    #[test]
    fn what_is_odd_about_a_hidden_text_is_said() {
        for (text, said) in [
            ("plain", None),
            ("\"secret\"", Some("in quotes")),
            ("\"secret\"\r", Some("in quotes")),
            ("'secret", Some("with a quotation mark at one end")),
            ("secret\r", Some("with a carriage return at its end")),
            ("\u{feff}secret\r", Some("with a byte order mark before it")),
            ("secr\u{fffd}t", Some("in another encoding than UTF-8")),
            ("secret ", Some("with blanks around it")),
            ("two words", Some("with blanks in it")),
        ] {
            assert_eq!(oddity(text), said, "{text:?}");
        }
    }
}
