//! The wire type of a private room's last result. Its form is fixed, because every client gets it. Clients of the
//! extended protocol get the whole result in `roomClosed`.

use serde::Serialize;
use serverv2_battle::places::Place;
use serverv2_battle::results::{SeatResult, WireResult};
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{ABORTED, PlayerId, PrivateRoomResult, RoomId};
use utoipa::ToSchema;

/// The result of a private room's last battle.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateBattleResult)]
pub(crate) struct ResultInfo {
    /// Null if there is no winner.
    #[schema(value_type = Option<NanoIdText>)]
    winner: Option<PlayerId>,
    /// As in `BATTLE_END`, or `aborted` if the battle could not continue.
    reason: String,
    /// Milliseconds since the Unix epoch.
    ended_at: u64,
    #[schema(value_type = NanoIdText)]
    battle_room_id: RoomId,
    /// In the order of the seats. Absent if `winner` says everything about two players.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    places: Vec<Place>,
    /// The ids of the players on each side, if the rules or the rule set have named sides.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    sides: Vec<Vec<String>>,
    /// What became of each seat of a scripted battle. Absent if it has no result record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    seats: Vec<SeatResult>,
}

impl From<&PrivateRoomResult> for ResultInfo {
    fn from(result: &PrivateRoomResult) -> Self {
        let record = result.to_record();
        let WireResult { winner_id: winner, places, sides, seats, .. } = (&record).into();
        let seats = if record.is_scripted { seats } else { Vec::new() };
        // Clients recognise an abort by its reason.
        let reason = record
            .outcome
            .map_or(ABORTED, |it| record.scripted_reason().unwrap_or_else(|| it.reason.name()));
        Self {
            winner,
            reason: reason.to_owned(),
            ended_at: record.ended.0,
            battle_room_id: record.room,
            places,
            sides,
            seats,
        }
    }
}
