//! Reads text files as editors save them: in UTF-8, or in the encoding that a byte order mark names, and with any line
//! endings.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::OnceLock;

use encoding_rs::{Encoding, UTF_8};

/// Reads a text file and normalises its line endings to `\n`.
pub fn read(path: &Path, bytes_max: u64) -> Result<String, String> {
    decode(&read_bytes(path, bytes_max)?)
}

/// Returns whether the path is `-`, which means standard input or standard output.
pub fn is_standard_stream(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Reads a file, or standard input, of at most `bytes_max` bytes.
pub fn read_bytes(path: &Path, bytes_max: u64) -> Result<Vec<u8>, String> {
    // A command may read its settings more than once.
    static STANDARD_INPUT: OnceLock<Result<Vec<u8>, String>> = OnceLock::new();
    if is_standard_stream(path) {
        return STANDARD_INPUT.get_or_init(|| read_all(io::stdin(), bytes_max)).clone();
    }
    read_all(File::open(path).map_err(|error| error.to_string())?, bytes_max)
}

fn read_all(file: impl Read, bytes_max: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    // Read one extra byte to distinguish a file at the limit from one that exceeds it.
    file.take(bytes_max + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > bytes_max {
        return Err(format!("larger than {bytes_max} bytes"));
    }
    Ok(bytes)
}

/// Decodes a text file, removes its byte order mark and normalises line endings to `\n`.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    decode_verbatim(bytes).map(|text| normalise(&text))
}

/// Decodes a text file, keeping its byte order mark and line endings.
pub fn decode_verbatim(bytes: &[u8]) -> Result<String, String> {
    let encoding = Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let (text, is_invalid) = encoding.decode_without_bom_handling(bytes);
    // ASCII in a wider encoding is valid here, but has a NUL beside each character.
    if is_invalid || text.chars().take(2).any(|it| it == '\0') {
        let valid = text.split(['\0', char::REPLACEMENT_CHARACTER]).next().unwrap_or_default();
        let (line, name) = (valid.split('\n').count(), encoding.name());
        return Err(format!("line {line} is not valid {name}: save the file as UTF-8"));
    }
    Ok(text.into_owned())
}

/// Removes the byte order mark and normalises line endings to `\n`.
pub fn normalise(text: &str) -> String {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns a hint for a parse error on a line that looks correct. The hint names the first character, before any
/// comment, that is easily mistaken for another. Such characters come from web pages and Chinese input methods. Letters
/// and digits are never shown, because they may be part of a secret.
pub fn lookalike_hint(text: &str, line: usize) -> Option<String> {
    let line = text.lines().nth(line.checked_sub(1)?)?.split('#').next()?;
    let resembles = |c: char| match c {
        '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}' => Some("nothing".to_owned()),
        _ if c.is_whitespace() && !c.is_ascii() => Some("a space".to_owned()),
        '“' | '”' => Some("`\"`".to_owned()),
        '‘' | '’' => Some("`'`".to_owned()),
        '！'..='～' if !c.is_alphanumeric() => {
            char::from_u32(u32::from(c) - 0xFEE0).map(|ascii| format!("`{ascii}`"))
        }
        _ => None,
    };
    line.chars().find_map(|c| {
        let resembles = resembles(c)?;
        Some(format!("the line contains U+{:04X}, which looks like {resembles}", u32::from(c)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_size_limit_is_inclusive() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("x");
        for (bytes, is_read) in [(0, true), (1_000, true), (1_001, false), (5_000, false)] {
            std::fs::write(&file, "x".repeat(bytes)).unwrap();
            assert_eq!(read(&file, 1_000).is_ok(), is_read, "{bytes}");
        }
    }

    const TEXT: &str = "name: 阿卡\nmore: \u{1F600} ü\n";

    #[test]
    fn encodings_and_line_endings_decode_to_same_text() {
        let units = |text: &str| text.encode_utf16().collect::<Vec<u16>>();
        let little =
            |text: &str| units(text).iter().flat_map(|it| it.to_le_bytes()).collect::<Vec<u8>>();
        let big =
            |text: &str| units(text).iter().flat_map(|it| it.to_be_bytes()).collect::<Vec<u8>>();
        for text in [TEXT.to_owned(), TEXT.replace('\n', "\r\n"), TEXT.replace('\n', "\r")] {
            let marked = format!("\u{feff}{text}");
            for bytes in [text.into_bytes(), little(&marked), big(&marked), marked.into_bytes()] {
                assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn hint_names_lookalike_character() {
        for (line, expected) in [
            ("port =\u{a0}1", Some("the line contains U+00A0, which looks like a space")),
            ("port =\u{3000}1", Some("the line contains U+3000, which looks like a space")),
            ("po\u{200b}rt = 1", Some("the line contains U+200B, which looks like nothing")),
            ("name = “Ann”", Some("the line contains U+201C, which looks like `\"`")),
            ("element：Ｆｉｒｅ", Some("the line contains U+FF1A, which looks like `:`")),
            ("name = 游戏 ü１ｘ # 名：“x”", None),
        ] {
            let hint = lookalike_hint(&format!("：\n{line}\n“"), 2);
            assert_eq!(hint.as_deref(), expected, "{line}");
        }
        assert_eq!((lookalike_hint("“", 0), lookalike_hint("“", 2)), (None, None));
    }

    #[test]
    fn invalid_encoding_is_rejected_with_line_and_advice() {
        let error = decode(b"a: 1\nb: M\xFCnchen\n").unwrap_err();
        assert_eq!(error, "line 2 is not valid UTF-8: save the file as UTF-8");
        for bytes in [
            &b"\xFF\xFEa\0\0"[..],
            b"\xFF\xFE\0\xD8",
            b"\xE9",
            // UTF-32, and UTF-16 without a byte order mark.
            b"\xFF\xFE\0\0a\0\0\0",
            b"a\0b\0",
            b"\0a\0b",
        ] {
            assert!(decode(bytes).unwrap_err().contains("as UTF-8"), "{bytes:?}");
        }
    }
}
