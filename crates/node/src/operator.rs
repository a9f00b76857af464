//! Operator API of a running cluster, shared by the control socket (`control`) and the browser console (`console`).
//!
//! All queries read this node's state machine, so any node can serve them. Lists return at most [`ROWS_MAX`] rows,
//! together with the total. Every action is logged with the field `operator`, and recorded as an event in [`History`].

use std::sync::Arc;

use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use serde::{Deserialize, Serialize};

use crate::rest::{App, Explained};

mod actions;
mod bans;
mod battles;
mod history;
mod overview;
mod players;
mod queue;
mod refusal;
mod rooms;

pub use actions::{Done, Erased, Other};
pub use bans::{WantedBan, Whom};
pub use battles::{BattleRow, Battles};
pub use history::History;
pub use players::{PlayerAbout, Players};
pub use queue::Queue;
pub(crate) use refusal::Refusal;
pub use rooms::{RoomRow, Rooms};

/// Maximum number of rows in a response.
const ROWS_MAX: usize = 200;

/// Name of the acting operator, for the logs.
#[derive(Clone, Debug)]
pub(crate) struct Operator(pub(crate) Arc<str>);

impl Operator {
    /// Returns the identity of control socket users, who are authorised by their access to the data directory.
    pub(crate) fn of_folder() -> Self {
        Self("the control socket".into())
    }
}

/// Shared state of the operator routes.
#[derive(Clone)]
pub struct Desk {
    /// The node's components.
    pub app: Arc<App>,
    /// Recent history, as observed by this node.
    pub history: Arc<History>,
}

type Answer<T> = Result<Json<T>, Refusal>;

/// Returns the read-only routes.
pub(crate) fn views(desk: Desk) -> Router {
    Router::new()
        .route("/v1/overview", get(see_overview))
        .route("/v1/history", get(see_history))
        .route("/v1/queue", get(see_queue))
        .route("/v1/queue/{player}", get(explain))
        .route("/v1/rooms", get(see_rooms))
        .route("/v1/rooms/{id}", get(see_room))
        .route("/v1/players", get(see_players))
        .route("/v1/players/{id}", get(see_player))
        .route("/v1/bans", get(see_bans))
        .route("/v1/battles", get(see_battles))
        .route("/v1/battles/{id}", get(see_battle))
        .with_state(desk)
}

/// Returns the routes that perform actions. Each request must have an [`Operator`] extension.
pub(crate) fn deeds(desk: Desk) -> Router {
    Router::new()
        .route("/v1/leader", post(transfer))
        .route("/v1/nodes/{id}/drain", post(drain))
        .route("/v1/players/{id}/kick", post(kick))
        .route("/v1/players/{id}/block", post(block))
        .route("/v1/players/{id}/unblock", post(unblock))
        .route("/v1/players/{id}/data", get(take_data))
        .route("/v1/players/{id}/erase", post(erase))
        .route("/v1/bans/put", post(ban))
        .route("/v1/bans/lift", post(lift_ban))
        .route("/v1/rooms/{id}/close", post(close))
        .route("/v1/announce", post(announce))
        .with_state(desk)
}

/// Query parameters for filtering and paging.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Wanted {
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

impl Wanted {
    fn limit(&self) -> usize {
        self.limit.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX)
    }
}

fn asked<T>(query: Result<Query<T>, QueryRejection>) -> Result<T, Refusal> {
    query.map(|Query(wanted)| wanted).map_err(|why| invalid(why.body_text()))
}

fn said<T>(body: Result<Json<T>, JsonRejection>) -> Result<T, Refusal> {
    body.map(|Json(body)| body).map_err(|why| invalid(why.body_text()))
}

fn invalid(why: String) -> Refusal {
    Refusal::new("VALIDATION_ERROR", why).with_status(axum::http::StatusCode::BAD_REQUEST)
}

