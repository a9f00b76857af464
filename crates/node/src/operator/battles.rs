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
use serverv2_machine::ReportId;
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

/// Returns a report, by its own id or its room's.
pub(super) async fn details(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> JsonResult<BattleDetails> {
    let mut found = app.reports.store.find(&id).await?;
    if let (None, Ok(room)) = (&found, id.parse()) {
        found = app.reports.store.find(&ReportId::for_room(room).to_string()).await?;
    }
    let report = found.ok_or_else(|| {
        OperatorError::not_found("BATTLE_UNKNOWN", format!("there is no report for battle {id}"))
    })?;
    let (report, body) = app.reports.store.read(report, Reader::Studio, None).await?;
    let empty = |text: &str| RawValue::from_string(text.to_owned()).unwrap_or_default();
    let (messages, state) = match body {
        Some(body) => (body.messages, body.final_state),
        None => (empty("[]"), empty("{}")),
    };
    let without_messages = report.metadata.without_messages().filter(|_| messages.get() == "[]");
    Ok(Json(BattleDetails { row: row(&app, report), messages, state, without_messages }))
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
        room_id: match &report.metadata {
            ReportMetadata::Embedded { room, .. } => Some(room.clone()),
            ReportMetadata::Stored(_) => None,
        },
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
