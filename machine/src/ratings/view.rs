//! Rating queries. Each one reads a few records by key, however many ratings are stored.

use super::leaderboard;
use super::rows::{self, RatedBattle, Rating, RatingRow, rating_key, unsynced_key};
use crate::ids::{PlayerId, RuleSetId};
use crate::records::{KeyKind, Order, PLAYER_KEY, Records};

/// Read-only view of the ratings in the records.
#[derive(Clone, Copy)]
pub struct RatingsView<'a>(&'a dyn Records);

impl<'a> RatingsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns a player's rating in a rule set.
    pub fn rating(self, player: PlayerId, rule_set: &RuleSetId) -> Option<Rating> {
        self.row(player, leaderboard::rule_set_key(rule_set)).map(|row| row.rating)
    }

    /// Returns all of a player's ratings, highest first.
    pub fn for_player(self, player: PlayerId) -> Vec<(RuleSetId, Rating)> {
        let (from, to) = KeyKind::RATING.span(&[player.as_str().as_bytes()]);
        let rows = self
            .0
            .range(&from, &to, Order::Ascending)
            .map(|(_, value)| rows::read_row(self.0, &value));
        let mut found: Vec<_> = rows.map(|row| (row.rule_set, row.rating)).collect();
        found.sort_by_key(|(_, rating)| std::cmp::Reverse(rating.value));
        found
    }

    /// Returns the rank of this rating: 1 plus the number of players with a higher one.
    pub fn rank(self, rule_set: &RuleSetId, rating: u32) -> u64 {
        1 + leaderboard::above(self.0, leaderboard::rule_set_key(rule_set), rating)
    }

    /// Returns the number of players rated in this rule set.
    pub fn count(self, rule_set: &RuleSetId) -> u64 {
        leaderboard::total(self.0, leaderboard::rule_set_key(rule_set))
    }

    /// Returns a page of the leaderboard, ordered by rating, then by games played, both descending.
    pub fn leaderboard(
        self,
        rule_set: &RuleSetId,
        offset: u64,
        limit: usize,
    ) -> Vec<(PlayerId, Rating)> {
        let set_key = leaderboard::rule_set_key(rule_set);
        let players = leaderboard::players(self.0, set_key, offset).take(limit);
        players.filter_map(|player| Some((player, self.row(player, set_key)?.rating))).collect()
    }

    /// Returns the latest battles that changed a player's rating, newest first.
    pub fn games(self, player: PlayerId, rule_set: &RuleSetId, limit: usize) -> Vec<RatedBattle> {
        let set_key = leaderboard::rule_set_key(rule_set);
        let (from, to) = KeyKind::RATED_BATTLE.span(&[player.as_str().as_bytes(), &set_key]);
        let games = self.0.range(&from, &to, Order::Descending).take(limit);
        games.map(|(_, value)| rows::read_rated_battle(self.0, &value)).collect()
    }

    /// Returns ratings that have not been written to the external database yet.
    pub fn unsynced(self, limit: usize) -> Vec<(PlayerId, RuleSetId, Rating)> {
        let (from, to) = KeyKind::UNSYNCED_RATING.span(&[]);
        let keys = self.0.range(&from, &to, Order::Ascending).take(limit);
        let found = keys.filter_map(|(key, _)| {
            let (player, set_key) = key[1..].split_at(PLAYER_KEY);
            let player: PlayerId = std::str::from_utf8(player).ok()?.parse().ok()?;
            debug_assert_eq!(unsynced_key(player, set_key.try_into().ok()?), key);
            let RatingRow { rule_set, rating } = self.row(player, set_key.try_into().ok()?)?;
            Some((player, rule_set, rating))
        });
        found.collect()
    }

    fn row(self, player: PlayerId, set_key: [u8; 8]) -> Option<RatingRow> {
        let value = self.0.get(&rating_key(player, set_key))?;
        Some(rows::read_row(self.0, &value))
    }
}
