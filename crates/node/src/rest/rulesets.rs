//! The rule sets of the pack that is played, for everybody (contract 1.11).

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use serverv2_battle::BattleEngine;
use serverv2_battle::rulesets::RuleSet;
use serverv2_machine::Window;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::App;
use super::answers::{self, always_true};
use super::error::{ApiError, Success, json};

/// The routes.
pub(super) fn routes() -> OpenApiRouter<Arc<App>> {
    OpenApiRouter::default().routes(routes!(list)).routes(routes!(rated)).routes(routes!(one))
}

/// Under which conditions players meet.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RuleSet)]
struct Row<'a> {
    /// What `ruleSetId` names it by.
    id: &'a str,
    name: &'a str,
    description: &'a str,
    version: &'a str,
    author: &'a str,
    tags: &'a [String],
    #[schema(schema_with = always_true)]
    enabled: bool,
    rule_count: usize,
    matching_config: Matching,
    /// Only where players are paired by rating; the same as in `matchingConfig`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    elo_config: Option<Reach>,
    /// Whether players are paired by rating; only where one rule set is asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    is_elo_enabled: Option<bool>,
    /// The rules, for people; only where one rule set is asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    rules: Option<Vec<String>>,
}

/// How players are paired.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Matching {
    strategy: Strategy,
    /// Only with `elo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    elo_config: Option<Reach>,
}

/// By the order of coming, or by rating.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Strategy {
    Fifo,
    Elo,
}

/// How far apart the ratings of two players may be.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = EloConfig)]
struct Reach {
    /// At first.
    initial_range: u32,
    /// So much more with each second of waiting.
    range_expansion_per_second: u32,
    /// Until it is so much.
    max_elo_difference: u32,
    /// Seconds after which anybody will do.
    max_wait_time: u32,
}

impl From<Window> for Reach {
    fn from(window: Window) -> Self {
        Self {
            initial_range: window.initial,
            range_expansion_per_second: window.per_second,
            max_elo_difference: window.max,
            max_wait_time: window.patience_s,
        }
    }
}

impl<'a> Row<'a> {
    fn of(rule_set: &'a RuleSet) -> Self {
        let elo_config = rule_set.window().map(Reach::from);
        let strategy = if elo_config.is_some() { Strategy::Elo } else { Strategy::Fifo };
        Self {
            id: rule_set.id(),
            name: &rule_set.name,
            description: &rule_set.description,
            version: &rule_set.version,
            author: &rule_set.author,
            tags: &rule_set.tags,
            enabled: true,
            rule_count: rule_set.described().len(),
            matching_config: Matching { strategy, elo_config },
            elo_config,
            is_elo_enabled: None,
            rules: None,
        }
    }

    fn whole(rule_set: &'a RuleSet) -> Self {
        let row = Self::of(rule_set);
        let is_elo_enabled = Some(row.elo_config.is_some());
        Self { is_elo_enabled, rules: Some(rule_set.described()), ..row }
    }
}

/// No rule set has this id.
#[derive(Serialize, ToSchema)]
#[schema(as = RuleSetUnknown)]
struct Unknown {
    error: &'static str,
}

/// The engine of new battles. Nobody waits until one is loaded: who asks may come as often as he likes.
fn engine(app: &App) -> Result<Arc<dyn BattleEngine>, ApiError> {
    let pack = app.cluster.read(|machine, _| machine.active_pack().cloned()).value;
    let pack = pack.filter(|pack| app.engines.is_loaded(pack));
    pack.and_then(|pack| app.engines.get(&pack)).ok_or_else(ApiError::unavailable)
}

/// List the rule sets.
#[utoipa::path(
    get, path = "/api/v1/rulesets", operation_id = "list_rule_sets", tag = "Rule sets",
    responses(
        (status = 200, description = "All rule sets, by id.", body = Success<Vec<Row<'static>>>),
        answers::Starting,
    ),
    security(()),
)]
async fn list(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let engine = engine(&app)?;
    Ok(Success::answer(None, engine.rule_sets().iter().map(Row::of).collect::<Vec<_>>()))
}

/// List the rule sets that pair players by rating.
///
/// Clients show ratings and a leaderboard for these.
#[utoipa::path(
    get, path = "/api/v1/rulesets/elo-enabled", operation_id = "list_rated_rule_sets", tag = "Rule sets",
    responses(
        (status = 200, description = "These rule sets, by id; there may be none.", body = Success<Vec<Row<'static>>>),
        answers::Starting,
    ),
    security(()),
)]
async fn rated(State(app): State<Arc<App>>) -> Result<Response, ApiError> {
    let engine = engine(&app)?;
    let rated = engine.rule_sets().iter().filter(|rule_set| rule_set.window().is_some());
    Ok(Success::answer(None, rated.map(Row::of).collect::<Vec<_>>()))
}

/// Read one rule set.
#[utoipa::path(
    get, path = "/api/v1/rulesets/{id}", operation_id = "rule_set", tag = "Rule sets",
    params(("id" = String, Path, description = "The rule set's id, as lists name it.")),
    responses(
        (status = 200, description = "The rule set, with its rules.", body = Success<Row<'static>>),
        (status = 400, description = "The id in the path is not UTF-8.", body = String),
        (status = 404, description = "No rule set has this id.", body = Unknown),
        answers::Starting,
    ),
    security(()),
)]
async fn one(State(app): State<Arc<App>>, Path(id): Path<String>) -> Result<Response, ApiError> {
    let engine = engine(&app)?;
    Ok(match engine.rule_sets().get(&id) {
        Some(rule_set) => Success::answer(None, Row::whole(rule_set)),
        None => json(StatusCode::NOT_FOUND, &Unknown { error: "Rule set not found" }),
    })
}

#[cfg(test)]
mod tests;
