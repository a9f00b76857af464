//! Reads room codes as people type or paste them.
//!
//! Generated codes contain none of `0 1 I L O U`, so these never have to be told apart from each other. `U` is read as
//! `V`, the only character of a code that it resembles. The others resemble none or several, and are left as they are.

use std::sync::Arc;

use serverv2_machine::{PrivateRoom, PrivateRoomCode, RoomId, SharedLink};
use unicode_normalization::UnicodeNormalization;

use crate::Service;

/// Maximum size of the text that is read, in bytes. It is enough for a link to a room.
const TEXT_BYTES_MAX: usize = 2_048;
/// The player id under which visitors' wrong codes are counted.
const VISITOR: &str = "visitor--------------";
/// The part of a link to the web client's room page that precedes the code.
const ROOM_PATH: &str = "/room/";

/// Upper-case Cyrillic and Greek letters, and the characters that they look like.
const LOOK_ALIKES: [(&str, &str); 2] =
    [("АВСЕНКМОРТХУЗЅЈІԚԜҮҺԀ", "ABCEHKMOPTXY3SJIQWYHD"), ("ΑΒΕΖΗΙΚΜΝΟΡΤΥΧ", "ABEZHIKMNOPTYX")];
/// The letter keys of the Russian and Greek keyboard layouts, and the Latin letters on the same keys.
const LAYOUTS: [(&str, &str); 2] =
    [("йцукенгшщзфывапролдячсмить", QWERTY), (";ςερτυθιοπασδφγηξκλζχψωβνμ", QWERTY)];
const QWERTY: &str = "QWERTYUIOPASDFGHJKLZXCVBNM";

/// The zero of each script with decimal digits that keyboards produce. The other nine digits follow it.
const ZEROS: [u32; 36] = [
    0x0660, 0x06f0, 0x07c0, 0x0966, 0x09e6, 0x0a66, 0x0ae6, 0x0b66, 0x0be6, 0x0c66, 0x0ce6, 0x0d66,
    0x0de6, 0x0e50, 0x0ed0, 0x0f20, 0x1040, 0x1090, 0x17e0, 0x1810, 0x1946, 0x19d0, 0x1a80, 0x1a90,
    0x1b50, 0x1bb0, 0x1c40, 0x1c50, 0xa620, 0xa8d0, 0xa900, 0xa9d0, 0xa9f0, 0xaa50, 0xabf0,
    0x1e950,
];

impl Service {
    /// Reads a room code. If the text has two readings, prefers the one that names a room.
    pub fn room_code(&self, text: &str) -> Option<PrivateRoomCode> {
        let exists = |code: &PrivateRoomCode| {
            self.cluster.read(|machine, _| machine.private_room(code).is_some()).value
        };
        parse(text, exists)
    }

    /// Looks up the room of a link for a visitor who is not connected, and the last battle that the link has led to. Such
    /// visitors share one player's limit on wrong codes at their IP address. Returns `None` once they have reached it.
    pub fn linked_room(
        &self,
        code: &str,
        address: &str,
    ) -> Option<(Option<Arc<PrivateRoom>>, Option<RoomId>)> {
        let visitor = VISITOR.parse().ok()?;
        if self.guesses.is_blocked(address, visitor) {
            return None;
        }
        let Some(code) = self.room_code(code) else {
            return Some((None, None));
        };
        let found = self.cluster.read(|machine, records| {
            (machine.private_room(&code).cloned(), SharedLink::Room(&code).battle(records))
        });
        if let (None, None) = found.value {
            self.guesses.record_miss(address, visitor, &code);
        }
        Some(found.value)
    }
}

/// Reads Cyrillic and Greek letters by their shape, or else as the keys that were pressed with the wrong layout active.
fn parse(text: &str, exists: impl Fn(&PrivateRoomCode) -> bool) -> Option<PrivateRoomCode> {
    if text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let text: String = text.nfkc().collect();
    let text = match text.rsplit_once(ROOM_PATH) {
        Some((_, rest)) => rest.split(['/', '?', '#']).next().unwrap_or(rest),
        None => text.as_str(),
    };
    let by_shape = read(text.chars());
    let by_key = read(text.chars().flat_map(char::to_lowercase).map(|c| translate(&LAYOUTS, c)));
    match (by_shape, by_key) {
        (Some(shape), Some(key)) if shape != key && !exists(&shape) && exists(&key) => Some(key),
        (shape, key) => shape.or(key),
    }
}

