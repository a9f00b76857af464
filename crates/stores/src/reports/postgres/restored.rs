//! Reads what the database has learnt since the backup that a cluster was restored from.

use serverv2_machine::{FinalResult, LinkPlayer, Protection, ReportId, ResultRecord, RoomId};

use super::PostgresReports;
use crate::accounts::StoreError;
use crate::accounts::postgres::results::{self, ResultPosition};
use crate::accounts::postgres::{links, protections};
use crate::reports::queries::final_result;

impl PostgresReports {
    /// Fails while another cluster holds the database, and may add to it.
    pub(crate) async fn check_epoch(&self) -> Result<(), StoreError> {
        self.database.query(|_| async { self.database.pool.begin().await?.commit().await }).await
    }

    /// Returns the next page of results.
    pub(crate) async fn results_after(
        &self,
        after: &ResultPosition,
    ) -> Result<Vec<ResultRecord>, StoreError> {
        self.database.query(|_| results::page(&self.database.pool, after)).await
    }

    /// Returns the next page of protections. Start after the empty string.
    pub(crate) async fn protections_after(
        &self,
        after: &str,
    ) -> Result<Vec<Protection>, StoreError> {
        self.database.query(|_| protections::page(&self.database.pool, after)).await
    }

    /// Returns the results that the reports of these battles have, for those without a result record.
    pub(crate) async fn results_of(
        &self,
        rooms: &[RoomId],
    ) -> Result<Vec<FinalResult>, StoreError> {
        let ids: Vec<_> = rooms.iter().map(|room| ReportId::for_room(*room).to_string()).collect();
        let sql = "select wanted.at, coalesce(r.battle_result::text, 'abandoned'), \
                   coalesce(r.metadata->>'endReason', r.end_reason::text, 'aborted') \
                   from unnest($1::text[]) with ordinality as wanted (id, at) \
                   join battle_records r on r.id = wanted.id where r.ended_at is not null";
        let query = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let rows = tx.rows(sql, &[ids.clone().into()]).await?;
            let seats = super::seats::read(&mut tx, ids.clone()).await?;
            tx.end_read_only();
            let mut results = Vec::new();
            for row in rows {
                let (at, result, reason) =
                    (row.try_get::<_, i64>(0)?, row.try_get(1)?, row.try_get(2)?);
                let found =
                    usize::try_from(at - 1).ok().and_then(|at| rooms.get(at).zip(seats.get(at)));
                results.extend(
                    found.map(|(room, seats)| final_result(*room, (result, reason), seats)),
                );
            }
            Ok(results)
        };
        self.database.query(query).await
    }

    /// Returns the next page of the links to external ids. Start after the empty string.
    pub(crate) async fn links_after(&self, after: &str) -> Result<Vec<LinkPlayer>, StoreError> {
        self.database.query(|_| links::page(&self.database.pool, after)).await
    }
}
