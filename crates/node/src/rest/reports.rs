//! Public battle reports and player data (docs/protocol §1.9). These routes need no token, have no rate limit of their
//! own, and return nothing private without one. They do not exist if reports are disabled.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use futures::stream::{self, iter};
use serde::Serialize;
use serverv2_base::system::random;
use serverv2_battle::recording::Reader;
use serverv2_machine::WallTime;
use serverv2_stores::accounts::StoreError;
use serverv2_stores::reports::Reports;
use utoipa::{IntoParams, IntoResponses, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{JSON_UTF8, json};
use super::player_row::PlayerRow;
use super::{listing, responses};

pub mod query;
pub(super) mod rows;
#[cfg(test)]
mod tests;

use query::{Pagination, QueryParams};
use rows::{BattleRecord, BattleStatistics, FoundRow, Paged, PlayerBattle, StatsRow};

const MS_PER_DAY: u64 = 86_400_000;

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default()
        .routes(routes!(battles))
        .routes(routes!(battle))
        .routes(routes!(search))
        .routes(routes!(player))
        .routes(routes!(battles_of))
        .routes(routes!(stats))
        .routes(routes!(statistics))
}

/// Pagination parameters.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "parsed manually")]
struct PageParams {
    /// Number of entries to return. Ignored if it does not start with a number.
    #[param(nullable = false, minimum = 1, maximum = 100, default = 20)]
    limit: Option<u32>,
    /// Number of entries to skip. Ignored if it does not start with a number.
    #[param(nullable = false, default = 0)]
    offset: Option<u64>,
}

/// Player search parameters.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "parsed manually")]
struct SearchParams {
    /// Part of a player's name, matched case-insensitively.
    #[param(min_length = 1)]
    search: String,
    /// Number of players to return.
    #[param(nullable = false, minimum = 1, maximum = 50, default = 20)]
    limit: Option<u32>,
}

/// An error of the report routes.
#[derive(Serialize, ToSchema)]
#[schema(as = ReportRefusal)]
struct ReportErrorBody<'a> {
    error: &'static str,
    message: &'a str,
    /// Present only for database errors: `DATABASE_UNAVAILABLE` or `DATABASE_ERROR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    code: Option<&'static str>,
}

