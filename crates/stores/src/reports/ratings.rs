//! Queries for player ratings, from the replicated records or the database.
//!
//! The state machine computes rating changes (`serverv2-machine`, `ratings.rs`), so each node's replica has the rating
//! of every player who has played on this cluster. A database may also hold players who have played elsewhere. With a
//! database, leaderboards, ranks and statistics therefore come from its table, overlaid with the cluster's newer
//! values, and `ratings/writer.rs` writes the changes to it.
//!
//! There are no ratings below feature level 5.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::limits::RATINGS_KEPT_MAX;
use serverv2_machine::{
    Command, KeepRatings, Machine, PlayerId, RatedGame, Rating, RatingsView, Records, RuleSetId,
};
use serverv2_raft::Cluster;
use tokio::time::timeout;

use super::Page;
use super::postgres::{Newer, PostgresReports};
use crate::records::RecordsError;

pub(super) mod keeper;

/// Timeout for a linearizable read, after which the local replica is used.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long a player who is joining the queue waits for their rating from the database.
const KNOWN_PATIENCE: Duration = Duration::from_secs(2);
/// Maximum number of ratings overlaid on the table. Further ones become visible once they are written.
const LAID_OVER_MAX: usize = 5 * RATINGS_KEPT_MAX;
/// Number of ratings sampled for the statistics.
const SAMPLE: u64 = 1_000;
/// Number of sampled ratings read at a time. Applying entries is blocked during a read.
const PIECE: u64 = 50;

/// A player's rating and rank in one rule set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rated {
    /// The rule set's id.
    pub rule_set: RuleSetId,
    /// The player's rating in this rule set.
    pub rating: Rating,
    /// One plus the number of players with a higher rating.
    pub rank: u64,
}

/// A row of a leaderboard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The player's id.
    pub player: String,
    /// The player's name.
    pub name: String,
    /// The player's rating in the leaderboard's rule set.
    pub rating: Rating,
}

/// Statistics over all ratings of one rule set. All zero if there are none.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RatingStatistics {
    /// Number of rated players.
    pub players: u64,
    /// Mean rating.
    pub average: f64,
    /// Highest rating.
    pub highest: u32,
    /// Lowest rating.
    pub lowest: u32,
    /// Sum of all players' games, so each battle counts twice.
    pub games: u64,
}

/// Read access to player ratings.
pub struct Ratings {
    cluster: Cluster,
    database: Option<Arc<PostgresReports>>,
}

impl Ratings {
    pub(super) fn new(cluster: Cluster, database: Option<Arc<PostgresReports>>) -> Self {
        Self { cluster, database }
    }

    /// Returns all of a player's ratings, highest first. While the database is down, ranks consider only players who
    /// have played on this cluster.
    pub async fn of_player(&self, player: PlayerId) -> Result<Vec<Rated>, RecordsError> {
        let known = self.read(|_, records| {
            let view = RatingsView::of(records);
            let ours = view.of_player(player);
            let ranked = ours.iter().map(|(rule_set, rating)| Rated {
                rule_set: rule_set.clone(),
                rating: rating.clone(),
                rank: view.rank(rule_set, rating.value),
            });
            (ranked.collect::<Vec<_>>(), ours, view.unkept(self.laid_over_max()))
        });
        let Some((ranked, ours, unkept)) = known.await else { return Ok(Vec::new()) };
        let Some(database) = &self.database else { return Ok(ranked) };
        if !ours.is_empty() && database.is_away() {
            return Ok(ranked);
        }
        match database.ratings_of(player, &ours, |rule_set| newer(&unkept, rule_set)).await {
            Ok(mut all) => {
                all.sort_by_key(|rated| std::cmp::Reverse(rated.rating.value));
                Ok(all)
            }
            Err(RecordsError::NoDatabase) if !ours.is_empty() => Ok(ranked),
            Err(error) => Err(error),
        }
    }

    /// Returns a page of a leaderboard, ordered by rating and then by games played, both descending.
    pub async fn board(
        &self,
        rule_set: &RuleSetId,
        offset: u64,
        limit: usize,
    ) -> Result<Page<Placed>, RecordsError> {
        let nobody = Page { rows: Vec::new(), total: 0 };
        if let Some(database) = &self.database {
            let Some(newer) = self.newer(rule_set).await else { return Ok(nobody) };
            return database.rating_board(rule_set, &newer, offset, limit).await;
        }
        let page = self.read(|_, records| {
            let view = RatingsView::of(records);
            let placed = view.board(rule_set, offset, limit).into_iter().map(|(player, rating)| {
                let name = records.player(player).map(|account| account.name.to_string());
                Placed { player: player.to_string(), name: name.unwrap_or_default(), rating }
            });
            Page { rows: placed.collect(), total: view.count(rule_set) }
        });
        Ok(page.await.unwrap_or(nobody))
    }

    /// Returns statistics over all ratings of a rule set. Without a database and with more than [`SAMPLE`] players, the
    /// average and the number of games are estimated from a sample of that size.
    pub async fn statistics(&self, rule_set: &RuleSetId) -> Result<RatingStatistics, RecordsError> {
        if let Some(database) = &self.database {
            let Some(newer) = self.newer(rule_set).await else {
                return Ok(RatingStatistics::default());
            };
            return database.rating_statistics(rule_set, &newer).await;
        }
        let players = self.read(|_, records| RatingsView::of(records).count(rule_set)).await;
        Ok(self.sampled(rule_set, players.unwrap_or(0)))
    }

