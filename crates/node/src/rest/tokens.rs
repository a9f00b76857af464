//! `/api/v1/auth`: refreshing, verifying and revoking tokens (docs/protocol §1.6).

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_machine::{Issued, KeyScope};
use serverv2_service::accounts::AccountError;
use serverv2_stores::credentials::{Claims, SignedPair};
use utoipa::ToSchema;

use super::App;
use super::error::{ApiError, ErrorBody, Success, json};
use super::rate::{self, PlayerLimit};
use super::{body, guard, idempotency, language, responses};

const REFRESH_FAILED: (&str, &str) = ("令牌刷新失败", "REFRESH_ERROR");
const LOGOUT_FAILED: (&str, &str) = ("登出失败", "LOGOUT_ERROR");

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
        Self::new(app, issued, app.tokens.sign(issued))
    }

    /// Describes a pair that is already signed.
    pub(super) fn new(app: &App, issued: &Issued, signed: SignedPair) -> Self {
        let SignedPair { access, refresh } = signed;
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
/// A refresh token can be used once. If the response was lost, the same token returns the same pair until that has been
/// used, and for at least 10 minutes. An older token is rejected and revokes the whole login, because it may have been stolen.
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
        app.tokens.refresh(text, random::wall_ms()).or(Err(AccountError::RefreshTokenInvalid))?;
    rate::count_player(&app, PlayerLimit::Requests, claims.player)?;
    let key = idempotency::secret_key(&headers, KeyScope::Player(claims.player))?;
    let is_link = match body.get("isLink") {
        body::FieldValue::Text(text) => text == "true",
        other => *other == body::FieldValue::Other("boolean", true),
    };
    let issued = app.service.refresh(&claims, is_link, key).await;
    let issued = issued.map_err(|error| ApiError::from_proposal(error, REFRESH_FAILED))?;
    Ok(Success::response(Some("令牌刷新成功"), AuthResult::sign(&app, &issued)))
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
    let claims = guard::signed_claims(&app, &headers)?;
    let key = idempotency::key(&headers, KeyScope::Player(claims.player))?;
    let done = app.service.log_out(guard::bearer(&headers).unwrap_or_default(), &claims, key).await;
    done.map_err(|error| ApiError::from_proposal(error, LOGOUT_FAILED))?;
    Ok(json(StatusCode::OK, &LoggedOut { success: true, message: language::text("登出成功") }))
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
