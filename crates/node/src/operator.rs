//! Operator API of a running cluster, shared by the control socket (`control`) and the browser console
//! (`pages::console`).
//!
//! All queries read this node's state machine, so any node can serve them. Lists return at most [`ROWS_MAX`] rows,
//! together with the total. Every action is logged with the field `operator`, and recorded as an event in the
//! [history](crate::history).

use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_service::explanation::Explained;

use crate::app::App;
pub(crate) use crate::app::Operator;
use crate::history::HistoryResponse;

mod actions;
mod bans;
mod battles;
pub mod console_tokens;
mod erasures;
mod error;
mod history;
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

/// Returns the read-only routes.
pub(crate) fn query_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/overview", get(get_overview))
        .route("/v1/history", get(get_history))
        .route("/v1/queue", get(get_queue))
        .route("/v1/queue/{player}", get(explain))
        .route("/v1/rooms", get(list_rooms))
        .route("/v1/rooms/{id}", get(get_room))
        .route("/v1/players", get(list_players))
        .route("/v1/players/{id}", get(get_player))
        .route("/v1/bans", get(list_bans))
        .route("/v1/battles", get(list_battles))
        .route("/v1/battles/{id}", get(get_battle))
        .with_state(state)
}

/// Returns the routes that perform actions. Each request must have an [`Operator`] extension.
pub(crate) fn action_routes(state: OperatorState) -> Router {
    Router::new()
        .route("/v1/leader", post(transfer))
        .route("/v1/nodes/{id}/drain", post(drain))
        .route("/v1/players/{id}/kick", post(kick))
        .route("/v1/players/{id}/block", post(block))
        .route("/v1/players/{id}/unblock", post(unblock))
        .route("/v1/players/{id}/unbind", post(unbind))
        .route("/v1/players/{id}/data", get(export_data))
        .route("/v1/players/{id}/erase", post(erase))
        .route("/v1/bans/put", post(ban))
        .route("/v1/bans/lift", post(lift_ban))
        .route("/v1/rooms/{id}/close", post(close))
        .route("/v1/announce", post(announce))
        .with_state(state)
}

/// Query parameters for filtering and paging.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ListQuery {
    /// Room filter, `live` or `ended`. All rooms if absent.
    pub(crate) state: Option<String>,
    /// Part of a player's name.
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
}

fn parse_query<T>(query: Result<Query<T>, QueryRejection>) -> Result<T, OperatorError> {
    query.map(|Query(params)| params).map_err(|error| invalid(error.body_text()))
}

fn parse_body<T>(body: Result<Json<T>, JsonRejection>) -> Result<T, OperatorError> {
    body.map(|Json(body)| body).map_err(|error| invalid(error.body_text()))
}

fn invalid(message: String) -> OperatorError {
    OperatorError::new("VALIDATION_ERROR", message).with_status(axum::http::StatusCode::BAD_REQUEST)
}

async fn get_overview(State(state): State<OperatorState>) -> Json<overview::Overview> {
    Json(overview::build(&state.app).await)
}

async fn get_history(
    State(state): State<OperatorState>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<HistoryResponse> {
    Ok(Json(state.app.history.since(parse_query(params)?.since).await))
}

async fn get_queue(State(state): State<OperatorState>) -> JsonResult<QueueList> {
    Ok(Json(queue::list(&state.app).await))
}

async fn explain(
    State(state): State<OperatorState>,
    Path(player): Path<String>,
) -> JsonResult<Explained> {
    queue::explain(&state.app, &player).await.map(Json)
}

async fn list_rooms(
    State(state): State<OperatorState>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<RoomList> {
    Ok(Json(rooms::list(&state.app, &parse_query(params)?)?))
}

async fn get_room(
    State(state): State<OperatorState>,
    Path(id): Path<String>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<rooms::RoomDetails> {
    rooms::details(&state.app, &id, parse_query(params)?.from).await.map(Json)
}

async fn list_players(
    State(state): State<OperatorState>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<PlayerList> {
    players::list(&state.app, &parse_query(params)?).await.map(Json)
}

async fn get_player(
    State(state): State<OperatorState>,
    Path(id): Path<String>,
) -> JsonResult<PlayerDetails> {
    players::details(&state.app, &id).await.map(Json)
}

async fn list_bans(
    State(state): State<OperatorState>,
    after: Result<Query<BanSubject>, QueryRejection>,
) -> JsonResult<serverv2_service::bans::Bans> {
    bans::list(&state.app, &parse_query(after)?).await.map(Json)
}

async fn list_battles(
    State(state): State<OperatorState>,
    params: Result<Query<ListQuery>, QueryRejection>,
) -> JsonResult<BattleList> {
    battles::list(&state.app, &parse_query(params)?).await.map(Json)
}

async fn get_battle(
    State(state): State<OperatorState>,
    Path(id): Path<String>,
) -> JsonResult<battles::BattleDetails> {
    battles::details(&state.app, &id).await.map(Json)
}

async fn transfer(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    to: Result<Json<actions::NewLeader>, JsonRejection>,
) -> JsonResult<ActionResult> {
    actions::transfer(&state, &operator, parse_body(to)?.to).await.map(Json)
}

async fn drain(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(node): Path<u64>,
) -> JsonResult<ActionResult> {
    actions::drain(&state, &operator, node).await.map(Json)
}

async fn kick(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
    body: axum::body::Bytes,
) -> JsonResult<ActionResult> {
    // The body is optional.
    let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let reason = body["reason"].as_str().unwrap_or_default();
    actions::kick(&state, &operator, &player, reason).await.map(Json)
}

async fn block(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
    body: Result<Json<OtherPlayer>, JsonRejection>,
) -> JsonResult<ActionResult> {
    actions::block(&state, &operator, &player, &parse_body(body)?, true).await.map(Json)
}

async fn unblock(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
    body: Result<Json<OtherPlayer>, JsonRejection>,
) -> JsonResult<ActionResult> {
    actions::block(&state, &operator, &player, &parse_body(body)?, false).await.map(Json)
}

async fn unbind(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
) -> JsonResult<ActionResult> {
    actions::unbind(&state, &operator, &player).await.map(Json)
}

async fn export_data(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
) -> Result<Response, OperatorError> {
    actions::export_data(&state, &operator, &player).await
}

async fn erase(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(player): Path<String>,
) -> JsonResult<actions::EraseResult> {
    actions::erase(&state, &operator, &player).await.map(Json)
}

async fn ban(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    params: Result<Json<PutBanRequest>, JsonRejection>,
) -> JsonResult<ActionResult> {
    bans::put(&state, &operator, parse_body(params)?).await.map(Json)
}

async fn lift_ban(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    body: Result<Json<BanSubject>, JsonRejection>,
) -> JsonResult<ActionResult> {
    bans::lift(&state, &operator, &parse_body(body)?).await.map(Json)
}

async fn close(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    Path(room): Path<String>,
) -> JsonResult<ActionResult> {
    actions::close(&state, &operator, &room).await.map(Json)
}

async fn announce(
    State(state): State<OperatorState>,
    Extension(operator): Extension<Operator>,
    body: Result<Json<actions::AnnounceRequest>, JsonRejection>,
) -> JsonResult<ActionResult> {
    actions::announce(&state, &operator, parse_body(body)?).await.map(Json)
}
