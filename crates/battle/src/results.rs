//! A battle's result, as every list, room, report, webhook, route and command tells it.

use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{Outcome, PlayerId, ResultRecord, ResultSeat, Seat};
use utoipa::ToSchema;

use crate::places::Place;
use crate::schema::NanoIdText;

/// The end of a battle.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BattleResult)]
pub struct WireResult {
    /// Null unless one player has won alone.
    #[schema(value_type = Option<NanoIdText>, required = true)]
    pub winner_id: Option<PlayerId>,
    /// As in `BATTLE_END`, or `banned` or `erased`. An aborted battle has `aborted`, `expired` or `rules_failed`.
    pub reason: String,
    /// Whether the battle ended without a result.
    pub is_aborted: bool,
    /// ISO 8601.
    pub ended_at: String,
    /// In the order of the seats. Absent if `winnerId` says everything about two players.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub places: Vec<Place>,
    /// The ids of the players on each side, if the rules or the rule set have named sides.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub sides: Vec<Vec<String>>,
    /// What became of each seat. Absent if the battle has no result record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub seats: Vec<SeatResult>,
}

/// What became of one seat.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SeatResult {
    /// The player.
    #[schema(value_type = NanoIdText)]
    pub player_id: PlayerId,
    /// `played`, `no_show`, `left`, `surrendered`, `timed_out`, `banned` or `erased`.
    pub status: String,
    /// Null unless the battle was rated, and after the player's erasure.
    #[schema(required = true)]
    pub rating: Option<RatingChange>,
}

/// A player's rating before and after a battle.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct RatingChange {
    before: u32,
    after: u32,
}

impl From<&ResultRecord> for WireResult {
    fn from(record: &ResultRecord) -> Self {
        let players = record.players();
        let seat = |seat: &ResultSeat| {
            let rating = seat.rating.as_ref();
            Some(SeatResult {
                player_id: seat.player,
                status: seat.status?.name().to_owned(),
                rating: rating
                    .map(|(before, it)| RatingChange { before: *before, after: it.value }),
            })
        };
        let ids = |side: &Vec<Seat>| {
            side.iter().filter_map(|it| players.get(*it)).map(PlayerId::to_string).collect()
        };
        let winner = record.outcome.and_then(Outcome::sole_winner);
        Self {
            winner_id: winner.and_then(|seat| players.get(seat).copied()),
            reason: record.reason.to_string(),
            is_aborted: record.outcome.is_none(),
            ended_at: iso_timestamp(record.ended),
            places: Place::unless_duel(&players, record.outcome),
            sides: record.sides.0.iter().map(ids).collect(),
            seats: record.seats.iter().filter_map(seat).collect(),
        }
    }
}
