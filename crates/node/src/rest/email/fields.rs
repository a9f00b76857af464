//! Validates the body fields of the email routes, with the error messages that the protocol specifies.

use serverv2_machine::{Email, Purpose};

use super::error::EmailRouteError;
use crate::rest::body::{BodyFields, FieldValue};

/// Error message for an invalid email address.
pub(super) const EMAIL_INVALID: &str = "邮箱格式不正确";
const CODE_DIGITS: usize = 6;
/// Maximum number of characters of an invalid value that the error repeats.
const SHOWN_CHARS_MAX: usize = 64;

/// Validates `email`.
pub(super) fn email(body: &BodyFields) -> Result<Email, EmailRouteError> {
    parse_email(text(body, "email", "string")?)
        .ok_or_else(|| EmailRouteError::validation(EMAIL_INVALID))
}

/// Validates `code`: first that it is 6 UTF-16 code units long, then that all are digits.
pub(super) fn code(body: &BodyFields) -> Result<&str, EmailRouteError> {
    let code = text(body, "code", "string")?;
    if code.encode_utf16().count() != CODE_DIGITS {
        return Err(EmailRouteError::validation("验证码必须是6位数字"));
    }
    if !code.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(EmailRouteError::validation("验证码只能包含数字"));
    }
    Ok(code)
}

/// Validates `purpose`.
pub(super) fn purpose(body: &BodyFields) -> Result<Purpose, EmailRouteError> {
    match text(body, "purpose", "'bind' | 'recover'")? {
        "bind" => Ok(Purpose::Bind),
        "recover" => Ok(Purpose::Recover),
        other => {
            let shown: String = other.chars().take(SHOWN_CHARS_MAX).collect();
            Err(EmailRouteError::validation(format!(
                "Invalid enum value. Expected 'bind' | 'recover', received '{shown}'"
            )))
        }
    }
}

/// Validates the body's `playerId`. The guard has already looked the player up, but may have taken the ID from
/// elsewhere in the request.
pub(super) fn player_id(body: &BodyFields) -> Result<(), EmailRouteError> {
    if text(body, "playerId", "string")?.is_empty() {
        return Err(EmailRouteError::validation("String must contain at least 1 character(s)"));
    }
    Ok(())
}

/// Validates `playerId` if it is present, and returns whether it is.
pub(super) fn optional_player_id(body: &BodyFields) -> Result<bool, EmailRouteError> {
    match body.get("playerId") {
        FieldValue::Absent => Ok(false),
        FieldValue::Text(_) | FieldValue::Other(..) => player_id(body).map(|()| true),
    }
}

fn text<'a>(body: &'a BodyFields, field: &str, expected: &str) -> Result<&'a str, EmailRouteError> {
    match body.get(field) {
        FieldValue::Absent => Err(EmailRouteError::validation("Required")),
        FieldValue::Other(found, _) => {
            Err(EmailRouteError::validation(format!("Expected {expected}, received {found}")))
        }
        FieldValue::Text(text) => Ok(text),
    }
}

/// Parses an email address in the format that the database accepts (docs/protocol §1.7 and 6.2).
pub(super) fn parse_email(text: &str) -> Option<Email> {
    let (local, domain) = text.split_once('@')?;
    let (host, tld) = domain.rsplit_once('.')?;
    let consists_of = |text: &str, others: &[u8]| {
        !text.is_empty()
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
    };
    let is_tld_valid = tld.len() >= 2 && tld.bytes().all(|byte| byte.is_ascii_alphabetic());
    // Parsing into `Email` checks the length.
    let is_valid = consists_of(local, b"._%+-") && consists_of(host, b".-") && is_tld_valid;
    is_valid.then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn email_validation_matches_database_constraint() {
        let longest = format!("{}@x.co", "l".repeat(249));
        for good in ["a@b.co", "A.b_c%d+e-f@a-b.c.museum", "1@2.ab", "a..b@x..co", &longest] {
            assert_eq!(parse_email(good).unwrap().as_str(), good);
        }
        let too_long = format!("{}@x.co", "l".repeat(250));
        for bad in [
            "",
            "a",
            "@",
            "a@b",
            "@b.co",
            "a@.co",
            "a@b.c",
            "a@b.c0",
            "a@b@c.co",
            "a b@c.co",
            "o'neil@b.co",
            "a@b_c.co",
            "é@b.co",
            "a@é.co",
            "a@b.co ",
            " a@b.co",
            "a@b.co\n",
            "\"a\"@b.co",
            "<a@b.co>",
            &too_long,
        ] {
            assert_eq!(parse_email(bad), None, "{bad:?}");
        }
    }
}
