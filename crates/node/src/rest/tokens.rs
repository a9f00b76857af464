//! `/api/v1/auth`: refreshing, verifying and revoking tokens (docs/protocol §1.6).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_machine::{
    Issued, KeyScope, Machine, Records, RefreshTokens, Rejection, RevokeToken, ScopedKey, TokenId,
};
use serverv2_stores::accounts::StoreError;
use serverv2_stores::credentials::{Claims, SignedPair};
use utoipa::ToSchema;

use super::App;
use super::error::{ApiError, ErrorBody, Success, json};
use super::rate::{self, PlayerLimit};
use super::{body, guard, idempotency, language, responses};

const REFRESH_FAILED: (&str, &str) = ("令牌刷新失败", "REFRESH_ERROR");
const LOGOUT_FAILED: (&str, &str) = ("登出失败", "LOGOUT_ERROR");

/// How long a logout waits for other nodes to apply it. This exceeds the maximum staleness, so a node that has not
/// applied it by then accepts no tokens.
pub(super) const LOGOUT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// An access token, the refresh token that renews it, and their player.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct AuthResult {
    access_token: String,
    refresh_token: String,
    /// Lifetime of the access token, in seconds.
    expires_in: u64,
    player: Owner,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = TokenOwner)]
struct Owner {
    id: String,
    is_registered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    email: Option<Arc<str>>,
}

impl AuthResult {
    /// Signs the token pair that the state machine issued.
    pub(super) fn sign(app: &App, issued: &Issued) -> Self {
        let SignedPair { access, refresh } = app.tokens.sign(issued);
        Self {
            access_token: access,
            refresh_token: refresh,
            expires_in: app.settings.auth.access_lifetime.reported_s,
            player: Owner {
                id: issued.player.id.to_string(),
                is_registered: issued.player.is_registered(),
                email: issued.player.email.clone(),
            },
        }
    }
}

/// The refresh token to exchange.
#[derive(ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "describes a form that is parsed manually")]
struct RefreshForm {
    #[schema(min_length = 1)]
    refresh_token: String,
    /// Whether the token comes from a link, which people open more than once. A used one is then refused without
    /// revoking its login.
    #[schema(nullable = false)]
    is_link: Option<bool>,
}

/// Exchange a refresh token for a new token pair.
///
/// A refresh token can be used once. If the response was lost, the same token returns the same pair for 10 minutes. An
/// older token is rejected and revokes the whole login, because it may have been stolen.
// The state machine validates the token, so only its signature is checked here.
#[utoipa::path(
    post, path = "/api/v1/auth/refresh", tag = "Tokens",
    params(idempotency::IdempotencyKeyParam),
    request_body(content((RefreshForm = "application/json"), (RefreshForm = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The new pair. Replace both stored tokens with it.", body = Success<AuthResult>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`VALIDATION_ERROR`: `refreshToken` is missing or empty. `INVALID_IDEMPOTENCY_KEY`, `MALFORMED_BODY`: \
             the header or the body is invalid."
        ),
        (
            status = 401, body = ErrorBody<'static>,
            description = "`REFRESH_TOKEN_INVALID`: the token is expired, revoked, already used, or not a refresh token. Log in \
             again."
        ),
        (status = 500, description = "`REFRESH_ERROR`: no new pair was issued.", body = ErrorBody<'static>),
        responses::BodyRejected, responses::RateLimited, responses::KeyReused, responses::Unavailable,
    ),
    security(()),
)]
pub(super) async fn refresh(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let headers = request.headers().clone();
    let body = body::fields(&app, request, &["refreshToken", "isLink"]).await?;
    let text = body.text("refreshToken", "刷新令牌不能为空")?;
    let claims =
        app.tokens.refresh(text, random::wall_ms()).map_err(|_| refresh_token_invalid())?;
    rate::count_player(&app, PlayerLimit::Requests, claims.player)?;
    let key = idempotency::key_for_log(&app, &headers, KeyScope::Player(claims.player)).await?;
    let keyed = key.is_some();
    let (token, key) = match substitute(&app, &claims).await? {
        Some((token, key)) => (token, Some(key)),
        None => (claims.token, key),
    };
    let is_link = match body.get("isLink") {
        body::FieldValue::Text(text) => text == "true",
        other => *other == body::FieldValue::Other("boolean", true),
    };
    let is_refused = app.cluster.read_linearizable(|machine, records| {
        let is_retry = key.as_ref().is_some_and(|key| machine.cached_reply_for_key(key).is_some());
        machine.is_login_ended(records, claims.player, (claims.token, claims.issued_s))
            || is_link && !is_retry && machine.is_used(records, token, app.cluster.log_time())
    });
    if is_refused.await.map_err(|error| ApiError::from_proposal(&error, REFRESH_FAILED))?.value {
        return Err(refresh_token_invalid());
    }
    let refresh = RefreshTokens {
        player: claims.player,
        token,
        remaining_ms: claims.remaining_ms,
        lifetimes: app.settings.auth.lifetimes(),
    };
    let issued = app.accounts.refresh_tokens(refresh, key).await.map_err(|error| match error {
        StoreError::Rejected(Rejection::TokenReused) => {
            tracing::warn!(player.id = %claims.player, "a refresh token was used twice");
            refresh_token_invalid()
        }
        StoreError::Rejected(
            Rejection::PlayerUnknown | Rejection::TokenRevoked | Rejection::RevocationsFull,
        ) => refresh_token_invalid(),
        error => ApiError::from_proposal(error, REFRESH_FAILED),
    })?;
    // Detect a stored response to a different token with the same key.
    let next = issued.pair.refresh;
    if keyed && (next == claims.token || next.family() != claims.token.family()) {
        return Err(idempotency::reused());
    }
    Ok(Success::response(Some("令牌刷新成功"), AuthResult::sign(&app, &issued)))
}

