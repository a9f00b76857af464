//! Queries for player ratings, from the replicated records or the database.
//!
//! The state machine computes rating changes (`serverv2-machine`, `ratings.rs`), so each node's replica has the rating
//! of every player who has played on this cluster. A database may also hold players who have played elsewhere. With a
//! database, leaderboards, ranks and statistics therefore come from its table, overlaid with the cluster's newer
//! values, and `ratings/writer.rs` writes the changes to it.
//!
//! Permanently banned players are left out of all three (`ratings/unranked.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::limits::RATINGS_SYNCED_MAX;
use serverv2_machine::{Machine, PlayerId, RatedBattle, Rating, RatingsView, Records, RuleSetId};
use serverv2_raft::Cluster;
use tokio::time::timeout;

use super::Page;
use super::postgres::{PostgresReports, UnwrittenRatings};
use crate::accounts::StoreError;

mod unranked;
pub(super) mod writer;

use unranked::{Unranked, UnrankedCache};

/// Timeout for a linearizable read, after which the local replica is used.
const LINEARIZABLE_READ_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a player who is joining the queue waits for their rating from the database.
const STORED_RATING_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of ratings overlaid on the table. Further ones become visible once they are written.
const OVERLAY_MAX: usize = 5 * RATINGS_SYNCED_MAX;
/// Number of ratings sampled for the statistics.
const SAMPLE_SIZE: u64 = 1_000;
/// Number of sampled ratings read at a time. Applying entries is blocked during a read.
const SAMPLE_CHUNK: u64 = 50;
/// How long an estimate from a sample is used. Anybody can ask for the statistics.
const ESTIMATE_TIME: Duration = Duration::from_secs(10);

/// A player's rating and rank in one rule set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RankedRating {
    /// The rule set's id.
    pub rule_set: RuleSetId,
    /// The player's rating in this rule set.
    pub rating: Rating,
    /// One plus the number of ranked players with a higher rating.
    pub rank: u64,
    /// Whether the player is ranked. If they are permanently banned, `rank` is the one that they would have.
    pub is_ranked: bool,
}

/// A row of a leaderboard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderboardRow {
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
    unranked: UnrankedCache,
    /// The mean rating and number of games, for each rule set with more players than a sample has.
    estimates: Mutex<BTreeMap<RuleSetId, (Instant, [f64; 2])>>,
}

impl Ratings {
    pub(super) fn new(cluster: Cluster, database: Option<Arc<PostgresReports>>) -> Self {
        Self { cluster, database, unranked: UnrankedCache::default(), estimates: Mutex::default() }
    }

    /// Returns all of a player's ratings, highest first. While the database is down, ranks consider only players who
    /// have played on this cluster.
    pub async fn of_player(&self, player: PlayerId) -> Result<Vec<RankedRating>, StoreError> {
        let read = self.read_ranked(|records, unranked| {
            let view = RatingsView::new(records);
            let ours = view.for_player(player);
            let ranked = ours.iter().map(|(rule_set, rating)| RankedRating {
                rule_set: rule_set.clone(),
                rating: rating.clone(),
                rank: unranked.rank(view, rule_set, rating.value),
                is_ranked: !unranked.contains(player),
            });
            (ranked.collect::<Vec<_>>(), ours, view.unsynced(self.overlay_max()))
        });
        let ((ranked, ours, unwritten_rows), unranked) = read.await;
        let Some(database) = &self.database else { return Ok(ranked) };
        if !ours.is_empty() && database.is_unreachable() {
            return Ok(ranked);
        }
        let overlay = |rule_set: &RuleSetId| unwritten(&unwritten_rows, rule_set, &unranked);
        let banned = unranked.ids();
        match database.ratings_of(player, &ours, overlay, &banned).await {
            Ok(mut all) => {
                all.sort_by_key(|rated| std::cmp::Reverse(rated.rating.value));
                Ok(all)
            }
            Err(StoreError::NoDatabase) if !ours.is_empty() => Ok(ranked),
            Err(error) => Err(error),
        }
    }

