//! A string type that keeps secrets out of logs.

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

/// Replaces each of the secrets in a text from another program, which may quote what it was sent.
pub fn hide<'a>(text: &str, secrets: impl IntoIterator<Item = &'a str>) -> String {
    let mut is_hidden = vec![false; text.len()];
    for secret in secrets {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_whole_and_other_words_stay() {
        let secrets = ["a", "", "abcdéfgh", "défghijk"];
        let shown = hide("clé 'a', quota, %20abcdéfghijk", secrets);
        assert_eq!(shown, "clé '(hidden)', quota, %20(hidden)");
    }
}
