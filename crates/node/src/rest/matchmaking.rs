//! `/api/v1/matchmaking/explain`: explains why a player has no opponent yet. The Node server does not have this route.
//!
//! Operators get the same information from the command line and the console (`operator`).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::Response;
use serverv2_service::explanation::{Explained, explain_player};
use tokio::time::timeout;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::body::BodyFields;
use super::error::{ApiError, ErrorBody, Success};
use super::{App, guard, language, responses, sessions};

/// Timeout for a linearizable read, after which the local replica is used.
const LINEARIZABLE_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(explain))
}

/// The query parameter that identifies the player.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "parsed by the guard")]
struct PlayerIdParam {
    /// The player's ID.
    #[param(rename = "playerId", pattern = "^[A-Za-z0-9_-]{21}$")]
    player_id: String,
}

/// Explain why a player has no opponent yet.
///
/// For the player and for admins. Needs an access token. A player who is not in the queue has no tickets.
#[utoipa::path(
    get, path = "/api/v1/matchmaking/explain", operation_id = "explain_matchmaking", tag = "Matchmaking",
    params(PlayerIdParam),
    responses(
        (status = 200, description = "The player's tickets in the queue.", body = Success<Explained>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`PLAYER_ID_MISSING`: the query has no player ID."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this ID.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        responses::NotThePlayer, responses::Unavailable,
    ),
    security(("bearer" = [])),
)]
async fn explain(
    State(app): State<Arc<App>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let id = guard::requested_player_id(&uri, &BodyFields::default())?;
    let player = match guard::as_player(&app, &headers, &id).await {
        // The token belongs to another player, who may be an admin.
        Err(error) if error.status() == StatusCode::FORBIDDEN => {
            sessions::admin_label(&app, &headers).await.ok_or(error)?;
            guard::player(&app, &id).await?
        }
        allowed => allowed?,
    };
    // The player may have just joined through another node. If there is no quorum, the explanation reports that.
    let _ = timeout(LINEARIZABLE_READ_TIMEOUT, app.cluster.read_linearizable(|_, _| ())).await;
    Ok(Success::response(
        Some("获取匹配状态成功"),
        explain_player(&app.cluster, &player, language::current()),
    ))
}
