//! Validates JSON, and finds its arrays and objects in the same pass.
//!
//! `serde_json` reads a `RawValue` twice, and does not say where its parts are. This accepts the same texts.

use std::ops::Range;

/// Returns the places of all arrays and objects in order of their starts, or `None` if the text is not JSON.
pub(crate) fn containers(text: &str) -> Option<Vec<Range<usize>>> {
    let mut scanner = Scanner { bytes: text.as_bytes(), at: 0 };
    let mut found: Vec<Range<usize>> = Vec::new();
    // The index in `found` and the closing bracket of each container that has not ended.
    let mut open: Vec<(usize, u8)> = Vec::new();
    loop {
        let mut next = match scanner.token()? {
            bracket @ (b'[' | b'{') => {
                let closing = if bracket == b'[' { b']' } else { b'}' };
                open.push((found.len(), closing));
                found.push(scanner.at - 1..scanner.at);
                match scanner.peek() == Some(closing) {
                    true => scanner.token(),
                    // The first value follows as any other follows a comma.
                    false => Some(b','),
                }
            }
            first => scanner.scalar(first).map(|()| scanner.token())?,
        };
        while let Some((index, _)) = open.pop_if(|(_, closing)| next == Some(*closing)) {
            found[index].end = scanner.at;
            next = scanner.token();
        }
        match (next, open.last()) {
            (Some(b','), Some((_, b'}'))) => scanner.key()?,
            (Some(b','), Some(_)) => {}
            (None, None) => return Some(found),
            _ => return None,
        }
    }
}

struct Scanner<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Scanner<'_> {
    /// Skips whitespace, and returns the byte after it.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.bytes.get(self.at)? {
                b' ' | b'\t' | b'\r' | b'\n' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes the first byte of the next token.
    #[inline]
    fn token(&mut self) -> Option<u8> {
        self.peek().inspect(|_| self.at += 1)
    }

    /// Consumes the next byte if it is one of these.
    #[inline]
    fn accept(&mut self, any_of: &[u8]) -> bool {
        let is_found = self.bytes.get(self.at).is_some_and(|byte| any_of.contains(byte));
        self.at += usize::from(is_found);
        is_found
    }

    fn key(&mut self) -> Option<()> {
        (self.token()? == b'"' && self.string().is_some() && self.token()? == b':').then_some(())
    }

    /// Consumes the rest of a value that is neither an array nor an object.
    fn scalar(&mut self, first: u8) -> Option<()> {
        let rest: &[u8] = match first {
            b'"' => return self.string(),
            b't' => b"rue",
            b'f' => b"alse",
            b'n' => b"ull",
            _ => {
                self.at -= usize::from(first != b'-');
                return self.unsigned_number();
            }
        };
        self.bytes.get(self.at..)?.starts_with(rest).then(|| self.at += rest.len())
    }

    fn unsigned_number(&mut self) -> Option<()> {
        if !self.accept(b"0") {
            self.digits()?;
        }
        if self.accept(b".") {
            self.digits()?;
        }
        if self.accept(b"eE") {
            self.accept(b"+-");
            self.digits()?;
        }
        Some(())
    }

    fn digits(&mut self) -> Option<()> {
        let count = self.bytes.get(self.at..)?.iter().take_while(|it| it.is_ascii_digit()).count();
        (count > 0).then(|| self.at += count)
    }

    /// Consumes the rest of a string.
    #[inline]
    fn string(&mut self) -> Option<()> {
        loop {
            self.at = plain_text_end(self.bytes, self.at) + 1;
            match *self.bytes.get(self.at - 1)? {
                b'"' => return Some(()),
                b'\\' if self.accept(b"u") => {
                    let digits = self.bytes.get(self.at..self.at + 4)?;
                    digits.iter().all(u8::is_ascii_hexdigit).then_some(())?;
                }
                b'\\' if self.accept(br#""\/bfnrt"#) => {}
                _ => return None,
            }
        }
    }
}

/// Returns the offset after the closing quote of a valid string whose content starts at `at`.
#[inline]
pub(crate) fn string_end(bytes: &[u8], at: usize) -> usize {
    let mut scanner = Scanner { bytes, at };
    scanner.string().map_or(bytes.len(), |()| scanner.at)
}

/// Returns the offset of the next quote, backslash or control character, or else the length.
#[inline]
fn plain_text_end(bytes: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // The lowest set bit of the result is in the lowest byte that is less than `limit`.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    while let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
        let word = u64::from_le_bytes(*word);
        match equal(word, b'"') | equal(word, b'\\') | below(word, b' '.into()) {
            0 => at += 8,
            found => return at + found.trailing_zeros() as usize / 8,
        }
    }
    while bytes.get(at).is_some_and(|byte| !matches!(byte, b'"' | b'\\' | ..b' ')) {
        at += 1;
    }
    at
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use serde_json::value::RawValue;

    use super::*;

    const SAMPLE: &str =
        r#"{"":[],"]\\":{ }, "é\"}\u00e9 and more" : [[true],-10.5e-7,0,{"a":false}],"z":null}"#;
    const PIECES: &[&str] = &[
        "", "[", "]", "{", "}", ",", ":", "\"", "\\", "\\u", "\\n", "\"a\"", "0", "1", "-", "+",
        ".", "E", "true", "nul", " ", "\n", "\u{c}", "\u{1f}", "\u{7f}", "¢",
    ];

    fn check(text: &str) {
        let is_json = |text| serde_json::from_str::<&RawValue>(text).is_ok();
        let found = containers(text);
        assert_eq!(found.is_some(), is_json(text), "{text:?}");
        assert!(found.into_iter().flatten().all(|it| is_json(&text[it])), "{text:?}");
    }

    #[test]
    fn string_ends_at_its_first_unescaped_quote_at_any_offset() {
        for (before, after) in (0..20).flat_map(|before| (0..10).map(move |it| (before, it))) {
            for middle in ["", r"\\", r#"\""#, r#"\\\"]"#, "¢ܢ"] {
                let content = "a".repeat(before) + middle;
                let text = content.clone() + &"\"".repeat(1 + after);
                assert_eq!(string_end(text.as_bytes(), 0), content.len() + 1, "{text}");
            }
        }
    }

    #[test]
    fn agrees_with_the_parser_after_every_single_edit() {
        for (at, character) in SAMPLE.char_indices() {
            let (before, after) = SAMPLE.split_at(at);
            check(before);
            for piece in PIECES {
                check(&format!("{before}{piece}{after}"));
                check(&format!("{before}{piece}{}", &after[character.len_utf8()..]));
            }
        }
    }

    proptest! {
        #[test]
        fn agrees_with_the_parser_on_random_text(
            pieces in prop::collection::vec(select(PIECES), 0..8),
            at in any::<Index>(),
        ) {
            let noise = pieces.concat();
            let (before, after) = SAMPLE.split_at(SAMPLE.floor_char_boundary(at.index(SAMPLE.len())));
            check(&noise);
            check(&format!("{before}{noise}{after}"));
        }
    }
}
