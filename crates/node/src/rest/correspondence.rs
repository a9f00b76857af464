//! `/api/v1/players/{playerId}/correspondence`: a player's correspondence battles.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::Response;
use serverv2_gateway::sockets::correspondence::Correspondence;

use super::error::{ApiError, ErrorBody, Success};
use super::{App, guard, responses};

/// List a player's correspondence battles.
///
/// Only for the player themselves. Needs their access token.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}/correspondence", operation_id = "list_correspondence", tag = "Matchmaking",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The battles, with whose turn it is and the deadline.", body = Success<Correspondence>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (status = 500, description = "`CHECK_PLAYER_ERROR`: the player could not be looked up.", body = ErrorBody<'static>),
        responses::NotThePlayer, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let player = guard::as_seated_player(&app, &headers, &player).await?;
    let list = app.cluster.read_linearizable(|machine, records| {
        Correspondence::of(machine, records, player.id, app.cluster.log_time())
    });
    Ok(Success::response(None, list.await.map_err(|_| ApiError::unavailable())?.value))
}
