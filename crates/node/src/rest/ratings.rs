//! `/api/v1/elo`: public player ratings (docs/protocol §1.11). These routes need no token and have no rate limit of
//! their own.
//!
//! Newer clients fetch a player's ratings after each battle, and leaderboards. An unknown or unrated player gets an
//! empty list, for which clients show no rating.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serverv2_machine::{Game, PlayerId, RATING_START, RuleSetId};
use serverv2_stores::accounts::StoreError;
use utoipa::{IntoParams, IntoResponses, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::error::{Success, json};
use super::games::{AnyGame, AskedGame, GameParam, NoGame};
use super::reports::query::{QueryParams, leading_number};
use super::reports::rows::Paged;
use super::{App, responses};

mod odds;
mod rows;

use odds::{Constants, Odds, WinRate};
use rows::{BoardRow, GameRow, PlayerRating, RatingStatisticsRow};

/// Default number of leaderboard entries per page.
const LEADERBOARD_LIMIT_DEFAULT: usize = 50;
/// Default number of battles in a player's history.
const HISTORY_LIMIT_DEFAULT: usize = 20;
/// Maximum `limit` for a leaderboard or a player's rating history.
pub const LIMIT_MAX: usize = 100;

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default()
        .routes(routes!(player_ratings))
        .routes(routes!(player_rating))
        .routes(routes!(rated_battles))
        .routes(routes!(leaderboard))
        .routes(routes!(statistics))
        .routes(routes!(predict))
        .routes(routes!(constants))
        .routes(routes!(win_rate))
}

/// Pagination parameters of a leaderboard.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "parsed manually")]
struct LeaderboardParams {
    /// Number of entries to return. Ignored unless it is a positive number.
    #[param(nullable = false, minimum = 1, maximum = 100, default = 50)]
    limit: Option<u32>,
    /// Number of entries to skip. Ignored unless it is a positive number.
    #[param(nullable = false, default = 0)]
    offset: Option<u64>,
}

/// Query parameters of a player's history.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "parsed manually")]
struct HistoryParams {
    /// Number of battles to return. Ignored unless it is a positive number.
    #[param(nullable = false, minimum = 1, maximum = 100, default = 20)]
    limit: Option<u32>,
}

/// The rule set path parameter.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes a path")]
struct RuleSetInPath {
    /// The rule set's ID, such as `competitive_ruleset`.
    #[param(rename = "ruleSetId")]
    rule_set_id: String,
}

/// An error of the rating routes.
#[derive(Serialize, ToSchema)]
#[schema(as = RatingRefusal)]
struct RatingErrorBody {
    error: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    message: Option<&'static str>,
}

