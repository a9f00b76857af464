//! A string type that keeps secrets out of logs.

use std::collections::BTreeSet;
use std::fmt;

/// A secret string. Its `Debug` output is `(hidden)`, so logging it by mistake reveals nothing.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a string.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the secret. Call this only where the value is used.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

/// Length from which a secret is also hidden inside a word. A shorter one occurs in ordinary words by chance.
const UNIQUE_BYTES_MIN: usize = 8;

/// Replaces each of the secrets in a text from another program, which may quote what it was sent: whole, cut short, or
/// with escapes.
pub fn hide<'a>(text: &str, secrets: impl IntoIterator<Item = &'a str>) -> String {
    let mut is_hidden = vec![false; text.len()];
    let (positions, letters) = letters_of(text);
    for secret in secrets {
        let (_, own) = letters_of(secret);
        let parts: BTreeSet<_> = own.windows(UNIQUE_BYTES_MIN).collect();
        for (at, part) in positions.windows(UNIQUE_BYTES_MIN).zip(letters.windows(UNIQUE_BYTES_MIN))
        {
            if parts.contains(part) {
                is_hidden[at[0]..=at[UNIQUE_BYTES_MIN - 1]].fill(true);
            }
        }
        for (at, found) in text.match_indices(secret) {
            let end = at + found.len();
            let is_in_word = text[..at].ends_with(char::is_alphanumeric)
                || text[end..].starts_with(char::is_alphanumeric);
            if !is_in_word || found.len() >= UNIQUE_BYTES_MIN {
                is_hidden[at..end].fill(true);
            }
        }
    }
    let mut shown = String::new();
    for (at, character) in text.char_indices() {
        if !is_hidden[at] {
            shown.push(character);
        } else if at == 0 || !is_hidden[at - 1] {
            shown.push_str("(hidden)");
        }
    }
    shown
}

/// Returns the positions and values of the ASCII letters and digits outside percent escapes. No quoting changes them.
fn letters_of(text: &str) -> (Vec<usize>, Vec<u8>) {
    let bytes = text.as_bytes();
    let is_escape = |at: usize| matches!(bytes[at..], [b'%', a, b, ..] if a.is_ascii_hexdigit() && b.is_ascii_hexdigit());
    let is_letter = |&(at, byte): &(usize, u8)| {
        byte.is_ascii_alphanumeric() && !(at.saturating_sub(2)..at).any(is_escape)
    };
    text.bytes().enumerate().filter(is_letter).unzip()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_whole_and_other_words_stay() {
        let secrets = ["a", "", "abcdéfgh", "défghijk"];
        let shown = hide("clé 'a', quota, %20abcdéfghijk", secrets);
        assert_eq!(shown, "clé '(hidden)', quota, %20(hidden)");
    }

    #[test]
    fn secrets_are_hidden_when_cut_short_or_escaped() {
        for quoted in ["Zk3/ab+c\"d9", "Zk3%2Fab%2Bc%22d9xy", "Zk3\\/ab+c\\\"d9xy"] {
            assert_eq!(hide(&format!("key {quoted}..."), ["Zk3/ab+c\"d9xy"]), "key (hidden)...");
        }
    }
}
