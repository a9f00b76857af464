//! Reads the requests of a studio's backend, and words the refusals. Each names its field.

use axum::extract::Request;
use axum::http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use serverv2_gateway::sockets::BUSY_RETRY_SECONDS;
use serverv2_machine::limits::{ADJUSTMENTS_MAX, SEATS_MAX};
use serverv2_machine::{PlayerId, PrivateRoomRejection, Rejection, RoomId, linked_player};
use serverv2_raft::ProposeError;
use utoipa::{IntoParams, IntoResponses, ToSchema};

use crate::rest::error::{ApiError, ErrorBody};
use crate::rest::{App, body, studio};

/// Maximum size of a body, in bytes.
const BODY_BYTES_MAX: usize = 256 * 1024;
pub(super) const FAILED: (&str, &str) = ("The request has failed", "BACKEND_ERROR");

/// A player, by one of their ids or by both.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct NamedPlayer {
    /// The player's id.
    pub(super) id: Option<String>,
    /// The user's id in the studio's own login.
    pub(super) external_id: Option<String>,
    /// Only for starting a battle: the player's team, if the rules have teams.
    #[schema(value_type = Option<Value>)]
    pub(super) team: Option<Json>,
}

/// The room id path parameter.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes a path")]
pub(super) struct RoomInPath {
    /// The battle's `roomId`.
    #[param(rename = "roomId", pattern = "^[A-Za-z0-9_-]{21}$")]
    room_id: String,
}

/// The refusals that all routes of the backend share.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes this module and `studio::check_secret`")]
pub(super) enum Refused {
    /// `VALIDATION_ERROR`: the field that the message names is invalid. `MALFORMED_BODY`: the body is not JSON.
    #[response(status = 400)]
    Invalid(ErrorBody<'static>),
    /// `SECRET_INVALID`: the secret is missing or wrong.
    #[response(status = 401)]
    WrongSecret(ErrorBody<'static>),
    /// `BACKEND_DISABLED`: the operator has set no secret. `PLAYER_NOT_FOUND`, `BATTLE_NOT_FOUND`, `GAME_UNKNOWN`: there is
    /// no such player, battle or game.
    #[response(status = 404)]
    NotFound(ErrorBody<'static>),
}

pub(super) async fn read<T: DeserializeOwned>(app: &App, request: Request) -> Result<T, ApiError> {
    let json: Json = body::json(app, request, BODY_BYTES_MAX).await.map_err(|error| {
        match error == ApiError::validation("Required") {
            true => ApiError::validation("Send a JSON body, with `Content-Type: application/json`"),
            false => error,
        }
    })?;
    if !json.is_object() {
        return Err(ApiError::validation("The body must be a JSON object"));
    }
    serde_path_to_error::deserialize(json).map_err(|error| ApiError::validation(error.to_string()))
}

pub(super) fn no_battle(room: impl std::fmt::Display) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("There is no battle {room}"), "BATTLE_NOT_FOUND")
}

pub(super) fn room(text: &str) -> Result<RoomId, ApiError> {
    text.parse().map_err(|_| no_battle(text.escape_debug()))
}

pub(super) fn conflict(code: &'static str, text: impl Into<String>) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, text, code)
}

pub(super) fn no_player(field: &str) -> ApiError {
    let text =
        format!("{field}: there is no such player. A user gets one from /api/v1/external-login");
    ApiError::new(StatusCode::NOT_FOUND, text, "PLAYER_NOT_FOUND")
}

/// Returns the ids of the players in the field `players`. Their accounts may not exist.
pub(super) async fn player_ids(
    app: &App,
    named: &[NamedPlayer],
) -> Result<Vec<PlayerId>, ApiError> {
    if !(1..=SEATS_MAX).contains(&named.len()) {
        return Err(ApiError::validation(format!("players must name 1 to {SEATS_MAX} players")));
    }
    app.cluster.read_linearizable(|_, _| ()).await.map_err(refusal)?;
    let mut ids = Vec::new();
    for (at, player) in named.iter().enumerate() {
        let id = player_id(app, player, &format!("players[{at}]."))?;
        if ids.contains(&id) {
            return Err(ApiError::validation(format!("players[{at}] names the same player again")));
        }
        ids.push(id);
    }
    Ok(ids)
}

/// Returns a player's id. `prefix` comes before the names of the fields in a refusal.
pub(super) fn player_id(
    app: &App,
    named: &NamedPlayer,
    prefix: &str,
) -> Result<PlayerId, ApiError> {
    let parse = |id: &String| {
        let id = id.parse::<PlayerId>().ok().filter(|id| !id.is_bot() && !id.is_erased());
        id.ok_or_else(|| no_player(&format!("{prefix}id")))
    };
    let look_up = |id: &String| {
        let field = format!("{prefix}externalId");
        studio::check_id(&field, id)?;
        app.cluster
            .read(|_, records| linked_player(records, id))
            .value
            .ok_or_else(|| no_player(&field))
    };
    match (
        named.id.as_ref().map(parse).transpose()?,
        named.external_id.as_ref().map(look_up).transpose()?,
    ) {
        (Some(one), Some(other)) if one != other => Err(ApiError::validation(format!(
            "{prefix}id and {prefix}externalId name different players"
        ))),
        (one, other) => one.or(other).ok_or_else(|| {
            ApiError::validation(format!("{prefix}id or {prefix}externalId is required"))
        }),
    }
}

/// Converts the failure of a proposal or a read.
pub(super) fn refusal(error: ProposeError) -> ApiError {
    let ProposeError::Rejected(rejection) = &error else {
        return ApiError::from_proposal(error, FAILED);
    };
    match rejection {
        Rejection::BattleOver => conflict("BATTLE_OVER", "The battle has ended"),
        Rejection::NotSeated => {
            ApiError::validation("players: one of them does not play in this battle")
        }
        Rejection::InputsFull => conflict(
            "INPUTS_FULL",
            format!("A player can get more time {ADJUSTMENTS_MAX} times in a battle"),
        ),
        Rejection::Banned => conflict("PLAYER_BANNED", "players: one of them is banned"),
        Rejection::CorrespondenceFull => {
            conflict("GAMES_FULL", "The cluster or a player has too many battles")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::InBattle) => {
            conflict("PLAYER_BUSY", "players: one of them is in a live battle")
        }
        Rejection::ClusterBusy => ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "The cluster is overloaded or short of disk space. Try again later",
            rejection.code(),
        )
        .with_retry_after(BUSY_RETRY_SECONDS),
        // The rules have just changed, or too many rooms are in memory, or this one has just left it.
        Rejection::PrivateRoom(_) | Rejection::RoomUnknown => ApiError::unavailable(),
        _ => ApiError::from_proposal(error, FAILED),
    }
}