#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `storage_error`")]
enum ReportStorageErrors {
    /// The reports are temporarily unavailable. `DATABASE_UNAVAILABLE`: the database is unreachable.
    /// `CLUSTER_UNAVAILABLE`: the node is starting.
    #[response(status = 503, headers(("Retry-After" = u32, description = "Seconds to wait before retrying.")))]
    Temporary(#[to_schema] ReportsUnavailable),
    /// `DATABASE_ERROR`: the database rejected the query; see the server logs.
    #[response(status = 500)]
    Internal(#[to_schema] ReportErrorBody<'static>),
}

/// The 503 response of a running node or of one that is starting.
#[derive(ToSchema)]
#[schema(as = Unavailable)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes two different responses")]
enum ReportsUnavailable {
    Rejected(ReportErrorBody<'static>),
    Starting(super::error::ErrorBody<'static>),
}

fn reports(app: &App) -> &(dyn Reports + 'static) {
    &*app.reports.store
}

/// An error response of a report route.
#[derive(Debug)]
struct ReportRouteError {
    status: StatusCode,
    error: &'static str,
    message: String,
    code: Option<&'static str>,
}

fn route_error(
    status: StatusCode,
    error: &'static str,
    message: impl Into<String>,
) -> ReportRouteError {
    ReportRouteError { status, error, message: message.into(), code: None }
}

/// Converts a storage error to a response. Only database errors have a code.
fn storage_error(error: &StoreError) -> ReportRouteError {
    const DATABASE_ERROR: &str = "Database error";
    match error {
        StoreError::NoDatabase => {
            let text = "The database is unreachable, try again";
            let base_error = route_error(StatusCode::SERVICE_UNAVAILABLE, DATABASE_ERROR, text);
            ReportRouteError { code: Some("DATABASE_UNAVAILABLE"), ..base_error }
        }
        StoreError::Failed => {
            let text = "The database rejected the query, see the server logs";
            let base_error = route_error(StatusCode::INTERNAL_SERVER_ERROR, DATABASE_ERROR, text);
            ReportRouteError { code: Some("DATABASE_ERROR"), ..base_error }
        }
        StoreError::NoCluster | StoreError::TooLarge | StoreError::Rejected(_) => {
            let text = "The cluster is unavailable, try again";
            route_error(StatusCode::SERVICE_UNAVAILABLE, "Service unavailable", text)
        }
    }
}

impl IntoResponse for ReportRouteError {
    fn into_response(self) -> Response {
        let body = ReportErrorBody { error: self.error, message: &self.message, code: self.code };
        let mut response = json(self.status, &body);
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// Time that a page may spend rendering deferred reports. Those that remain are listed as pending.
const PAGE_RENDER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// List battles with their messages, newest first.
///
/// The response can be large, because each record contains all messages of its battle. Private and unlisted battles
/// are left out, unless the request has `BACKEND_SECRET` as its bearer token.
#[utoipa::path(
    get, path = "/api/v1/battles", operation_id = "list_battles", tag = "Battle reports",
    params(PageParams),
    responses(
        (status = 200, description = "A page of battle records.", body = Paged<BattleRecord<'static>>),
        (status = 400, description = "`limit` or `offset` is out of range.", body = ReportErrorBody<'static>),
        ReportStorageErrors,
    ),
    security(()),
)]
// The records are read and streamed one at a time, because a page may be large.
async fn battles(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ReportRouteError> {
    let Pagination { limit, offset } = QueryParams::from_uri(&uri).page()?;
    let reader = listing::reader(&app, &headers).await;
    let listing = listing::for_reader(reader, None);
    let page =
        reports(&app).page(listing, offset, limit).await.map_err(|error| storage_error(&error))?;
    let end = Paged::<()>::json_suffix(page.total, limit, offset);
    let deadline = tokio::time::Instant::now() + PAGE_RENDER_TIMEOUT;
    let records = iter(page.rows).enumerate().then(move |(index, report)| {
        let app = app.clone();
        async move {
            // Load the report's body: its messages and final state. The response has already started, so an error
            // here aborts it.
            let (mut report, body) = reports(&app).read(report, reader, Some(deadline)).await?;
            let result = app.reports.settle(&mut report);
            let mut text = if index == 0 { Vec::new() } else { vec![b','] };
            // Serialising strings and numbers into memory cannot fail.
            let _ = serde_json::to_writer(
                &mut text,
                &BattleRecord::new(&app, &report, body.as_ref(), result),
            );
            Ok::<_, StoreError>(Bytes::from(text))
        }
    });
    let chunks = stream::once(async { Ok(Bytes::from_static(b"{\"data\":[")) })
        .chain(records)
        .chain(stream::once(async { Ok(Bytes::from(end)) }));
    let mut response = Response::new(Body::from_stream(chunks));
    response.headers_mut().insert(CONTENT_TYPE, JSON_UTF8);
    Ok(response)
}

/// Get the record of one battle.
///
/// A scripted battle's record has what a spectator could see. With a player's token, it has what that player has seen,
/// and with `BACKEND_SECRET` everything.
#[utoipa::path(
    get, path = "/api/v1/battles/{id}", operation_id = "battle_record", tag = "Battle reports",
    params(("id" = String, Path, description = "The record's ID, as returned by the lists. This is not the room's ID.")),
    responses(
        (
            status = 200, body = BattleRecord<'static>,
            description = "The players, the outcome, the messages and the final state."
        ),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (
            status = 404, body = ReportErrorBody<'static>,
            description = "No record has this ID: it never existed or has expired."
        ),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn battle(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ReportRouteError> {
    let reader = listing::reader(&app, &headers).await;
    let found = response(&app, &id, reader).await.map_err(|error| storage_error(&error))?;
    found.ok_or_else(|| {
        let text = format!("Battle record with ID {id} does not exist");
        route_error(StatusCode::NOT_FOUND, "Battle record not found", text)
    })
}

/// Returns the response with a reader's part of a report, if it exists.
pub(super) async fn response(
    app: &App,
    id: &str,
    reader: Reader,
) -> Result<Option<Response>, StoreError> {
    let since =
        WallTime(random::wall_ms().saturating_sub(app.settings.reports.retention().reports_ms));
    let found = reports(app).find(id).await?.or_else(|| app.reports.lost_report(id, since));
    let Some(report) = found else { return Ok(None) };
    let (mut report, body) = reports(app).read(report, reader, None).await?;
    let result = app.reports.settle(&mut report);
    Ok(Some(json(StatusCode::OK, &BattleRecord::new(app, &report, body.as_ref(), result))))
}

/// List a player's battles, newest first.
///
/// Private and unlisted battles are left out, unless the request has that player's token or `BACKEND_SECRET`.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}/battles", operation_id = "list_battles_of_player", tag = "Battle reports",
    params(responses::PlayerInPath, PageParams),
    responses(
        (
            status = 200, body = Paged<PlayerBattle<'static>>,
            description = "A page of battles from this player's point of view: the opponent, and whether the player won."
        ),
        (
            status = 400,
            description = "`limit` or `offset` is out of range. A plain-text response means that the ID in the path is not \
             valid UTF-8.",
            content((ReportErrorBody<'static> = "application/json"), (String = "text/plain"))
        ),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn battles_of(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ReportRouteError> {
    let Pagination { limit, offset } = QueryParams::from_uri(&uri).page()?;
    let mut page = reports(&app)
        .page_of(listing::for_caller(&app, &headers, Some(&player)).await, &player, offset, limit)
        .await
        .map_err(|error| storage_error(&error))?;
    page.rows.iter_mut().for_each(|own| drop(app.reports.settle(&mut own.report)));
    let data = page.rows.iter().map(|own| PlayerBattle::new(&app, own)).collect();
    Ok(json(StatusCode::OK, &Paged::new(data, page.total, limit, offset)))
}

/// Get a player's public data.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}", operation_id = "player_row", tag = "Battle reports",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The player, without their email address.", body = PlayerRow<'static>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "No player has this ID.", body = ReportErrorBody<'static>),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn player(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Response, ReportRouteError> {
    let found = match id.parse() {
        Ok(id) => app.accounts.player(id).await.map_err(|error| storage_error(&error))?,
        Err(_) => None,
    };
    let player = found.ok_or_else(|| {
        let text = format!("Player with ID {id} does not exist");
        route_error(StatusCode::NOT_FOUND, "Player not found", text)
    })?;
    Ok(json(StatusCode::OK, &PlayerRow::public(&player)))
}

/// Get a player's wins, losses and draws.
#[utoipa::path(
    get, path = "/api/v1/players/{playerId}/stats", operation_id = "player_stats", tag = "Battle reports",
    params(responses::PlayerInPath),
    responses(
        (status = 200, description = "The player's statistics over all battles.", body = StatsRow<'static>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "The player has not finished any battle.", body = ReportErrorBody<'static>),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn stats(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Response, ReportRouteError> {
    let found = reports(&app).stats(&id).await.map_err(|error| storage_error(&error))?;
    let stats = found.ok_or_else(|| {
        let text = format!("Stats for player {id} do not exist");
        route_error(StatusCode::NOT_FOUND, "Player stats not found", text)
    })?;
    Ok(json(StatusCode::OK, &StatsRow::new(&id, &stats)))
}

/// The players whose names match.
#[derive(Serialize, ToSchema)]
struct FoundPlayers<'a> {
    data: Vec<FoundRow<'a>>,
}

/// Search for players by part of their name.
#[utoipa::path(
    get, path = "/api/v1/players", operation_id = "search_players", tag = "Battle reports",
    params(SearchParams),
    responses(
        (status = 200, description = "The matching players, most wins first.", body = FoundPlayers<'static>),
        (status = 400, description = "`search` is missing, or `limit` is out of range.", body = ReportErrorBody<'static>),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn search(State(app): State<Arc<App>>, uri: Uri) -> Result<Response, ReportRouteError> {
    let query = QueryParams::from_uri(&uri);
    let term = query.search()?;
    let limit = query.search_limit()?;
    let found = reports(&app).search(term, limit).await.map_err(|error| storage_error(&error))?;
    Ok(json(StatusCode::OK, &FoundPlayers { data: found.rows.iter().map(FoundRow::new).collect() }))
}

/// Get statistics over all ended battles.
#[utoipa::path(
    get, path = "/api/v1/statistics", operation_id = "battle_statistics", tag = "Battle reports",
    responses(
        (status = 200, description = "Statistics over all ended battles whose reports are still stored.", body = BattleStatistics),
        ReportStorageErrors,
    ),
    security(()),
)]
async fn statistics(State(app): State<Arc<App>>) -> Result<Response, ReportRouteError> {
    let today = u32::try_from(random::wall_ms() / MS_PER_DAY).unwrap_or(u32::MAX);
    let statistics =
        reports(&app).statistics(today).await.map_err(|error| storage_error(&error))?;
    Ok(json(StatusCode::OK, &BattleStatistics::new(&statistics)))
}
