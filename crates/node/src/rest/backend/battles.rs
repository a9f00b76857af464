//! Lists running battles, and returns one battle with its result or its report.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serverv2_base::system::random::wall_ms;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::places::Place;
use serverv2_battle::recording::Reader;
use serverv2_battle::results::{SeatResult, WireResult};
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{
    AssignmentsView, CorrespondenceRow, CorrespondenceView, Game, LogTime, Machine, PlayerId,
    Records, ReportId, ResultRecord, RoomId, RoomView, RuleSetId, WallTime, external_id,
};
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};

use super::request::{self, NamedPlayer, Refused, RoomInPath, refusal};
use crate::app::games;
use crate::rest::error::{ApiError, Success};
use crate::rest::{App, reports, responses};

/// Maximum number of battles on a page, and of the correspondence battles that it examines, ended ones included.
pub(super) const PAGE_MAX: usize = 200;
const EXAMINED_MAX: usize = 2_000;
/// Time that a request spends on finding out whose turn it is in live battles.
const STATUS_BUDGET: Duration = Duration::from_secs(5);
/// Number of battles that are asked at once. Each may take a round trip to its owner.
const STATUSES_AT_ONCE: usize = 16;

/// A battle, for the studio's backend.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendBattle {
    /// The id that the battle's webhooks have.
    #[schema(value_type = NanoIdText)]
    pub room_id: RoomId,
    /// The game's id.
    #[serde(default)]
    pub game: String,
    /// Null, like `isCorrespondence`, once only the battle's report is left.
    #[schema(required = true)]
    pub rule_set_id: Option<String>,
    #[schema(required = true)]
    is_correspondence: Option<bool>,
    /// What the backend has called the battle.
    #[schema(required = true)]
    pub reference: Option<String>,
    /// The id of its report.
    report_id: String,
    /// In the order of their seats.
    pub players: Vec<BackendPlayer>,
    /// ISO 8601.
    started_at: String,
    /// The first of the players' deadlines.
    #[schema(required = true)]
    pub deadline: Option<String>,
    /// Null while the battle runs.
    #[schema(required = true)]
    pub result: Option<BackendResult>,
}

/// A player of a battle.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendPlayer {
    /// The player's id.
    pub id: String,
    #[schema(required = true)]
    external_id: Option<String>,
    /// The player's name when the battle started.
    pub name: String,
    /// Whether the battle waits for this player. Null if that took too long to find out for a live battle.
    #[schema(required = true)]
    pub is_on_turn: Option<bool>,
    /// When the player's time runs out, if they are on turn and have a limit, as an ISO 8601 time.
    #[schema(required = true)]
    deadline: Option<String>,
    /// The end of the player's holiday, while their clocks are paused.
    #[schema(required = true)]
    paused_until: Option<String>,
}

/// The end of a battle, as in `battle.ended`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendResult {
    /// Null unless one player has won alone.
    #[schema(required = true)]
    pub winner: Option<BackendPlayer>,
    /// In the order of the seats. Empty if the battle was aborted.
    pub places: Vec<Place>,
    #[serde(flatten)]
    #[schema(inline)]
    result: WireResult,
    /// What became of each seat. Empty if the battle has no result record.
    #[serde(default)]
    pub seats: Vec<SeatResult>,
    /// `false` while the database lacks the result, so that a restore would undo it.
    #[serde(default)]
    is_final: bool,
}

impl Deref for BackendResult {
    type Target = WireResult;

    fn deref(&self) -> &WireResult {
        &self.result
    }
}

/// A page of running battles, in the order of their ids.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BattlePage {
    /// There may be none although `next` is set.
    pub battles: Vec<BackendBattle>,
    /// The `after` of the next page, or null after the last.
    #[schema(value_type = Option<NanoIdText>, required = true)]
    pub next: Option<RoomId>,
}