async fn see_overview(State(desk): State<Desk>) -> Json<overview::Overview> {
    Json(overview::look(&desk.app).await)
}

async fn see_history(
    State(desk): State<Desk>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Answer<history::Told> {
    Ok(Json(desk.history.tell(asked(wanted)?.since)))
}

async fn see_queue(State(desk): State<Desk>) -> Answer<Queue> {
    Ok(Json(queue::look(&desk.app).await))
}

async fn explain(State(desk): State<Desk>, Path(player): Path<String>) -> Answer<Explained> {
    queue::explain(&desk.app, &player).await.map(Json)
}

async fn see_rooms(
    State(desk): State<Desk>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Answer<Rooms> {
    Ok(Json(rooms::list(&desk.app, &asked(wanted)?)?))
}

async fn see_room(
    State(desk): State<Desk>,
    Path(id): Path<String>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Answer<rooms::Room> {
    rooms::whole(&desk.app, &id, asked(wanted)?.from).await.map(Json)
}

async fn see_players(
    State(desk): State<Desk>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Answer<Players> {
    players::list(&desk.app, &asked(wanted)?).await.map(Json)
}

async fn see_player(State(desk): State<Desk>, Path(id): Path<String>) -> Answer<PlayerAbout> {
    players::about(&desk.app, &id).await.map(Json)
}

async fn see_bans(
    State(desk): State<Desk>,
    after: Result<Query<Whom>, QueryRejection>,
) -> Answer<serverv2_gateway::auth::bans::Bans> {
    bans::list(&desk.app, &asked(after)?).await.map(Json)
}

async fn see_battles(
    State(desk): State<Desk>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Answer<Battles> {
    battles::list(&desk.app, &asked(wanted)?).await.map(Json)
}

async fn see_battle(State(desk): State<Desk>, Path(id): Path<String>) -> Answer<battles::Battle> {
    battles::whole(&desk.app, &id).await.map(Json)
}

async fn transfer(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    to: Result<Json<actions::NewLeader>, JsonRejection>,
) -> Answer<Done> {
    actions::transfer(&desk, &by, said(to)?.to).await.map(Json)
}

async fn drain(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(node): Path<u64>,
) -> Answer<Done> {
    actions::drain(&desk, &by, node).await.map(Json)
}

async fn kick(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(player): Path<String>,
) -> Answer<Done> {
    actions::kick(&desk, &by, &player).await.map(Json)
}

async fn block(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(player): Path<String>,
    whom: Result<Json<Other>, JsonRejection>,
) -> Answer<Done> {
    actions::block(&desk, &by, &player, &said(whom)?, true).await.map(Json)
}

async fn unblock(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(player): Path<String>,
    whom: Result<Json<Other>, JsonRejection>,
) -> Answer<Done> {
    actions::block(&desk, &by, &player, &said(whom)?, false).await.map(Json)
}

async fn take_data(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(player): Path<String>,
) -> Result<Response, Refusal> {
    actions::take_data(&desk, &by, &player).await
}

async fn erase(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(player): Path<String>,
) -> Answer<actions::Erased> {
    actions::erase(&desk, &by, &player).await.map(Json)
}

async fn ban(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    wanted: Result<Json<WantedBan>, JsonRejection>,
) -> Answer<Done> {
    bans::put(&desk, &by, said(wanted)?).await.map(Json)
}

async fn lift_ban(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    whom: Result<Json<Whom>, JsonRejection>,
) -> Answer<Done> {
    bans::lift(&desk, &by, &said(whom)?).await.map(Json)
}

async fn close(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    Path(room): Path<String>,
) -> Answer<Done> {
    actions::close(&desk, &by, &room).await.map(Json)
}

async fn announce(
    State(desk): State<Desk>,
    Extension(by): Extension<Operator>,
    what: Result<Json<actions::Announced>, JsonRejection>,
) -> Answer<Done> {
    actions::announce(&desk, &by, said(what)?).await.map(Json)
}
