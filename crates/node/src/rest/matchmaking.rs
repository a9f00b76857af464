//! `/api/v1/matchmaking/explain`: why a player has no opponent yet. An addition of ours.
//!
//! Operators are told the same, by command and in the console (`operator`).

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

use super::body::Fields;
use super::error::{ApiError, ErrorBody, Success};
use super::{App, answers, guard, sessions};

mod waits;

pub use waits::{Moment, Waiting};

/// How long the leader may take to say what there is. From then on this node's own word counts.
const PATIENCE: Duration = Duration::from_secs(1);

/// The routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(explain))
}

/// Who is meant.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "read by the guard")]
struct WhoParams {
    /// The player's id.
    #[param(rename = "playerId", pattern = "^[A-Za-z0-9_-]{21}$")]
    player_id: String,
}

/// How it stands with a player's search for an opponent.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explained {
    pub player_id: String,
    pub player_name: String,
    /// The room of a battle that the player fights now; null if there is none.
    #[schema(required = true)]
    pub room_id: Option<String>,
    /// The player's places in the queue: one for each session that looks for an opponent.
    pub tickets: Vec<Waiting>,
}

/// Say why a player has no opponent yet.
///
/// For the player and for admins. A guest needs no token unless the operator wants one; a registered player must show its
/// own. Who is not in the queue has no tickets.
#[utoipa::path(
    get, path = "/api/v1/matchmaking/explain", operation_id = "explain_matchmaking", tag = "Matchmaking",
    params(WhoParams),
    responses(
        (status = 200, description = "The player's places in the queue.", body = Success<Explained>),
        (
            status = 400, body = ErrorBody<'static>,
            description = "`PLAYER_ID_MISSING`: the query names no player."
        ),
        (status = 404, description = "`PLAYER_NOT_FOUND`: no account has this id.", body = ErrorBody<'static>),
        (
            status = 500, body = ErrorBody<'static>,
            description = "`CHECK_PLAYER_ERROR`: the player could not be looked up."
        ),
        answers::NotThePlayer, answers::Unsure,
    ),
    security((), ("bearer" = [])),
)]
async fn explain(
    State(app): State<Arc<App>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let id = guard::named_player(&uri, &Fields::default())?;
    let player = match guard::himself(&app, &headers, &id).await {
        // By somebody else's token: that may be an admin's.
        Err(refused) if refused.status() == StatusCode::FORBIDDEN => {
            sessions::admin(&app, &headers).await.ok_or(refused)?;
            guard::player(&app, &id).await?
        }
        allowed => allowed?,
    };
    // He may have joined through another node a moment ago. Without a majority there is that to explain.
    let _ = timeout(PATIENCE, app.cluster.read_linearizable(|_, _| ())).await;
    Ok(Success::answer(Some("获取匹配状态成功"), explained(&app, &player)))
}

/// The same for whoever may ask about anybody.
pub fn explained(app: &App, player: &Player) -> Explained {
    let now = Moment::now(&app.cluster);
    let (room, tickets) = app
        .cluster
        .read(|machine, records| {
            let room = machine.live_rooms_of(player.id).next().map(|room| room.id.to_string());
            let tickets = machine.tickets_of(player.id);
            let tickets = tickets.map(|ticket| Waiting::of(machine, records, &ticket, now));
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
