//! `/api/v1/live-battles`: the battles that are open to spectators. The Node server does not have this route.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::Uri;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{RoomId, RoomView, Seats, SetupSeat};
use utoipa::{IntoParams, ToSchema};

use super::App;
use super::error::Success;
use super::games::{AnyGame, AskedGame, GameParam, NoGame, name_in};
use super::responses;
use crate::app::games;

/// Maximum number of battles in the response.
const BATTLES_MAX: usize = 100;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LiveQuery {
    /// Whether to list battles with scripted rules too, as with `game`.
    #[param(nullable = false)]
    scripted: Option<bool>,
}

/// A running battle.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct LiveBattle {
    /// The ID to pass to `joinSpectateBattle`.
    #[schema(value_type = NanoIdText)]
    battle_room_id: RoomId,
    /// Absent for a battle that started before rule sets were introduced.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    rule_set_id: Option<String>,
    /// The players, in the order in which they joined.
    #[schema(value_type = Vec<LivePlayer>, min_items = 1, max_items = 8)]
    players: Seats<LivePlayer>,
    started_at: String,
}

/// One side of a battle.
#[derive(Serialize, ToSchema)]
#[schema(as = Fighter)]
struct LivePlayer {
    id: String,
    name: String,
}

/// List up to 100 battles of one game that are open to spectators.
///
/// Leaves out the battles of private rooms and invitations. Empty if the operator has disabled
/// `PUBLIC_BATTLES`.
#[utoipa::path(
    get, path = "/api/v1/live-battles", operation_id = "list_live_battles", tag = "Battle reports",
    params(GameParam, LiveQuery),
    responses(
        (status = 200, description = "The battles.", body = Success<Vec<LiveBattle>>),
        NoGame, responses::NodeStarting,
    ),
    security(()),
)]
pub(super) async fn live(
    State(app): State<Arc<App>>,
    AskedGame(game): AnyGame,
    query: Result<Query<LiveQuery>, QueryRejection>,
    uri: Uri,
) -> Response {
    let has_scripted =
        name_in(&uri).is_some() || query.is_ok_and(|Query(query)| query.scripted == Some(true));
    let mut battles = Vec::new();
    if app.settings.public_battles {
        let read = app.cluster.read(|machine, records| {
            let is_public = |room: &RoomView<'_>| has_scripted || !room.setup.pack.is_scripted();
            // Stop at the limit, to avoid scanning all rooms. These are not necessarily the newest.
            let rooms = games::listed_rooms(machine, records, &game);
            let mut rooms: Vec<_> = rooms.filter(is_public).take(BATTLES_MAX).collect();
            rooms.sort_by_key(|room| std::cmp::Reverse(room.setup.at));
            rooms.iter().map(live_battle).collect()
        });
        battles = read.value;
    }
    Success::response(None, battles)
}

fn live_battle(room: &RoomView<'_>) -> LiveBattle {
    let live_player = |seat: &SetupSeat| LivePlayer {
        id: seat.player.as_str().to_owned(),
        name: seat.name.to_string(),
    };
    LiveBattle {
        battle_room_id: room.id,
        rule_set_id: room.mode.map(|mode| mode.rule_set.name().to_owned()),
        players: room.setup.players.each_ref().map(live_player),
        started_at: iso_timestamp(room.setup.wall),
    }
}
