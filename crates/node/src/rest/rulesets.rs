//! Public routes for the rule sets of a game (docs/protocol §1.11).

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serverv2_battle::BattleEngine;
use serverv2_battle::rulesets::RuleSet;
use serverv2_machine::{Game, RatingWindow, SeatRange};
use serverv2_rules::OrderedJson;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::error::{ApiError, ErrorBody, Success, json};
use super::games::{AskedGame, GameParam, NoGame};
use super::language;
use super::responses::{self, always_true};
use crate::app::games;

/// Returns this module's routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(rated))
        .routes(routes!(get_rule_set))
}

/// The conditions under which players are matched.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RuleSet)]
struct Row<'a> {
    /// The value to use as `ruleSetId`.
    id: &'a str,
    name: &'a str,
    description: &'a str,
    version: &'a str,
    author: &'a str,
    tags: &'a [String],
    #[schema(schema_with = always_true)]
    enabled: bool,
    rule_count: usize,
    /// Present only if its battles are played by correspondence.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    is_correspondence: Option<bool>,
    /// The smallest and the largest number of players. Absent if there are exactly two.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    seats: Option<SeatCounts>,
    /// The schema of each option that a host may set, by name. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    options: Option<OrderedJson>,
    matching_config: Matching,
    /// Present only if players are paired by rating. The same as in `matchingConfig`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    elo_config: Option<Reach>,
    /// Whether players are paired by rating. Present only when a single rule set is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    is_elo_enabled: Option<bool>,
    /// Human-readable rules. Present only when a single rule set is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    rules: Option<Vec<String>>,
}

/// How many players a battle has.
#[derive(Serialize, ToSchema)]
struct SeatCounts {
    min: usize,
    max: usize,
}

/// How players are paired.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Matching {
    strategy: Strategy,
    /// Present only with the strategy `elo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    elo_config: Option<Reach>,
}

/// Pairing in order of arrival, or by rating.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Strategy {
    Fifo,
    Elo,
}

/// The allowed rating difference between two players.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = EloConfig)]
struct Reach {
    /// The difference allowed at first.
    initial_range: u32,
    /// The increase per second of waiting.
    range_expansion_per_second: u32,
    /// The limit of that increase.
    max_elo_difference: u32,
    /// Seconds after which any opponent is accepted.
    max_wait_time: u32,
}

impl From<RatingWindow> for Reach {
    fn from(window: RatingWindow) -> Self {
        Self {
            initial_range: window.initial,
            range_expansion_per_second: window.per_second,
            max_elo_difference: window.max,
            max_wait_time: window.timeout_s,
        }
    }
}

impl<'a> Row<'a> {
    fn summary(rule_set: &'a RuleSet, engine: &dyn BattleEngine) -> Self {
        let elo_config = rule_set.window().map(Reach::from);
        let range = rule_set.seating().range;
        let strategy = if elo_config.is_some() { Strategy::Elo } else { Strategy::Fifo };
        Self {
            id: rule_set.id(),
            name: language::text(&rule_set.name),
            description: language::text(&rule_set.description),
            version: &rule_set.version,
            author: &rule_set.author,
            tags: &rule_set.tags,
            enabled: true,
            rule_count: rule_set.describe(engine.team_format().has_pets()).len(),
            is_correspondence: rule_set.clocks().is_correspondence().then_some(true),
            seats: (range != SeatRange::default())
                .then(|| SeatCounts { min: range.min(), max: range.max() }),
            options: (!rule_set.options().is_empty()).then(|| rule_set.options_for_clients()),
            matching_config: Matching { strategy, elo_config },
            elo_config,
            is_elo_enabled: None,
            rules: None,
        }
    }

    fn detailed(rule_set: &'a RuleSet, engine: &dyn BattleEngine) -> Self {
        let row = Self::summary(rule_set, engine);
        let is_elo_enabled = Some(row.elo_config.is_some());
        Self {
            is_elo_enabled,
            rules: Some(rule_set.describe(engine.team_format().has_pets())),
            ..row
        }
    }
}

/// No rule set has this ID.
#[derive(Serialize, ToSchema)]
#[schema(as = RuleSetUnknown)]
struct Unknown {
    error: &'static str,
}

/// The rule set or its game is unknown.
#[derive(ToSchema)]
#[serde(untagged)]
#[schema(as = RuleSetNotFound)]
#[expect(dead_code, reason = "describes two different responses")]
enum NotFound {
    RuleSet(Unknown),
    Game(ErrorBody<'static>),
}

/// Returns the engine for a game's new battles.
async fn engine(app: &App, game: &Game) -> Result<Arc<dyn BattleEngine>, ApiError> {
    games::load(app, &game.pack).await.ok_or_else(ApiError::unavailable)
}

/// List the rule sets.
#[utoipa::path(
    get, path = "/api/v1/rulesets", operation_id = "list_rule_sets", tag = "Rule sets",
    params(GameParam),
    responses(
        (status = 200, description = "All rule sets, ordered by ID.", body = Success<Vec<Row<'static>>>),
        NoGame, responses::NodeStarting,
    ),
    security(()),
)]
async fn list(
    State(app): State<Arc<App>>,
    AskedGame(game): AskedGame,
) -> Result<Response, ApiError> {
    let engine = engine(&app, &game).await?;
    Ok(Success::response(
        None,
        engine.rule_sets().iter().map(|it| Row::summary(it, &*engine)).collect::<Vec<_>>(),
    ))
}

/// List the rule sets that pair players by rating.
///
/// Clients show ratings and a leaderboard for these.
#[utoipa::path(
    get, path = "/api/v1/rulesets/elo-enabled", operation_id = "list_rated_rule_sets", tag = "Rule sets",
    params(GameParam),
    responses(
        (status = 200, description = "The rated rule sets, ordered by ID. May be empty.", body = Success<Vec<Row<'static>>>),
        NoGame, responses::NodeStarting,
    ),
    security(()),
)]
async fn rated(
    State(app): State<Arc<App>>,
    AskedGame(game): AskedGame,
) -> Result<Response, ApiError> {
    let engine = engine(&app, &game).await?;
    let rated = engine.rule_sets().iter().filter(|rule_set| rule_set.window().is_some());
    Ok(Success::response(None, rated.map(|it| Row::summary(it, &*engine)).collect::<Vec<_>>()))
}

/// Get one rule set.
#[utoipa::path(
    get, path = "/api/v1/rulesets/{id}", operation_id = "rule_set", tag = "Rule sets",
    params(("id" = String, Path, description = "The rule set's ID, as returned by the lists."), GameParam),
    responses(
        (status = 200, description = "The rule set, with its rules.", body = Success<Row<'static>>),
        (status = 400, description = "The ID in the path is not valid UTF-8.", body = String),
        (status = 404, description = "No rule set has this ID. `GAME_UNKNOWN`: there is no such game.", body = NotFound),
        responses::NodeStarting,
    ),
    security(()),
)]
async fn get_rule_set(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    AskedGame(game): AskedGame,
) -> Result<Response, ApiError> {
    let engine = engine(&app, &game).await?;
    Ok(match engine.rule_sets().get(&id) {
        Some(rule_set) => Success::response(None, Row::detailed(rule_set, &*engine)),
        None => json(StatusCode::NOT_FOUND, &Unknown { error: "Rule set not found" }),
    })
}

#[cfg(test)]
mod tests;
