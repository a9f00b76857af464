//! Operator API of a running cluster, shared by the control socket (`control`) and the browser console
//! (`pages::console`).
//!
//! All queries read this node's state machine, so any node can serve them. Lists return at most [`ROWS_MAX`] rows,
//! together with the total. Every action is logged with the field `operator`, and recorded as an event in the
//! [history](crate::history).

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_machine::GameId;

use self::extract::{Acting, Body, Mention, Params};
use crate::app::App;
pub(crate) use crate::app::Operator;
use crate::app::games::find_even_retired;
use crate::history::HistoryResponse;

mod actions;
mod bans;
mod battles;
pub mod console_tokens;
mod erasures;
mod error;
mod extract;
mod history;
mod matches;
mod overview;
mod players;
mod queue;
mod rooms;
pub(crate) mod warnings;
mod webhooks;

pub use actions::{ActionResult, EraseResult, OtherPlayer};
pub use bans::{BanSubject, PutBanRequest};
pub use battles::{BattleList, BattleRow};
pub use erasures::ErasureStatus;
pub(crate) use erasures::erasure_routes;
pub(crate) use error::OperatorError;
pub use history::watch_cluster;
pub use matches::{MatchList, MatchRow};
pub use players::{PlayerDetails, PlayerList};
pub use queue::QueueList;
pub use rooms::{RoomList, RoomRow};
pub(crate) use webhooks::webhook_routes;
pub use webhooks::{FailedWebhook, WebhookRange, WebhookStatus};

/// Maximum number of rows in a response.
const ROWS_MAX: usize = 200;

/// Shared state of the operator routes.
#[derive(Clone)]
pub struct OperatorState {
    /// The node's components.
    pub app: Arc<App>,
}

type JsonResult<T> = Result<Json<T>, OperatorError>;

/// The answer to an action.
type Action = JsonResult<ActionResult>;

/// Returns the read-only routes.
pub(crate) fn query_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/overview", get(overview::build))
        .route("/v1/history", get(get_history))
        .route("/v1/queue", get(queue::list))
        .route("/v1/queue/{player}", get(queue::explain))
        .route("/v1/rooms", get(rooms::list))
        .route("/v1/rooms/{id}", get(rooms::details))
        .route("/v1/players", get(players::list))
        .route("/v1/players/{id}", get(players::details))
        .route("/v1/bans", get(bans::list))
        .route("/v1/battles", get(battles::list))
        .route("/v1/battles/{id}", get(battles::details))
        .route("/v1/matches", get(matches::list))
        .with_state(state.app)
}

/// Returns the routes that perform actions. Each request must have an [`Operator`] extension.
pub(crate) fn action_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/leader", post(actions::transfer))
        .route("/v1/nodes/{id}/drain", post(actions::drain))
        .route("/v1/players/{id}/kick", post(actions::kick))
        .route("/v1/players/{id}/block", post(actions::block::<true>))
        .route("/v1/players/{id}/unblock", post(actions::block::<false>))
        .route("/v1/players/{id}/unbind", post(actions::unbind))
        .route("/v1/players/{id}/data", get(actions::export_data))
        .route("/v1/players/{id}/erase", post(actions::erase))
        .route("/v1/bans/put", post(bans::put))
        .route("/v1/bans/lift", post(bans::lift))
        .route("/v1/rooms/{id}/close", post(actions::close))
        .route("/v1/matches/remove", post(matches::remove))
        .route("/v1/announce", post(actions::announce))
        .with_state(state.app)
}

/// Query parameters for filtering and paging.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ListQuery {
    /// Room filter, `live` or `ended`. All rooms if absent.
    pub(crate) state: Option<String>,
    /// Lists only this game's rooms, tickets or matches.
    pub(crate) game: Option<String>,
    /// Part of a player's name, or their id or external id. For matches, a match's id.
    pub(crate) search: Option<String>,
    /// Rows to skip.
    pub(crate) offset: u64,
    /// Only return later items. In milliseconds since the Unix epoch.
    pub(crate) since: u64,
    /// Sequence id of the first battle message to return.
    pub(crate) from: u64,
    pub(crate) limit: Option<usize>,
}

impl ListQuery {
    fn limit(&self) -> usize {
        self.limit.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX)
    }

    /// Returns the game to which the list is limited.
    fn game(&self, app: &App) -> Result<Option<GameId>, OperatorError> {
        let Some(name) = self.game.as_deref().filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        match app.cluster.read(|machine, _| find_even_retired(machine, Some(name))).value {
            Ok(game) => Ok(Some(game.id)),
            Err(unknown) => Err(OperatorError::not_found("GAME_UNKNOWN", unknown.to_string())),
        }
    }
}

fn invalid(message: String) -> OperatorError {
    OperatorError::new("VALIDATION_ERROR", message).with_status(axum::http::StatusCode::BAD_REQUEST)
}

async fn get_history(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> Json<HistoryResponse> {
    Json(app.history.since(params.since).await)
}