    /// Returns a page of a leaderboard, ordered by rating and then by games played, both descending.
    pub async fn leaderboard(
        &self,
        rule_set: &RuleSetId,
        offset: u64,
        limit: usize,
    ) -> Result<Page<LeaderboardRow>, StoreError> {
        if let Some(database) = &self.database {
            let (unwritten, banned) = self.overlay(rule_set).await;
            return database.rating_board(rule_set, &unwritten, &banned, offset, limit).await;
        }
        let page = self.read_ranked(|records, unranked| {
            let view = RatingsView::new(records);
            let rows = unranked.leaderboard(view, rule_set, offset, limit).into_iter().map(
                |(player, rating)| {
                    let name = records.player(player).map(|account| account.name.to_string());
                    LeaderboardRow {
                        player: player.to_string(),
                        name: name.unwrap_or_default(),
                        rating,
                    }
                },
            );
            Page { rows: rows.collect(), total: unranked.count(view, rule_set) }
        });
        Ok(page.await.0)
    }

    /// Returns statistics over all ratings of a rule set. Without a database and with more than [`SAMPLE_SIZE`]
    /// players, the average and the number of games are estimated from a sample of that size.
    pub async fn statistics(&self, rule_set: &RuleSetId) -> Result<RatingStatistics, StoreError> {
        if let Some(database) = &self.database {
            let (unwritten, banned) = self.overlay(rule_set).await;
            return database.rating_statistics(rule_set, &unwritten, &banned).await;
        }
        let read = self
            .read_ranked(|records, unranked| unranked.count(RatingsView::new(records), rule_set));
        let (players, unranked) = read.await;
        Ok(self.sampled(rule_set, players, &unranked))
    }

    fn sampled(&self, rule_set: &RuleSetId, players: u64, unranked: &Unranked) -> RatingStatistics {
        let ratings_from = |offset: u64, count: u64| {
            let read = self.cluster.read(|_, records| {
                unranked.leaderboard(RatingsView::new(records), rule_set, offset, count as usize)
            });
            read.value.into_iter().map(|(_, rating)| rating)
        };
        let rating_at = |offset| ratings_from(offset, 1).next().map_or(0, |rating| rating.value);
        let is_estimate = players > SAMPLE_SIZE;
        let known = self.estimates.lock().get(rule_set).copied();
        let known = known.filter(|(at, _)| is_estimate && at.elapsed() < ESTIMATE_TIME);
        let (_, [average, games]) = known.unwrap_or_else(|| {
            let sample: Vec<Rating> = sample_offsets(players)
                .flat_map(|offset| ratings_from(offset, SAMPLE_CHUNK))
                .collect();
            let mean = |number: fn(&Rating) -> u32| {
                let sum: u64 = sample.iter().map(|rating| u64::from(number(rating))).sum();
                sum as f64 / sample.len().max(1) as f64
            };
            let means = (Instant::now(), [mean(|rating| rating.value), mean(Rating::games)]);
            if is_estimate {
                self.estimates.lock().insert(rule_set.clone(), means);
            }
            means
        });
        RatingStatistics {
            players,
            average,
            highest: rating_at(0),
            lowest: rating_at(players.saturating_sub(1)),
            games: (games * players as f64).round() as u64,
        }
    }

    /// Returns the latest battles on this cluster that changed a player's rating, newest first.
    pub async fn games(
        &self,
        player: PlayerId,
        rule_set: &RuleSetId,
        limit: usize,
    ) -> Vec<RatedBattle> {
        let games =
            |_: &_, records: &dyn Records| RatingsView::new(records).games(player, rule_set, limit);
        self.read(games).await
    }

