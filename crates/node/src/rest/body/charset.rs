//! Detects a body's charset from, in order of precedence: its byte order mark, its first bytes, and its `Content-Type`
//! header. The default is UTF-8.
//!
//! JSON and forms start with an ASCII character, so the zero bytes around it identify UTF-16 and UTF-32. Invalid byte
//! sequences become U+FFFD, as in the Node server.

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use super::ApiError;

/// The character encoding of a body.
#[derive(Clone, Copy, Debug)]
pub(super) enum Charset {
    /// An encoding that browsers support.
    Known(&'static Encoding),
    /// UTF-32, with the function that decodes its byte order.
    Utf32(fn([u8; 4]) -> u32),
}

impl Charset {
    /// Returns the body's charset and the length of its byte order mark.
    pub(super) fn detect(headers: &HeaderMap, bytes: &[u8]) -> Result<(Self, usize), ApiError> {
        let declared_charset = if bytes.is_empty() { UTF_8 } else { declared_charset(headers)? };
        Ok(match bytes {
            [0xff, 0xfe, 0, 0, ..] => (Self::Utf32(u32::from_le_bytes), 4),
            [0, 0, 0xfe, 0xff, ..] => (Self::Utf32(u32::from_be_bytes), 4),
            _ if let Some((encoding, bom)) = Encoding::for_bom(bytes) => {
                (Self::Known(encoding), bom)
            }
            [first, 0, 0, 0, ..] if *first != 0 => (Self::Utf32(u32::from_le_bytes), 0),
            [0, 0, 0, first, ..] if *first != 0 => (Self::Utf32(u32::from_be_bytes), 0),
            [first, 0, ..] if *first != 0 => (Self::Known(UTF_16LE), 0),
            [0, first, ..] if *first != 0 => (Self::Known(UTF_16BE), 0),
            _ => (Self::Known(declared_charset), 0),
        })
    }

    /// Returns whether this is UTF-8.
    pub(super) fn is_utf_8(self) -> bool {
        matches!(self, Self::Known(encoding) if encoding == UTF_8)
    }

    /// Returns the encoding if it is ASCII-compatible, so that a form can be split before it is decoded.
    pub(super) fn ascii_compatible(self) -> Option<&'static Encoding> {
        match self {
            Self::Known(encoding) if encoding != UTF_16LE && encoding != UTF_16BE => Some(encoding),
            _ => None,
        }
    }

    /// Decodes the bytes.
    pub(super) fn decode(self, bytes: Vec<u8>) -> String {
        match self {
            Self::Known(encoding) if encoding == UTF_8 => String::from_utf8(bytes)
                .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
            Self::Known(encoding) => encoding.decode_without_bom_handling(&bytes).0.into_owned(),
            Self::Utf32(to_u32) => {
                let (characters, rest) = bytes.as_chunks::<4>();
                let characters = characters.iter().map(|unit| char::from_u32(to_u32(*unit)));
                let truncated = (!rest.is_empty()).then_some(None);
                let characters = characters.chain(truncated);
                characters.map(|it| it.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
            }
        }
    }
}

/// Returns the charset declared in the `Content-Type` header.
fn declared_charset(headers: &HeaderMap) -> Result<&'static Encoding, ApiError> {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let parameters = kind.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
    let mut charsets = parameters.filter(|(name, _)| name.trim().eq_ignore_ascii_case("charset"));
    let name = charsets.next().map_or("", |(_, name)| name.trim().trim_matches('"').trim());
    // The byte order of UTF-32 is detected from the bytes, and an empty body needs no decoding.
    if name.is_empty() || name.to_ascii_lowercase().starts_with("utf-32") {
        return Ok(UTF_8);
    }
    Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
        let shown: String = name.chars().take(SHOWN_CHARS_MAX).collect();
        let text = format!("不支持的字符编码：{shown}");
        ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, text, "UNSUPPORTED_CHARSET")
    })
}

/// Maximum number of characters of an unknown charset name that the error repeats.
const SHOWN_CHARS_MAX: usize = 40;

#[cfg(test)]
mod tests {
    use super::*;

    fn read(kind: &'static str, bytes: &[u8]) -> Option<String> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, kind.parse().unwrap());
        let (charset, bom) = Charset::detect(&headers, bytes).ok()?;
        Some(charset.decode(bytes[bom..].to_vec()))
    }

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    fn utf_32(text: &str, bytes: fn(u32) -> [u8; 4]) -> Vec<u8> {
        text.chars().flat_map(|c| bytes(c.into())).collect()
    }

    #[test]
    fn body_decodes_in_every_utf_with_or_without_bom() {
        let text = r#"{"name":"游 🐠"}"#;
        for bom in ["", "\u{feff}"] {
            let marked = format!("{bom}{text}");
            for bytes in [
                marked.as_bytes().to_vec(),
                utf_16(&marked, u16::to_le_bytes),
                utf_16(&marked, u16::to_be_bytes),
                utf_32(&marked, u32::to_le_bytes),
                utf_32(&marked, u32::to_be_bytes),
            ] {
                for kind in ["application/json", "application/json; Charset=\"UTF-8\""] {
                    assert_eq!(read(kind, &bytes).as_deref(), Some(text), "{bytes:x?}");
                }
            }
        }
        assert_eq!(read("x/y; charset=utf-16", &utf_16(text, u16::to_be_bytes)).unwrap(), text);
        assert_eq!(read("x/y; charset=utf-32", &utf_32(text, u32::to_le_bytes)).unwrap(), text);
    }

    #[test]
    fn browser_charsets_are_accepted_and_others_rejected() {
        assert_eq!(read("x/y; charset=latin1", b"\"\xe9\"").unwrap(), "\"é\"");
        assert_eq!(read("x/y; a=b; charset = GBK ", b"\"\xd3\xce\"").unwrap(), "\"游\"");
        assert_eq!(read("x/y; charset=", b"{}").unwrap(), "{}");
        for name in ["x/y; charset=nonsense", "x/y; charset=utf-7", "x/y; charset=hz-gb-2312"] {
            assert_eq!(read(name, b"{}"), None, "{name}");
        }
    }

    #[test]
    fn invalid_bytes_are_replaced() {
        assert_eq!(read("x/y", b"\"a\xff\"").unwrap(), "\"a\u{fffd}\"");
        assert_eq!(read("x/y", &utf_16("\"a\"", u16::to_le_bytes)[..5]).unwrap(), "\"a\u{fffd}");
        assert_eq!(read("x/y", b"a\0\0\0\0\xd8\0\0b").unwrap(), "a\u{fffd}\u{fffd}");
        for short in [&b""[..], b"\0", b"\xff", b"\0\0", b"\0\0\0\0"] {
            read("x/y", short).unwrap();
        }
    }
}
