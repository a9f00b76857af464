//! The ids and bodies of webhooks, and their part of the OpenAPI document.

use std::sync::Arc;

use serde::Serialize;
use serde_json::{Value as Json, json};
use serverv2_base::system::random::{nano_id, wall_ms};
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::results::{SeatResult, WireResult};
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{
    EventId, Machine, OutboxEntry, PlayerId, Records, ReportId, ResultRecord, ResultsView, RoomId,
    Subject, WallTime, Webhook, WebhookEvent, external_id,
};
use utoipa::{PartialSchema as _, ToSchema};

const STARTED: &str = "battle.started";
const TURN: &str = "turn.started";
const EXPIRING: &str = "turn.expiring";
const NEWS: &str = "battle.news";
const ENDED: &str = "battle.ended";
const MATCH_CREATED: &str = "match.created";
const MATCH_ENDED: &str = "match.ended";
const RESTORED: &str = "cluster.restored";
const TEST: &str = "test";

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct EventPlayer {
    #[schema(value_type = NanoIdText)]
    id: PlayerId,
    /// The id from the studio's own login.
    #[schema(value_type = Option<String>, required = true)]
    external_id: Option<Arc<str>>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BattleData {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    game: String,
    #[schema(required = true)]
    rule_set_id: Option<String>,
    is_correspondence: bool,
    /// In the order of their seats.
    #[schema(inline)]
    players: Vec<EventPlayer>,
    /// What the backend has called the battle.
    #[schema(value_type = Option<String>, required = true)]
    reference: Option<Arc<str>>,
}

#[derive(Serialize, ToSchema)]
struct TurnData {
    #[serde(flatten)]
    #[schema(inline)]
    battle: BattleData,
    #[schema(inline)]
    player: EventPlayer,
    /// ISO 8601, or null without clocks.
    #[schema(required = true)]
    deadline: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct NewsData {
    #[serde(flatten)]
    #[schema(inline)]
    battle: BattleData,
    #[schema(inline)]
    player: EventPlayer,
    /// What the rules call the news.
    name: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct EndData {
    #[serde(flatten)]
    #[schema(inline)]
    battle: BattleData,
    /// Null unless one player has won alone.
    #[schema(inline, required = true)]
    winner: Option<EventPlayer>,
    #[serde(flatten)]
    #[schema(inline)]
    result: WireResult,
    report_id: String,
    /// Empty if the battle has no result record.
    seats: Vec<SeatResult>,
    /// `false` while the database lacks the result, so that a restore would undo it.
    is_final: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RestoreData {
    /// No correspondence battle times out before this ISO 8601 time.
    grace_until: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct MatchData {
    game: String,
    match_id: String,
    num_players: u8,
    /// The game's `ctx.gameover`. Null before the end, and above 4 KiB.
    gameover: serde_json::Value,
}

/// An event as it is sent.
pub(crate) struct Event {
    /// The `webhook-id`, which is the same for all attempts.
    pub(crate) id: String,
    pub(crate) kind: &'static str,
    pub(super) body: String,
}

impl Event {
    /// Renders the event with this number. It holds only what every spectator may know, and what the studio has said.
    pub(crate) fn of(
        machine: &Machine,
        records: &dyn Records,
        number: u64,
        entry: &OutboxEntry,
    ) -> Self {
        let (number, (_, wall)) = (entry.resent.map_or(number, |(first, _)| first), entry.times());
        // Numbers repeat after a restore.
        let numbered = format!("{number}_{}", wall.0);
        let webhook = match &entry.subject {
            Subject::Battle(webhook) => webhook,
            Subject::Restore { grace_until, .. } => {
                let data = json!(RestoreData { grace_until: iso_timestamp(*grace_until) });
                return Self::new(format!("msg_cluster_{numbered}"), RESTORED, wall, &data);
            }
            Subject::Match(it) => {
                let gameover = it.gameover.as_deref().and_then(|it| serde_json::from_str(it).ok());
                let data = json!(MatchData {
                    game: it.game.to_string(),
                    match_id: it.id.to_string(),
                    num_players: it.seats,
                    gameover: gameover.unwrap_or(Json::Null),
                });
                let kind = if it.is_end { MATCH_ENDED } else { MATCH_CREATED };
                return Self::new(format!("msg_match_{numbered}"), kind, wall, &data);
            }
        };
        // A restore may have replaced the result since the event was written.
        let is_end = matches!(webhook.event, WebhookEvent::Ended(_));
        let record = is_end.then(|| ResultsView::new(records).get(webhook.room)).flatten();
        let (id, wall) = record
            .as_ref()
            .map_or((*webhook.id, wall), |it| (Some(EventId::of_result(it)), it.ended));
        let id = id.map_or(numbered, |it| format!("{:032x}", u128::from_be_bytes(it.0)));
        let (kind, data) = battle_data(machine, records, webhook, record);
        Self::new(format!("msg_{}_{id}", webhook.room), kind, wall, &data)
    }

    /// Returns an event with which an operator tries the receiver.
    pub(crate) fn test() -> Self {
        Self::new(format!("msg_test_{}", nano_id()), TEST, WallTime(wall_ms()), &json!({}))
    }

    fn new(id: String, kind: &'static str, wall: WallTime, data: &Json) -> Self {
        let body = json!({"type": kind, "timestamp": iso_timestamp(wall), "data": data});
        Self { id, kind, body: body.to_string() }
    }
}

fn battle_data(
    machine: &Machine,
    records: &dyn Records,
    webhook: &Webhook,
    record: Option<ResultRecord>,
) -> (&'static str, Json) {
    let player = |id: PlayerId| EventPlayer { id, external_id: external_id(records, id) };
    let (room, players) = (
        webhook.room,
        record.as_ref().map_or_else(|| webhook.players.clone(), ResultRecord::players),
    );
    let battle = BattleData {
        room_id: room,
        game: machine.game_id(webhook.rule_set.as_ref()).to_string(),
        rule_set_id: webhook.rule_set.as_ref().map(|it| it.name().to_owned()),
        is_correspondence: webhook.is_correspondence,
        players: players.iter().copied().map(player).collect(),
        reference: webhook.reference.0.clone(),
    };
    match &webhook.event {
        WebhookEvent::Started => (STARTED, json!(battle)),
        WebhookEvent::Turn(seat, deadline) => {
            let (player, deadline) = (player(players[*seat]), deadline.map(iso_timestamp));
            (TURN, json!(TurnData { battle, player, deadline }))
        }
        WebhookEvent::LowTime(seat, deadline) => {
            let (player, deadline) = (player(players[*seat]), Some(iso_timestamp(*deadline)));
            (EXPIRING, json!(TurnData { battle, player, deadline }))
        }
        WebhookEvent::News(seat, name) => {
            let (player, name) = (player(players[*seat]), name.to_string());
            (NEWS, json!(NewsData { battle, player, name }))
        }
        WebhookEvent::Ended(told) => {
            let record =
                record.unwrap_or_else(|| ResultRecord::derived(room, &players, told, webhook.wall));
            let mut result = WireResult::from(&record);
            let data = EndData {
                battle,
                winner: result.winner_id.map(player),
                seats: std::mem::take(&mut result.seats),
                result,
                report_id: ReportId::for_room(room).to_string(),
                is_final: machine.is_result_final(records, room),
            };
            (ENDED, json!(data))
        }
    }
}

/// Returns the `webhooks` of the OpenAPI document.
pub(crate) fn described() -> Json {
    let headers = ["webhook-id", "webhook-timestamp", "webhook-signature"]
        .map(|name| json!({"name": name, "in": "header", "required": true, "schema": {"type": "string"}}));
    let events = [
        (STARTED, "A battle was created.", json!(BattleData::schema())),
        (
            TURN,
            "The turn has come to a player of a correspondence battle.",
            json!(TurnData::schema()),
        ),
        (EXPIRING, "That player has little time left.", json!(TurnData::schema())),
        (
            NEWS,
            "The rules have news for a player of a correspondence battle.",
            json!(NewsData::schema()),
        ),
        (ENDED, "A battle has ended or was aborted.", json!(EndData::schema())),
        (MATCH_CREATED, "A boardgame.io match was created.", json!(MatchData::schema())),
        (MATCH_ENDED, "A boardgame.io match has ended.", json!(MatchData::schema())),
        (RESTORED, "The cluster was restored or recovered.", json!(RestoreData::schema())),
        (TEST, "An operator tries the receiver.", json!({"type": "object"})),
    ];
    let describe = |(kind, summary, data): (&'static str, &str, Json)| {
        let schema = json!({
            "type": "object",
            "required": ["type", "timestamp", "data"],
            "properties": {"type": {"const": kind}, "timestamp": {"type": "string"}, "data": data},
        });
        let post = json!({
            "operationId": format!("on_{}", kind.replace('.', "_")),
            "summary": summary,
            "tags": ["Backend"],
            "security": [{}],
            "parameters": headers,
            "requestBody": {"required": true, "content": {"application/json": {"schema": schema}}},
            "responses": {"2XX": {"description": "The event is accepted. After any other status, it is sent again."}},
        });
        (kind, json!({"post": post}))
    };
    events.into_iter().map(describe).collect()
}
