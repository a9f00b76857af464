//! `/api/v1/games`, and the parameter `game` of the routes that read one.

use std::sync::Arc;

use axum::extract::{FromRequestParts, State};
use axum::http::Uri;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use serverv2_machine::{Game, Machine};
use utoipa::{IntoParams, IntoResponses};

use super::error::{ApiError, ErrorBody, Success};
use super::reports::query::QueryParams;
use super::{App, responses};
use crate::app::games::{GameRow, find_even_retired};

/// The query parameter that names a game.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "describes `AskedGame`")]
pub(super) struct GameParam {
    /// The game's ID, as `/api/v1/games` lists it. Without it, the default game.
    #[param(nullable = false)]
    game: Option<String>,
}

/// `GAME_UNKNOWN`: there is no such game.
#[derive(IntoResponses)]
#[response(status = 404)]
#[expect(dead_code, reason = "describes the rejection of `AskedGame`")]
pub(super) struct NoGame(ErrorBody<'static>);

/// Returns the name in a request's query. An empty one counts as absent.
pub(super) fn name_in(uri: &Uri) -> Option<String> {
    QueryParams::from_uri(uri).get("game").filter(|name| !name.is_empty()).map(str::to_owned)
}

/// The game that a request names, or the default one.
pub(crate) struct AskedGame<const MAY_BE_RETIRED: bool = false>(pub(crate) Game);

pub(super) type AnyGame = AskedGame<true>;

impl<const MAY_BE_RETIRED: bool> FromRequestParts<Arc<App>> for AskedGame<MAY_BE_RETIRED> {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Response> {
        let name = name_in(&parts.uri);
        let find = if MAY_BE_RETIRED { find_even_retired } else { Machine::game };
        let mut found = app.cluster.read(|machine, _| find(machine, name.as_deref())).value;
        // It may just have been deployed through another node.
        if found.is_err()
            && name.is_some()
            && let Ok(read) =
                app.cluster.read_linearizable(|machine, _| find(machine, name.as_deref())).await
        {
            found = read.value;
        }
        found.map(Self).map_err(|unknown| ApiError::from(unknown).into_response())
    }
}

/// List the games.
///
/// Retired games are left out.
#[utoipa::path(
    get, path = "/api/v1/games", operation_id = "list_games", tag = "Rule sets",
    responses(
        (status = 200, description = "The games, ordered by ID.", body = Success<Vec<GameRow>>),
        responses::NodeStarting,
    ),
    security(()),
)]
pub(super) async fn list(State(app): State<Arc<App>>) -> Response {
    Success::response(None, GameRow::all(&app).await)
}
