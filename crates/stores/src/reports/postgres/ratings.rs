//! Ratings, stored in `player_elo_ratings`. They are read for all players, and written for those who have played on
//! this cluster.
//!
//! The table is updated shortly after a battle ends. Callers therefore pass the ratings that it lacks
//! ([`UnwrittenRatings`]), and each query overlays them on the stored rows. Bans are not in the database either, so
//! callers also pass the ids of the players to leave out (`banned`), none of whom may be in the overlay.

use std::sync::Arc;

use serverv2_machine::{PlayerId, Rating, RuleSetId, WallTime};
use tokio_postgres::Row;

use super::PostgresReports;
use crate::accounts::StoreError;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::{PgPool, PgTransaction};
use crate::accounts::postgres::value::SqlValue;
use crate::reports::Page;
use crate::reports::ratings::{LeaderboardRow, RankedRating, RatingStatistics};

/// Maximum leaderboard offset, which exceeds the number of players.
const OFFSET_MAX: u64 = u32::MAX as u64;

/// The columns that [`rating_of`] reads. Times are in milliseconds since the Unix epoch.
macro_rules! rating_columns {
    () => {
        "r.elo_rating::bigint, coalesce(r.highest_elo, r.elo_rating)::bigint, coalesce(r.wins, 0)::bigint, \
         coalesce(r.losses, 0)::bigint, coalesce(r.draws, 0)::bigint, \
         coalesce(floor(extract(epoch from r.created_at) * 1000), 0)::bigint, \
         coalesce(floor(extract(epoch from r.updated_at) * 1000), 0)::bigint"
    };
}

/// Ratings of one rule set that have not been written to the table yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnwrittenRatings(Vec<(PlayerId, Rating)>);

impl FromIterator<(PlayerId, Rating)> for UnwrittenRatings {
    fn from_iter<T: IntoIterator<Item = (PlayerId, Rating)>>(all: T) -> Self {
        Self(all.into_iter().collect())
    }
}

impl UnwrittenRatings {
    fn ids(&self) -> SqlValue<'static> {
        self.0.iter().map(|(player, _)| player.to_string()).collect::<Vec<_>>().into()
    }

    /// Returns the arrays that `overlay_rows!` expects after the IDs.
    fn numbers(&self) -> [SqlValue<'static>; 7] {
        let column = |number: fn(&Rating) -> i64| {
            self.0.iter().map(|(_, rating)| number(rating)).collect::<Vec<_>>().into()
        };
        [
            column(|rating| rating.value.into()),
            column(|rating| rating.highest.into()),
            column(|rating| rating.wins.into()),
            column(|rating| rating.losses.into()),
            column(|rating| rating.draws.into()),
            column(|rating| to_millis(rating.created)),
            column(|rating| to_millis(rating.updated)),
        ]
    }

    /// Counts the ratings that are higher than `rating`.
    fn count_above(&self, rating: u32) -> u64 {
        self.0.iter().filter(|(_, other)| other.value > rating).count() as u64
    }
}

/// SQL that turns the arrays of an [`UnwrittenRatings`], from parameter 2 on, into table rows. Parameter 1 is the rule
/// set.
macro_rules! overlay_rows {
    () => {
        "select id as player_id, elo::integer as elo_rating, (wins + losses + draws)::integer as games_played, \
         highest::integer as highest_elo, wins::integer as wins, losses::integer as losses, \
         draws::integer as draws, to_timestamp(created / 1000.0) as created_at, \
         to_timestamp(updated / 1000.0) as updated_at \
         from unnest($2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::bigint[], $7::bigint[], \
             $8::bigint[], $9::bigint[]) as b (id, elo, highest, wins, losses, draws, created, updated)"
    };
}

/// The table columns that correspond to those of [`overlay_rows`].
macro_rules! columns {
    () => {
        "player_id, elo_rating, games_played, highest_elo, wins, losses, draws, created_at, updated_at"
    };
}

fn to_millis(WallTime(ms): WallTime) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// Reads a rating from a row, starting at column `first`.
fn rating_of(row: &Row, first: usize) -> Result<Rating, QueryError> {
    let number = |column: usize| Ok::<i64, QueryError>(row.try_get(first + column)?);
    let as_u32 = |column| Ok::<_, QueryError>(u32::try_from(number(column)?).unwrap_or_default());
    let wall =
        |column| Ok::<_, QueryError>(WallTime(number(column)?.try_into().unwrap_or_default()));
    Ok(Rating {
        value: as_u32(0)?,
        highest: as_u32(1)?,
        wins: as_u32(2)?,
        losses: as_u32(3)?,
        draws: as_u32(4)?,
        created: wall(5)?,
        updated: wall(6)?,
        spread: None,
    })
}