/// Handles a refresh token from after the backup that this cluster was restored from. Returns the token to exchange in
/// its place, and the key that identifies a retry.
async fn substitute(app: &App, claims: &Claims) -> Result<Option<(TokenId, ScopedKey)>, ApiError> {
    let Ok(key) = format!("restored-{}", claims.token).parse() else { return Ok(None) };
    let key = ScopedKey { scope: KeyScope::Player(claims.player), key };
    let find = |machine: &Machine, records: &dyn Records| {
        machine.substitute_refresh_token(records, (claims.token, claims.issued_s), &key)
    };
    if app.cluster.read(find).value.is_none() {
        return Ok(None);
    }
    // This node may only be lagging.
    let found = app.cluster.read_linearizable(find).await;
    let found = found.map_err(|error| ApiError::from_proposal(&error, REFRESH_FAILED))?;
    Ok(found.value.map(|token| (token, key)))
}

fn refresh_token_invalid() -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, "刷新令牌无效或已过期", "REFRESH_TOKEN_INVALID")
}

#[derive(Serialize, ToSchema)]
struct LoggedOut {
    #[schema(schema_with = responses::always_true)]
    success: bool,
    message: &'static str,
}

/// Log out.
///
/// Revokes the access token and all other tokens of the same login, including its refresh token. Once the response is
/// sent, no node accepts them.
#[utoipa::path(
    post, path = "/api/v1/auth/logout", tag = "Tokens",
    params(idempotency::IdempotencyKeyParam),
    responses(
        (status = 200, description = "The login was revoked.", body = LoggedOut),
        (status = 400, description = "`INVALID_IDEMPOTENCY_KEY`: the header is invalid.", body = ErrorBody<'static>),
        (status = 413, description = "`PAYLOAD_TOO_LARGE`: the request is too large.", body = ErrorBody<'static>),
        (status = 500, description = "`LOGOUT_ERROR`: the tokens are still valid.", body = ErrorBody<'static>),
        (
            status = 507, body = ErrorBody<'static>,
            description = "`REVOCATIONS_FULL`: the cluster cannot store any more revocations; the tokens are still valid."
        ),
        responses::NoToken, responses::RateLimited, responses::KeyReused, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
pub(super) async fn logout(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let message = language::text("登出成功");
    let done = || json(StatusCode::OK, &LoggedOut { success: true, message });
    let Claims { player, token, remaining_ms, .. } = guard::signed_claims(&app, &headers)?;
    let key = idempotency::key_for_log(&app, &headers, KeyScope::Player(player)).await?;
    let keyed = key.is_some();
    let retried =
        |key| app.cluster.read(|machine, _| machine.cached_reply_for_key(key).is_some()).value;
    if key.as_ref().is_none_or(|key| !retried(key)) {
        guard::token_allowing_banned(&app, &headers).await?;
    }
    let revoke = RevokeToken { token, remaining_ms };
    let committed = app.cluster.propose(revoke, key).await;
    let index = committed.map_err(|error| ApiError::from_proposal(&error, LOGOUT_FAILED))?.index;
    // The reply was a stored one: this key was used to revoke a different token.
    if keyed && !app.cluster.read(|machine, records| machine.is_revoked(records, token)).value {
        return Err(idempotency::reused());
    }
    if let Some(blacklist) = &app.blacklist {
        // Do not wait for Redis. A failed write is retried later.
        let blacklist = Arc::clone(blacklist);
        tokio::spawn(async move { blacklist.write(token, remaining_ms).await });
    }
    if !app.cluster.applied_everywhere(index, LOGOUT_TIMEOUT).await {
        tracing::debug!(raft.index = index, "some nodes did not confirm a logout in time");
    }
    Ok(done())
}

#[derive(Serialize, ToSchema)]
#[schema(as = VerifiedToken)]
struct Verified {
    #[schema(schema_with = responses::always_true)]
    success: bool,
    #[schema(schema_with = responses::always_true)]
    valid: bool,
    data: TokenData,
}

/// The player data that the token contained when it was issued.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TokenData {
    player_id: String,
    is_registered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    email: Option<String>,
}

/// Verify an access token.
///
/// Returns the token's player data if it is still valid.
#[utoipa::path(
    get, path = "/api/v1/auth/verify", tag = "Tokens",
    responses(
        (status = 200, description = "The token is valid.", body = Verified),
        responses::NoToken, responses::RateLimited, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
pub(super) async fn verify(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let Claims { player, registered, email, .. } = guard::token(&app, &headers).await?;
    let data = TokenData { player_id: player.to_string(), is_registered: registered, email };
    Ok(json(StatusCode::OK, &Verified { success: true, valid: true, data }))
}
