//! Battle reports and statistics, stored in `battle_records` and `player_stats` (contract 6), and ratings
//! (`postgres/ratings.rs`).
//!
//! The state machine decides that a battle has a report and keeps it until it has been written here (`raft/machine`,
//! `reports.rs`). Any node may write it, and several may try:
//!
//! * The row is inserted when the room is created ([`PostgresReports::open`]). This happens at most once, and nothing
//!   waits for it.
//! * The outcome is written in one transaction ([`PostgresReports::close`]). The row is inserted if it is missing and
//!   updated only if it has not ended. Only the writer that updates it counts the battle in `player_stats`.
//! * The state machine drops the report only after that. A sweep neither deletes nor closes a report that the state
//!   machine still holds, so a writer cannot find the row missing and count the battle twice.
//!
//! The SQL functions of contract 6.3 are for other programs. An adopted database has its own versions with different
//! results, so this module queries the tables directly.

use std::sync::Arc;

use serverv2_config::Retention;
use serverv2_machine::{
    PlayerStats, ReportDetails, ReportId, ReportRow, ReportStatistics, ReportsView, WhyMissing,
};
use serverv2_raft::Cluster;
use tokio::time::{Instant, sleep, timeout};

use super::{
    FoundPlayer, Page, PlayerReport, RENDER_PATIENCE, RENDER_POLL, Report, ReportBody, Reports,
};
use crate::records::postgres::pool::CONNECTION_PATIENCE;
use crate::records::postgres::trouble::Trouble;
use crate::records::{Answer, Database, RecordsError};

mod ratings;
mod read;
mod sweep;
mod write;

pub(crate) use ratings::Newer;
pub(crate) use write::{CLOSE_PATIENCE, Written};

/// Sweeping is skipped while more than this many reports are waiting to be written.
const SWEEP_WAITING_MAX: u64 = 10_000;

/// The [`Reports`] backend that uses PostgreSQL.
pub struct PostgresReports {
    cluster: Cluster,
    database: Arc<Database>,
}

impl PostgresReports {
    pub(super) fn new(cluster: Cluster, database: Arc<Database>) -> Self {
        Self { cluster, database }
    }

    /// Returns whether the last query got no response.
    pub fn is_away(&self) -> bool {
        self.database.is_away()
    }

    /// Checks that the database is reachable.
    pub(crate) async fn ping(&self) -> Result<(), RecordsError> {
        self.database.ask(|_| read::nothing(&self.database.pool)).await
    }

    /// Inserts the row for a battle that has started, unless it exists.
    pub(crate) async fn open(&self, row: &ReportRow) -> Result<(), RecordsError> {
        self.database.ask(|_| write::open(&self.database.pool, row)).await
    }

    /// Writes a battle's outcome with the observer's messages, or the reason why they are missing. Another node may
    /// have written it already.
    pub(crate) async fn close(
        &self,
        row: (&ReportRow, &ReportDetails),
        body: Result<Option<&ReportBody>, WhyMissing>,
        fault: Option<&str>,
    ) -> Result<Written, RecordsError> {
        // This timeout is longer than a request's, because no client is waiting.
        let close = |_| Box::pin(write::close(&self.database.pool, row, body, fault));
        self.database.ask_for(CLOSE_PATIENCE, close).await
    }

    /// Closes rows that have been open for too long and deletes old ones, and returns both counts. Skips reports that
    /// the cluster has yet to write, and returns `None` without sweeping if there are too many of those.
    pub(crate) async fn sweep(
        &self,
        retention: Retention,
    ) -> Result<Option<(u64, u64)>, RecordsError> {
        let ours = self.cluster.read_linearizable(|_, records| {
            let view = ReportsView::of(records);
            (view.pending_count().0 <= SWEEP_WAITING_MAX).then(|| view.unwritten())
        });
        let Some(ours) = ours.await?.value else { return Ok(None) };
        let ours: Vec<String> = ours.iter().map(ReportId::to_string).collect();
        let closed = sweep::abandoned(&self.database, retention.open_ms, &ours).await?;
        let deleted = sweep::old(&self.database, retention.reports_ms, &ours).await?;
        Ok(Some((closed, deleted)))
    }

    /// Runs a query for `/api/v1`. These requests need no token and may be numerous, so they may use only part of the
    /// pool.
    async fn read<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, RecordsError>
    where
        F: Future<Output = Result<T, Trouble>>,
    {
        let place = timeout(CONNECTION_PATIENCE, self.database.readers.acquire()).await;
        let _place = place.map_err(|_| RecordsError::NoDatabase)?;
        self.database.ask(work).await
    }

    /// Returns whether the battle has ended but its outcome has not been written yet.
    fn is_waiting(&self, id: ReportId) -> bool {
        let row = self.cluster.read(|_, records| ReportsView::of(records).find(id)).value;
        row.is_some_and(|row| row.end.is_some())
    }
}

impl Reports for PostgresReports {
    fn page(&self, offset: u64, limit: usize) -> Answer<'_, Page<Report>> {
        Box::pin(self.read(move |_| read::page(&self.database.pool, offset, limit)))
    }

    fn find<'a>(&'a self, id: &'a str) -> Answer<'a, Option<Report>> {
        Box::pin(async move {
            if let Some(ours) = ReportId::parse(id) {
                let began = Instant::now();
                while self.is_waiting(ours) && !self.is_away() && began.elapsed() < RENDER_PATIENCE
                {
                    sleep(RENDER_POLL).await;
                }
            }
            self.read(move |_| read::find(&self.database.pool, id)).await
        })
    }

    fn whole(&self, report: Report) -> Answer<'_, (Report, Option<ReportBody>)> {
        Box::pin(async move {
            let whole = self.read(|_| read::whole(&self.database.pool, &report.id)).await?;
            Ok(match whole {
                Some((report, body)) => (report, Some(body)),
                // The report was deleted in the meantime.
                None => (report, None),
            })
        })
    }

    fn page_of<'a>(
        &'a self,
        player: &'a str,
        offset: u64,
        limit: usize,
    ) -> Answer<'a, Page<PlayerReport>> {
        Box::pin(self.read(move |_| read::page_of(&self.database.pool, player, offset, limit)))
    }

    fn stats<'a>(&'a self, player: &'a str) -> Answer<'a, Option<PlayerStats>> {
        Box::pin(self.read(move |_| read::stats(&self.database.pool, player)))
    }

    fn statistics(&self, _today: u32) -> Answer<'_, ReportStatistics> {
        Box::pin(self.read(move |_| read::statistics(&self.database.pool)))
    }

    fn search<'a>(&'a self, term: &'a str, limit: usize) -> Answer<'a, Vec<FoundPlayer>> {
        Box::pin(self.read(move |_| read::search(&self.database.pool, term, limit)))
    }
}