#[derive(IntoResponses)]
#[expect(dead_code, reason = "describes `storage_error`")]
enum RatingStorageErrors {
    /// The ratings are temporarily unavailable: the database is unreachable, or the node is starting.
    #[response(status = 503, headers(("Retry-After" = u32, description = "Seconds to wait before retrying.")))]
    Temporary(#[to_schema] RatingsUnavailable),
    /// The database rejected the query; see the server logs.
    #[response(status = 500)]
    Internal(#[to_schema] RatingErrorBody),
}

/// The 503 response of a running node or of one that is starting.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes two different responses")]
enum RatingsUnavailable {
    Rejected(RatingErrorBody),
    Starting(super::error::ErrorBody<'static>),
}

/// The player has no rating, or the game is unknown.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "describes two different responses")]
enum RatingNotFound {
    Rating(RatingErrorBody),
    Game(super::error::ErrorBody<'static>),
}

/// An error response of a rating route.
#[derive(Debug)]
struct RatingRouteError {
    status: StatusCode,
    error: &'static str,
    message: Option<&'static str>,
}

fn route_error(status: StatusCode, error: &'static str) -> RatingRouteError {
    RatingRouteError { status, error, message: None }
}

/// Returns a converter from storage errors to responses. `error` describes the operation that failed.
fn storage_error(error: &'static str) -> impl Fn(StoreError) -> RatingRouteError {
    move |cause| {
        let (status, message) = match cause {
            StoreError::NoDatabase => {
                (StatusCode::SERVICE_UNAVAILABLE, "The database is unreachable, try again")
            }
            StoreError::NoCluster => {
                (StatusCode::SERVICE_UNAVAILABLE, "The cluster is unavailable, try again")
            }
            StoreError::Failed | StoreError::TooLarge | StoreError::Rejected(_) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "The database rejected the query, see the server logs",
            ),
        };
        RatingRouteError { message: Some(message), ..route_error(status, error) }
    }
}

impl IntoResponse for RatingRouteError {
    fn into_response(self) -> Response {
        let body = RatingErrorBody { error: self.error, message: self.message };
        let mut response = json(self.status, &body);
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

fn limit(query: &QueryParams, default: usize) -> Result<usize, RatingRouteError> {
    let limit = query.number("limit").and_then(|limit| usize::try_from(limit).ok());
    match limit.filter(|limit| *limit > 0) {
        None => Ok(default),
        Some(limit) if limit <= LIMIT_MAX => Ok(limit),
        Some(_) => Err(route_error(StatusCode::BAD_REQUEST, "Limit cannot exceed 100")),
    }
}

/// Get all of a player's ratings in one game.
///
/// A player has one rating for each rule set that they have played.
#[utoipa::path(
    get, path = "/api/v1/elo/player/{playerId}", operation_id = "player_ratings", tag = "Ratings",
    params(responses::PlayerInPath, GameParam),
    responses(
        (
            status = 200, body = Success<Vec<PlayerRating>>,
            description = "The ratings, highest first. Empty for an unknown player."
        ),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        NoGame, RatingStorageErrors,
    ),
    security(()),
)]
async fn player_ratings(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
    AskedGame(game): AnyGame,
) -> Result<Response, RatingRouteError> {
    let rows = ratings(&app, &game, &player, "Failed to get player all ELOs").await?;
    Ok(Success::response(None, rows))
}

async fn ratings(
    app: &App,
    game: &Game,
    player: &str,
    failed: &'static str,
) -> Result<Vec<PlayerRating>, RatingRouteError> {
    let Ok(player) = player.parse::<PlayerId>() else { return Ok(Vec::new()) };
    let ratings = app.reports.ratings.of_player(player).await.map_err(storage_error(failed))?;
    let in_game = ratings.into_iter().filter(|rated| game.owns(&rated.rule_set));
    Ok(in_game.map(|rated| PlayerRating::new(player, rated)).collect())
}

/// Get a player's rating in one rule set.
#[utoipa::path(
    get, path = "/api/v1/elo/player/{playerId}/{ruleSetId}", operation_id = "player_rating", tag = "Ratings",
    params(responses::PlayerInPath, RuleSetInPath, GameParam),
    responses(
        (status = 200, description = "The rating.", body = Success<PlayerRating>),
        (status = 400, description = "The path is not valid UTF-8.", body = String),
        (status = 404, description = "The player has no rating in this rule set. `GAME_UNKNOWN`: there is no such game.", body = RatingNotFound),
        RatingStorageErrors,
    ),
    security(()),
)]
async fn player_rating(
    State(app): State<Arc<App>>,
    Path((player, rule_set)): Path<(String, String)>,
    AskedGame(game): AnyGame,
) -> Result<Response, RatingRouteError> {
    let rows = ratings(&app, &game, &player, "Failed to get player ELO").await?;
    let row = rows.into_iter().find(|row| row.rule_set_id == rule_set);
    let row = row.ok_or_else(|| route_error(StatusCode::NOT_FOUND, "Player ELO not found"))?;
    Ok(Success::response(None, row))
}

/// List the latest battles that changed a player's rating, newest first.
#[utoipa::path(
    get, path = "/api/v1/elo/player/{playerId}/{ruleSetId}/history", operation_id = "rated_battles",
    tag = "Ratings",
    params(responses::PlayerInPath, RuleSetInPath, GameParam, HistoryParams),
    responses(
        (
            status = 200, body = Success<Vec<GameRow>>,
            description = "The battles, each with the rating before and after it. The last 100 are kept."
        ),
        (
            status = 400,
            description = "`limit` is too large. A plain-text response means that the path is not valid UTF-8.",
            content((RatingErrorBody = "application/json"), (String = "text/plain"))
        ),
        NoGame, RatingStorageErrors,
    ),
    security(()),
)]
async fn rated_battles(
    State(app): State<Arc<App>>,
    Path((player, rule_set)): Path<(String, String)>,
    AskedGame(game): AnyGame,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, RatingRouteError> {
    let limit = limit(&QueryParams::from_uri(&uri), HISTORY_LIMIT_DEFAULT)?;
    let listing = super::listing::for_caller(&app, &headers, Some(&player)).await;
    let (Ok(player), Ok(rule_set)) = (player.parse(), rule_set.parse()) else {
        return Ok(Success::response(None, Vec::<GameRow>::new()));
    };
    let games = app.reports.ratings.games(player, &game.key(&rule_set), limit).await;
    let opponents = games.iter().map(|game| game.opponent).collect();
    // Return the battles even if the names cannot be read.
    let names = app.accounts.names(opponents).await.unwrap_or_default();
    let rows: Vec<_> = games
        .into_iter()
        .map(|game| GameRow::new(names.get(&game.opponent), &game, listing))
        .collect();
    Ok(Success::response(None, rows))
}

/// Get a page of a leaderboard.
///
/// Players are ordered by rating and then by number of battles, both descending. Permanently banned players are left
/// out.
#[utoipa::path(
    get, path = "/api/v1/elo/leaderboard/{ruleSetId}", operation_id = "rating_leaderboard", tag = "Ratings",
    params(RuleSetInPath, GameParam, LeaderboardParams),
    responses(
        (
            status = 200, body = Success<Paged<BoardRow>>,
            description = "A page of players. Empty for an unknown rule set."
        ),
        (
            status = 400,
            description = "`limit` is too large. A plain-text response means that the path is not valid UTF-8.",
            content((RatingErrorBody = "application/json"), (String = "text/plain"))
        ),
        NoGame, RatingStorageErrors,
    ),
    security(()),
)]
async fn leaderboard(
    State(app): State<Arc<App>>,
    Path(rule_set): Path<String>,
    AskedGame(game): AnyGame,
    uri: Uri,
) -> Result<Response, RatingRouteError> {
    let query = QueryParams::from_uri(&uri);
    let limit = limit(&query, LEADERBOARD_LIMIT_DEFAULT)?;
    let offset = query.number("offset").and_then(|offset| offset.try_into().ok()).unwrap_or(0);
    let Ok(rule_set) = rule_set.parse::<RuleSetId>() else {
        return Ok(Success::response(None, Paged::<BoardRow>::new(Vec::new(), 0, limit, offset)));
    };
    let page = app.reports.ratings.leaderboard(&game.key(&rule_set), offset, limit).await;
    let page = page.map_err(storage_error("Failed to get ELO leaderboard"))?;
    let rows = page.rows.into_iter().map(BoardRow::new).collect();
    Ok(Success::response(None, Paged::new(rows, page.total, limit, offset)))
}

