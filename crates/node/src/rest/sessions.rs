//! `/api/v1/sessions`: a player's connected sessions, for that player and for admins (docs/protocol §1.8).
//!
//! A session exists while it is connected. It never expires; an expiry time is reported only because clients expect
//! one. Ending a session goes through the Raft log, so it takes effect on whichever node holds the socket.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_machine::limits::SESSIONS_PER_PLAYER_MAX;
use serverv2_machine::{KeyScope, PlayerId, SessionId, SessionKey, SessionView};
use serverv2_stores::credentials::Claims;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{ApiError, ErrorBody, Success};
use super::{guard, idempotency, responses};

/// The message and error code of each route's 500 response.
const REMOVE_FAILED: (&str, &str) = ("删除会话失败", "REMOVE_SESSION_ERROR");
const REMOVE_ALL_FAILED: (&str, &str) = ("删除所有会话失败", "REMOVE_ALL_SESSIONS_ERROR");

/// The idle session timeout that the Node server reports, in milliseconds.
const SESSION_TIMEOUT_MS: u64 = 24 * 3_600_000;

/// Returns the routes, under both `/api/v1/sessions` and the Node server's `/api/v1/sessions/sessions`.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    let all = OpenApiRouter::default()
        .routes(routes!(stats))
        .routes(routes!(cleanup))
        .routes(routes!(list, remove_all))
        .routes(routes!(remove));
    let mut doubled = all.clone();
    for item in doubled.get_openapi_mut().paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.post, &mut item.delete].into_iter().flatten() {
            if let Some(id) = &mut operation.operation_id {
                id.push_str("_doubled");
            }
        }
    }
    OpenApiRouter::default()
        .nest("/api/v1/sessions/sessions", doubled)
        .nest("/api/v1/sessions", all)
}

/// A player's sessions.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = SessionList)]
struct SessionListResponse {
    player_id: String,
    session_count: usize,
    sessions: Vec<Session>,
}

/// A session, which lasts as long as it is connected. Times are in milliseconds since the Unix epoch.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Session {
    session_id: String,
    created_at: u64,
    last_accessed: u64,
    expiry: u64,
    instance_id: String,
    is_expired: bool,
    metadata: SessionMetadata,
}

/// Always empty.
#[derive(Serialize, ToSchema)]
struct SessionMetadata {}

