//! A body's character encoding: the one that its byte order mark names, or else its `Content-Type` header. The default
//! is UTF-8.

use std::borrow::Cow;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use encoding_rs::{Encoding, UTF_8};

use super::{ApiError, invalid_data};

/// Maximum number of characters of an unknown charset name that the error repeats.
const SHOWN_CHARS_MAX: usize = 40;

/// Returns the body's encoding and the length of its byte order mark.
pub(super) fn of(
    headers: &HeaderMap,
    bytes: &[u8],
) -> Result<(&'static Encoding, usize), ApiError> {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let parameters = kind.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
    let mut charsets = parameters.filter(|(name, _)| name.trim().eq_ignore_ascii_case("charset"));
    let name = charsets.next().map_or("", |(_, name)| name.trim().trim_matches('"').trim());
    let name = if name.is_empty() || bytes.is_empty() { UTF_8.name() } else { name };
    let declared = Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
        let shown: String = name.chars().take(SHOWN_CHARS_MAX).collect();
        let text = format!("不支持的字符编码：{shown}");
        ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, text, "UNSUPPORTED_CHARSET")
    })?;
    Ok(Encoding::for_bom(bytes).unwrap_or((declared, 0)))
}

/// Decodes text. An invalid byte sequence is an error.
pub(super) fn decode<'a>(
    bytes: &'a [u8],
    encoding: &'static Encoding,
) -> Result<Cow<'a, str>, ApiError> {
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    text.ok_or_else(|| invalid_data(encoding.name()))
}
