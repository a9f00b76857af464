//! Operator routes for battle reports.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::places::Place;
use serverv2_battle::recording::Reader;
use serverv2_battle::results::{SeatResult, WireResult};
use serverv2_machine::{CorrespondenceView, ReportId, ResultsView, RoomId, Sides};
use serverv2_stores::reports::{Listing, Report, ReportMetadata, ReportSeat, ReportSide};

use super::{JsonResult, ListQuery, OperatorError, Params};
use crate::app::App;

/// A page of battles, newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BattleList {
    /// Total number of stored reports.
    pub total: u64,
    /// The battles on this page.
    pub battles: Vec<BattleRow>,
}

/// Summary of a battle report.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BattleRow {
    /// The battle's id.
    pub battle_id: String,
    pub(crate) room_id: Option<String>,
    /// The game's id.
    #[serde(default)]
    pub game: String,
    /// In the order of their seats.
    pub players: Vec<BattlePlayer>,
    /// The players' places, unless `winner` says everything about two players.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<Place>,
    /// Start time, in UTC.
    pub started_at: String,
    pub(crate) ended_at: Option<String>,
    /// Duration in seconds, once the battle has ended.
    pub seconds: Option<u32>,
    /// The winner's player id.
    pub winner: Option<String>,
    /// `running`, or the result's reason.
    pub reason: String,
    /// What became of each seat, if the battle has a result record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seats: Vec<SeatResult>,
    /// The whole result, once the battle has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    result: Option<WireResult>,
}

/// One player of a battle.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BattlePlayer {
    pub player_id: String,
    pub player_name: String,
}

/// A battle report with all its messages.
#[derive(Debug, Serialize)]
pub(crate) struct BattleDetails {
    #[serde(flatten)]
    pub(crate) row: BattleRow,
    /// All messages, in order. Empty while the battle is running, or if it could not be rendered.
    pub(crate) messages: Box<RawValue>,
    /// The final state.
    pub(crate) state: Box<RawValue>,
    /// Reason why there are no messages, if known.
    #[serde(rename = "withoutMessages", skip_serializing_if = "Option::is_none")]
    pub(crate) without_messages: Option<String>,
}

/// Lists reports, newest first.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> JsonResult<BattleList> {
    let page = app.reports.store.page(Listing::All, params.offset, params.limit()).await?;
    Ok(Json(BattleList {
        total: page.total,
        battles: page.rows.into_iter().map(|it| row(&app, it)).collect(),
    }))
}

/// Returns a report, by its own id or its room's. A battle without one still has its result.
pub(super) async fn details(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> JsonResult<BattleDetails> {
    let report_id = id.parse().ok().map(ReportId::for_room).or_else(|| ReportId::parse(&id));
    let key = report_id.map_or_else(|| id.clone(), |it| it.to_string());
    let (report, body) = match app.reports.store.find(&key).await? {
        Some(report) => app.reports.store.read(report, Reader::Studio, None).await?,
        None => {
            let result = report_id.and_then(|id| {
                app.cluster.read(|_, records| ResultsView::new(records).for_report(id)).value
            });
            let result = result.ok_or_else(|| {
                OperatorError::not_found(
                    "BATTLE_UNKNOWN",
                    format!("there is no report for battle {id}"),
                )
            })?;
            (Report::from_result(&result), None)
        }
    };
    let empty = |text: &str| RawValue::from_string(text.to_owned()).unwrap_or_default();
    let (messages, state) = match body {
        Some(body) => (body.messages, body.final_state),
        None => (empty("[]"), empty("{}")),
    };
    let without_messages = report.metadata.without_messages().filter(|_| messages.get() == "[]");
    Ok(Json(BattleDetails { row: row(&app, report), messages, state, without_messages }))
}

/// Returns a report's room, which a database does not store.
fn room(app: &App, report: &Report) -> Option<RoomId> {
    if let ReportMetadata::Embedded { room, .. } = &report.metadata {
        return room.parse().ok();
    }
    let id = ReportId::parse(&report.id)?;
    let found = app.cluster.read(|machine, records| {
        if let Some(result) = ResultsView::new(records).for_report(id) {
            return Some(result.room);
        }
        let players = report.players().into_iter().filter(|_| report.end.is_none());
        players.filter_map(|it| it.player.parse().ok()).find_map(|player| {
            let idle = CorrespondenceView::new(records).of_player(player);
            let live = machine.live_rooms_of(player).map(|room| room.id);
            live.chain(idle.into_iter().map(|it| it.0)).find(|it| ReportId::for_room(*it) == id)
        })
    });
    found.value
}

/// Returns the sides of a battle, as its result or else its rule set names them.
pub(super) fn sides(app: &App, report: &Report) -> Sides {
    let sides = room(app, report).and_then(|room| {
        let found = app.cluster.read(|machine, records| {
            let ended = ResultsView::new(records).get(room).map(|it| it.sides);
            let running = || Some(machine.room(room)?.mode?.sides.0.clone());
            ended
                .or_else(running)
                .or_else(|| Some(CorrespondenceView::new(records).get(room)?.sides.0))
        });
        found.value
    });
    sides.unwrap_or_default()
}

fn row(app: &App, mut report: Report) -> BattleRow {
    let result = app.reports.settle(&mut report).as_ref().map(super::rooms::shown_result);
    let (reason, seats) = result.clone().map(|it| (it.reason, it.seats)).unzip();
    let player = |it: &ReportSide| BattlePlayer {
        player_id: it.player.clone(),
        player_name: it.name.clone(),
    };
    let place =
        |seat: &ReportSeat| Some(Place::new(seat.side.player.parse().ok()?, seat.standing?));
    BattleRow {
        battle_id: report.id.clone(),
        game: app.reports.game_of(&report).to_string(),
        room_id: room(app, &report).map(|it| it.to_string()),
        players: report.players().into_iter().map(player).collect(),
        places: report.seats.iter().filter_map(place).collect(),
        started_at: iso_timestamp(report.started),
        ended_at: report.end.as_ref().map(|end| iso_timestamp(end.at)),
        seconds: report.end.as_ref().map(|end| end.seconds),
        winner: report.winner.map(|winner| report.sides[winner].player.clone()),
        result,
        seats: seats.unwrap_or_default(),
        reason: match &report.end {
            Some(_) => reason.unwrap_or_else(|| report.reason.to_string()),
            None => "running".to_owned(),
        },
    }
}