/// Get rating statistics for a rule set.
#[utoipa::path(
    get, path = "/api/v1/elo/statistics/{ruleSetId}", operation_id = "rating_statistics", tag = "Ratings",
    params(RuleSetInPath, GameParam),
    responses(
        (
            status = 200, body = Success<RatingStatisticsRow>,
            description = "The statistics; all 0 for an unknown rule set. Without a database and with more than 1,000 rated \
             players, `average_elo` and `total_games` are estimates."
        ),
        (status = 400, description = "The path is not valid UTF-8.", body = String),
        NoGame, RatingStorageErrors,
    ),
    security(()),
)]
async fn statistics(
    State(app): State<Arc<App>>,
    Path(rule_set): Path<String>,
    AskedGame(game): AnyGame,
) -> Result<Response, RatingRouteError> {
    let Ok(rule_set) = rule_set.parse::<RuleSetId>() else {
        return Ok(Success::response(None, RatingStatisticsRow::new(&Default::default())));
    };
    let statistics = app.reports.ratings.statistics(&game.key(&rule_set)).await;
    let statistics = statistics.map_err(storage_error("Failed to get ELO statistics"))?;
    Ok(Success::response(None, RatingStatisticsRow::new(&statistics)))
}

/// Predict the outcome of a battle between two players.
///
/// An unrated player is assumed to have the initial rating.
#[utoipa::path(
    get, path = "/api/v1/elo/predict/{playerA}/{playerB}/{ruleSetId}", operation_id = "predict_battle",
    tag = "Ratings",
    params(
        ("playerA" = String, Path, description = "The first player's ID."),
        ("playerB" = String, Path, description = "The second player's ID."),
        RuleSetInPath, GameParam,
    ),
    responses(
        (status = 200, description = "Both ratings and the resulting win probabilities.", body = Success<Odds>),
        (status = 400, description = "The path is not valid UTF-8.", body = String),
        NoGame, RatingStorageErrors,
    ),
    security(()),
)]
async fn predict(
    State(app): State<Arc<App>>,
    Path((player_a, player_b, rule_set)): Path<(String, String, String)>,
    AskedGame(game): AnyGame,
) -> Result<Response, RatingRouteError> {
    let rating = async |player: &str| {
        let rows = ratings(&app, &game, player, "Failed to predict the battle").await?;
        let row = rows.into_iter().find(|row| row.rule_set_id == rule_set);
        Ok(row.map_or(RATING_START, |row| row.elo_rating))
    };
    Ok(Success::response(None, Odds::between(rating(&player_a).await?, rating(&player_b).await?)))
}

/// Get the constants of the rating system.
#[utoipa::path(
    get, path = "/api/v1/elo/config", operation_id = "rating_constants", tag = "Ratings",
    responses((status = 200, description = "The constants, which are the same for all rule sets.", body = Success<Constants>)),
    security(()),
)]
async fn constants() -> Response {
    Success::response(None, Constants::default())
}

/// Get the expected win rate for a rating difference.
#[utoipa::path(
    get, path = "/api/v1/elo/win-rate/{eloDifference}", operation_id = "win_rate", tag = "Ratings",
    params((
        "eloDifference" = i64, Path,
        description = "The player's rating minus the opponent's. Any text after the leading number is ignored."
    )),
    responses(
        (status = 200, description = "The expected fraction of battles won.", body = Success<WinRate>),
        (
            status = 400,
            description = "The difference is not a number. A plain-text response means that the path is not valid UTF-8.",
            content((RatingErrorBody = "application/json"), (String = "text/plain"))
        ),
    ),
    security(()),
)]
async fn win_rate(Path(difference): Path<String>) -> Result<Response, RatingRouteError> {
    let difference = leading_number(&difference);
    let difference =
        difference.ok_or_else(|| route_error(StatusCode::BAD_REQUEST, "Invalid ELO difference"))?;
    Ok(Success::response(None, WinRate::for_difference(difference)))
}
