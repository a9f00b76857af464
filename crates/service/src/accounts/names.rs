//! What a player's name may be. Stored names are not checked again.

use std::sync::Arc;

use serverv2_machine::Rejection;

use super::{AccountError, Result};

/// Maximum length of a name that a player chooses, in UTF-16 code units as clients count it.
pub const CHOSEN_NAME_UNITS_MAX: usize = 30;

/// A name that shows something, is within the limit, and cannot disturb the text around it.
pub struct Name(pub(super) Arc<str>);

impl Name {
    /// Checks a name that a player has chosen.
    pub fn chosen(text: &str) -> Result<Self> {
        if !(1..=CHOSEN_NAME_UNITS_MAX).contains(&text.encode_utf16().count()) {
            return Err(Rejection::NameInvalid.into());
        }
        if text.contains(is_unprintable) {
            Err(AccountError::NameUnprintable)
        } else if text.chars().all(is_blank) {
            Err(AccountError::NameBlank)
        } else {
            Ok(Self(text.into()))
        }
    }

    /// Makes a studio's name for its user fit, because a login must not fail over it. Returns `None` if nothing remains.
    pub fn fitted(text: &str) -> Option<Self> {
        let (text, mut units) = (text.replace(is_unprintable, " "), 0);
        let kept = text.trim_start_matches(is_blank).trim_end().chars().take_while(|it| {
            units += it.len_utf16();
            units <= CHOSEN_NAME_UNITS_MAX
        });
        Self::chosen(&kept.collect::<String>()).ok()
    }
}

/// Control characters, line separators, and those that set the direction of the text that follows.
fn is_unprintable(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Spaces, Unicode's `Default_Ignorable_Code_Point`, the blank Braille pattern, and accents that need a letter.
fn is_blank(character: char) -> bool {
    character.is_whitespace()
        || matches!(
            u32::from(character),
            0xad | 0x300..=0x36f
                | 0x61c
                | 0x115f..=0x1160
                | 0x17b4..=0x17b5
                | 0x180b..=0x180f
                | 0x200b..=0x200f
                | 0x2060..=0x206f
                | 0x2800
                | 0x3164
                | 0xfe00..=0xfe0f
                | 0xfeff
                | 0xffa0
                | 0xfff0..=0xfffc
                | 0x1_bca0..=0x1_bca3
                | 0x1_d173..=0x1_d17a
                | 0xe_0000..=0xe_0fff
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_refused_from_a_player_and_blanked_from_a_studio() {
        for text in ["a\nb", "a\tb", "a\u{1b}b", "a\u{9b}b", "a\u{2028}b", "a\u{202e}b"] {
            assert!(matches!(Name::chosen(text), Err(AccountError::NameUnprintable)), "{text:?}");
            assert_eq!(&*Name::fitted(text).unwrap().0, "a b");
        }
        assert!(Name::fitted("\u{1b}\r\n").is_none());
        for text in ["Änne 游", "👩\u{200d}🚀", "דן\u{200f}"] {
            assert_eq!(&*Name::chosen(text).unwrap().0, text);
        }
    }

    #[test]
    fn name_must_show_something() {
        for text in ["   ", "\u{3000}", "\u{200b}\u{feff}", "\u{3164} \u{2800}", "\u{301}"] {
            assert!(matches!(Name::chosen(text), Err(AccountError::NameBlank)), "{text:?}");
            assert!(Name::fitted(text).is_none());
        }
        assert_eq!(&*Name::fitted(&format!("{}Ann", "\u{200b}".repeat(30))).unwrap().0, "Ann");
    }
}
