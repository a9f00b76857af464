//! Players' ratings, asked wherever they are known.
//!
//! The log decides what a battle changes (`serverv2-machine`, `ratings.rs`), and each node's replica knows the rating of
//! everybody who has played here. Where a database keeps the players, it may know others, who have played elsewhere: then
//! leaderboards, places and numbers are asked of its table, with what the log knows better laid over it, and
//! `ratings/keeper.rs` writes there what has changed.
//!
//! Below behaviour level 5 nobody has a rating.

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

/// How long the leader may take to say what there is. From then on this node's own word counts.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long somebody who wants to play waits for the database's word on his rating.
const KNOWN_PATIENCE: Duration = Duration::from_secs(2);
/// Ratings that are laid over the table; further ones are seen there once they are written.
const LAID_OVER_MAX: usize = 5 * RATINGS_KEPT_MAX;
/// Ratings that are looked at for the numbers of all.
const SAMPLE: u64 = 1_000;
/// Of these, how many are read at once: meanwhile no entry is applied.
const PIECE: u64 = 50;

/// A player's rating by one rule set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rated {
    pub rule_set: RuleSetId,
    pub rating: Rating,
    /// 1, and one more for each player with a higher rating.
    pub rank: u64,
}

/// A line of a leaderboard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    pub player: String,
    pub name: String,
    pub rating: Rating,
}

/// Numbers of all ratings by one rule set; all 0 where there is none.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RatingStatistics {
    pub players: u64,
    pub average: f64,
    pub highest: u32,
    pub lowest: u32,
    /// Battles of all players: each counts for both.
    pub games: u64,
}

/// See the module's text.
pub struct Ratings {
    cluster: Cluster,
    database: Option<Arc<PostgresReports>>,
}

impl Ratings {
    pub(super) fn new(cluster: Cluster, database: Option<Arc<PostgresReports>>) -> Self {
        Self { cluster, database }
    }

    /// All ratings of a player, the best first. While the database is away, places are those among who has played here.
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

    /// Some places of a leaderboard: rating, then games played, both falling.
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

    /// Numbers of all ratings by a rule set. Without a database, of more than [`SAMPLE`] players the average and the games
    /// are reckoned from that many.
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

    /// The last battles that changed a player's rating here, the newest first.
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

    /// What the database knows of the rating of somebody who has none here, for
    /// [`JoinLine::known`](serverv2_machine::JoinLine::known). `None` also where it doesn't say so soon.
    pub async fn known(&self, player: PlayerId, rule_set: &RuleSetId) -> Option<Rating> {
        let database = self.database.as_ref().filter(|database| !database.is_away())?;
        let needed = self.cluster.read(|machine, records| {
            is_rated(machine) && RatingsView::of(records).rating(player, rule_set).is_none()
        });
        if !needed.value {
            return None;
        }
        // Why it doesn't say is in the log already.
        database.rating_of(player, rule_set, KNOWN_PATIENCE).await.ok().flatten()
    }

    fn laid_over_max(&self) -> usize {
        if self.database.is_some() { LAID_OVER_MAX } else { 0 }
    }

    /// What the table lacks of this rule set.
    async fn newer(&self, rule_set: &RuleSetId) -> Option<Newer> {
        let unkept = self.read(|_, records| RatingsView::of(records).unkept(LAID_OVER_MAX)).await?;
        Some(newer(&unkept, rule_set))
    }

    /// Reads with all that was acknowledged anywhere before: a battle may have ended through another node. `None`: nobody
    /// has a rating yet.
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

/// Where the pieces of a leaderboard begin that stand for the whole: all of it, or so many that are evenly spread.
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

/// Whether the cluster rates battles: it can say so to a database from the same behaviour level on.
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
