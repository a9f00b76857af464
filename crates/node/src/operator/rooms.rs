//! Operator routes for rooms, including their battles with nothing hidden.

use std::cmp::Reverse;
use std::ops::Deref;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::results::WireResult;
use serverv2_machine::{
    ERASED_NAME, EndReason, ErasuresView, LogTime, Machine, Records, ResultRecord, RoomId,
    RoomView, Seat, SeatView, Seats,
};
use serverv2_stores::reports::{ReplaySource, ReportBody};

use super::{JsonResult, ListQuery, OperatorError, Params};
use crate::app::App;

/// The newest rooms.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RoomList {
    /// Total number of matching rooms.
    pub total: usize,
    /// The listed rooms.
    pub rooms: Vec<RoomRow>,
}

/// Summary of a room.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoomRow {
    /// The room's id.
    pub room_id: String,
    /// The game's id.
    #[serde(default)]
    pub game: String,
    /// `waiting` until all players are ready, then `active`, then `ended`.
    pub state: String,
    /// The room's coordinator.
    #[serde(rename = "home")]
    pub coordinator: u64,
    pub(crate) pack: String,
    /// Number of inputs so far.
    pub inputs: usize,
    /// Start time, in UTC.
    pub started_at: String,
    /// The players.
    pub players: Seats<SeatRow>,
    /// The result, once the battle has ended.
    pub end: Option<RoomEnd>,
}

/// The player in a seat.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeatRow {
    pub player_id: String,
    pub player_name: String,
    /// `here`, `lost` during the grace period, `away` from a correspondence battle, or `gone`.
    pub state: String,
    pub(crate) node: Option<u64>,
    /// Remaining grace period.
    pub(crate) grace_ms: Option<u64>,
}

/// Outcome of a room's battle.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RoomEnd {
    /// The winner's player id, or `None` unless one player has won alone.
    pub winner: Option<String>,
    #[serde(flatten)]
    result: WireResult,
}

impl Deref for RoomEnd {
    type Target = WireResult;

    fn deref(&self) -> &WireResult {
        &self.result
    }
}

/// A room with its whole battle.
#[derive(Debug, Serialize)]
pub(crate) struct RoomDetails {
    #[serde(flatten)]
    pub(crate) row: RoomRow,
    /// All messages, in order.
    pub(crate) messages: Box<RawValue>,
    /// The current state.
    #[serde(rename = "stateNow")]
    pub(crate) now: Box<RawValue>,
}

/// Lists rooms, newest first.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> JsonResult<RoomList> {
    let live = match params.state.as_deref() {
        None => None,
        Some("live") => Some(true),
        Some("ended") => Some(false),
        Some(other) => {
            let text = format!("{other:?} is not a room state: use live or ended");
            return Err(super::invalid(text));
        }
    };
    let game = params.game(&app)?;
    let rooms = app.cluster.read(|machine, records| {
        let matching =
            machine.rooms().filter(|room| live.is_none_or(|live| room.is_live() == live));
        let matching = matching
            .filter(|room| game.as_ref().is_none_or(|it| *it == machine.room_game(room.id)));
        let mut found: Vec<_> = matching.map(|room| (Reverse(room.setup.wall), room.id)).collect();
        found.sort_unstable();
        let rooms = found.iter().take(params.limit()).filter_map(|(_, id)| machine.room(*id));
        RoomList {
            total: found.len(),
            rooms: rooms.map(|room| row(machine, records, &room)).collect(),
        }
    });
    Ok(Json(rooms.value))
}

/// Returns a room's battle at its latest input, with its messages from sequence id `from`.
pub(super) async fn details(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Params(params): Params<ListQuery>,
) -> JsonResult<RoomDetails> {
    let unknown = || OperatorError::not_found("ROOM_UNKNOWN", format!("there is no room {id}"));
    let id: RoomId = id.parse().map_err(|_| unknown())?;
    app.service.load_battle(id).await;
    let found = app.cluster.read(|machine, records| {
        let room = machine.room(id)?;
        let (setup, inputs) = (Arc::clone(room.setup), room.inputs.to_vec());
        let rule_set = room.mode.map(|mode| mode.rule_set.clone());
        Some((row(machine, records, &room), ReplaySource { room: id, setup, rule_set, inputs }))
    });
    let (row, battle) = found.value.ok_or_else(unknown)?;
    let ReportBody { messages, final_state } =
        app.reports.watched.show(battle, params.from).await.map_err(|error| {
            OperatorError::new("BATTLE_UNREADABLE", format!("cannot show the battle: {error}"))
        })?;
    Ok(Json(RoomDetails { row, messages, now: final_state }))
}

pub(super) fn row(machine: &Machine, records: &dyn Records, room: &RoomView<'_>) -> RoomRow {
    let state = match (room.is_live(), room.has_started()) {
        (false, _) => "ended",
        (true, true) => "active",
        (true, false) => "waiting",
    };
    let end = room.end.and_then(|_| machine.result_of(records, room.id)).map(|record| {
        let result = shown_result(&record);
        RoomEnd { winner: result.winner_id.map(|it| it.to_string()), result }
    });
    RoomRow {
        room_id: room.id.as_str().to_owned(),
        game: machine.room_game(room.id).to_string(),
        state: state.to_owned(),
        coordinator: room.coordinator.0,
        pack: room.setup.pack.to_string(),
        inputs: room.inputs.len(),
        started_at: iso_timestamp(room.setup.wall),
        players: room.seats.map_seats(|seat| seat_row(machine, records, room, seat)),
        end,
    }
}

/// Operators get the reports' word for a loss on time.
pub(super) fn shown_result(record: &ResultRecord) -> WireResult {
    let mut result = WireResult::from(record);
    if result.reason == EndReason::TotalTimeTimeout.name() {
        "timeout".clone_into(&mut result.reason);
    }
    result
}

fn seat_row(machine: &Machine, records: &dyn Records, room: &RoomView<'_>, seat: Seat) -> SeatRow {
    let SeatView { session, lost_until, gone, .. } = *room.seat(seat);
    let remaining_ms = |until: LogTime| until.ms_since(machine.log_time());
    let state = match (gone, lost_until) {
        (true, _) => "gone",
        (false, Some(_)) => "lost",
        (false, None) if session.is_away() => "away",
        (false, None) => "here",
    };
    let seated = &room.setup.players[seat];
    // A battle that others play on still has the name.
    let is_erased = ErasuresView::new(records).pending_of(seated.player).is_some();
    SeatRow {
        player_id: seated.player.as_str().to_owned(),
        player_name: if is_erased { ERASED_NAME } else { &seated.name }.to_owned(),
        state: state.to_owned(),
        node: machine.session(session).map(|open| open.node.0),
        grace_ms: lost_until.map(remaining_ms),
    }
}
