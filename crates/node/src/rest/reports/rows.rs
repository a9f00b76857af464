//! Response rows for reports and players, as the protocol specifies them.

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serverv2_base::text::time;
use serverv2_battle::results::WireResult;
use serverv2_machine::{GameId, PlayerStats, ReportStatistics, ResultRecord};
use serverv2_stores::reports::{
    FoundPlayer, PlayerReport, Report, ReportBody, ReportMetadata, ReportSeat,
};
use utoipa::ToSchema;

use crate::app::App;

/// One page of a list.
#[derive(Serialize, ToSchema)]
#[schema(as = Page)]
pub(in crate::rest) struct Paged<T> {
    data: Vec<T>,
    total: u64,
    limit: usize,
    offset: u64,
    has_more: bool,
}

impl<T> Paged<T> {
    /// Creates a page that starts at `offset`, out of `total` entries.
    pub(in crate::rest) fn new(data: Vec<T>, total: u64, limit: usize, offset: u64) -> Self {
        let has_more = offset.saturating_add(limit as u64) < total;
        Self { data, total, limit, offset, has_more }
    }

    /// Returns the JSON that follows the data array, for responses that stream the array.
    pub(super) fn json_suffix(total: u64, limit: usize, offset: u64) -> String {
        let has_more = Self::new(Vec::new(), total, limit, offset).has_more;
        format!(r#"],"total":{total},"limit":{limit},"offset":{offset},"has_more":{has_more}}}"#)
    }
}

/// The stored record of one battle.
// All columns of `battle_records`.
#[derive(Serialize, ToSchema)]
pub(in crate::rest) struct BattleRecord<'a> {
    id: &'a str,
    player_a_id: &'a str,
    player_a_name: &'a str,
    player_b_id: &'a str,
    player_b_name: &'a str,
    started_at: String,
    #[schema(required = true)]
    ended_at: Option<String>,
    #[schema(required = true)]
    duration_seconds: Option<u32>,
    #[schema(required = true)]
    winner_id: Option<&'a str>,
    battle_result: &'a str,
    end_reason: &'a str,
    /// The messages that the caller may see, in order. `/asyncapi.json` describes them as `battleEvent`.
    #[schema(value_type = Vec<utoipa::openapi::Object>)]
    battle_messages: RawOrEmpty<'a>,
    /// The final state, as the caller may see it. Empty until the battle ends.
    #[schema(value_type = utoipa::openapi::Object)]
    final_state: RawOrEmpty<'a>,
    /// `battleId` is the room's ID. If there are no messages, `battleMessages` gives the reason.
    #[schema(value_type = utoipa::openapi::Object)]
    metadata: MetadataRow<'a>,
    created_at: String,
    /// All players, in the order of their seats. Absent if the fields above say everything about two players. Otherwise
    /// A and B are the two best placed, and `battle_result` is `draw` unless one player has won alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    players: Vec<ReportPlayer<'a>>,
    /// A scripted battle's result record, once it has ended and for as long as that is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    result: Option<WireResult>,
    /// Present only if the cluster has several games.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    game: Option<GameId>,
}

/// Returns the game that a row names. With a single game, rows keep the form of the Node server.
fn game_of(app: &App, report: &Report) -> Option<GameId> {
    let has_several = app.cluster.read(|machine, _| machine.games().nth(1).is_some()).value;
    has_several.then(|| app.reports.game_of(report))
}

/// A player of a reported battle.
#[derive(Serialize, ToSchema)]
struct ReportPlayer<'a> {
    id: &'a str,
    name: &'a str,
    /// From 1. Null, like `result`, while the battle runs or if it was aborted.
    #[schema(required = true)]
    place: Option<u8>,
    /// `won`, `lost` or `drew`.
    #[schema(required = true)]
    result: Option<&'a str>,
}

impl<'a> ReportPlayer<'a> {
    fn all(report: &'a Report) -> Vec<Self> {
        let player = |ReportSeat { side, standing }: &'a ReportSeat| Self {
            id: &side.player,
            name: &side.name,
            place: standing.map(|it| it.place),
            result: standing.map(|it| it.score.name()),
        };
        report.seats.iter().map(player).collect()
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum MetadataRow<'a> {
    #[serde(rename_all = "camelCase")]
    Ours {
        battle_id: &'a str,
        /// The reason why the messages are missing or pending. The Node server does not send this.
        #[serde(skip_serializing_if = "Option::is_none")]
        battle_messages: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        end_reason: Option<&'a str>,
    },
    Stored(&'a RawValue),
}

impl<'a> MetadataRow<'a> {
    fn new(metadata: &'a ReportMetadata, has_body: bool) -> Self {
        match metadata {
            ReportMetadata::Embedded { room, true_reason, without_messages } => Self::Ours {
                end_reason: true_reason.as_deref(),
                battle_id: room,
                battle_messages: without_messages.as_deref().filter(|_| !has_body),
            },
            ReportMetadata::Stored(raw) => Self::Stored(raw),
        }
    }
}

/// Stored JSON, or an empty default.
enum RawOrEmpty<'a> {
    Stored(&'a RawValue),
    NoMessages,
    NoState,
}

impl Serialize for RawOrEmpty<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Empty {}
        match self {
            Self::Stored(raw) => raw.serialize(serializer),
            Self::NoMessages => [(); 0].serialize(serializer),
            Self::NoState => Empty {}.serialize(serializer),
        }
    }
}

