//! Starts a battle between named players.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::limits::CORRESPONDENCE_PER_PLAYER_MAX;
use serverv2_machine::{Assignment, Digest, KeyScope, RoomId, Started};
use serverv2_service::backend::{StartError, WantedTerms};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use super::request::{self, NamedPlayer, Refused, conflict, refusal};
use crate::rest::error::{ApiError, ErrorBody, Success};
use crate::rest::{App, idempotency, responses, studio};

/// A battle to start.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StartForm {
    /// The players, in the order of their seats.
    #[schema(min_items = 1, max_items = 8)]
    players: Vec<NamedPlayer>,
    /// The game's id. Without it, the default game.
    game: Option<String>,
    /// The rule set. It decides whether the battle is live or played by correspondence.
    rule_set_id: String,
    /// Values for the rule set's options. Those that it lacks have their defaults.
    #[schema(value_type = Option<Object>)]
    options: Option<Json>,
    /// Whether the battle changes ratings. By default it does, if the rule set has ratings.
    is_rated: Option<bool>,
    /// Whether strangers find the battle in the lists of running ones, as they do by default.
    is_listed: Option<bool>,
    /// Your own name for the battle, which its webhooks repeat: 1 to 255 bytes.
    reference: Option<String>,
    /// Makes a retry safe: until 30 days after the battle's end, a request with the same key starts no other. 1 to 255
    /// bytes. The header `Idempotency-Key` has the same effect.
    idempotency_key: Option<String>,
}

/// The battle that was asked for.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct StartedBattle {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// `false` if an earlier request with the same key has started it.
    is_new: bool,
}

fn hash(text: &str) -> Digest {
    Digest(Sha256::digest(text).into())
}

/// Start a battle between named players.
///
/// The players need not be online. Those of a live battle have the rule set's `ready` time to connect.
#[utoipa::path(
    post, path = "/api/v1/backend/battles", operation_id = "start_battle", tag = "Backend",
    request_body = StartForm,
    responses(
        (status = 200, description = "The battle.", body = Success<StartedBattle>),
        (
            status = 409, body = ErrorBody<'static>,
            description = "`PLAYER_BANNED`, `PLAYER_BUSY`, `GAMES_FULL`: a player is banned, is in a live battle, or has too \
             many correspondence battles."
        ),
        Refused, responses::BodyRejected, responses::KeyReused, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn start(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let header = idempotency::key(request.headers(), KeyScope::Address("".into()))?;
    let form: StartForm = request::read(&app, request).await?;
    let assignment = form.assignment(header.map(|it| it.key.to_string()).as_deref())?;
    let Started { room, is_new } =
        match app.service.earlier_start(&assignment).await.map_err(start_error)? {
            Some(earlier) => earlier,
            None => form.start(&app, assignment).await?,
        };
    Ok(Success::response(None, StartedBattle { room_id: room, is_new }))
}

impl StartForm {
    fn assignment(&self, header: Option<&str>) -> Result<Assignment, ApiError> {
        let Self {
            players,
            game,
            rule_set_id,
            options,
            is_rated,
            is_listed,
            reference,
            idempotency_key,
        } = self;
        reference.iter().try_for_each(|it| studio::check_id("reference", it))?;
        idempotency_key.iter().try_for_each(|it| studio::check_id("idempotencyKey", it))?;
        let is_listed = is_listed.unwrap_or(true);
        let players: Vec<_> =
            players.iter().map(|it| json!([it.id, it.external_id, it.team])).collect();
        let mut request = json!([players, rule_set_id, is_rated, is_listed, reference, options]);
        if let (Json::Array(fields), Some(game)) = (&mut request, game) {
            fields.push(json!(game));
        }
        request.sort_all_objects();
        Ok(Assignment {
            key: idempotency_key.as_deref().or(header).map(hash),
            request: hash(&request.to_string()),
            reference: reference.as_deref().map(Into::into),
            is_listed,
        })
    }

    async fn start(self, app: &App, assignment: Assignment) -> Result<Started, ApiError> {
        let ids = request::player_ids(app, &self.players).await?;
        let teams = self.players.into_iter().map(|it| it.team.unwrap_or_default());
        let terms = WantedTerms {
            game: self.game.as_deref().filter(|it| !it.is_empty()),
            rule_set: &self.rule_set_id,
            is_rated: self.is_rated,
            options: self.options.as_ref(),
        };
        let started =
            app.service.start_battle(ids.into_iter().zip(teams).collect(), terms, assignment);
        started.await.map_err(start_error)
    }
}

fn start_error(error: StartError) -> ApiError {
    match error {
        StartError::KeyReused => idempotency::reused(),
        StartError::Unavailable => ApiError::unavailable(),
        StartError::UnknownGame(unknown) => unknown.into(),
        StartError::NoPlayer(at) => request::no_player(&format!("players[{at}]")),
        StartError::UnknownRuleSet(known) => {
            ApiError::validation(format!("ruleSetId must be one of {}", known.join(", ")))
        }
        StartError::Seats(seats) => {
            ApiError::validation(format!("players: this rule set is for {seats}"))
        }
        StartError::Options(why) => ApiError::validation(format!("options: {why}")),
        StartError::NoRatings => ApiError::validation("isRated: this rule set has no ratings"),
        StartError::Team(at, why) => ApiError::validation(format!("players[{at}].team: {why}")),
        StartError::Banned(at) => conflict("PLAYER_BANNED", format!("players[{at}] is banned")),
        StartError::Busy(at) => {
            conflict("PLAYER_BUSY", format!("players[{at}] is in a live battle"))
        }
        StartError::GamesFull(at) => conflict(
            "GAMES_FULL",
            format!("players[{at}] has {CORRESPONDENCE_PER_PLAYER_MAX} battles and requests"),
        ),
        StartError::Lookup(error) => ApiError::from_lookup(&error),
        StartError::Proposal(error) => refusal(error),
    }
}
