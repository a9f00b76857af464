//! What a player's name may be. Stored names are not checked again.

use std::sync::Arc;

use serverv2_machine::Rejection;

use super::{AccountError, Result};

/// Maximum length of a name that a player chooses, in UTF-16 code units as clients count it.
pub const CHOSEN_NAME_UNITS_MAX: usize = 30;

/// A name that is not empty, is within the limit, and has no control characters or line separators.
pub struct Name(pub(super) Arc<str>);

impl Name {
    /// Checks a name that a player has chosen.
    pub fn chosen(text: &str) -> Result<Self> {
        if !(1..=CHOSEN_NAME_UNITS_MAX).contains(&text.encode_utf16().count()) {
            return Err(Rejection::NameInvalid.into());
        }
        if text.contains(is_unprintable) {
            Err(AccountError::NameUnprintable)
        } else {
            Ok(Self(text.into()))
        }
    }

    /// Makes a studio's name for its user fit, because a login must not fail over it. Returns `None` if nothing remains.
    pub fn fitted(text: &str) -> Option<Self> {
        let (text, mut units) = (text.replace(is_unprintable, " "), 0);
        let kept = text.trim().chars().take_while(|it| {
            units += it.len_utf16();
            units <= CHOSEN_NAME_UNITS_MAX
        });
        Self::chosen(&kept.collect::<String>()).ok()
    }
}

fn is_unprintable(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}' | '\u{2029}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_refused_from_a_player_and_blanked_from_a_studio() {
        for text in ["a\nb", "a\tb", "a\u{1b}b", "a\u{9b}b", "a\u{2028}b"] {
            assert!(matches!(Name::chosen(text), Err(AccountError::NameUnprintable)), "{text:?}");
            assert_eq!(&*Name::fitted(text).unwrap().0, "a b");
        }
        assert!(Name::fitted("\u{1b}\r\n").is_none());
        for text in ["Änne 游", "👩\u{200d}🚀", "דן\u{200f}"] {
            assert_eq!(&*Name::chosen(text).unwrap().0, text);
        }
    }
}