    fn sampled(&self, rule_set: &RuleSetId, players: u64) -> RatingStatistics {
        let from = |place: u64, count: u64| {
            let read = self
                .cluster
                .read(|_, records| RatingsView::of(records).board(rule_set, place, count as usize));
            read.value.into_iter().map(|(_, rating)| rating)
        };
        let edge = |place| from(place, 1).next().map_or(0, |rating| rating.value);
        let sample: Vec<Rating> = pieces(players).flat_map(|place| from(place, PIECE)).collect();
        let mean = |number: fn(&Rating) -> u32| {
            let sum: u64 = sample.iter().map(|rating| u64::from(number(rating))).sum();
            sum as f64 / sample.len().max(1) as f64
        };
        RatingStatistics {
            players,
            average: mean(|rating| rating.value),
            highest: edge(0),
            lowest: edge(players.saturating_sub(1)),
            games: (mean(Rating::games) * players as f64).round() as u64,
        }
    }

    /// Returns the latest battles on this cluster that changed a player's rating, newest first.
    pub async fn games(
        &self,
        player: PlayerId,
        rule_set: &RuleSetId,
        limit: usize,
    ) -> Vec<RatedGame> {
        let games =
            |_: &_, records: &dyn Records| RatingsView::of(records).games(player, rule_set, limit);
        self.read(games).await.unwrap_or_default()
    }

    /// Returns the database's rating for a player who has none in the cluster, for
    /// [`JoinLine::known`](serverv2_machine::JoinLine::known). Also returns `None` if the database does not respond in
    /// time.
    pub async fn known(&self, player: PlayerId, rule_set: &RuleSetId) -> Option<Rating> {
        let database = self.database.as_ref().filter(|database| !database.is_away())?;
        let needed = self.cluster.read(|machine, records| {
            is_rated(machine) && RatingsView::of(records).rating(player, rule_set).is_none()
        });
        if !needed.value {
            return None;
        }
        // A failure has already been logged.
        database.rating_of(player, rule_set, KNOWN_PATIENCE).await.ok().flatten()
    }

    fn laid_over_max(&self) -> usize {
        if self.database.is_some() { LAID_OVER_MAX } else { 0 }
    }

    /// Returns this rule set's ratings that have not been written to the table yet.
    async fn newer(&self, rule_set: &RuleSetId) -> Option<Newer> {
        let unkept = self.read(|_, records| RatingsView::of(records).unkept(LAID_OVER_MAX)).await?;
        Some(newer(&unkept, rule_set))
    }

    /// Reads linearizably, because a battle may have just ended on another node, and falls back to the local replica.
    /// Returns `None` if the cluster does not rate battles yet.
    async fn read<T>(&self, read: impl Fn(&Machine, &dyn Records) -> T) -> Option<T> {
        let read = |machine: &Machine, records: &dyn Records| {
            is_rated(machine).then(|| read(machine, records))
        };
        match timeout(PATIENCE, self.cluster.read_linearizable(&read)).await {
            Ok(Ok(found)) => found.value,
            Ok(Err(_)) | Err(_) => self.cluster.read(read).value,
        }
    }
}

/// Returns the leaderboard offsets of the chunks to sample. They cover the whole leaderboard if it is small, and are
/// evenly spaced otherwise.
fn pieces(players: u64) -> impl Iterator<Item = u64> {
    let count = players.min(SAMPLE).div_ceil(PIECE);
    (0..count).map(move |piece| match players <= SAMPLE {
        true => piece * PIECE,
        false => (2 * piece + 1) * players / (2 * count) - PIECE / 2,
    })
}

fn newer(unkept: &[(PlayerId, RuleSetId, Rating)], rule_set: &RuleSetId) -> Newer {
    let of_set = unkept.iter().filter(|(_, other, _)| other == rule_set);
    of_set.map(|(player, _, rating)| (*player, rating.clone())).collect()
}

/// Returns whether the cluster rates battles. Ratings start at the same feature level as the command that records their
/// write to the database.
fn is_rated(machine: &Machine) -> bool {
    let keep = Command::from(KeepRatings { kept: Vec::new(), found: Vec::new() });
    machine.level() >= keep.since_level()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_players_are_counted_whole_and_many_by_pieces_that_do_not_overlap() {
        assert_eq!(pieces(0).count(), 0);
        assert_eq!(pieces(101).collect::<Vec<_>>(), [0, 50, 100]);
        for players in [SAMPLE + 1, 12_345, 10_000_000] {
            let places: Vec<_> = pieces(players).collect();
            assert_eq!(places.len() as u64, SAMPLE / PIECE);
            assert!(places.windows(2).all(|two| two[0] + PIECE <= two[1]), "{places:?}");
            let (first, last) = (places[0], players - places[places.len() - 1] - PIECE);
            assert!(first.abs_diff(last) <= 1, "{places:?}");
        }
    }
}
