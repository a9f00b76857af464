//! Reports stored in the replicated records.
//!
//! Reads are served from this node's replica. A report that is missing there may have just been created through another
//! node, so it is reported as missing only after a linearizable read.

use std::sync::Arc;

use serverv2_machine::{
    PlayerId, PlayerStats, ReportId, ReportMessages, ReportRow, ReportStatistics, ReportsView,
};
use serverv2_raft::{Cluster, log_limited};
use tokio::time::{Instant, sleep, timeout_at};

use super::deferred::DeferredReports;
use super::queries::{RENDER_POLL, RENDER_TIMEOUT};
use super::rendering::{self, ReportBody};
use super::{
    FoundPlayer, Listing, LocalNames, Page, PlayerReport, Report, ReportMetadata, Reports,
    rules_failed,
};
use crate::accounts::{StoreError, StoreFuture};

/// The [`Reports`] backend that reads from the replicated records.
pub(super) struct EmbeddedReports {
    pub(super) cluster: Cluster,
    /// Index for searching players by name.
    pub(super) names: Arc<LocalNames>,
    pub(super) deferred: DeferredReports,
}

impl EmbeddedReports {
    async fn row(&self, id: &str) -> Result<Option<ReportRow>, StoreError> {
        let Some(id) = ReportId::parse(id) else { return Ok(None) };
        let find = || self.cluster.read(|_, records| ReportsView::new(records).find(id)).value;
        let mut row = match find() {
            Some(row) => Some(row),
            None => {
                let read =
                    self.cluster.read_linearizable(|_, records| ReportsView::new(records).find(id));
                read.await?.value
            }
        };
        let started = Instant::now();
        while row.as_ref().is_some_and(|row| row.messages == ReportMessages::Pending)
            && started.elapsed() < RENDER_TIMEOUT
        {
            sleep(RENDER_POLL).await;
            row = find();
        }
        Ok(row)
    }

    fn report(&self, row: &ReportRow) -> Report {
        let details = self.cluster.read(|_, records| ReportsView::new(records).details(row.id()));
        Report::from_row(row, &details.value)
    }

    fn player_page(
        &self,
        listing: Listing,
        player: &str,
        offset: u64,
        limit: usize,
    ) -> Page<PlayerReport> {
        let Ok(player) = player.parse::<PlayerId>() else {
            return Page { rows: Vec::new(), total: 0 };
        };
        let page = self.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            match listing {
                Listing::All => (view.newest_of(player, offset, limit), view.count_of(player)),
                Listing::Public => view.listed(Some(player), offset, limit),
            }
        });
        let (rows, total) = page.value;
        let for_player = |row: ReportRow| PlayerReport::new(self.report(&row), player.as_str());
        Page { rows: rows.into_iter().map(for_player).collect(), total }
    }
}

impl Reports for EmbeddedReports {
    fn page(&self, listing: Listing, offset: u64, limit: usize) -> StoreFuture<'_, Page<Report>> {
        Box::pin(async move {
            let page = self.cluster.read(|_, records| {
                let view = ReportsView::new(records);
                match listing {
                    Listing::All => (view.newest(offset, limit), view.count()),
                    Listing::Public => view.listed(None, offset, limit),
                }
            });
            let (rows, total) = page.value;
            Ok(Page { rows: rows.iter().map(|row| self.report(row)).collect(), total })
        })
    }

    fn find<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<Report>> {
        Box::pin(async move {
            let Some(row) = self.row(id).await? else { return Ok(None) };
            let error = self.cluster.read(|_, records| ReportsView::new(records).failure(row.id()));
            let mut report = self.report(&row);
            if let (Some(error), ReportMetadata::Embedded { without_messages, .. }) =
                (error.value, &mut report.metadata)
            {
                *without_messages = Some(rules_failed(&error));
            }
            Ok(Some(report))
        })
    }

    fn with_body(
        &self,
        mut report: Report,
        deadline: Option<Instant>,
    ) -> StoreFuture<'_, (Report, Option<ReportBody>)> {
        Box::pin(async move {
            let Some(id) = ReportId::parse(&report.id) else { return Ok((report, None)) };
            let packed = match deadline {
                Some(deadline) => timeout_at(deadline, self.deferred.messages(id)).await,
                None => Ok(self.deferred.messages(id).await),
            };
            let body = match packed.unwrap_or(Err(ReportMessages::Pending)) {
                Ok(packed) => rendering::unpack(&packed).or_else(|| {
                    log_limited!(error, id; report.id = %id, "cannot decode a stored report");
                    None
                }),
                Err(ReportMessages::None) => None,
                Err(status) => {
                    if let ReportMetadata::Embedded { without_messages, .. } = &mut report.metadata
                    {
                        *without_messages = Some(status.to_string());
                    }
                    None
                }
            };
            Ok((report, body))
        })
    }

    fn page_of<'a>(
        &'a self,
        listing: Listing,
        player: &'a str,
        offset: u64,
        limit: usize,
    ) -> StoreFuture<'a, Page<PlayerReport>> {
        Box::pin(async move { Ok(self.player_page(listing, player, offset, limit)) })
    }

    fn stats<'a>(&'a self, player: &'a str) -> StoreFuture<'a, Option<PlayerStats>> {
        Box::pin(async move {
            let Ok(id) = player.parse::<PlayerId>() else { return Ok(None) };
            let local = self.cluster.read(|_, records| ReportsView::new(records).stats(id)).value;
            if local.is_some() {
                return Ok(local);
            }
            let read =
                self.cluster.read_linearizable(|_, records| ReportsView::new(records).stats(id));
            Ok(read.await?.value)
        })
    }

    fn statistics(&self, today: u32) -> StoreFuture<'_, ReportStatistics> {
        let read = move || {
            self.cluster.read(|_, records| ReportsView::new(records).statistics(today)).value
        };
        Box::pin(async move { Ok(read()) })
    }

    fn named<'a>(&'a self, name: &'a str, limit: usize) -> StoreFuture<'a, Vec<PlayerId>> {
        Box::pin(
            async move { self.names.named(name, limit).await.map_err(|_| StoreError::NoCluster) },
        )
    }

    fn search<'a>(&'a self, term: &'a str, limit: usize) -> StoreFuture<'a, Page<FoundPlayer>> {
        Box::pin(async move {
            let found = self.names.search(term, limit).await;
            // The name index is being built, so a retry will soon succeed.
            let Page { rows: found, total } = found.map_err(|_| StoreError::NoCluster)?;
            let players = self.cluster.read(|_, records| {
                let view = ReportsView::new(records);
                let found = found.iter().filter_map(|id| {
                    let player = records.player(*id)?;
                    let (id, name) = (player.id.as_str().to_owned(), player.name.to_string());
                    Some(FoundPlayer { id, name, stats: view.stats(player.id).unwrap_or_default() })
                });
                found.collect()
            });
            Ok(Page { rows: players.value, total })
        })
    }
}
