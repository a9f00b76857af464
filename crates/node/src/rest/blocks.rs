//! `/api/v1/players/{playerId}/blocks`: a player's block list. The Node server does not have these routes.
//!
//! Two players are never paired while either has blocked the other. Players cannot see who has blocked them. The
//! requests are idempotent, so one that gets no response can be retried.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use serde::Serialize;
use serverv2_machine::limits::BLOCKS_MAX;
use serverv2_machine::{BlocksView, Player, PlayerId};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::error::{ApiError, ErrorBody, Success};
use super::{App, guard, responses};

/// The message and error code of a 500 response.
const FAILED: (&str, &str) = ("更新屏蔽列表失败", "BLOCK_PLAYER_ERROR");

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(list)).routes(routes!(block, unblock))
}

/// A player's block list.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BlockList)]
struct BlockListResponse {
    player_id: String,
    blocked: Vec<BlockedPlayer>,
    /// Maximum length of the list.
    max: usize,
}

/// A blocked player.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BlockedPlayer {
    player_id: String,
    /// Null if the account no longer exists or cannot be read right now.
    #[schema(required = true)]
    player_name: Option<Arc<str>>,
}

/// List the players that a player has blocked.
///
/// Only for the player themselves. Needs their access token.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}/blocks", operation_id = "list_blocks", tag = "Matchmaking",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The blocked players.", body = Success<BlockListResponse>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn list(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = guard::as_player(&app, &headers, &player).await?;
    // A player may have just been blocked through another node.
    let found =
        app.cluster.read_linearizable(|_, records| BlocksView::new(records).list(player.id)).await;
    let ids = found.map_err(|_| ApiError::unavailable())?.value;
    let names = app.accounts.names(ids.clone()).await.unwrap_or_default();
    let blocked = ids.into_iter().map(|id| BlockedPlayer {
        player_id: id.to_string(),
        player_name: names.get(&id).cloned(),
    });
    let list = BlockListResponse {
        player_id: player.id.to_string(),
        blocked: blocked.collect(),
        max: BLOCKS_MAX,
    };
    Ok(Success::response(Some("获取屏蔽列表成功"), list))
}

/// Whether the other player is now blocked.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BlockChanged)]
struct BlockChangeResponse {
    player_id: String,
    other_id: String,
    is_blocked: bool,
}

/// Block a player.
///
/// The two players are no longer paired. Running battles continue. Authentication is the same as for listing blocks.
#[utoipa::path(
    put, path = "/api/v1/players/{playerId}/blocks/{otherId}", operation_id = "block_player", tag = "Matchmaking",
    params(responses::PlayerInPath, OtherInPath),
    responses(
        (status = 200, description = "The other player is blocked.", body = Success<BlockChangeResponse>),
        (
            status = 400,
            description = "`CANNOT_BLOCK_YOURSELF`: both IDs are the same. A plain-text response means that an ID in the path \
             is not valid UTF-8.",
            content((ErrorBody<'static> = "application/json"), (String = "text/plain"))
        ),
        (
            status = 404, body = ErrorBody<'static>,
            description = "`PLAYER_NOT_FOUND`: no account has the player's ID. `OTHER_PLAYER_NOT_FOUND`: no account has the other ID."
        ),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`BLOCKS_FULL`: the player has already blocked 100 players; unblock one first."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BLOCK_PLAYER_ERROR`: nothing was changed. `CHECK_PLAYER_ERROR`: a player could not be looked up."
        ),
        responses::NotThePlayer, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn block(
    State(app): State<Arc<App>>,
    Path((player, other)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = guard::as_player(&app, &headers, &player).await?;
    let lookup = guard::player(&app, &other).await;
    let Player { id: other, .. } = lookup.map_err(|error| match error.status() {
        StatusCode::NOT_FOUND => other_unknown(),
        _ => error,
    })?;
    set_blocked(&app, player.id, other, true).await
}

/// Unblock a player.
///
/// Also succeeds if the other player was not blocked. Authentication is the same as for listing blocks.
#[utoipa::path(
    delete, path = "/api/v1/players/{playerId}/blocks/{otherId}", operation_id = "unblock_player",
    tag = "Matchmaking",
    params(responses::PlayerInPath, OtherInPath),
    responses(
        (status = 200, description = "The other player is not blocked.", body = Success<BlockChangeResponse>),
        (status = 400, description = "An ID in the path is not valid UTF-8.", body = String),
        (
            status = 404, body = ErrorBody<'static>,
            description = "`PLAYER_NOT_FOUND`: no account has the player's ID. `OTHER_PLAYER_NOT_FOUND`: the other ID is not a \
             valid player ID."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`BLOCK_PLAYER_ERROR`: nothing was changed. `CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn unblock(
    State(app): State<Arc<App>>,
    Path((player, other)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = guard::as_player(&app, &headers, &player).await?;
    // Do not look the other player up, because their account may no longer exist.
    let other = other.parse().map_err(|_| other_unknown())?;
    set_blocked(&app, player.id, other, false).await
}

/// The path parameter for the other player.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes a path")]
struct OtherInPath {
    /// The other player's ID.
    #[param(rename = "otherId", pattern = "^[A-Za-z0-9_-]{21}$")]
    other_id: String,
}

fn other_unknown() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "对方玩家不存在", "OTHER_PLAYER_NOT_FOUND")
}

async fn set_blocked(
    app: &App,
    by: PlayerId,
    target: PlayerId,
    blocked: bool,
) -> Result<Response, ApiError> {
    let changed = app.service.set_blocked(by, target, blocked).await;
    changed.map_err(|error| ApiError::from_proposal(error, FAILED))?;
    let message = if blocked { "已屏蔽该玩家" } else { "已取消屏蔽该玩家" };
    let changed = BlockChangeResponse {
        player_id: by.to_string(),
        other_id: target.to_string(),
        is_blocked: blocked,
    };
    Ok(Success::response(Some(message), changed))
}
