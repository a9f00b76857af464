//! Responses and parameters that many routes share in the OpenAPI document.

use utoipa::openapi::schema::{Object, ObjectBuilder, Type};
use utoipa::{IntoParams, IntoResponses};

use super::error::ErrorBody;
use super::rate::TooMany;

/// `KEY_REUSED`: this `Idempotency-Key` was used for a different request. Use a new one.
#[derive(IntoResponses)]
#[response(status = 422)]
#[expect(dead_code, reason = "describes `idempotency::reused`")]
pub(super) struct KeyReused(ErrorBody<'static>);

/// Errors in reading a body, regardless of its content.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `body::fields`")]
pub(super) enum BodyRejected {
    /// `BODY_TIMEOUT`: the body did not arrive within 30 seconds.
    #[response(status = 408)]
    Timeout(ErrorBody<'static>),
    /// `PAYLOAD_TOO_LARGE`: the body exceeds the size limit (10 MiB by default).
    #[response(status = 413)]
    TooLarge(ErrorBody<'static>),
    /// `UNSUPPORTED_ENCODING`: the body is compressed with something other than gzip, deflate or br.
    /// `UNSUPPORTED_CHARSET`: its character set is unknown.
    #[response(status = 415)]
    UnsupportedMediaType(ErrorBody<'static>),
}

/// `RATE_LIMIT_EXCEEDED`: too many requests from this IP address or player. `retryAfter` is the time until the next one
/// is accepted.
#[derive(IntoResponses)]
#[response(status = 429)]
#[expect(dead_code, reason = "describes `rate::limit`")]
pub(super) struct RateLimited(TooMany);

/// `CLUSTER_UNAVAILABLE`: no majority of the nodes is reachable. `DATABASE_UNAVAILABLE`: the player database is
/// unreachable. The request may still have taken effect. If the route accepts an `Idempotency-Key`, a retry with the
/// same key is safe.
#[derive(IntoResponses)]
#[response(status = 503, headers(("Retry-After" = u32, description = "Seconds to wait before retrying.")))]
#[expect(dead_code, reason = "describes `ApiError::unavailable`")]
pub(super) struct Unavailable(ErrorBody<'static>);

/// `EMAIL_NOT_CONFIGURED`: the server has no email provider, so a retry does not help. `CLUSTER_UNAVAILABLE`: no majority
/// of the nodes is reachable. `DATABASE_UNAVAILABLE`: the player database is unreachable.
#[derive(IntoResponses)]
#[response(status = 503, headers(("Retry-After" = u32, description = "Seconds to wait before retrying.")))]
#[expect(dead_code, reason = "describes `email::send_code`")]
pub(super) struct NoEmail(ErrorBody<'static>);

/// `CLUSTER_UNAVAILABLE`: the node is starting. Retry, or use another node.
#[derive(IntoResponses)]
#[response(status = 503, headers(("Retry-After" = u32, description = "Seconds to wait before retrying.")))]
#[expect(dead_code, reason = "describes the response of a starting node")]
pub(super) struct NodeStarting(ErrorBody<'static>);

/// `TOKEN_MISSING`: the request has no access token. `TOKEN_INVALID`: the token is expired, revoked or not authentic.
#[derive(IntoResponses)]
#[response(status = 401)]
#[expect(dead_code, reason = "describes `guard::token`")]
pub(super) struct NoToken(ErrorBody<'static>);

/// `ADMIN_REQUIRED`: the caller is not an admin.
#[derive(IntoResponses)]
#[response(status = 403)]
#[expect(dead_code, reason = "describes `sessions::require_admin`")]
pub(super) struct NotAdmin(ErrorBody<'static>);

/// `CHECK_PLAYER_ERROR`: the caller could not be looked up.
#[derive(IntoResponses)]
#[response(status = 500)]
#[expect(dead_code, reason = "describes `sessions::is_admin`")]
pub(super) struct CallerLookupFailed(ErrorBody<'static>);

/// The caller may not act as this player.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `guard::smart`")]
pub(super) enum NotThePlayer {
    /// `TOKEN_REQUIRED_FOR_REGISTERED_USER`: this player needs an access token. `TOKEN_INVALID`: the token is expired,
    /// revoked or not authentic.
    #[response(status = 401)]
    NoToken(ErrorBody<'static>),
    /// `PLAYER_ID_TOKEN_MISMATCH`: the token belongs to another player.
    #[response(status = 403)]
    PlayerMismatch(ErrorBody<'static>),
}

/// The caller may not access this player's private data.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `guard::owner`")]
pub(super) enum NotTheOwner {
    /// `TOKEN_REQUIRED_FOR_REGISTERED_USER`: this player needs an access token. `TOKEN_INVALID`: the token is expired,
    /// revoked or not authentic. `TOKEN_MISSING`: a guest must claim their account first.
    #[response(status = 401)]
    NoToken(ErrorBody<'static>),
    /// `PLAYER_ID_TOKEN_MISMATCH`: the token belongs to another player. `OWNER_UNPROVEN`: the player's email address was
    /// bound with their public ID alone, so only an operator can export or erase their data.
    #[response(status = 403)]
    PlayerMismatch(ErrorBody<'static>),
}

/// The player ID path parameter.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes a path")]
pub(super) struct PlayerInPath {
    /// The player's ID.
    #[param(rename = "playerId", pattern = "^[A-Za-z0-9_-]{21}$")]
    player_id: String,
}

/// Schema of a field that is always `true`.
pub(super) fn always_true() -> Object {
    constant(true)
}

/// Schema of a field that is always `false`.
pub(super) fn always_false() -> Object {
    constant(false)
}

fn constant(value: bool) -> Object {
    ObjectBuilder::new().schema_type(Type::Boolean).enum_values(Some([value])).build()
}
