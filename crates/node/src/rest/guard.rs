//! The authentication guards of docs/protocol §1.4, with their exact error messages. Names in italics, such as *smart*,
//! are the names that the protocol gives to the guards.
//!
//! A guest authenticates with their secret ID, unless they have been issued a token or the settings require one. The
//! public ID is enough only for an open guest, and only if the settings say so. A registered
//! player authenticates with a token. If this node cannot confirm that a token is still valid, it responds with 503. A
//! banned player may only access their own data and log out.

use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serverv2_base::system::random;
use serverv2_gateway::net::client;
use serverv2_gateway::sockets::rate_limiter::RateSubject;
use serverv2_machine::{Player, PlayerId};
use serverv2_service::accounts::AccountError;
use serverv2_service::{access, bans};
use serverv2_stores::accounts::expiry;
use serverv2_stores::credentials::Claims;

use super::body::{BodyFields, FieldValue};
use super::error::ApiError;
use super::rate::{self, PlayerLimit};
use super::{App, secret_ids, shared_limits};

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct IdInQuery {
    player_id: Option<String>,
}

/// Guard *smart*: returns the player that the request names, if the caller may act as them. It requires a token only if
/// that player needs one.
pub(super) async fn smart(
    app: &App,
    headers: &HeaderMap,
    uri: &Uri,
    body: &BodyFields,
) -> Result<Player, ApiError> {
    Ok(smart_with_proof(app, headers, uri, body).await?.0)
}

/// Like [`smart`], and also returns whether the caller's token was checked.
pub(super) async fn smart_with_proof(
    app: &App,
    headers: &HeaderMap,
    uri: &Uri,
    body: &BodyFields,
) -> Result<(Player, bool), ApiError> {
    let player = player(app, &requested_player_id(uri, body)?).await?;
    if !needs_token(app, &player) {
        // `claim-guest` may just have issued this guest a token through another node. Only the Raft log records that,
        // so catch up with it.
        app.cluster.read_linearizable(|_, _| ()).await.map_err(|_| ApiError::unavailable())?;
    }
    let needs_token = needs_token(app, &player);
    if needs_token {
        check_token_owner(app, headers, &player).await?;
    }
    check_limit_and_ban(app, player.id)?;
    record_visit(app, player.id).await?;
    Ok((player, needs_token))
}

/// Like [`owner`], but rejects a banned player and counts the request.
pub(super) async fn as_player(
    app: &App,
    headers: &HeaderMap,
    id: &str,
) -> Result<Player, ApiError> {
    let player = token_owner(app, headers, id).await?;
    check_limit_and_ban(app, player.id)?;
    Ok(player)
}

/// Like [`as_player`], but a player with a running battle needs no database.
pub(super) async fn as_seated_player(
    app: &App,
    headers: &HeaderMap,
    id: &str,
) -> Result<Player, ApiError> {
    let seated = app.cluster.read(|it, records| it.seated_account(records, id.parse().ok()?));
    let Some(player) = seated.value.filter(|_| bearer(headers).is_some()) else {
        return as_player(app, headers, id).await;
    };
    check_token_owner(app, headers, &player).await?;
    check_limit_and_ban(app, player.id)?;
    Ok(player)
}

/// Returns whether acting as this player requires their token.
pub(super) fn needs_token(app: &App, player: &Player) -> bool {
    let has_secret = secret_ids::presented(player.id).is_some();
    access::needs_token(&app.cluster, player, app.settings.auth.guests, has_secret)
}

/// Authenticates a player, even a banned one, for access to their private data. An id is public, so it is never enough.
pub(super) async fn owner(app: &App, parts: &Parts, id: &str) -> Result<Player, ApiError> {
    token_owner(app, &parts.headers, id).await
}

/// Like [`owner`], for the export and the erasure of all their data.
pub(super) async fn proven_owner(app: &App, parts: &Parts, id: &str) -> Result<Player, ApiError> {
    let player = owner(app, parts, id).await?;
    Ok(app.service.check_proven(player.id).map(|()| player)?)
}

async fn token_owner(app: &App, headers: &HeaderMap, id: &str) -> Result<Player, ApiError> {
    let player = player(app, id).await?;
    if !needs_token(app, &player) && bearer(headers).is_none() {
        let text = "此操作需要访问令牌，请先通过 /api/v1/auth/claim-guest 获取";
        return Err(ApiError::new(StatusCode::UNAUTHORIZED, text, "TOKEN_MISSING"));
    }
    check_token_owner(app, headers, &player).await?;
    Ok(player)
}

/// Checks that the caller's token belongs to this player.
pub(super) async fn check_token_owner(
    app: &App,
    headers: &HeaderMap,
    player: &Player,
) -> Result<(), ApiError> {
    let text = bearer(headers).ok_or_else(ApiError::token_required)?;
    if app.service.verify_token(text).await?.player == player.id {
        return Ok(());
    }
    Err(ApiError::new(
        StatusCode::FORBIDDEN,
        "令牌与请求的玩家ID不匹配",
        "PLAYER_ID_TOKEN_MISMATCH",
    ))
}

/// Checks that an authenticated player is not banned and is within their request limits: that of the route, and the
/// one that REST shares with all their sockets.
pub(super) fn check_limit_and_ban(app: &App, player: PlayerId) -> Result<(), ApiError> {
    rate::count_player(app, PlayerLimit::Requests, player)?;
    shared_limits::count(app, RateSubject::Player(player))?;
    bans::find(&app.cluster, Some(player), None).map_or(Ok(()), |ban| Err(ApiError::banned(&ban)))
}

