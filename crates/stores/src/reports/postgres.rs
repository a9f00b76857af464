//! Battle reports and statistics, stored in `battle_records` and `player_stats` (docs/protocol §6), and ratings
//! (`postgres/ratings.rs`).
//!
//! The state machine decides that a battle has a report and keeps it until it has been written here
//! (`machine/src/reports/mod.rs`). Any node may write it, and several may try:
//!
//! * The row is inserted when the room is created ([`PostgresReports::open`]). This happens at most once, and nothing
//!   waits for it.
//! * The outcome is written in one transaction ([`PostgresReports::close`]). The row is inserted if it is missing and
//!   updated only if it has not ended. Only the writer that updates it counts the battle in `player_stats`.
//! * The state machine drops the report only after that. A sweep neither deletes nor closes a report that the state
//!   machine still holds, so a writer cannot find the row missing and count the battle twice.
//!
//! The SQL functions of docs/protocol §6.3 are for other programs. An adopted database has its own versions with
//! different results, so this module queries the tables directly.

use std::sync::Arc;

use serverv2_config::Retention;
use serverv2_machine::{
    MissingReason, PlayerId, PlayerStats, ReportDetails, ReportId, ReportRow, ReportStatistics,
    ReportsView, ResultsView,
};
use serverv2_raft::Cluster;
use tokio::time::{Instant, sleep, timeout};

use super::{
    FoundPlayer, Listing, Page, PlayerReport, RENDER_POLL, RENDER_TIMEOUT, Report, ReportBody,
    ReportMetadata, Reports,
};
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::CONNECTION_TIMEOUT;
use crate::accounts::postgres::{Takeover, erase, requirements};
use crate::accounts::{Database, StoreError, StoreFuture};

mod archive;
pub(super) mod first_game;
mod ratings;
mod read;
mod repair;
mod restored;
mod seats;
mod sweep;
mod write;

pub(crate) use ratings::UnwrittenRatings;
pub(crate) use write::{CLOSE_TIMEOUT, ReportWrite};

/// Sweeping is skipped while more than this many reports are waiting to be written.
const SWEEP_WAITING_MAX: u64 = 10_000;

/// The [`Reports`] backend that uses PostgreSQL.
pub struct PostgresReports {
    cluster: Cluster,
    database: Arc<Database>,
    /// Number of the first result that this node has not written. It is locked while results are written, to keep their order.
    next_result: tokio::sync::Mutex<u64>,
}

impl PostgresReports {
    pub(super) fn new(cluster: Cluster, database: Arc<Database>) -> Self {
        Self { cluster, database, next_result: 0.into() }
    }

    /// Returns whether this cluster has the database for good.
    pub fn takeover(&self) -> &Takeover {
        &self.database.takeover
    }

    /// Returns whether the last query got no response.
    pub fn is_unreachable(&self) -> bool {
        self.database.is_unreachable()
    }

    /// Creates what this user may, and returns the SQL for the tables and privileges that are still missing, or `None` if
    /// the database is unreachable.
    pub async fn check_tables(&self) -> Option<Vec<String>> {
        if self.is_unreachable() {
            return None;
        }
        Box::pin(requirements::complete(&self.database.pool)).await
    }

    /// Returns a page of the hashes of the players who were erased from this database. Start after the empty string.
    pub async fn tombstones(&self, after: &str) -> Result<Vec<String>, StoreError> {
        self.database.query(|_| erase::tombstones(&self.database.pool, after)).await
    }

    /// Returns a page of the ids in the table `players`. Start after the empty string.
    pub async fn player_ids(&self, after: &str) -> Result<Vec<String>, StoreError> {
        self.database.query(|_| erase::player_ids(&self.database.pool, after)).await
    }

    /// Checks that the database is reachable.
    pub(crate) async fn ping(&self) -> Result<(), StoreError> {
        self.database.query(|_| read::ping(&self.database.pool)).await
    }

    /// Inserts the row for a battle that has started, unless it exists.
    pub(crate) async fn open(&self, row: &ReportRow) -> Result<(), StoreError> {
        self.database.query(|_| write::open(&self.database.pool, &self.cluster, row)).await
    }

    /// Writes a battle's outcome with the observer's messages, or the reason why they are missing. Another node may
    /// have written it already.
    pub(crate) async fn close(
        &self,
        row: (&ReportRow, &ReportDetails),
        body: Result<Option<&ReportBody>, MissingReason>,
        error: Option<&str>,
    ) -> Result<ReportWrite, StoreError> {
        self.write_results_first().await?;
        let body = body.map_err(|reason| reason.to_string());
        let body = body.as_ref().copied().map_err(String::as_str);
        // This timeout is longer than a request's, because no client is waiting.
        let close =
            |_| Box::pin(write::close(&self.database.pool, &self.cluster, row, body, error));
        let written = self.database.query_with_timeout(CLOSE_TIMEOUT, close).await;
        if matches!(written, Err(StoreError::Failed)) {
            self.check_tables().await;
        }
        written
    }