#[derive(Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct PageQuery {
    /// The `next` of the previous page.
    after: Option<String>,
    /// 1 to 200, and 100 by default.
    limit: Option<usize>,
    /// Lists only the battles of the player with this id.
    id: Option<String>,
    /// Lists only the battles of the user with this external id.
    external_id: Option<String>,
    /// Lists only this game's battles.
    game: Option<String>,
    /// The language of the refusals that all routes share.
    #[expect(dead_code, reason = "read for every route")]
    lang: Option<String>,
}

/// Converts a later log time to an ISO 8601 time.
pub(super) fn time_of(app: &App, at: LogTime) -> String {
    iso_timestamp(WallTime(wall_ms().saturating_add(at.ms_since(app.cluster.log_time()))))
}

impl BackendBattle {
    fn new<'a>(
        (machine, records): (&Machine, &dyn Records),
        (room, started, rule_set): (RoomId, WallTime, Option<&RuleSetId>),
        players: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let player = |(id, name): (&str, &str)| BackendPlayer {
            id: id.to_owned(),
            external_id: id
                .parse()
                .ok()
                .and_then(|id| external_id(records, id))
                .map(|it| it.to_string()),
            name: name.to_owned(),
            is_on_turn: Some(false),
            deadline: None,
            paused_until: None,
        };
        let reference = AssignmentsView::new(records).get(room).and_then(|it| it.reference);
        Self {
            room_id: room,
            game: machine.game_id(rule_set).to_string(),
            rule_set_id: rule_set.map(|it| it.name().to_owned()),
            is_correspondence: None,
            reference: reference.map(|it| it.to_string()),
            report_id: ReportId::for_room(room).to_string(),
            players: players.map(player).collect(),
            started_at: iso_timestamp(started),
            deadline: None,
            result: None,
        }
    }

    /// Describes a live battle, without whose turn it is.
    fn live(state: (&Machine, &dyn Records), room: &RoomView<'_>) -> Self {
        let players = room.setup.players.iter().map(|it| (it.player.as_str(), &*it.name));
        let rule_set = room.mode.map(|mode| &mode.rule_set);
        let mut battle = Self::new(state, (room.id, room.setup.wall, rule_set), players);
        battle.players.iter_mut().for_each(|player| player.is_on_turn = None);
        Self { is_correspondence: Some(false), ..battle }
    }

    fn correspondence(
        app: &App,
        (machine, records): (&Machine, &dyn Records),
        (room, row): &(RoomId, CorrespondenceRow),
    ) -> Self {
        let players = row.players.iter().zip(&row.names).map(|(id, name)| (id.as_str(), &**name));
        let mut battle =
            Self::new((machine, records), (*room, row.started, Some(&row.rule_set)), players);
        battle.is_correspondence = Some(true);
        let seats = row.players.map_seats(|seat| {
            let is_on_turn = row.turn.prompts[seat].is_some();
            (is_on_turn, is_on_turn.then(|| machine.correspondence_deadline(row, seat)))
        });
        battle.set_turn(app, seats.as_slice());
        for (player, until) in battle.players.iter_mut().zip(row.holidays.iter()) {
            player.paused_until = (*until > app.cluster.log_time()).then(|| time_of(app, *until));
        }
        battle
    }

    pub(super) fn ended(machine: &Machine, records: &dyn Records, record: &ResultRecord) -> Self {
        let players = record.seats.iter().map(|it| (it.player.as_str(), &*it.name));
        let battle = Self::new(
            (machine, records),
            (record.room, record.started, record.rule_set.as_ref()),
            players,
        );
        // The lists are present here even if they are empty, and so replace the result's.
        let mut result = WireResult { places: Vec::new(), ..record.into() };
        let winner = record.outcome.and_then(|it| battle.players.get(it.sole_winner()?.index()));
        let result = BackendResult {
            winner: winner.cloned(),
            places: record.outcome.map(|it| Place::all(&record.players(), it)).unwrap_or_default(),
            seats: std::mem::take(&mut result.seats),
            result,
            is_final: machine.is_result_final(records, record.room),
        };
        let reference = record.assignment.as_ref().and_then(|it| it.reference.as_deref());
        Self {
            is_correspondence: record.rule_set.as_ref().map(|_| record.is_correspondence),
            reference: reference.map(str::to_owned).or(battle.reference),
            result: Some(result),
            ..battle
        }
    }

    pub(super) fn set_turn(&mut self, app: &App, seats: &[(bool, Option<LogTime>)]) {
        for (player, (is_on_turn, deadline)) in self.players.iter_mut().zip(seats) {
            player.is_on_turn = Some(*is_on_turn);
            // A replica does not know that a restore has postponed the deadline.
            player.deadline =
                deadline.map(|at| time_of(app, at).max(player.deadline.take().unwrap_or_default()));
        }
        self.deadline = self.players.iter().filter_map(|it| it.deadline.clone()).min();
    }
}