impl PostgresReports {
    /// Returns a player's ratings with their ranks. The cluster's values, `ours`, take precedence over the stored rows.
    pub(crate) async fn ratings_of(
        &self,
        player: PlayerId,
        ours: &[(RuleSetId, Rating)],
        unwritten: impl Fn(&RuleSetId) -> UnwrittenRatings,
        banned: &[String],
    ) -> Result<Vec<RankedRating>, StoreError> {
        self.read(|_| async {
            let mut tx = self.database.pool.begin().await?;
            let mut known = ours.to_vec();
            for (rule_set, rating) in stored_ratings(&mut tx, player).await? {
                if known.iter().all(|(ours, _)| *ours != rule_set) {
                    known.push((rule_set, rating));
                }
            }
            let is_ranked = !banned.iter().any(|id| id == player.as_str());
            let mut rated = Vec::with_capacity(known.len());
            for (rule_set, rating) in known {
                let rank = 1 + count_above(
                    &mut tx,
                    &rule_set,
                    rating.value,
                    &unwritten(&rule_set),
                    banned,
                )
                .await?;
                rated.push(RankedRating { rule_set, rating, rank, is_ranked });
            }
            tx.end_read_only();
            Ok(rated)
        })
        .await
    }

    /// Returns a page of a leaderboard.
    pub(crate) async fn rating_board(
        &self,
        rule_set: &RuleSetId,
        unwritten: &UnwrittenRatings,
        banned: &[String],
        offset: u64,
        limit: usize,
    ) -> Result<Page<LeaderboardRow>, StoreError> {
        self.read(|_| leaderboard(&self.database.pool, rule_set, unwritten, banned, offset, limit))
            .await
    }

    /// Returns statistics over all ratings of a rule set.
    pub(crate) async fn rating_statistics(
        &self,
        rule_set: &RuleSetId,
        unwritten: &UnwrittenRatings,
        banned: &[String],
    ) -> Result<RatingStatistics, StoreError> {
        self.read(|_| statistics(&self.database.pool, rule_set, unwritten, banned)).await
    }

    /// Returns the stored rating of a player who is about to play a rule set on this cluster for the first time.
    pub(crate) async fn rating_of(
        &self,
        player: PlayerId,
        rule_set: &RuleSetId,
        time_limit: std::time::Duration,
    ) -> Result<Option<Rating>, StoreError> {
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let rows = stored_ratings(&mut tx, player).await?;
            tx.end_read_only();
            Ok(rows.into_iter().find(|(other, _)| other == rule_set).map(|(_, rating)| rating))
        };
        self.database.query_with_timeout(time_limit, query).await
    }

    /// Returns the next page of all stored ratings, and the key at which it ends. Start after empty strings.
    pub(crate) async fn ratings_after(
        &self,
        (player, rule_set): &(String, String),
    ) -> Result<(Vec<(PlayerId, RuleSetId, Rating)>, Option<(String, String)>), StoreError> {
        let sql = concat!(
            "select r.player_id, r.rule_set_id, ",
            rating_columns!(),
            " from player_elo_ratings r where (r.player_id, r.rule_set_id) > ($1, $2) \
             order by r.player_id, r.rule_set_id limit 1000"
        );
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let rows = tx.rows(sql, &[player.into(), rule_set.into()]).await?;
            tx.end_read_only();
            let last =
                rows.last().map(|row| Ok::<_, QueryError>((row.try_get(0)?, row.try_get(1)?)));
            Ok((keyed_ratings(&rows)?, last.transpose()?))
        };
        self.database.query(query).await
    }

    /// Writes the current ratings. A row that was updated later is left unchanged. So is a row that was created before
    /// the cluster's rating; those rows are returned, because the battles played here must first be applied on top of
    /// them.
    pub(crate) async fn write_ratings(
        &self,
        ratings: &[(PlayerId, RuleSetId, Rating)],
    ) -> Result<Vec<(PlayerId, RuleSetId, Rating)>, StoreError> {
        self.database.query(|_| write(&self.database.pool, ratings)).await
    }
}

