//! `/play/api/game`: what the play page needs to know about a game, or about the game of one battle.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use serverv2_battle::Pack;
use serverv2_battle::arcadia::team::SKILLS_MAX;
use serverv2_battle::engine::TeamFormat;
use serverv2_battle::rulesets::RuleSet;
use serverv2_machine::{ReportId, RoomView};
use serverv2_rules::OrderedJson;

use super::transfer;
use crate::app::App;
use crate::app::games::{self, GameRow};
use crate::rest::games::AskedGame;

/// Maximum number of running battles in the response.
const BATTLES_MAX: usize = 20;
/// Maximum number of a data pack's species in the response.
const SPECIES_MAX: usize = 64;

#[derive(Deserialize)]
pub(super) struct GameQuery {
    /// A battle, which keeps the game that it started with.
    battle: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Description {
    #[serde(flatten)]
    game: Value,
    rule_sets: Vec<RuleSetRow>,
}

/// The options are apart from the rest, because a `Value` would sort them.
#[derive(Serialize)]
struct RuleSetRow {
    #[serde(flatten)]
    rest: Value,
    options: OrderedJson,
}

/// Responds with 404 for an unknown game or battle, and with 503 while the game cannot be loaded.
pub(super) async fn describe(
    State(app): State<Arc<App>>,
    Query(query): Query<GameQuery>,
    asked: Result<AskedGame, Response>,
) -> Result<Response, StatusCode> {
    let (id, pack, battles) = match (query.battle, asked) {
        (Some(battle), _) => {
            let found = app.cluster.read(|machine, _| {
                let room = machine.room(battle.parse().ok()?)?;
                Some((machine.room_game(room.id), room.setup.pack.clone(), vec![battle_row(&room)]))
            });
            found.value.ok_or(StatusCode::NOT_FOUND)?
        }
        (None, Ok(AskedGame(game))) => {
            let most = if app.settings.public_battles { BATTLES_MAX } else { 0 };
            let battles = app.cluster.read(|machine, records| {
                let rooms = games::listed_rooms(machine, records, &game).take(most);
                rooms.map(|room| battle_row(&room)).collect()
            });
            (game.id, game.pack, battles.value)
        }
        (None, Err(refusal)) => return Ok(refusal),
    };
    let engine = games::load(&app, &pack).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let mut game = match engine.team_format() {
        TeamFormat::Builtin(data) => {
            json!({"name": data.id, "wire": "battle", "teams": [], "species": species(data)})
        }
        TeamFormat::Scripted { .. } => {
            let rules = app.engines.scripted(&pack).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
            let (bundle, info) = (rules.bundle(), rules.info());
            // A pack for the built-in game's clients may succeed one with another id.
            let name = match info.wire == "battle" {
                true => bundle.id.clone(),
                false => games::name_of(&app, &id, &bundle.id),
            };
            let mut game = json!({"name": name, "wire": info.wire, "teams": info.teams});
            game["hasAssets"] = bundle.has_assets().into();
            game["hasLook"] = bundle.look.is_some().into();
            game
        }
    };
    let default = engine.rule_sets().get_or_default(None).id();
    let rule_sets = engine.rule_sets().iter().map(|rule_set| rule_set_row(rule_set, default));
    game["id"] = id.as_str().into();
    game["games"] = json!(GameRow::all(&app).await);
    game["hasBots"] = engine.has_bots().into();
    game["hasGuests"] = (app.settings.auth.guests != serverv2_config::GuestAuth::Off).into();
    game["digest"] = pack.digest.to_string().into();
    game["battles"] = Value::Array(battles);
    let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, transfer::REVALIDATE)];
    let description = Description { game, rule_sets: rule_sets.collect() };
    let body = serde_json::to_string(&description).unwrap_or_default();
    Ok((headers, transfer::etag(&transfer::hash([&body])), body).into_response())
}

fn battle_row(room: &RoomView<'_>) -> Value {
    let seats = room.setup.players.iter();
    let players: Vec<Value> = seats
        .map(|seat| json!({"id": seat.player.as_str(), "name": seat.name.to_string()}))
        .collect();
    json!({
        "id": room.id.to_string(),
        "players": players,
        "ruleSetId": room.mode.map(|mode| mode.rule_set.name()),
        "reportId": ReportId::for_room(room.id).to_string(),
        "isRated": room.mode.is_some_and(|mode| mode.rating.is_some()),
    })
}

fn rule_set_row(rule_set: &RuleSet, default: &str) -> RuleSetRow {
    let rest = json!({
        "id": rule_set.id(),
        "name": rule_set.name,
        "isDefault": rule_set.id() == default,
        "isBuiltIn": rule_set.is_built_in(),
        "isCorrespondence": rule_set.clocks().is_correspondence(),
        "seats": {"min": rule_set.seating().range.min(), "max": rule_set.seating().range.max()},
        "clocks": {
            "turn": rule_set.clocks().turn_s,
            "total": rule_set.clocks().total_s,
            "increment": rule_set.clock_rules().increment_s,
        },
    });
    RuleSetRow { rest, options: rule_set.options_for_clients() }
}

/// Returns species from which the page can draw a team, each with its first skills and a valid gender.
fn species(pack: &Pack) -> Vec<Value> {
    let usable = pack.all_species().filter(|species| !species.learnable.is_empty());
    let rows = usable.take(SPECIES_MAX).map(|species| {
        let learnable = species.learnable.iter().take(SKILLS_MAX);
        let skills: Vec<&str> = learnable.map(|it| &*it.skill).collect();
        let gender = species.genders.and_then(|genders| genders.first());
        json!({"id": &*species.id, "element": species.element, "skills": skills, "gender": gender})
    });
    rows.collect()
}
