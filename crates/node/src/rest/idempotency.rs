//! The `Idempotency-Key` header (docs/protocol §3.3). With it, a retry through any node gets the same response.
//!
//! The IETF draft defines the value as a quoted string. Many clients send it unquoted, which is treated as the same
//! key. Reusing a key for a different request is rejected with 422.

use axum::http::{HeaderMap, StatusCode};
use serverv2_machine::{ClientKey, KeyScope, ScopedKey};
use serverv2_service::retry_keys::looks_random;
use sha2::{Digest, Sha256};
use utoipa::IntoParams;

use super::error::ApiError;

const HEADER: &str = "idempotency-key";
/// Maximum length of a quoted key.
pub const QUOTED_LEN_MAX: usize = 255;

/// The header's description in the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "parsed manually")]
pub(super) struct IdempotencyKeyParam {
    /// Makes a retry safe: for 10 minutes, a request with the same key gets the first response, from any node. Either 1
    /// to 64 characters from `A-Za-z0-9_-`, or 1 to 255 ASCII characters in quotes. A route that answers with tokens or a
    /// secret ID ignores a key that does not look random, so send a UUID.
    #[param(
        rename = "Idempotency-Key",
        pattern = r#"^([A-Za-z0-9_-]{1,64}|".+".*)$"#,
        nullable = false
    )]
    key: Option<String>,
}

/// Returns the caller's key within `scope`, if there is one. A malformed key is rejected rather than ignored, because
/// its sender assumes that a retry is safe.
pub(super) fn key(headers: &HeaderMap, scope: KeyScope) -> Result<Option<ScopedKey>, ApiError> {
    Ok(read(headers)?.map(|(_, key)| ScopedKey { scope, key }))
}

/// Like [`key`], for a route whose answer has a secret. It leaves out a key that somebody else could guess.
pub(super) fn secret_key(
    headers: &HeaderMap,
    scope: KeyScope,
) -> Result<Option<ScopedKey>, ApiError> {
    Ok(read(headers)?.filter(|it| looks_random(&it.0)).map(|(_, key)| ScopedKey { scope, key }))
}

fn read(headers: &HeaderMap) -> Result<Option<(String, ClientKey)>, ApiError> {
    let mut values = headers.get_all(HEADER).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return match headers.contains_key(HEADER) {
            true => Err(malformed()),
            false => Ok(None),
        };
    };
    value.to_str().ok().and_then(parse_key).map(Some).ok_or_else(malformed)
}

/// Parses a bare or quoted key into its text and its stored form. Parameters after the closing quote are ignored
/// (RFC 8941, 3.3.3).
fn parse_key(text: &str) -> Option<(String, ClientKey)> {
    let text = text.trim_matches(' ');
    let Some(quoted) = text.strip_prefix('"') else {
        return Some((text.to_owned(), text.parse().ok()?));
    };
    let (mut key, mut characters) = (String::new(), quoted.chars());
    loop {
        match characters.next()? {
            '"' => break,
            '\\' => key.push(characters.next().filter(|c| matches!(c, '"' | '\\'))?),
            c @ ' '..='~' => key.push(c),
            _ => return None,
        }
    }
    let rest = characters.as_str();
    let is_valid =
        (1..=QUOTED_LEN_MAX).contains(&key.len()) && (rest.is_empty() || rest.starts_with(';'));
    let stored = is_valid.then(|| key.parse().ok().or_else(|| digest(&key)))??;
    Some((key, stored))
}

/// Hashes a key that is too long or has other characters than a stored key allows.
fn digest(key: &str) -> Option<ClientKey> {
    let digest = Sha256::digest(key);
    digest.iter().map(|byte| format!("{byte:02x}")).collect::<String>().parse().ok()
}

/// The error for a key that was used for a different request.
pub(super) fn reused() -> ApiError {
    ApiError::new(
        StatusCode::UNPROCESSABLE_ENTITY,
        "Idempotency-Key 已用于另一个请求，请换一个新的",
        "KEY_REUSED",
    )
}

fn malformed() -> ApiError {
    ApiError::new(
        StatusCode::BAD_REQUEST,
        "Idempotency-Key 必须是 1 到 64 个字符（A-Z a-z 0-9 _ -），或引号中的 1 到 255 个 ASCII 字符",
        "INVALID_IDEMPOTENCY_KEY",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_key(text: &str) -> Option<ClientKey> {
        super::parse_key(text).map(|it| it.1)
    }

    #[test]
    fn quoted_and_bare_keys_are_equal() {
        let plain = Some("8e03978e-40d5-43e8-bc93-6894a57f9324".parse().unwrap());
        assert_eq!(parse_key("8e03978e-40d5-43e8-bc93-6894a57f9324"), plain);
        assert_eq!(parse_key("\"8e03978e-40d5-43e8-bc93-6894a57f9324\""), plain);
        assert_eq!(parse_key("\"8e03978e-40d5-43e8-bc93-6894a57f9324\";a=1 "), plain);
    }

    #[test]
    fn only_standard_strings_are_valid_keys() {
        let long = |length| format!("\"{}\"", "x".repeat(length));
        let texts = [
            "\"order 17/3\"",
            "\"q1Z+3w==\"",
            r#""a\"b""#,
            r#""a\\b""#,
            &long(64),
            &long(65),
            &long(255),
        ];
        let keys: std::collections::BTreeSet<_> = texts.map(|text| parse_key(text).unwrap()).into();
        assert_eq!(keys.len(), texts.len(), "the keys are distinct");
        for text in [
            "",
            "\"",
            "\"\"",
            "\"a",
            "a\"",
            "\"a\"b",
            r#""\a""#,
            r#""a\""#,
            "\"é\"",
            "\"a\tb\"",
            "a b",
            "'a'",
            "a;b",
            &"x".repeat(65),
            &long(256),
        ] {
            assert_eq!(parse_key(text), None, "{text}");
        }
    }
}