/// Returns a player's stored ratings. Skips other programs' rule sets whose names are not valid here.
async fn stored_ratings(
    tx: &mut PgTransaction,
    player: PlayerId,
) -> Result<Vec<(RuleSetId, Rating)>, QueryError> {
    let sql = concat!(
        "select r.rule_set_id, ",
        rating_columns!(),
        " from player_elo_ratings r where r.player_id = $1"
    );
    let rows = tx.rows(sql, &[player.to_string().into()]).await?;
    let read = |row: &Row| {
        let rule_set: String = row.try_get(0)?;
        Ok(RuleSetId::from_stored(&rule_set).ok().zip(Some(rating_of(row, 1)?)))
    };
    rows.iter().filter_map(|row| read(row).transpose()).collect()
}

/// Counts the players with a higher rating.
async fn count_above(
    tx: &mut PgTransaction,
    rule_set: &RuleSetId,
    rating: u32,
    unwritten: &UnwrittenRatings,
    banned: &[String],
) -> Result<u64, QueryError> {
    // Subtracting the few overlaid rows is cheaper than comparing every row with them.
    let sql = "select (select count(*) from player_elo_ratings where rule_set_id = $1 and elo_rating > $2) \
               - (select count(*) from player_elo_ratings \
                   where rule_set_id = $1 and elo_rating > $2 and player_id = any($3::text[] || $4::text[]))";
    let values = [
        rule_set.as_str().into(),
        i64::from(rating).into(),
        unwritten.ids(),
        banned.to_vec().into(),
    ];
    let row = tx.row(sql, &values).await?;
    let others: i64 = row.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    Ok(others.try_into().unwrap_or(0) + unwritten.count_above(rating))
}

async fn leaderboard(
    pool: &Arc<PgPool>,
    rule_set: &RuleSetId,
    unwritten: &UnwrittenRatings,
    banned: &[String],
    offset: u64,
    limit: usize,
) -> Result<Page<LeaderboardRow>, QueryError> {
    let mut tx = pool.begin().await?;
    let sql = "select (select count(*) from player_elo_ratings where rule_set_id = $1) \
               - (select count(*) from player_elo_ratings where rule_set_id = $1 and player_id = any($3)) \
               + (select count(*) from players p where p.id = any($2) and not exists \
                   (select from player_elo_ratings r where r.player_id = p.id and r.rule_set_id = $1))";
    let values = [rule_set.as_str().into(), unwritten.ids(), banned.to_vec().into()];
    let total = tx.row(sql, &values).await?;
    let total: i64 = total.map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
    // The stored rows have their own `order by` and `limit`, so that the top of the leaderboard is read from the index
    // alone.
    let sql = concat!(
        "select r.player_id, p.name, ",
        rating_columns!(),
        " from (select * from ((select ",
        columns!(),
        " from player_elo_ratings where rule_set_id = $1 and player_id <> all($2) and player_id <> all($12) \
         order by elo_rating desc, games_played desc, player_id limit $10 + $11) union all ",
        overlay_rows!(),
        ") as a order by elo_rating desc, games_played desc, player_id limit $10 offset $11) as r \
         join players p on p.id = r.player_id \
         order by r.elo_rating desc, r.games_played desc, r.player_id"
    );
    let mut values = vec![rule_set.as_str().into(), unwritten.ids()];
    values.extend(unwritten.numbers());
    let limit = i64::try_from(limit).unwrap_or(i64::MAX / 2);
    values.extend([limit.into(), (offset.min(OFFSET_MAX) as i64).into(), banned.to_vec().into()]);
    let rows = tx.rows(sql, &values).await?;
    tx.end_read_only();
    let to_leaderboard_row = |row: &Row| {
        Ok(LeaderboardRow {
            player: row.try_get(0)?,
            name: row.try_get(1)?,
            rating: rating_of(row, 2)?,
        })
    };
    let rows = rows.iter().map(to_leaderboard_row).collect::<Result<_, QueryError>>()?;
    Ok(Page { rows, total: total.try_into().unwrap_or_default() })
}