    /// Closes rows that have been open for too long and deletes old ones, and returns both counts. Skips reports that
    /// the cluster has yet to write, and returns `None` without sweeping if there are too many of those.
    pub(crate) async fn sweep(
        &self,
        retention: Retention,
    ) -> Result<Option<(u64, u64)>, StoreError> {
        let unwritten = self.cluster.read_linearizable(|_, records| {
            let view = ReportsView::new(records);
            (view.pending_count().0 <= SWEEP_WAITING_MAX).then(|| view.unwritten())
        });
        let Some(unwritten) = unwritten.await?.value else { return Ok(None) };
        let unwritten: Vec<String> = unwritten.iter().map(ReportId::to_string).collect();
        let closed = sweep::close_abandoned(&self.database, retention, &unwritten).await?;
        let deleted = sweep::delete_old(&self.database, retention, &unwritten).await?;
        Ok(Some((closed, deleted)))
    }

    /// Runs a query for `/api/v1`. These requests need no token and may be numerous, so they may use only part of the
    /// pool.
    async fn read<T, F>(&self, work: impl Fn(bool) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        let permit = timeout(CONNECTION_TIMEOUT, self.database.readers.acquire()).await;
        let _permit = permit.map_err(|_| StoreError::NoDatabase)?;
        self.database.query(work).await
    }

    /// Returns an ended battle's report without its messages, if the database lacks it or `is_away`.
    fn unwritten_report(&self, id: ReportId, is_away: bool) -> Option<Report> {
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            let row = view.find(id).filter(|row| row.end.is_some());
            let result = ResultsView::new(records).for_report(id);
            let result = result.filter(|it| row.is_some() || is_away && it.has_report);
            result.map(|it| it.to_report()).or_else(|| Some((row?, view.details(id))))
        });
        found.value.map(|(row, details)| Report::from_row(&row, &details))
    }

    /// Returns whether the battle has ended but its outcome has not been written yet.
    fn is_unwritten(&self, id: ReportId) -> bool {
        let row = self.cluster.read(|_, records| ReportsView::new(records).find(id)).value;
        row.is_some_and(|row| row.end.is_some())
    }
}

impl Reports for PostgresReports {
    fn page(&self, listing: Listing, offset: u64, limit: usize) -> StoreFuture<'_, Page<Report>> {
        Box::pin(self.read(move |_| read::page(&self.database.pool, listing, None, offset, limit)))
    }

    fn find<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<Report>> {
        Box::pin(async move {
            let Some(report_id) = ReportId::parse(id) else {
                return self.read(move |_| read::find(&self.database.pool, id)).await;
            };
            let started = Instant::now();
            while self.is_unwritten(report_id)
                && !self.is_unreachable()
                && started.elapsed() < RENDER_TIMEOUT
            {
                sleep(RENDER_POLL).await;
            }
            if let Some(report) = self.unwritten_report(report_id, false) {
                return Ok(Some(report));
            }
            match self.read(move |_| read::find(&self.database.pool, id)).await {
                Ok(Some(report)) if report.end.is_some() => Ok(Some(report)),
                found => {
                    // This node may be behind too. Without a leader, it answers from what it has.
                    let _ =
                        timeout(RENDER_TIMEOUT, self.cluster.read_linearizable(|_, _| ())).await;
                    self.unwritten_report(report_id, found.is_err())
                        .map_or(found, |it| Ok(Some(it)))
                }
            }
        })
    }

    fn with_body(
        &self,
        report: Report,
        _: Option<Instant>,
    ) -> StoreFuture<'_, (Report, Option<ReportBody>)> {
        Box::pin(async move {
            if matches!(report.metadata, ReportMetadata::Embedded { .. }) {
                return Ok((report, None));
            }
            let found =
                self.read(|_| read::find_with_body(&self.database.pool, &report.id)).await?;
            Ok(match found {
                Some((report, body)) => (report, Some(body)),
                // The report was deleted in the meantime.
                None => (report, None),
            })
        })
    }

    fn page_of<'a>(
        &'a self,
        listing: Listing,
        player: &'a str,
        offset: u64,
        limit: usize,
    ) -> StoreFuture<'a, Page<PlayerReport>> {
        Box::pin(
            self.read(move |_| read::page_of(&self.database.pool, listing, player, offset, limit)),
        )
    }

    fn stats<'a>(&'a self, player: &'a str) -> StoreFuture<'a, Option<PlayerStats>> {
        Box::pin(self.read(move |_| read::stats(&self.database.pool, player)))
    }

    fn statistics(&self, _today: u32) -> StoreFuture<'_, ReportStatistics> {
        Box::pin(self.read(move |_| read::statistics(&self.database.pool)))
    }

    fn named<'a>(&'a self, name: &'a str, limit: usize) -> StoreFuture<'a, Vec<PlayerId>> {
        Box::pin(self.read(move |_| read::named(&self.database.pool, name, limit)))
    }

    fn search<'a>(&'a self, term: &'a str, limit: usize) -> StoreFuture<'a, Page<FoundPlayer>> {
        Box::pin(self.read(move |_| read::search(&self.database.pool, term, limit)))
    }
}