/// Middleware that rejects API requests from banned networks and from IP addresses over their request limit.
pub(super) async fn guard_address(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    if !request.uri().path().starts_with("/api/") {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    let address = client::address(&parts, &app.settings.auth.trusted_proxies);
    if let Some(Err(rate_limited)) =
        address.map(|address| shared_limits::count(&app, RateSubject::Address(address)))
    {
        return rate_limited.into_response();
    }
    match address.and_then(|address| bans::find(&app.cluster, None, Some(address))) {
        Some(ban) => ApiError::banned(&ban).into_response(),
        None => next.run(Request::from_parts(parts, body)).await,
    }
}

/// Guard *registered*. Runs after *smart*, which has already checked a registered player's token.
pub(super) fn registered(player: &Player) -> Result<(), ApiError> {
    if player.is_registered() {
        return Ok(());
    }
    Err(ApiError::new(StatusCode::FORBIDDEN, "此功能仅限注册用户使用", "REGISTERED_USER_REQUIRED"))
}

/// Guards *token* and *session token*: returns the claims of the caller's token if it is valid.
pub(super) async fn token(app: &App, headers: &HeaderMap) -> Result<Claims, ApiError> {
    let claims = app.service.verify_token(bearer(headers).ok_or_else(token_missing)?).await?;
    check_limit_and_ban(app, claims.player)?;
    Ok(claims)
}

/// Returns the claims of the caller's token without checking for revocation.
pub(super) fn signed_claims(app: &App, headers: &HeaderMap) -> Result<Claims, ApiError> {
    let text = bearer(headers).ok_or_else(token_missing)?;
    app.tokens.access(text, random::wall_ms()).map_err(|_| AccountError::TokenInvalid.into())
}

/// Keeps a guest from expiring. Fails if they already have.
pub(super) async fn record_visit(app: &App, player: PlayerId) -> Result<(), ApiError> {
    let exists = expiry::record_visit(&app.cluster, &*app.accounts, player).await;
    if exists { Ok(()) } else { Err(ApiError::player_unknown()) }
}

/// Middleware that checks the token again before a successful response is sent. The process may have been paused since
/// the guard ran, and the token revoked in the meantime.
pub(super) async fn recheck_token(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    let is_api = request.uri().path().starts_with("/api/");
    let authorization = request.headers().get(AUTHORIZATION).filter(|_| is_api).cloned();
    let response = next.run(request).await;
    if let Some(authorization) = authorization
        && response.status().is_success()
        && !access::is_fresh(&app.cluster)
        && !is_valid_once_fresh(&app, authorization).await
    {
        return ApiError::unavailable().into_response();
    }
    response
}

/// Returns whether this node's state soon becomes fresh again and the token is still valid then.
async fn is_valid_once_fresh(app: &App, authorization: HeaderValue) -> bool {
    let claims = signed_claims(app, &HeaderMap::from_iter([(AUTHORIZATION, authorization)]));
    app.cluster.wait_until_fresh().await
        && claims
            .ok()
            .is_none_or(|claims| access::check_still_valid(&app.cluster, claims.token).is_ok())
}

fn token_missing() -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, "访问令牌缺失", "TOKEN_MISSING")
}

/// Looks up the account with this public or secret ID.
pub(super) async fn player(app: &App, id: &str) -> Result<Player, ApiError> {
    let id = secret_ids::public_id(app, id).await?;
    let found = app.accounts.player(id).await.map_err(|error| ApiError::from_lookup(&error))?;
    found.ok_or_else(ApiError::player_unknown)
}

/// Returns the player ID from the body or, failing that, the query. A value that is falsy in JavaScript counts as
/// absent.
pub(super) fn requested_player_id(uri: &Uri, body: &BodyFields) -> Result<String, ApiError> {
    match body.get("playerId") {
        FieldValue::Text(id) if !id.is_empty() => return Ok(id.clone()),
        FieldValue::Other(_, true) => return Err(ApiError::player_unknown()),
        FieldValue::Text(_) | FieldValue::Other(_, false) | FieldValue::Absent => {}
    }
    Query::<IdInQuery>::try_from_uri(uri)
        .ok()
        .and_then(|Query(query)| query.player_id)
        .filter(|id| !id.is_empty())
        .ok_or_else(|| ApiError::new(StatusCode::BAD_REQUEST, "缺少玩家ID", "PLAYER_ID_MISSING"))
}

/// Returns the second space-separated word of `Authorization`, as the Node server does.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(AUTHORIZATION)?.to_str().ok()?;
    value.split(' ').nth(1).filter(|token| !token.is_empty())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn bearer_token_follows_first_space() {
        for (header, token) in [
            ("Bearer x.y.z", Some("x.y.z")),
            ("whatever x.y.z", Some("x.y.z")),
            ("Bearer x y", Some("x")),
            ("Bearer", None),
            ("Bearer ", None),
            ("Bearer  x", None),
            ("x.y.z", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(AUTHORIZATION, HeaderValue::from_static(header));
            assert_eq!(bearer(&headers), token, "{header}");
        }
        assert_eq!(bearer(&HeaderMap::new()), None);
    }
}
