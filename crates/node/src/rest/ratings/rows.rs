//! Response rows for ratings, with the columns of `player_elo_ratings` (docs/protocol §1.11).

use std::sync::Arc;

use serde::Serialize;
use serverv2_base::text::time;
use serverv2_machine::{PlayerId, RatedBattle, Rating, ReportId, Score};
use serverv2_stores::reports::Listing;
use serverv2_stores::reports::{LeaderboardRow, RankedRating, RatingStatistics};
use utoipa::ToSchema;

use crate::rest::reports::rows::round_two_decimals;

/// A player's rating in one rule set.
#[derive(Serialize, ToSchema)]
pub(super) struct PlayerRating {
    player_id: String,
    pub(super) rule_set_id: String,
    pub(super) elo_rating: u32,
    games_played: u32,
    wins: u32,
    losses: u32,
    draws: u32,
    /// The highest rating that the player has reached.
    highest_elo: u32,
    created_at: String,
    updated_at: String,
    /// One plus the number of players with a higher rating; null for a permanently banned player.
    #[schema(required = true)]
    rank: Option<u64>,
}

impl PlayerRating {
    pub(super) fn new(
        player: PlayerId,
        RankedRating { rule_set, rating, rank, is_ranked }: RankedRating,
    ) -> Self {
        Self {
            player_id: player.to_string(),
            rule_set_id: rule_set.name().to_owned(),
            elo_rating: rating.value,
            games_played: rating.games(),
            wins: rating.wins,
            losses: rating.losses,
            draws: rating.draws,
            highest_elo: rating.highest,
            created_at: time::as_stored(rating.created),
            updated_at: time::as_stored(rating.updated),
            rank: is_ranked.then_some(rank),
        }
    }
}

/// A player on a leaderboard.
#[derive(Serialize, ToSchema)]
#[schema(as = LeaderboardEntry)]
pub(super) struct BoardRow {
    player_id: String,
    player_name: String,
    elo_rating: u32,
    games_played: u32,
    wins: u32,
    losses: u32,
    draws: u32,
    /// Percentage of battles won, with up to two decimal places.
    win_rate: f64,
    highest_elo: u32,
}

impl BoardRow {
    pub(super) fn new(LeaderboardRow { player, name, rating }: LeaderboardRow) -> Self {
        Self {
            player_id: player,
            player_name: name,
            elo_rating: rating.value,
            games_played: rating.games(),
            wins: rating.wins,
            losses: rating.losses,
            draws: rating.draws,
            win_rate: win_rate(&rating),
            highest_elo: rating.highest,
        }
    }
}

fn win_rate(rating: &Rating) -> f64 {
    round_two_decimals(100.0 * f64::from(rating.wins) / f64::from(rating.games().max(1)))
}

/// Statistics over all ratings of one rule set.
#[derive(Serialize, ToSchema)]
#[schema(as = RatingStatistics)]
pub(super) struct RatingStatisticsRow {
    total_players: u64,
    average_elo: f64,
    highest_elo: u32,
    lowest_elo: u32,
    /// Sum of all players' games, so each battle counts twice.
    total_games: u64,
}

impl RatingStatisticsRow {
    pub(super) fn new(statistics: &RatingStatistics) -> Self {
        Self {
            total_players: statistics.players,
            average_elo: round_two_decimals(statistics.average),
            highest_elo: statistics.highest,
            lowest_elo: statistics.lowest,
            total_games: statistics.games,
        }
    }
}

/// The effect of one battle on a player's rating.
#[derive(Serialize, ToSchema)]
#[schema(as = RatedBattle)]
pub(super) struct GameRow {
    /// The ID of the battle's record at `/api/v1/battles/{id}`.
    /// Null for an unlisted battle, unless the request has the player's token or `BACKEND_SECRET`.
    #[schema(required = true)]
    battle_id: Option<String>,
    opponent_id: String,
    /// Null if the opponent's account no longer exists or cannot be read right now.
    #[schema(required = true)]
    opponent_name: Option<Arc<str>>,
    result: GameResult,
    elo_before: u32,
    elo_after: u32,
    ended_at: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = RatedBattleResult)]
enum GameResult {
    Win,
    Loss,
    Draw,
}

impl GameRow {
    pub(super) fn new(opponent: Option<&Arc<str>>, game: &RatedBattle, listing: Listing) -> Self {
        Self {
            battle_id: (listing == Listing::All || !*game.is_unlisted)
                .then(|| ReportId::for_room(game.room).to_string()),
            opponent_id: game.opponent.to_string(),
            opponent_name: opponent.cloned(),
            result: match game.score {
                Score::Won => GameResult::Win,
                Score::Lost => GameResult::Loss,
                Score::Drew => GameResult::Draw,
            },
            elo_before: game.before,
            elo_after: game.after,
            ended_at: time::as_stored(game.at),
        }
    }
}

#[cfg(test)]
mod tests {
    use serverv2_machine::WallTime;

    use super::*;

    #[test]
    fn win_rate_has_two_decimals_and_is_zero_without_battles() {
        let rated = |wins, losses| Rating { wins, losses, ..Rating::new(WallTime(0)) };
        for (rating, percent) in
            [(rated(0, 0), 0.0), (rated(1, 0), 100.0), (rated(1, 2), 33.33), (rated(2, 1), 66.67)]
        {
            assert_eq!(win_rate(&rating), percent);
        }
    }
}