    /// Returns the database's rating for a player who has none in the cluster, for
    /// [`JoinRuleSetQueue::known`](serverv2_machine::JoinRuleSetQueue::known). Also returns `None` if the database does
    /// not respond in time.
    pub async fn stored_rating(&self, player: PlayerId, rule_set: &RuleSetId) -> Option<Rating> {
        let database = self.database.as_ref().filter(|database| !database.is_unreachable())?;
        let needed = self
            .cluster
            .read(|_, records| RatingsView::new(records).rating(player, rule_set).is_none());
        if !needed.value {
            return None;
        }
        // A failure has already been logged.
        database.rating_of(player, rule_set, STORED_RATING_TIMEOUT).await.ok().flatten()
    }

    fn overlay_max(&self) -> usize {
        if self.database.is_some() { OVERLAY_MAX } else { 0 }
    }

    /// Returns what the table lacks: this rule set's ratings that have not been written yet, and the ids of the players
    /// to leave out.
    async fn overlay(&self, rule_set: &RuleSetId) -> (UnwrittenRatings, Vec<String>) {
        let read = self.read_ranked(|records, _| RatingsView::new(records).unsynced(OVERLAY_MAX));
        let (unwritten_rows, unranked) = read.await;
        (unwritten(&unwritten_rows, rule_set, &unranked), unranked.ids())
    }

    /// Like [`Self::read`], but also provides and returns the players to leave out.
    async fn read_ranked<T>(
        &self,
        read: impl Fn(&dyn Records, &Unranked) -> T,
    ) -> (T, Arc<Unranked>) {
        let cached = self.unranked.get(&self.cluster).await;
        let found = self.read(|_, records| {
            let unranked = cached.clone().unwrap_or_else(|| Arc::new(Unranked::read(records)));
            (read(records, &unranked), unranked)
        });
        found.await
    }

    /// Reads linearizably, because a battle may have just ended on another node, and falls back to the local replica.
    async fn read<T>(&self, read: impl Fn(&Machine, &dyn Records) -> T) -> T {
        match timeout(LINEARIZABLE_READ_TIMEOUT, self.cluster.read_linearizable(&read)).await {
            Ok(Ok(found)) => found.value,
            Ok(Err(_)) | Err(_) => self.cluster.read(read).value,
        }
    }
}

/// Returns the leaderboard offsets of the chunks to sample. They cover the whole leaderboard if it is small, and are
/// evenly spaced otherwise.
fn sample_offsets(players: u64) -> impl Iterator<Item = u64> {
    let count = players.min(SAMPLE_SIZE).div_ceil(SAMPLE_CHUNK);
    (0..count).map(move |chunk| match players <= SAMPLE_SIZE {
        true => chunk * SAMPLE_CHUNK,
        false => (2 * chunk + 1) * players / (2 * count) - SAMPLE_CHUNK / 2,
    })
}

fn unwritten(
    unwritten_rows: &[(PlayerId, RuleSetId, Rating)],
    rule_set: &RuleSetId,
    unranked: &Unranked,
) -> UnwrittenRatings {
    let of_set = unwritten_rows
        .iter()
        .filter(|(player, other, _)| other == rule_set && !unranked.contains(*player));
    of_set.map(|(player, _, rating)| (*player, rating.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_covers_few_players_and_spreads_evenly_over_many() {
        assert_eq!(sample_offsets(0).count(), 0);
        assert_eq!(sample_offsets(101).collect::<Vec<_>>(), [0, 50, 100]);
        for players in [SAMPLE_SIZE + 1, 12_345, 10_000_000] {
            let offsets: Vec<_> = sample_offsets(players).collect();
            assert_eq!(offsets.len() as u64, SAMPLE_SIZE / SAMPLE_CHUNK);
            assert!(offsets.windows(2).all(|two| two[0] + SAMPLE_CHUNK <= two[1]), "{offsets:?}");
            let (first, last) = (offsets[0], players - offsets[offsets.len() - 1] - SAMPLE_CHUNK);
            assert!(first.abs_diff(last) <= 1, "{offsets:?}");
        }
    }
}
