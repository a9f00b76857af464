//! What an operator may see and do while the cluster runs, whichever way he comes: by command over the control socket
//! (`control`) or by browser (`console`).
//!
//! Everything seen is read from this node's replica, so any node can be asked. Lists are bounded: they show
//! [`ROWS_MAX`] rows and say how many there are. Each thing that is done is a line of the log with the field
//! `operator`, and an event of [`History`].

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

/// Rows of one answer.
const ROWS_MAX: usize = 200;

/// Who acts, for the log.
#[derive(Clone, Debug)]
pub(crate) struct Operator(pub(crate) Arc<str>);

impl Operator {
    /// Whoever may use the data folder.
    pub(crate) fn of_folder() -> Self {
        Self("the control socket".into())
    }
}

/// What the routes stand on.
#[derive(Clone)]
pub struct Desk {
    /// The node's parts.
    pub app: Arc<App>,
    /// What has happened as this node saw it.
    pub history: Arc<History>,
}

type Answer<T> = Result<Json<T>, Refusal>;

/// What may be looked at.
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

/// What may be done. Each request must have an [`Operator`] among its extensions.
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

/// Which of many rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Wanted {
    /// `live` or `ended`, of rooms; all if it is not said.
    pub(crate) state: Option<String>,
    /// A part of a player's name.
    pub(crate) search: Option<String>,
    /// Rows to skip.
    pub(crate) offset: u64,
    /// Milliseconds since 1970: only what is later.
    pub(crate) since: u64,
    /// Number of the first message of a battle that is wanted.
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
