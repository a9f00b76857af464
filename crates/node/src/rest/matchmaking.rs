//! `/api/v1/matchmaking/explain`: explains why a player has no opponent yet. The Node server does not have this route.
//!
//! Operators get the same information from the command line and the console (`operator`).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_machine::Player;
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::body::BodyFields;
use super::error::{ApiError, ErrorBody, Success};
use super::{App, guard, responses, sessions};

mod explanation;

pub use explanation::{ExplainContext, Waiting};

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

/// A player's matchmaking status.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explained {
    /// The player's id.
    pub player_id: String,
    /// The player's name.
    pub player_name: String,
    /// The room of the player's current battle, or null if there is none.
    #[schema(required = true)]
    pub room_id: Option<String>,
    /// The player's tickets in the queue, one for each session that is looking for an opponent.
    pub tickets: Vec<Waiting>,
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
    Ok(Success::response(Some("获取匹配状态成功"), explain_player(&app, &player)))
}

/// Builds the explanation without checking authorisation.
pub fn explain_player(app: &App, player: &Player) -> Explained {
    let now = ExplainContext::now(&app.cluster);
    let (room, tickets) = app
        .cluster
        .read(|machine, records| {
            let room = machine.live_rooms_of(player.id).next().map(|room| room.id.to_string());
            let tickets = machine.tickets_of(player.id);
            let tickets =
                tickets.filter_map(|ticket| Waiting::explain(machine, records, &ticket, now));
            (room, tickets.collect())
        })
        .value;
    Explained {
        player_id: player.id.to_string(),
        player_name: player.name.to_string(),
        room_id: room,
        tickets,
    }
}
