//! Records whose the bare ids of rule sets are, so that every cluster on this database reads them as the same game's.
//!
//! The record is a row of `serverv2.requests`, which earlier releases ignore.

use std::collections::BTreeSet;

use serverv2_machine::GameId;

use super::PostgresReports;
use crate::accounts::StoreError;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::PgTransaction;

/// The games that have ratings in a database.
#[derive(Default)]
pub struct RatedGames {
    /// Those whose rule sets are stored with their name.
    pub named: BTreeSet<GameId>,
    /// Whether any rating names no game.
    pub has_bare_ids: bool,
}

impl PostgresReports {
    /// Returns the recorded first game.
    pub async fn first_game(&self) -> Result<Option<GameId>, StoreError> {
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let game = read(&mut tx).await?;
            tx.end_read_only();
            Ok(game)
        };
        self.database.query(query).await
    }

    /// Records the first game, unless there is one or this is a rehearsal. Returns the one that holds.
    pub async fn record_first_game(&self, game: &GameId) -> Result<GameId, StoreError> {
        if self.is_read_only() {
            return Ok(game.clone());
        }
        let sql = "insert into serverv2.requests (scope, key, kind, player, at) \
            values ('epoch', 'first game', '', convert_to($1, 'UTF8'), 'infinity') on conflict do nothing";
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            tx.run(sql, &[game.as_str().into()]).await?;
            let recorded = read(&mut tx).await?;
            tx.commit().await?;
            Ok(recorded.unwrap_or_else(|| game.clone()))
        };
        self.database.query(query).await
    }

    /// Returns the games that have ratings. A node also starts without access to their table, which then counts as empty.
    pub async fn rated_games(&self) -> Result<RatedGames, StoreError> {
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let readable =
                "select where has_table_privilege(to_regclass('player_elo_ratings'), 'select')";
            let rows = match tx.row(readable, &[]).await? {
                Some(_) => {
                    tx.rows("select distinct rule_set_id from player_elo_ratings", &[]).await?
                }
                None => Vec::new(),
            };
            tx.end_read_only();
            let mut games = RatedGames::default();
            for row in rows {
                match row.try_get::<_, &str>(0)?.split_once('/') {
                    Some((game, _)) => games.named.extend(game.parse::<GameId>().ok()),
                    None => games.has_bare_ids = true,
                }
            }
            Ok(games)
        };
        self.database.query(query).await
    }
}

async fn read(tx: &mut PgTransaction) -> Result<Option<GameId>, QueryError> {
    let sql = "select convert_from(player, 'UTF8') from serverv2.requests where scope = 'epoch' and key = 'first game'";
    let Some(row) = tx.row(sql, &[]).await? else { return Ok(None) };
    Ok(Some(GameId::of_pack(row.try_get(0)?)))
}
