//! `/play/api/game`: what the play page needs to know about the active game, or about the game of one battle.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use serverv2_battle::arcadia::team::SKILLS_MAX;
use serverv2_battle::engine::TeamFormat;
use serverv2_battle::rulesets::RuleSet;
use serverv2_battle::{BattleEngine, Pack};
use serverv2_machine::{PackRef, ReportId, RoomId, RoomView};
use tokio::sync::Semaphore;

use super::transfer;
use crate::app::App;

/// Maximum number of running battles in the response.
const BATTLES_MAX: usize = 20;
/// Maximum number of a data pack's species in the response.
const SPECIES_MAX: usize = 64;

/// Anyone can call these routes, so they load one pack at a time.
static LOADING: Semaphore = Semaphore::const_new(1);
const LOADING_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
pub(super) struct GameQuery {
    /// A battle, which keeps the game that it started with.
    battle: Option<String>,
}

/// Responds with 404 for an unknown battle, and with 503 while the game is not loaded.
pub(super) async fn describe(
    State(app): State<Arc<App>>,
    Query(query): Query<GameQuery>,
) -> Result<Response, StatusCode> {
    let battle = query.battle.as_deref().map(str::parse::<RoomId>).transpose();
    let battle = battle.map_err(|_| StatusCode::NOT_FOUND)?;
    let found = app.cluster.read(|machine, records| match battle {
        Some(id) => {
            let room = machine.room(id).ok_or(StatusCode::NOT_FOUND)?;
            Ok::<_, StatusCode>((room.setup.pack.clone(), vec![battle_row(&room)]))
        }
        None => {
            let pack = machine.active_pack().ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
            let most = if app.settings.public_battles { BATTLES_MAX } else { 0 };
            let rooms = machine.listed_rooms(records).take(most);
            Ok((pack.clone(), rooms.map(|room| battle_row(&room)).collect()))
        }
    });
    let (pack, battles) = found.value?;
    let engine = load(&app, &pack).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let mut game = match engine.team_format() {
        TeamFormat::Builtin(data) => {
            json!({"id": data.id, "wire": "battle", "teams": [], "species": species(data)})
        }
        TeamFormat::Scripted { .. } => {
            let rules = app.engines.scripted(&pack).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
            let (bundle, info) = (rules.bundle(), rules.info());
            let mut game = json!({"id": bundle.id, "wire": info.wire, "teams": info.teams});
            game["hasAssets"] = bundle.has_assets().into();
            game["hasLook"] = bundle.look.is_some().into();
            game
        }
    };
    let default = engine.rule_sets().get_or_default(None).id();
    let rule_sets = engine.rule_sets().iter().map(|rule_set| rule_set_row(rule_set, default));
    game["ruleSets"] = Value::Array(rule_sets.collect());
    game["hasBots"] = engine.has_bots().into();
    game["hasGuests"] = (app.settings.auth.guests != serverv2_config::GuestAuth::Off).into();
    game["digest"] = pack.digest.to_string().into();
    game["battles"] = Value::Array(battles);
    let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, transfer::REVALIDATE)];
    let body = game.to_string();
    Ok((headers, transfer::etag(&transfer::hash([&body])), body).into_response())
}

/// Returns a pack's engine, or `None` if it cannot be loaded now.
pub(super) async fn load(app: &App, pack: &PackRef) -> Option<Arc<dyn BattleEngine>> {
    if app.engines.is_loaded(pack) {
        return app.engines.get(pack);
    }
    let permit = tokio::time::timeout(LOADING_TIMEOUT, LOADING.acquire()).await.ok()?.ok()?;
    let (engines, pack) = (app.engines.clone(), pack.clone());
    let loading = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        engines.get(&pack)
    });
    loading.await.ok().flatten()
}

fn battle_row(room: &RoomView<'_>) -> Value {
    let seats = room.setup.players.iter();
    let players: Vec<Value> = seats
        .map(|seat| json!({"id": seat.player.as_str(), "name": seat.name.to_string()}))
        .collect();
    json!({
        "id": room.id.to_string(),
        "players": players,
        "ruleSetId": room.mode.map(|mode| &mode.rule_set),
        "reportId": ReportId::for_room(room.id).to_string(),
        "isRated": room.mode.is_some_and(|mode| mode.rating.is_some()),
    })
}

fn rule_set_row(rule_set: &RuleSet, default: &str) -> Value {
    json!({
        "id": rule_set.id(),
        "name": rule_set.name,
        "isDefault": rule_set.id() == default,
        "isBuiltIn": rule_set.is_built_in(),
        "isCorrespondence": rule_set.clocks().is_correspondence(),
        "seats": {"min": rule_set.seating().range.min(), "max": rule_set.seating().range.max()},
        "options": rule_set.options(),
        "clocks": {
            "turn": rule_set.clocks().turn_s,
            "total": rule_set.clocks().total_s,
            "increment": rule_set.clock_rules().increment_s,
        },
    })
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
