//! Starts a battle between named players.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use serverv2_battle::schema::NanoIdText;
use serverv2_gateway::auth::bans;
use serverv2_gateway::socketio::StartError;
use serverv2_machine::limits::{CORRESPONDENCE_PER_PLAYER_MAX, SEATS_MAX};
use serverv2_machine::{
    Assignment, AssignmentsView, Digest, KeyScope, Player, PlayerId, Rejection, RoomId, Seats,
    StartBattle, Started,
};
use serverv2_raft::ProposeError;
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
    security(("bearer" = [])),
)]
pub(super) async fn start(
    State(app): State<Arc<App>>,
    request: Request,
) -> Result<Response, ApiError> {
    let header = idempotency::key(request.headers(), KeyScope::Address("".into()))?;
    let form: StartForm = request::read(&app, request).await?;
    let assignment = form.assignment(header.map(|it| it.key.to_string()).as_deref())?;
    // A retry gets its battle even if a player has been banned or erased since, or the rules have changed.
    let earlier = app.cluster.read_linearizable(|_, records| {
        assignment.key.and_then(|key| AssignmentsView::new(records).by_key(key))
    });
    let Started { room, is_new } = match earlier.await.map_err(refusal)?.value {
        Some((room, earlier)) if earlier.request == assignment.request => {
            Started { room, is_new: false }
        }
        Some(_) => return Err(idempotency::reused()),
        None => {
            let command = form.command(&app, assignment).await?;
            let players = command.seats.each_ref().map(|seat| seat.player);
            let started = app.cluster.propose(command, None).await;
            started.map_err(|error| refusal_naming_player(&app, error, &players))?.reply
        }
    };
    Ok(Success::response(None, StartedBattle { room_id: room, is_new }))
}

impl StartForm {
    fn assignment(&self, header: Option<&str>) -> Result<Assignment, ApiError> {
        let Self { players, rule_set_id, options, is_rated, is_listed, reference, idempotency_key } =
            self;
        reference.iter().try_for_each(|it| studio::check_id("reference", it))?;
        idempotency_key.iter().try_for_each(|it| studio::check_id("idempotencyKey", it))?;
        let is_listed = is_listed.unwrap_or(true);
        let players: Vec<_> =
            players.iter().map(|it| json!([it.id, it.external_id, it.team])).collect();
        let mut request = json!([players, rule_set_id, is_rated, is_listed, reference, options]);
        request.sort_all_objects();
        Ok(Assignment {
            key: idempotency_key.as_deref().or(header).map(hash),
            request: hash(&request.to_string()),
            reference: reference.as_deref().map(Into::into),
            is_listed,
        })
    }

    async fn command(self, app: &App, assignment: Assignment) -> Result<StartBattle, ApiError> {
        if !(1..=SEATS_MAX).contains(&self.players.len()) {
            return Err(ApiError::validation(format!(
                "players must name 1 to {SEATS_MAX} players"
            )));
        }
        let ids = request::player_ids(app, &self.players).await?;
        let mut players: Vec<(Player, Json)> = Vec::new();
        for (at, (id, named)) in ids.into_iter().zip(self.players).enumerate() {
            let account =
                app.accounts.player(id).await.map_err(|error| ApiError::from_lookup(&error))?;
            let account = account.ok_or_else(|| request::no_player(&format!("players[{at}]")))?;
            players.push((account, named.team.unwrap_or_default()));
        }
        let players = Seats::new(players).ok_or_else(ApiError::unavailable)?;
        let command = app.gateway.start_command(
            players,
            (&self.rule_set_id, self.is_rated, self.options.as_ref()),
            assignment,
        );
        command.await.map_err(|error| match error {
            StartError::NoPack => ApiError::unavailable(),
            StartError::UnknownRuleSet(known) => {
                ApiError::validation(format!("ruleSetId must be one of {}", known.join(", ")))
            }
            StartError::Seats(seats) => {
                ApiError::validation(format!("players: this rule set is for {seats}"))
            }
            StartError::Options(why) => ApiError::validation(format!("options: {why}")),
            StartError::NoRatings => ApiError::validation("isRated: this rule set has no ratings"),
            StartError::Team(at, why) => ApiError::validation(format!("players[{at}].team: {why}")),
        })
    }
}

/// Like [`refusal`], but names the player who cannot play.
fn refusal_naming_player(app: &App, error: ProposeError, players: &Seats<PlayerId>) -> ApiError {
    let ProposeError::Rejected(rejection) = &error else { return refusal(error) };
    let named = players.iter().enumerate().find_map(|(at, player)| match rejection {
        Rejection::Banned if bans::find(&app.cluster, Some(*player), None).is_some() => {
            Some(conflict("PLAYER_BANNED", format!("players[{at}] is banned")))
        }
        Rejection::PrivateRoom(serverv2_machine::PrivateRoomRejection::InBattle) => {
            let is_busy = app.cluster.read(|machine, _| machine.has_live_seat(*player)).value;
            is_busy.then(|| conflict("PLAYER_BUSY", format!("players[{at}] is in a live battle")))
        }
        Rejection::CorrespondenceFull => {
            let checked =
                app.cluster.read(|machine, records| machine.check_game_limit(records, *player));
            let text =
                format!("players[{at}] has {CORRESPONDENCE_PER_PLAYER_MAX} battles and requests");
            checked.value.err().map(|_| conflict("GAMES_FULL", text))
        }
        _ => None,
    });
    named.unwrap_or_else(|| refusal(error))
}