async fn statistics(
    pool: &Arc<PgPool>,
    rule_set: &RuleSetId,
    unwritten: &UnwrittenRatings,
    banned: &[String],
) -> Result<RatingStatistics, QueryError> {
    let sql = concat!(
        "select count(*), coalesce(avg(elo_rating), 0)::float8, coalesce(max(elo_rating), 0)::bigint, \
         coalesce(min(elo_rating), 0)::bigint, coalesce(sum(games_played), 0)::bigint from (select ",
        columns!(),
        " from player_elo_ratings r where rule_set_id = $1 \
         and not exists (select from unnest($2::text[] || $10::text[]) as b (id) where b.id = r.player_id) \
         union all ",
        overlay_rows!(),
        ") as a"
    );
    let mut values = vec![rule_set.as_str().into(), unwritten.ids()];
    values.extend(unwritten.numbers());
    values.push(banned.to_vec().into());
    let mut tx = pool.begin().await?;
    let row = tx.row(sql, &values).await?;
    tx.end_read_only();
    let Some(row) = row else { return Ok(RatingStatistics::default()) };
    let number =
        |column: usize| Ok::<u64, QueryError>(row.try_get::<_, i64>(column)?.unsigned_abs());
    let rating = |column| Ok::<_, QueryError>(u32::try_from(number(column)?).unwrap_or(u32::MAX));
    Ok(RatingStatistics {
        players: number(0)?,
        average: row.try_get(1)?,
        highest: rating(2)?,
        lowest: rating(3)?,
        games: number(4)?,
    })
}

async fn write(
    pool: &Arc<PgPool>,
    ratings: &[(PlayerId, RuleSetId, Rating)],
) -> Result<Vec<(PlayerId, RuleSetId, Rating)>, QueryError> {
    // Rows are written in a fixed order to avoid deadlocks between nodes. The join skips deleted players.
    let sql = "insert into player_elo_ratings as r (player_id, rule_set_id, elo_rating, highest_elo, games_played, \
               wins, losses, draws, created_at, updated_at) \
               select b.id, b.rule_set, b.elo, b.highest, b.wins + b.losses + b.draws, b.wins, b.losses, b.draws, \
               to_timestamp(b.created / 1000.0), to_timestamp(b.updated / 1000.0) \
               from unnest($1::text[], $2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::bigint[], \
                   $7::bigint[], $8::bigint[], $9::bigint[]) \
                   as b (id, rule_set, elo, highest, wins, losses, draws, created, updated) \
               join players p on p.id = b.id order by b.id, b.rule_set \
               on conflict (player_id, rule_set_id) do update set \
               elo_rating = excluded.elo_rating, highest_elo = excluded.highest_elo, \
               games_played = excluded.games_played, wins = excluded.wins, losses = excluded.losses, \
               draws = excluded.draws, updated_at = excluded.updated_at \
               where coalesce(r.created_at, to_timestamp(0)) >= excluded.created_at \
               and (r.updated_at is null or r.updated_at <= excluded.updated_at \
                   or r.games_played < excluded.games_played)";
    let all: UnwrittenRatings =
        ratings.iter().map(|(player, _, rating)| (*player, rating.clone())).collect();
    let rule_sets = ratings.iter().map(|(_, rule_set, _)| rule_set.to_string()).collect::<Vec<_>>();
    let mut values = vec![all.ids(), rule_sets.clone().into()];
    values.extend(all.numbers());
    let mut tx = pool.begin().await?;
    tx.run(sql, &values).await?;
    let sql = concat!(
        "select r.player_id, r.rule_set_id, ",
        rating_columns!(),
        " from player_elo_ratings r join unnest($1::text[], $2::text[], $3::bigint[]) as b (id, rule_set, created) \
         on r.player_id = b.id and r.rule_set_id = b.rule_set \
         where coalesce(r.created_at, to_timestamp(0)) < to_timestamp(b.created / 1000.0)"
    );
    let created =
        ratings.iter().map(|(_, _, rating)| to_millis(rating.created)).collect::<Vec<_>>();
    let older = tx.rows(sql, &[all.ids(), rule_sets.into(), created.into()]).await?;
    let older = keyed_ratings(&older)?;
    tx.commit().await?;
    Ok(older)
}

/// Reads rows that have a player and a rule set before the rating. Skips those that are not valid here.
fn keyed_ratings(rows: &[Row]) -> Result<Vec<(PlayerId, RuleSetId, Rating)>, QueryError> {
    let read = |row: &Row| {
        let [player, rule_set]: [String; 2] = [row.try_get(0)?, row.try_get(1)?];
        let key = player.parse().ok().zip(RuleSetId::from_stored(&rule_set).ok());
        let rating = rating_of(row, 2)?;
        Ok(key.map(|(player, rule_set)| (player, rule_set, rating)))
    };
    rows.iter().filter_map(|row| read(row).transpose()).collect()
}
