//! Pauses and resumes players' correspondence clocks, and ends their logins.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_machine::limits::HOLIDAY_MAX_MS;
use serverv2_machine::{PlayerId, external_id};
use utoipa::ToSchema;

use super::battles::time_of;
use super::request::{self, NamedPlayer, Refused, refusal};
use crate::rest::error::{ApiError, Success};
use crate::rest::{App, Operator, responses};

/// Up to eight players.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PlayersForm {
    players: Vec<NamedPlayer>,
}

/// A holiday.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PauseForm {
    /// Up to eight players.
    players: Vec<NamedPlayer>,
    /// The time after which the clocks resume by themselves: up to 90 days, which is the default.
    seconds: Option<u32>,
}

/// The outcome of beginning or ending a holiday.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Holiday {
    /// Number of running battles in which a clock was stopped or started, for all players together.
    battles: u32,
    /// The end of the holiday as an ISO 8601 time, or null if it has ended.
    #[schema(required = true)]
    paused_until: Option<String>,
}

/// The outcome of ending logins.
#[derive(Serialize, ToSchema)]
struct LoginsEnded {
    /// Number of sessions that were disconnected.
    sessions: u32,
}

/// Returns the ids of players who exist. Those with an external id need no database.
async fn existing(app: &App, named: &[NamedPlayer]) -> Result<Vec<PlayerId>, ApiError> {
    let ids = request::player_ids(app, named).await?;
    for (at, id) in ids.iter().enumerate() {
        if app.cluster.read(|_, records| external_id(records, *id).is_none()).value {
            let account =
                app.accounts.player(*id).await.map_err(|error| ApiError::from_lookup(&error))?;
            account.ok_or_else(|| request::no_player(&format!("players[{at}]")))?;
        }
    }
    Ok(ids)
}

async fn set_holiday(
    app: &App,
    by: &Operator,
    named: &[NamedPlayer],
    ms: u64,
) -> Result<Response, ApiError> {
    let mut battles = 0;
    for player in existing(app, named).await? {
        battles += app.service.set_holiday(player, ms).await.map_err(refusal)?;
        let verb = if ms > 0 { "paused" } else { "resumed" };
        by.record(app, &format!("the correspondence clocks of player {player} were {verb}"));
    }
    let paused_until = (ms > 0).then(|| time_of(app, app.cluster.log_time().plus_ms(ms)));
    Ok(Success::response(None, Holiday { battles, paused_until }))
}

/// Pause players' correspondence clocks.
///
/// It also covers the battles that start during the holiday. The players can still move. A second call replaces the end.
#[utoipa::path(
    post, path = "/api/v1/backend/players/pause", operation_id = "pause_players", tag = "Backend",
    request_body = PauseForm,
    responses(
        (status = 200, description = "The clocks are paused.", body = Success<Holiday>),
        Refused, responses::BodyRejected, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn pause(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    request: Request,
) -> Result<Response, ApiError> {
    let PauseForm { players, seconds } = request::read(&app, request).await?;
    let ms = seconds.map_or(HOLIDAY_MAX_MS, |seconds| u64::from(seconds) * 1_000);
    if !(1..=HOLIDAY_MAX_MS).contains(&ms) {
        return Err(ApiError::validation(format!(
            "seconds must be from 1 to {}",
            HOLIDAY_MAX_MS / 1_000
        )));
    }
    set_holiday(&app, &by, &players, ms).await
}

/// Resume players' correspondence clocks.
#[utoipa::path(
    post, path = "/api/v1/backend/players/resume", operation_id = "resume_players", tag = "Backend",
    request_body = PlayersForm,
    responses(
        (status = 200, description = "The clocks run.", body = Success<Holiday>),
        Refused, responses::BodyRejected, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn resume(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    request: Request,
) -> Result<Response, ApiError> {
    let PlayersForm { players } = request::read(&app, request).await?;
    set_holiday(&app, &by, &players, 0).await
}

/// End all logins of players.
///
/// All their tokens become invalid on all nodes, and their sessions are disconnected. They can log in again.
#[utoipa::path(
    post, path = "/api/v1/backend/players/logout", operation_id = "log_out_players", tag = "Backend",
    request_body = PlayersForm,
    responses(
        (status = 200, description = "The logins have ended.", body = Success<LoginsEnded>),
        Refused, responses::BodyRejected, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn log_out(
    State(app): State<Arc<App>>,
    Extension(by): Extension<Operator>,
    request: Request,
) -> Result<Response, ApiError> {
    let PlayersForm { players } = request::read(&app, request).await?;
    let record = |player| by.record(&app, &format!("all logins of player {player} were ended"));
    let ended = app.service.end_logins(existing(&app, &players).await?, record).await;
    let sessions = ended.map_err(refusal)?;
    Ok(Success::response(None, LoginsEnded { sessions }))
}