/// List a player's connected sessions.
///
/// For the player and for admins.
#[utoipa::path(
    get, path = "/{playerId}", operation_id = "list_sessions", tag = "Sessions",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The sessions that are currently connected, on any node.", body = Success<SessionListResponse>),
        (
            status = 400,
            description = "`VALIDATION_ERROR`: the ID in the path is malformed. A plain-text response means that it is not \
             valid UTF-8.",
            content((ErrorBody<'static> = "application/json"), (String = "text/plain"))
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`INSUFFICIENT_PERMISSIONS`: the sessions belong to another player, and the caller is not an admin."
        ),
        responses::CallerLookupFailed, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn list(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = authorise(&app, &headers, &player).await?;
    let now = random::wall_ms();
    let session = |(SessionKey { session, .. }, view): (SessionKey, SessionView<'_>)| Session {
        session_id: session.to_string(),
        created_at: view.opened.0,
        last_accessed: now,
        expiry: now.saturating_add(SESSION_TIMEOUT_MS),
        instance_id: instance(&app, view),
        is_expired: false,
        metadata: SessionMetadata {},
    };
    // A session may have just been opened through another node.
    let found = app
        .cluster
        .read_linearizable(|machine, _| {
            machine.sessions_of(player).map(session).collect::<Vec<_>>()
        })
        .await;
    let sessions = found.map_err(|_| ApiError::unavailable())?.value;
    let listed = SessionListResponse {
        player_id: player.to_string(),
        session_count: sessions.len(),
        sessions,
    };
    Ok(Success::response(Some("获取会话列表成功"), listed))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RemovedSession)]
struct RemoveSessionResponse {
    player_id: String,
    session_id: String,
}

/// End one of a player's sessions.
///
/// For the player and for admins. The client is disconnected, on whichever node it is connected, and does not reconnect
/// automatically.
#[utoipa::path(
    delete, path = "/{playerId}/{sessionId}", operation_id = "remove_session", tag = "Sessions",
    params(
        responses::PlayerInPath,
        ("sessionId" = String, Path, description = "The session's ID, as returned by the list."),
        idempotency::IdempotencyKeyParam,
    ),
    responses(
        (status = 200, description = "The session was ended.", body = Success<RemoveSessionResponse>),
        (
            status = 400,
            description = "`VALIDATION_ERROR`: an ID in the path is malformed. `INVALID_IDEMPOTENCY_KEY`: the header is \
             invalid. A plain-text response means that the path is not valid UTF-8.",
            content((ErrorBody<'static> = "application/json"), (String = "text/plain"))
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`INSUFFICIENT_PERMISSIONS`: the sessions belong to another player, and the caller is not an admin."
        ),
        (
            status = 404, body = ErrorBody<'static>,
            description = "`SESSION_NOT_FOUND`: the player has no such session. `PLAYER_NOT_FOUND`: no account has this ID."
        ),
        (status = 413, description = "`PAYLOAD_TOO_LARGE`: the request is too large.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`REMOVE_SESSION_ERROR`: the session was not ended. `CHECK_PLAYER_ERROR`: the caller could not be \
             looked up."
        ),
        responses::NoToken, responses::KeyReused, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn remove(
    State(app): State<Arc<App>>,
    Path((player, session)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = authorise(&app, &headers, &player).await?;
    let session: SessionId =
        session.parse().map_err(|_| ApiError::validation("会话ID格式不正确"))?;
    let ended = end_sessions(&app, &headers, player, Some(session.clone()), REMOVE_FAILED).await?;
    if ended == 0 {
        return Err(ApiError::new(StatusCode::NOT_FOUND, "会话不存在", "SESSION_NOT_FOUND"));
    }
    let data =
        RemoveSessionResponse { player_id: player.to_string(), session_id: session.to_string() };
    Ok(Success::response(Some("会话删除成功"), data))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RemovedSessions)]
struct RemoveAllSessionsResponse {
    player_id: String,
    removed_session_count: u32,
}

/// End all of a player's sessions.
///
/// For the player and for admins. All of the player's clients are disconnected and do not reconnect automatically.
#[utoipa::path(
    delete, path = "/{playerId}", operation_id = "remove_all_sessions", tag = "Sessions",
    params(responses::PlayerInPath, idempotency::IdempotencyKeyParam),
    responses(
        (status = 200, description = "The sessions were ended. The response reports how many.", body = Success<RemoveAllSessionsResponse>),
        (
            status = 400,
            description = "`VALIDATION_ERROR`: an ID in the path is malformed. `INVALID_IDEMPOTENCY_KEY`: the header is \
             invalid. A plain-text response means that the path is not valid UTF-8.",
            content((ErrorBody<'static> = "application/json"), (String = "text/plain"))
        ),
        (
            status = 403, body = ErrorBody<'static>,
            description = "`INSUFFICIENT_PERMISSIONS`: the sessions belong to another player, and the caller is not an admin."
        ),
        (
            status = 404, body = ErrorBody<'static>,
            description = "`NO_SESSIONS_FOUND`: the player is not connected. `PLAYER_NOT_FOUND`: no account has this ID."
        ),
        (status = 413, description = "`PAYLOAD_TOO_LARGE`: the request is too large.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`REMOVE_ALL_SESSIONS_ERROR`: the sessions were not ended. `CHECK_PLAYER_ERROR`: the caller could not \
             be looked up."
        ),
        responses::NoToken, responses::KeyReused, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn remove_all(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = authorise(&app, &headers, &player).await?;
    let ended = end_sessions(&app, &headers, player, None, REMOVE_ALL_FAILED).await?;
    if ended == 0 {
        return Err(ApiError::new(StatusCode::NOT_FOUND, "玩家没有活跃会话", "NO_SESSIONS_FOUND"));
    }
    let data =
        RemoveAllSessionsResponse { player_id: player.to_string(), removed_session_count: ended };
    Ok(Success::response(Some("所有会话删除成功"), data))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = SessionStats)]
struct Stats {
    total_sessions: usize,
    active_sessions: usize,
    expired_sessions: usize,
    player_count: usize,
    max_sessions_per_player: usize,
    /// In milliseconds.
    session_timeout: u64,
}

/// Count the sessions of the whole cluster.
///
/// Admins only.
#[utoipa::path(
    get, path = "/stats", operation_id = "session_stats", tag = "Sessions",
    responses(
        (status = 200, description = "The session counts and limits.", body = Success<Stats>),
        responses::CallerLookupFailed, responses::NotAdmin, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn stats(State(app): State<Arc<App>>, headers: HeaderMap) -> Result<Response, ApiError> {
    require_admin(&app, &headers).await?;
    let (sessions, players) = app
        .cluster
        .read(|machine, _| (machine.session_count(), machine.counts().online_players))
        .value;
    let stats = Stats {
        total_sessions: sessions,
        active_sessions: sessions,
        expired_sessions: 0,
        player_count: players,
        max_sessions_per_player: SESSIONS_PER_PLAYER_MAX,
        session_timeout: SESSION_TIMEOUT_MS,
    };
    Ok(Success::response(Some("获取会话统计成功"), stats))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = CleanedSessions)]
struct CleanupResponse {
    cleaned_session_count: u32,
}

/// Clean up expired sessions.
///
/// Admins only. Exists for compatibility: a session ends with its connection, so there is never anything to clean up.
#[utoipa::path(
    post, path = "/cleanup", operation_id = "clean_up_sessions", tag = "Sessions",
    responses(
        (status = 200, description = "Success. The count is always 0.", body = Success<CleanupResponse>),
        responses::CallerLookupFailed, responses::NotAdmin, responses::NoToken, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn cleanup(State(app): State<Arc<App>>, headers: HeaderMap) -> Result<Response, ApiError> {
    require_admin(&app, &headers).await?;
    Ok(Success::response(Some("会话清理完成"), CleanupResponse { cleaned_session_count: 0 }))
}

async fn end_sessions(
    app: &App,
    headers: &HeaderMap,
    player: PlayerId,
    session: Option<SessionId>,
    failed: (&'static str, &'static str),
) -> Result<u32, ApiError> {
    let key = idempotency::key(headers, KeyScope::Player(player))?;
    let ended = app.service.end_sessions(player, session, key).await;
    ended.map_err(|error| ApiError::from_proposal(error, failed))
}

/// Returns the ID of the player in the path, if the caller is that player or an admin.
async fn authorise(app: &App, headers: &HeaderMap, player: &str) -> Result<PlayerId, ApiError> {
    let claims = guard::token(app, headers).await?;
    if claims.player.as_str() != player && !is_admin(app, &claims).await? {
        return Err(ApiError::new(StatusCode::FORBIDDEN, "权限不足", "INSUFFICIENT_PERMISSIONS"));
    }
    player.parse().map_err(|_| ApiError::validation("玩家ID格式不正确"))
}

/// Returns the caller's player ID, or an error if they are not an admin.
pub(super) async fn require_admin(app: &App, headers: &HeaderMap) -> Result<PlayerId, ApiError> {
    let claims = guard::token(app, headers).await?;
    if is_admin(app, &claims).await? {
        return Ok(claims.player);
    }
    Err(ApiError::new(StatusCode::FORBIDDEN, "权限不足，仅管理员可访问", "ADMIN_REQUIRED"))
}

/// Returns a label for the caller if they are an admin.
pub(crate) async fn admin_label(app: &App, headers: &HeaderMap) -> Option<String> {
    let claims = guard::token(app, headers).await.ok()?;
    let is_admin = is_admin(app, &claims).await.ok()?;
    is_admin.then(|| format!("admin {}", claims.player))
}

/// Returns whether the caller is an admin. Uses the account's current email address, because the one in the token may
/// be outdated.
async fn is_admin(app: &App, claims: &Claims) -> Result<bool, ApiError> {
    let admins = &app.settings.auth.admin_emails;
    if admins.is_empty() {
        return Ok(false);
    }
    let account = app.accounts.player(claims.player).await;
    let account = account.map_err(|error| ApiError::from_lookup(&error))?;
    let email = account.and_then(|account| account.email);
    Ok(email.is_some_and(|email| admins.contains(&email.to_lowercase())))
}

/// Returns the instance name of a session's node. Other nodes' names are unknown, so they are derived from the node ID.
fn instance(app: &App, view: SessionView<'_>) -> String {
    if view.node == app.cluster.node() {
        app.settings.instance_id.clone()
    } else {
        format!("node-{}", view.node.0)
    }
}