impl<'a> BattleRecord<'a> {
    pub(super) fn new(
        app: &App,
        report: &'a Report,
        body: Option<&'a ReportBody>,
        result: Option<ResultRecord>,
    ) -> Self {
        let [a, b] = &report.sides;
        Self {
            id: &report.id,
            player_a_id: &a.player,
            player_a_name: &a.name,
            player_b_id: &b.player,
            player_b_name: &b.name,
            started_at: time::as_stored(report.started),
            ended_at: report.end.as_ref().map(|end| time::as_stored(end.at)),
            duration_seconds: report.end.as_ref().map(|end| end.seconds),
            winner_id: report.winner.map(|side| &*report.sides[side].player),
            battle_result: &report.result,
            end_reason: &report.reason,
            battle_messages: body
                .map_or(RawOrEmpty::NoMessages, |body| RawOrEmpty::Stored(&body.messages)),
            final_state: body
                .map_or(RawOrEmpty::NoState, |body| RawOrEmpty::Stored(&body.final_state)),
            metadata: MetadataRow::new(&report.metadata, body.is_some()),
            created_at: time::as_stored(report.created),
            result: result.filter(|it| it.is_scripted).as_ref().map(Into::into),
            players: ReportPlayer::all(report),
            game: game_of(app, report),
        }
    }
}

/// A battle from the point of view of one of its players.
// A row of `get_player_battle_records`.
#[derive(Serialize, ToSchema)]
pub(super) struct PlayerBattle<'a> {
    id: &'a str,
    opponent_id: &'a str,
    opponent_name: &'a str,
    /// Null if there is no winner.
    #[schema(required = true)]
    is_winner: Option<bool>,
    battle_result: &'a str,
    started_at: String,
    #[schema(required = true)]
    ended_at: Option<String>,
    #[schema(required = true)]
    duration_seconds: Option<u32>,
    /// As in a battle's record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    players: Vec<ReportPlayer<'a>>,
    /// As in a battle's record.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    game: Option<GameId>,
}

impl<'a> PlayerBattle<'a> {
    pub(super) fn new(app: &App, own: &'a PlayerReport) -> Self {
        let (report, opponent) = (&own.report, own.opponent());
        Self {
            players: ReportPlayer::all(report),
            game: game_of(app, report),
            id: &report.id,
            opponent_id: &opponent.player,
            opponent_name: &opponent.name,
            is_winner: own.is_winner(),
            battle_result: &report.result,
            started_at: time::as_stored(report.started),
            ended_at: report.end.as_ref().map(|end| time::as_stored(end.at)),
            duration_seconds: report.end.as_ref().map(|end| end.seconds),
        }
    }
}

/// A player's wins, losses and draws.
// All columns of `player_stats`.
#[derive(Serialize, ToSchema)]
#[schema(as = PlayerStats)]
pub(super) struct StatsRow<'a> {
    player_id: &'a str,
    total_battles: u64,
    wins: u64,
    losses: u64,
    draws: u64,
    updated_at: String,
}

impl<'a> StatsRow<'a> {
    pub(super) fn new(player_id: &'a str, stats: &PlayerStats) -> Self {
        Self {
            player_id,
            total_battles: stats.battles(),
            wins: stats.wins,
            losses: stats.losses,
            draws: stats.draws,
            updated_at: time::as_stored(stats.updated),
        }
    }
}

/// A player search result.
// A row of `search_players`.
#[derive(Serialize, ToSchema)]
#[schema(as = FoundPlayer)]
pub(super) struct FoundRow<'a> {
    id: &'a str,
    name: &'a str,
    total_battles: u64,
    wins: u64,
    win_rate: f64,
}

impl<'a> FoundRow<'a> {
    pub(super) fn new(FoundPlayer { id, name, stats }: &'a FoundPlayer) -> Self {
        let (wins, battles) = (stats.wins, stats.battles());
        let win_rate = 100.0 * wins as f64 / battles.max(1) as f64;
        Self { id, name, total_battles: battles, wins, win_rate: round_two_decimals(win_rate) }
    }
}

/// Statistics over all ended battles whose reports are still stored.
// The result of `get_battle_statistics`.
#[derive(Serialize, ToSchema)]
pub(super) struct BattleStatistics {
    total_battles: u64,
    total_players: u64,
    battles_today: u64,
    battles_this_week: u64,
    avg_battle_duration: f64,
}

impl BattleStatistics {
    pub(super) fn new(statistics: &ReportStatistics) -> Self {
        let average = statistics.seconds as f64 / statistics.battles.max(1) as f64;
        Self {
            total_battles: statistics.battles,
            total_players: statistics.players,
            battles_today: statistics.since_day,
            battles_this_week: statistics.since_week,
            avg_battle_duration: round_two_decimals(average),
        }
    }
}

/// Rounds to two decimal places.
pub(in crate::rest) fn round_two_decimals(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}