fn read(text: impl Iterator<Item = char>) -> Option<PrivateRoomCode> {
    // Decomposition separates the accents that dead keys add, which are then dropped like punctuation.
    let letters = text.nfd().filter(|c| is_significant(*c)).flat_map(char::to_uppercase);
    let latin = letters.map(|c| ascii_digit(c).unwrap_or_else(|| translate(&LOOK_ALIKES, c)));
    latin.map(|c| if c == 'U' { 'V' } else { c }).collect::<String>().parse().ok()
}

/// Returns `false` for whitespace, punctuation, accents and invisible characters.
fn is_significant(c: char) -> bool {
    // Unicode classifies these as letters: modifier apostrophes, the Arabic tatweel, the invisible Hangul fillers, and
    // the long vowel mark that Japanese input methods produce for `-`.
    let is_separator =
        matches!(c, '\u{2b9}'..='\u{2bf}' | '\u{640}' | '\u{115f}' | '\u{1160}' | '\u{30fc}');
    c.is_alphanumeric() && !is_separator
}

/// Converts a decimal digit of another script.
fn ascii_digit(c: char) -> Option<char> {
    ZEROS.iter().find_map(|zero| char::from_digit(u32::from(c).checked_sub(*zero)?, 10))
}

/// Replaces a character of a table's first string with the one at the same position in its second.
fn translate(tables: &[(&str, &str)], c: char) -> char {
    let mut pairs = tables.iter().flat_map(|(from, to)| from.chars().zip(to.chars()));
    pairs.find(|(from, _)| *from == c).map_or(c, |(_, to)| to)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parsed(text: &str) -> Option<String> {
        parse(text, |_| false).map(|code| code.as_str().to_owned())
    }

    #[test]
    fn code_is_read_however_it_is_typed_or_pasted() {
        for text in [
            "ABK234",
            " abk234\r\n",
            "abk 234",
            "A-B-K\u{2013}2\u{2212}3_4",
            "\u{feff}AB\u{200b}K\u{a0}2\u{ad}3\u{3164}4\u{200e}",
            "\"ABK234\".",
            "“ABK234”",
            "「ａｂｋー２３４」\u{3000}",
            "\u{430}\u{432}\u{43a}2\u{417}4",
            "\u{391}\u{392}\u{39a}234",
            "ABK\u{662}\u{663}\u{664}",
            "ABK\u{6f2}\u{969}\u{e54}",
            "ABK²③4\u{fe0f}\u{20e3}",
            "ÄBK234",
            "https://game.example/room/abk234?from=chat",
        ] {
            assert_eq!(parsed(text).as_deref(), Some("ABK234"), "{text:?}");
        }
        assert_eq!(parsed("uvw234").as_deref(), Some("VVW234"));
    }

    #[test]
    fn wrong_keyboard_layout_is_read_by_key() {
        assert_eq!(parsed("ФИЙ234").as_deref(), Some("ABQ234"));
        assert_eq!(parsed("σδφ234").as_deref(), Some("SDF234"));
    }

    #[test]
    fn text_with_two_readings_names_the_room_that_exists() {
        for room in ["ABK234", "FDR234"] {
            let code = parse("\u{430}\u{432}\u{43a}234", |code| code.as_str() == room);
            assert_eq!(code.unwrap().as_str(), room);
        }
    }

    #[test]
    fn other_text_is_not_a_code() {
        let padded = format!("ABK234{}", " ".repeat(TEXT_BYTES_MAX));
        for text in ["ABK2345", "房间ABK2", padded.as_str()] {
            assert_eq!(parsed(text), None, "{text:?}");
        }
    }

    #[test]
    fn translation_tables_are_aligned() {
        for (from, to) in LOOK_ALIKES.into_iter().chain(LAYOUTS) {
            assert_eq!(from.chars().count(), to.len(), "{from}");
        }
    }

    proptest! {
        #[test]
        fn generated_code_is_read_as_itself(code in "[2-9A-HJKMNP-TV-Z]{6}") {
            prop_assert_eq!(parsed(&code.to_lowercase()), Some(code));
        }
    }
}
