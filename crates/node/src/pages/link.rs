//! `/play/api/link`: what has become of a link to a private room, an invitation or a battle. Whoever has the link may
//! know that.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use serde::Deserialize;
use serde_json::{Value, json};
use serverv2_gateway::net::client;
use serverv2_gateway::sockets::correspondence::InvitedPlayer;
use serverv2_machine::{
    Audience, BattleSetup, CorrespondenceView, GameId, Invitation, Machine, PrivateRoomStage,
    Records, ReportId, RoomId, RuleSetId, SessionKey, SharedLink, Terms, TicketView,
};
use serverv2_service::correspondence::parse_invitation;

use crate::app::App;
use crate::rest::backend;

#[derive(Deserialize)]
pub(super) struct LinkQuery {
    room: Option<String>,
    invitation: Option<String>,
    /// During a rolling upgrade, the page may come from a node of 0.7.0, which calls it `game`.
    #[serde(alias = "game")]
    battle: Option<String>,
}

/// Responds with `isGone` if the cluster knows nothing of the link, and with 503 or 429 if this node cannot tell now.
pub(super) async fn describe(
    State(app): State<Arc<App>>,
    Query(LinkQuery { room, invitation, battle: id }): Query<LinkQuery>,
    request: Parts,
) -> Result<Json<Value>, StatusCode> {
    // The link may just have been made on another node.
    app.cluster.read_linearizable(|_, _| ()).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let link = match (room, invitation, id.and_then(|id| id.trim().parse().ok())) {
        (Some(code), ..) => of_room(&app, &code, &request).await,
        (_, Some(code), _) => of_invitation(&app, &code).await,
        (.., Some(id)) => battle(&app, id).await.map(|battle| json!({"battle": battle})),
        _ => Err(StatusCode::NOT_FOUND),
    };
    match link {
        Err(StatusCode::NOT_FOUND) => Ok(Json(json!({"isGone": true}))),
        link => link.map(Json),
    }
}

async fn of_room(app: &App, code: &str, request: &Parts) -> Result<Value, StatusCode> {
    let address = client::address(request, &app.settings.auth.trusted_proxies);
    let address = address.map(|it| it.to_string()).unwrap_or_default();
    let (room, last) =
        app.service.linked_room(code, &address).ok_or(StatusCode::TOO_MANY_REQUESTS)?;
    let Some(room) = room else {
        return Ok(json!({"battle": battle(app, last.ok_or(StatusCode::NOT_FOUND)?).await?}));
    };
    let host = room.member_of(room.host).map(|it| json!({"id": room.host, "name": &*it.name}));
    let last = match room.stage {
        _ if room.config.password.is_some() => None,
        PrivateRoomStage::Fights(id) => Some(id),
        _ => room.last_result.as_ref().map(|it| it.room),
    };
    let (rule_set, terms) = (&room.config.rule_set, &room.config.terms);
    let game = app.cluster.read(|machine, _| machine.game_id(Some(rule_set))).value;
    let mut link = offer(&json!(host), (&game, rule_set), room.players.len(), terms);
    if let Some(id) = last {
        link["battle"] = battle(app, id).await.unwrap_or_default();
    }
    Ok(link)
}

fn offer(
    host: &Value,
    (game, rule_set): (&GameId, &RuleSetId),
    seated: usize,
    terms: &Terms,
) -> Value {
    let options = terms.options.as_deref().and_then(|it| serde_json::from_str::<Value>(it).ok());
    json!({"host": host, "game": game, "ruleSetId": rule_set.name(), "seated": seated, "seats": terms.seats.max(), "options": options})
}

async fn of_invitation(app: &App, code: &str) -> Result<Value, StatusCode> {
    let inviter = parse_invitation(code).ok_or(StatusCode::NOT_FOUND)?;
    let found = app.cluster.read(|machine, records| {
        let waiting = machine.ticket(&inviter).filter(TicketView::is_invitation).and_then(|ticket| {
            let host =
                json!({"id": inviter.player, "name": &*machine.display_name(records, &inviter)});
            let Invitation { terms, guests, .. } = ticket.invitation;
            let rule_set = &ticket.queue?.0.rule_set;
            let game = machine.game_id(Some(rule_set));
            let mut link = offer(&host, (&game, rule_set), guests.len() + 1, terms);
            link["accepted"] = json!(InvitedPlayer::all(machine, records, guests));
            Some(link)
        });
        waiting.ok_or_else(|| accepted(machine, records, &inviter))
    });
    match found.value {
        Ok(link) => Ok(link),
        Err(id) => Ok(json!({"battle": battle(app, id.ok_or(StatusCode::NOT_FOUND)?).await?})),
    }
}

/// Returns the battle that an invitation has led to.
fn accepted(machine: &Machine, records: &dyn Records, inviter: &SessionKey) -> Option<RoomId> {
    if let Some(id) = SharedLink::Invitation(inviter.ticket_id()?).battle(records) {
        return Some(id);
    }
    // The battle may be older than the records of links.
    let view = CorrespondenceView::new(records);
    let is_wanted =
        |setup: &BattleSetup| setup.players.iter().any(|it| it.session == inviter.session);
    view.of_player(inviter.player).into_iter().map(|(id, _)| id).find(|id| {
        match machine.room(*id) {
            Some(room) => is_wanted(room.setup),
            None => view.idle_setup(*id).as_ref().is_some_and(is_wanted),
        }
    })
}

/// Describes a battle, without what only the studio's backend may know.
async fn battle(app: &App, id: RoomId) -> Result<Value, StatusCode> {
    let battle = backend::find_battle(app, id).await?;
    let players: Vec<_> =
        battle.players.iter().map(|it| json!({"id": it.id, "name": it.name})).collect();
    let result = battle.result.map(|it| {
        let mut result = json!(*it);
        result["winner"] = json!(it.winner_id);
        // The backend's form has these beside the result.
        result["places"] = json!(it.places);
        result["seats"] = json!(it.seats);
        result
    });
    let audience = app.cluster.read(|machine, records| machine.audience(records, id)).value;
    Ok(json!({
        "id": id,
        "reportId": ReportId::for_room(id).to_string(),
        "game": battle.game,
        "ruleSetId": battle.rule_set_id,
        "players": players,
        "canWatch": result.is_none() && app.settings.public_battles && audience.is_some_and(Audience::admits_strangers),
        "result": result,
    }))
}
