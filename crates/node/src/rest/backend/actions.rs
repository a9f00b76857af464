//! Aborts a battle, or adds time to it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use serde::Deserialize;
use serverv2_machine::limits::ADDED_TIME_MAX_MS;
use serverv2_machine::{AddTime, KeyScope, Rejection};
use serverv2_raft::ProposeError;
use serverv2_service::backend::AbortError;
use utoipa::ToSchema;

use super::battles::{self, BackendBattle};
use super::request::{self, NamedPlayer, Refused, RoomInPath, refusal};
use crate::rest::error::{ApiError, ErrorBody, Success};
use crate::rest::{App, Operator, idempotency, responses};

fn battle_over() -> ApiError {
    refusal(ProposeError::Rejected(Rejection::BattleOver))
}

/// Abort a battle.
///
/// It ends without a result, and changes no rating. Aborting it again has no effect.
#[utoipa::path(
    post, path = "/api/v1/backend/battles/{roomId}/abort", operation_id = "abort_battle", tag = "Backend",
    params(RoomInPath),
    responses(
        (status = 200, description = "The battle is aborted.", body = Success<Aborted>),
        (status = 409, description = "`BATTLE_OVER`: the battle has a result.", body = ErrorBody<'static>),
        Refused, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn abort_battle(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    Path(room): Path<String>,
) -> Result<Response, ApiError> {
    let room = request::room(&room)?;
    let is_new = match app.service.abort_battle(room).await {
        Ok(()) => true,
        Err(AbortError::Unknown | AbortError::Over) => {
            let result = battles::find(&app, room).await?.result;
            result.filter(|it| it.is_aborted).ok_or_else(battle_over)?;
            false
        }
        Err(AbortError::Overtaken) => return Err(ApiError::unavailable()),
        Err(AbortError::Proposal(error)) => return Err(refusal(error)),
    };
    if is_new {
        by.record(&app, &format!("room {room} was closed; its battle has no winner"));
    }
    Ok(Success::response(None, Aborted { is_new }))
}

/// The outcome of an abort.
#[derive(serde::Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Aborted {
    /// `false` if the battle had been aborted before.
    is_new: bool,
}

/// Time to add.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TimeForm {
    /// Added to the total time, and to the player's current or else next turn: from 1 second to 14 days.
    seconds: u32,
    /// The players who get it; all by default.
    players: Option<Vec<NamedPlayer>>,
}

/// Add time to a battle.
#[utoipa::path(
    post, path = "/api/v1/backend/battles/{roomId}/add-time", operation_id = "add_time", tag = "Backend",
    params(RoomInPath, idempotency::IdempotencyKeyParam), request_body = TimeForm,
    responses(
        (status = 200, description = "The battle, with the new deadlines.", body = Success<BackendBattle>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`BATTLE_OVER`: the battle has ended. `INPUTS_FULL`: a player has got more time 200 times."
        ),
        Refused, responses::BodyRejected, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn add_time(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    Path(room): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let room = request::room(&room)?;
    let headers = request.headers().clone();
    let TimeForm { seconds, players } = request::read(&app, request).await?;
    let ms = seconds.checked_mul(1_000).filter(|ms| (1..=ADDED_TIME_MAX_MS).contains(ms));
    let most = ADDED_TIME_MAX_MS / 1_000;
    let ms = ms.ok_or_else(|| ApiError::validation(format!("seconds must be from 1 to {most}")))?;
    let before = battles::find(&app, room).await?;
    if before.result.is_some() {
        return Err(battle_over());
    }
    let players = match players {
        Some(named) => request::player_ids(&app, &named).await?,
        None => before.players.iter().filter_map(|it| it.id.parse().ok()).collect(),
    };
    let seats = before.players.iter().map(|it| players.iter().any(|id| id.as_str() == it.id));
    let seats: String = seats.map(|is_named| if is_named { '1' } else { '0' }).collect();
    let key =
        idempotency::key(&headers, KeyScope::Address(format!("{room} {seconds} {seats}").into()))?;
    app.service.add_time(AddTime { room, players, ms }, key).await.map_err(refusal)?;
    by.record(&app, &format!("{seconds} s were added in room {room}"));
    let mut battle = battles::find(&app, room).await?;
    // The row of a correspondence battle gets the deadlines a moment later.
    if let Some(status) = app.service.battle_status(room).await.filter(|_| battle.result.is_none())
    {
        battle.set_turn(&app, status.seats.as_slice());
    }
    Ok(Success::response(None, battle))
}
