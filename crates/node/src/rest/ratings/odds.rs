//! Win probabilities derived from ratings. Rating changes are computed by the state machine (`serverv2-machine`,
//! `ratings`). Nothing here is replicated, so the last digit may differ between hosts.

use serde::Serialize;
use serverv2_machine::{RATING_MAX, RATING_MIN, RATING_START};
use utoipa::ToSchema;

/// The rating difference at which one player is expected to win ten times as often as the other.
const SCALE: f64 = 400.0;

/// The predicted outcome of a battle between two players.
#[derive(Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = BattleOdds)]
pub(super) struct Odds {
    /// From 0 to 1. A draw counts as half a win for each player.
    player_a_win_probability: f64,
    player_b_win_probability: f64,
    /// A's rating minus B's.
    elo_difference: i64,
    player_a_elo: u32,
    player_b_elo: u32,
}

impl Odds {
    pub(super) fn between(a: u32, b: u32) -> Self {
        let difference = i64::from(a) - i64::from(b);
        let probability = expected_score(difference);
        Self {
            player_a_win_probability: probability,
            player_b_win_probability: 1.0 - probability,
            elo_difference: difference,
            player_a_elo: a,
            player_b_elo: b,
        }
    }
}

/// The expected win rate for a rating difference.
#[derive(Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct WinRate {
    elo_difference: i64,
    /// From 0 to 1. A draw counts as half a win.
    win_rate: f64,
}

impl WinRate {
    pub(super) fn for_difference(difference: i64) -> Self {
        Self { elo_difference: difference, win_rate: expected_score(difference) }
    }
}

fn expected_score(difference: i64) -> f64 {
    1.0 / (1.0 + 10_f64.powf(-(difference as f64) / SCALE))
}

/// The constants of the rating system.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = RatingConstants)]
pub(super) struct Constants {
    /// The rating of a new player.
    initial_elo: u32,
    min_elo: u32,
    max_elo: u32,
    /// The maximum rating change per battle, by number of battles played. The first matching entry applies.
    k_factors: [KFactor; 3],
}

#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct KFactor {
    /// Applies to players with fewer battles than this. Null matches all remaining players.
    #[schema(required = true)]
    below_games: Option<u32>,
    k: u32,
}

impl Default for Constants {
    fn default() -> Self {
        let k_factor = |below_games, k| KFactor { below_games, k };
        Self {
            initial_elo: RATING_START,
            min_elo: RATING_MIN,
            max_elo: RATING_MAX,
            k_factors: [k_factor(Some(30), 32), k_factor(Some(100), 24), k_factor(None, 16)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_ratings_give_even_odds_and_400_points_ten_to_one() {
        let even = Odds::between(1200, 1200);
        assert_eq!((even.player_a_win_probability, even.player_b_win_probability), (0.5, 0.5));
        let ahead = Odds::between(1600, 1200);
        let times = ahead.player_a_win_probability / ahead.player_b_win_probability;
        assert!((times - 10.0).abs() < 1e-9, "{times}");
        assert_eq!(Odds::between(100, 3000).elo_difference, -2900);
    }

    #[test]
    fn extreme_differences_do_not_overflow() {
        assert_eq!(WinRate::for_difference(i64::MAX).win_rate, 1.0);
        assert_eq!(WinRate::for_difference(-i64::MAX).win_rate, 0.0);
    }
}
