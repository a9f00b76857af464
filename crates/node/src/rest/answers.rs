//! Answers and parameters that many routes have in common, for the document.

use utoipa::openapi::schema::{Object, ObjectBuilder, Type};
use utoipa::{IntoParams, IntoResponses};

use super::error::ErrorBody;
use super::rate::TooMany;

/// `KEY_REUSED`: this `Idempotency-Key` belongs to another request. Take a new one.
#[derive(IntoResponses)]
#[response(status = 422)]
#[expect(dead_code, reason = "describes `idempotency::reused`")]
pub(super) struct Reused(ErrorBody<'static>);

/// A body can't be read, whatever is in it.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `body::fields`")]
pub(super) enum BodyRefused {
    /// `BODY_TIMEOUT`: the body did not arrive within 30 seconds.
    #[response(status = 408)]
    Late(ErrorBody<'static>),
    /// `PAYLOAD_TOO_LARGE`: the body is larger than the server takes (10 MiB by default).
    #[response(status = 413)]
    TooLarge(ErrorBody<'static>),
    /// `UNSUPPORTED_ENCODING`: the body is compressed, and not with gzip, deflate or br. `UNSUPPORTED_CHARSET`: its
    /// character set is unknown.
    #[response(status = 415)]
    Unknown(ErrorBody<'static>),
}

/// `RATE_LIMIT_EXCEEDED`: too many requests from this address in a minute. `retryAfter` says when the next one is let in.
#[derive(IntoResponses)]
#[response(status = 429)]
#[expect(dead_code, reason = "describes `rate::limit`")]
pub(super) struct Limited(TooMany);

/// `CLUSTER_UNAVAILABLE`: no majority of the nodes answers. `DATABASE_UNAVAILABLE`: the players' database doesn't. The
/// request may have taken effect all the same; where the route takes an `Idempotency-Key`, a retry with the same one is
/// harmless.
#[derive(IntoResponses)]
#[response(status = 503, headers(("Retry-After" = u32, description = "Seconds until a retry makes sense.")))]
#[expect(dead_code, reason = "describes `ApiError::unavailable`")]
pub(super) struct Unsure(ErrorBody<'static>);

/// `CLUSTER_UNAVAILABLE`: the node is starting. Try again, or ask another one.
#[derive(IntoResponses)]
#[response(status = 503, headers(("Retry-After" = u32, description = "Seconds until a retry makes sense.")))]
#[expect(dead_code, reason = "describes what a starting node answers")]
pub(super) struct Starting(ErrorBody<'static>);

/// `TOKEN_MISSING`: the request has no access token. `TOKEN_INVALID`: it is expired, revoked or not genuine.
#[derive(IntoResponses)]
#[response(status = 401)]
#[expect(dead_code, reason = "describes `guard::token`")]
pub(super) struct NoToken(ErrorBody<'static>);

/// The caller may not act as this player.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `guard::smart`")]
pub(super) enum NotThePlayer {
    /// `TOKEN_REQUIRED_FOR_REGISTERED_USER`: this player needs an access token. `TOKEN_INVALID`: the one that came is
    /// expired, revoked or not genuine.
    #[response(status = 401)]
    NoToken(ErrorBody<'static>),
    /// `PLAYER_ID_TOKEN_MISMATCH`: the token is another player's.
    #[response(status = 403)]
    SomebodyElse(ErrorBody<'static>),
}

/// The caller may not ask for what is only this player's.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `guard::owner`")]
pub(super) enum NotTheOwner {
    /// `TOKEN_REQUIRED_FOR_REGISTERED_USER`: this player needs an access token. `TOKEN_INVALID`: the one that came is
    /// expired, revoked or not genuine. `NOT_CONNECTED_FROM_HERE`: a guest without a token must be connected to the game
    /// from the same address.
    #[response(status = 401)]
    NoToken(ErrorBody<'static>),
    /// `PLAYER_ID_TOKEN_MISMATCH`: the token is another player's.
    #[response(status = 403)]
    SomebodyElse(ErrorBody<'static>),
}

/// The player a path names.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes a path")]
pub(super) struct PlayerInPath {
    /// The player's id.
    #[param(rename = "playerId", pattern = "^[A-Za-z0-9_-]{21}$")]
    player_id: String,
}

/// `true`, in every answer of its kind.
pub(super) fn always_true() -> Object {
    constant(true)
}

/// `false`, in every answer of its kind.
pub(super) fn always_false() -> Object {
    constant(false)
}

fn constant(value: bool) -> Object {
    ObjectBuilder::new().schema_type(Type::Boolean).enum_values(Some([value])).build()
}