/// Finds out whose turn it is in the live ones of these running battles.
async fn add_live_turns(app: &App, battles: &mut [BackendBattle]) {
    let added = stream::iter(battles).for_each_concurrent(STATUSES_AT_ONCE, |battle| async move {
        if battle.is_correspondence == Some(false)
            && battle.result.is_none()
            && let Some(status) = app.service.battle_status(battle.room_id).await
        {
            battle.set_turn(app, status.seats.as_slice());
        }
    });
    let _ = timeout(STATUS_BUDGET, added).await;
}

fn page(
    app: &App,
    (machine, records): (&Machine, &dyn Records),
    (player, game): (Option<PlayerId>, Option<&Game>),
    (after, limit): (Option<RoomId>, usize),
) -> BattlePage {
    let view = CorrespondenceView::new(records);
    let is_wanted =
        |rule_set: Option<&RuleSetId>| game.is_none_or(|game| machine.game_id(rule_set) == game.id);
    let (rows, live): (Box<dyn Iterator<Item = _>>, Box<dyn Iterator<Item = _>>) = match player {
        Some(it) => (Box::new(view.of_player(it).into_iter()), Box::new(machine.live_rooms_of(it))),
        None => {
            let rooms = machine.rooms_after(after).filter_map(|id| machine.room(id));
            let live = rooms.filter(|it| it.is_live() && !it.setup.clocks.is_correspondence());
            (Box::new(view.after(after)), Box::new(live))
        }
    };
    let (mut battles, mut next) = (Vec::new(), None);
    for (examined, row) in (1..).zip(rows.filter(|(room, _)| Some(*room) > after)) {
        if row.1.end.is_none() && is_wanted(Some(&row.1.rule_set)) {
            battles.push(BackendBattle::correspondence(app, (machine, records), &row));
        }
        if battles.len() > limit || examined == EXAMINED_MAX {
            next = Some(row.0);
            break;
        }
    }
    let live = live.filter(|room| Some(room.id) > after && next.is_none_or(|last| room.id <= last));
    let live = live.filter(|room| is_wanted(room.mode.map(|mode| &mode.rule_set)));
    // A player's few battles are not in the order of their ids.
    let live = live.take(if player.is_some() { usize::MAX } else { limit + 1 });
    battles.extend(live.map(|room| BackendBattle::live((machine, records), &room)));
    battles.sort_by_key(|battle| battle.room_id);
    if battles.len() > limit {
        battles.truncate(limit);
        next = battles.last().map(|battle| battle.room_id);
    }
    BattlePage { battles, next }
}

/// List running battles.
///
/// Includes idle correspondence battles, and those that players have started themselves.
#[utoipa::path(
    get, path = "/api/v1/backend/battles", operation_id = "list_running_battles", tag = "Backend",
    params(PageQuery),
    responses((status = 200, description = "A page.", body = Success<BattlePage>), Refused, responses::Unavailable),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn list(
    State(app): State<Arc<App>>,
    query: Result<Query<PageQuery>, QueryRejection>,
) -> Result<Response, ApiError> {
    let Query(query) = query.map_err(|error| ApiError::validation(error.body_text()))?;
    let after = query.after.filter(|it| !it.is_empty()).map(|it| it.parse()).transpose();
    let after =
        after.map_err(|_| ApiError::validation("after must be the `next` of the previous page"))?;
    let limit = query.limit.unwrap_or(PAGE_MAX / 2);
    if !(1..=PAGE_MAX).contains(&limit) {
        return Err(ApiError::validation(format!("limit must be from 1 to {PAGE_MAX}")));
    }
    app.cluster.read_linearizable(|_, _| ()).await.map_err(refusal)?;
    let named = NamedPlayer { id: query.id, external_id: query.external_id, team: None };
    let is_named = named.id.is_some() || named.external_id.is_some();
    let player = is_named.then(|| request::player_id(&app, &named, "")).transpose()?;
    let game = query.game.filter(|name| !name.is_empty()).map(|name| {
        app.cluster.read(|machine, _| games::find_even_retired(machine, Some(&name))).value
    });
    let game = game.transpose()?;
    let mut found = app
        .cluster
        .read(|machine, records| {
            page(&app, (machine, records), (player, game.as_ref()), (after, limit))
        })
        .value;
    add_live_turns(&app, &mut found.battles).await;
    Ok(Success::response(None, found))
}

