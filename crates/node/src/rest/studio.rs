//! What the routes for a studio's own backend share: their secrets, and the ids of the studio's users.

use axum::http::{HeaderMap, StatusCode};
use serverv2_config::Secret;
use serverv2_machine::limits::EXTERNAL_ID_BYTES_MAX;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

use super::error::ApiError;
use super::guard;

/// The setting with the backend's secret, for [`check_secret`].
pub(super) const BACKEND: (&str, &str) = ("BACKEND_SECRET", "BACKEND_DISABLED");

/// Checks that a request has one of the two secrets of this setting. `disabled` is the code if it is not set.
pub(super) fn check_secret(
    secrets: &[Option<Secret>; 2],
    (setting, disabled): (&str, &'static str),
    headers: &HeaderMap,
) -> Result<(), ApiError> {
    if secrets[0].is_none() {
        let text = format!(
            "This route is disabled: set {setting} to the output of `openssl rand -hex 32`"
        );
        return Err(ApiError::new(StatusCode::NOT_FOUND, text, disabled));
    }
    if has_secret(secrets, headers) {
        return Ok(());
    }
    let text = format!("Send {setting} as `Authorization: Bearer <secret>`");
    Err(ApiError::new(StatusCode::UNAUTHORIZED, text, "SECRET_INVALID"))
}

/// Returns whether a request's bearer token is one of these secrets, in constant time.
pub(crate) fn has_secret(secrets: &[Option<Secret>; 2], headers: &HeaderMap) -> bool {
    // Compares hashes, so that the time does not depend on the secret's length either.
    let given = Sha256::digest(guard::bearer(headers).unwrap_or_default());
    let hashes = secrets.iter().flatten().map(|secret| Sha256::digest(secret.reveal()));
    hashes.filter(|hash| hash[..].ct_eq(&given[..]).into()).count() > 0
}

/// Checks an id of the studio's own. One that was not valid Unicode has been given U+FFFD, and could equal another.
pub(super) fn check_id(field: &str, id: &str) -> Result<(), ApiError> {
    let problem = if id.is_empty() {
        "must not be empty".to_owned()
    } else if id.len() > EXTERNAL_ID_BYTES_MAX || id.contains(char::is_control) {
        format!("must have at most {EXTERNAL_ID_BYTES_MAX} bytes, and no control characters")
    } else if id.contains(char::REPLACEMENT_CHARACTER) {
        "must be valid Unicode without U+FFFD: send it as UTF-8, and encode binary ids as text"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(ApiError::validation(format!("{field} {problem}")))
}
