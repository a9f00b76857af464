//! `/api/v1/players/{playerId}/data`: lets a player export or erase all their data. The Node server does not have these
//! routes.
//!
//! Operators can do the same (`operator/actions.rs`).

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use serverv2_service::erasure::{ErasePlayerError, Receipt};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::error::{ApiError, ErrorBody, JSON_UTF8, Success};
use super::{App, guard, responses};
use crate::export::{PersonalData, Recipient, export};

/// The message and error code of a 500 response.
const FAILED: (&str, &str) = ("删除玩家数据失败", "ERASE_PLAYER_ERROR");

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(export_player, erase_player))
}

/// Export all of a player's data.
///
/// Only for the player themselves, with their access token, even if banned. A guest gets a token from `create-guest`
/// or `claim-guest`. The response is a file download and may be large, because it includes all battles.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}/data", operation_id = "export_player", tag = "Players",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The player's data.", body = PersonalData),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotTheOwner, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
async fn export_player(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, _) = request.into_parts();
    let player = guard::proven_owner(&app, &parts, &player).await?;
    let file = format!("attachment; filename=\"{}.json\"", player.id);
    let body = export(app, player, Recipient::Player)
        .await
        .map_err(|error| ApiError::from_lookup(&error))?;
    Ok(([(CONTENT_TYPE, JSON_UTF8)], [(CONTENT_DISPOSITION, file)], body).into_response())
}

/// Delete a player and all their data.
///
/// This cannot be undone. Authentication is the same as for exporting. The player is disconnected and loses any running
/// battle. Their battles stay in their opponents' lists, without their name, their ID or the messages. An erasure that
/// has begun finishes by itself, even if the response is an error. Repeating the request returns `PLAYER_NOT_FOUND`.
#[utoipa::path(
    delete, path = "/api/v1/players/{playerId}/data", operation_id = "erase_player", tag = "Players",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "All of the player's data was erased.", body = Success<Receipt>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`BATTLE_RUNS`: the player's last battle has \
             not ended yet; retry shortly."
        ),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`ERASE_PLAYER_ERROR`: some data was not erased; retry. `CHECK_PLAYER_ERROR`: the player could not be \
             looked up."
        ),
        responses::NotTheOwner, responses::Unavailable,
    ),
    security((), ("bearer" = [])),
)]
async fn erase_player(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, _) = request.into_parts();
    let player = guard::proven_owner(&app, &parts, &player).await?;
    // Spawned, so that it continues if the client disconnects.
    let erasing = tokio::spawn(async move { app.service.erase(player.id).await });
    let receipt =
        erasing.await.unwrap_or(Err(ErasePlayerError::BattleRunning)).map_err(to_api_error)?;
    tracing::info!("player {} was erased, at their request", receipt.player_id);
    Ok(Success::response(Some("玩家数据已删除"), receipt))
}

fn to_api_error(error: ErasePlayerError) -> ApiError {
    match error {
        ErasePlayerError::BattleRunning => {
            ApiError::new(StatusCode::CONFLICT, "对战尚未结束，请稍后重试", "BATTLE_RUNS")
        }
        ErasePlayerError::Store(error) | ErasePlayerError::Unfinished(error) => {
            ApiError::from_proposal(error, FAILED)
        }
    }
}