/// Get a battle, with its result once it has ended.
///
/// An ended battle is found for 30 days, and then for as long as its report is kept.
#[utoipa::path(
    get, path = "/api/v1/backend/battles/{roomId}", operation_id = "get_backend_battle", tag = "Backend",
    params(RoomInPath),
    responses((status = 200, description = "The battle.", body = Success<BackendBattle>), Refused, responses::Unavailable),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn get(
    State(app): State<Arc<App>>,
    Path(room): Path<String>,
) -> Result<Response, ApiError> {
    let mut battle = find(&app, request::room(&room)?).await?;
    add_live_turns(&app, std::slice::from_mut(&mut battle)).await;
    Ok(Success::response(None, battle))
}

/// Looks a battle up, wherever the cluster has it.
pub(super) async fn find(app: &App, room: RoomId) -> Result<BackendBattle, ApiError> {
    let known = app.cluster.read_linearizable(|machine, records| {
        if let Some(record) = machine.result_of(records, room) {
            return Some(BackendBattle::ended(machine, records, &record));
        }
        match CorrespondenceView::new(records).get(room) {
            Some(row) => Some(BackendBattle::correspondence(app, (machine, records), &(room, row))),
            None => machine.room(room).map(|it| BackendBattle::live((machine, records), &it)),
        }
    });
    if let Some(battle) = known.await.map_err(refusal)?.value {
        return Ok(battle);
    }
    let report = app.reports.store.find(&ReportId::for_room(room).to_string()).await;
    let report = report.map_err(|error| ApiError::from_proposal(error, request::FAILED))?;
    // The database has the start of a battle that a restore has lost.
    let record = report.as_ref().and_then(|it| it.released_result(room));
    let (report, record) = report.zip(record).ok_or_else(|| request::no_battle(room))?;
    let battle =
        app.cluster.read(|machine, records| BackendBattle::ended(machine, records, &record));
    Ok(BackendBattle { game: app.reports.game_of(&report).to_string(), ..battle.value })
}

/// Like [`find`], for a page.
pub(crate) async fn find_battle(app: &App, room: RoomId) -> Result<BackendBattle, StatusCode> {
    find(app, room).await.map_err(|error| error.status())
}

/// Get a battle's report.
///
/// The response is that of `GET /api/v1/battles/{id}` with nothing hidden. A correspondence battle has a report once it
/// has ended.
#[utoipa::path(
    get, path = "/api/v1/backend/battles/{roomId}/report", operation_id = "get_backend_report", tag = "Backend",
    params(RoomInPath),
    responses((status = 200, description = "The report.", body = reports::rows::BattleRecord<'static>), Refused, responses::Unavailable),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn report(
    State(app): State<Arc<App>>,
    Path(room): Path<String>,
) -> Result<Response, ApiError> {
    let room = request::room(&room)?;
    app.cluster.read_linearizable(|_, _| ()).await.map_err(refusal)?;
    let found =
        reports::response(&app, &ReportId::for_room(room).to_string(), Reader::Studio).await;
    let found = found.map_err(|error| ApiError::from_proposal(error, request::FAILED))?;
    found.ok_or_else(|| request::no_battle(format!("{room} with a report")))
}
