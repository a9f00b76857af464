//! Copies results and protections to the database. The leader does so, and then records it in the Raft log.
//!
//! A result is written before its ratings and its report. A restore would otherwise find a rated battle without its end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::limits::{RESTORED_MAX, RESULT_MS};
use serverv2_machine::{
    ErasuresView, LinkPlayer, MarkArchived, Protection, ReportId, ResultsView, WallTime,
    external_id,
};
use serverv2_raft::next_poll;
use tokio::time::{Instant, sleep, timeout};

use super::PostgresReports;
use crate::accounts::StoreError;
use crate::accounts::postgres::{links, protections, results};
use crate::reports::restore;

/// Interval between the leader's checks for something to write, and the delay after a failure.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Interval between deletions of expired rows.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);
/// Interval between checks whether the database has all protections.
const BACKFILL_INTERVAL: Duration = Duration::from_secs(2);

/// The progress of copying all protections that are in force.
struct Backfill {
    due: Instant,
    /// The last one that has been copied, while it is under way.
    last: Option<Protection>,
}

impl PostgresReports {
    /// Runs until the node stops.
    pub(crate) async fn run_archive(self: Arc<Self>) {
        let mut sweep_at = Instant::now() + SWEEP_INTERVAL;
        let mut backfill = Backfill { due: Instant::now(), last: None };
        while !self.is_read_only() {
            next_poll(CHECK_INTERVAL).await;
            // No result is final while another cluster can take the database back.
            if !self.cluster.status().is_leader || self.takeover().awaits_confirmation() {
                backfill.last = None;
                continue;
            }
            // Failures are logged with the query.
            if self.archive_protections().await.and(self.archive_results().await).is_err()
                || Box::pin(self.backfill(&mut backfill)).await.is_err()
            {
                backfill.last = None;
                sleep(RETRY_DELAY).await;
            }
            if Instant::now() >= sweep_at && self.sweep_archive().await.unwrap_or(0) == 0 {
                sweep_at = Instant::now() + SWEEP_INTERVAL;
            }
        }
    }

    /// Returns whether this node rehearses a restore.
    pub(crate) fn is_read_only(&self) -> bool {
        self.database.pool.epoch().is_none()
    }

    /// Writes all protections that wait.
    pub(crate) async fn archive_protections(&self) -> Result<(), StoreError> {
        loop {
            let (waiting, (stored, _)) = self
                .cluster
                .read(|_, it| (Protection::waiting(it, RESTORED_MAX), Protection::versions(it)))
                .value;
            let Some(&(last, _)) = waiting.last() else { return Ok(()) };
            self.database
                .query(|_| {
                    protections::write(&self.database.pool, &self.cluster, &waiting, Some(stored))
                })
                .await?;
            self.cluster.propose(MarkArchived { results: 0, protections: last }, None).await?;
            if waiting.len() < RESTORED_MAX {
                return Ok(());
            }
        }
    }

    /// Copies one page of the protections if the database may lack some: those from before the first epoch, those that
    /// did not fit in the queue, or those that its failover has lost. Every player with an external id is protected, so their
    /// links are copied too.
    async fn backfill(&self, progress: &mut Backfill) -> Result<(), StoreError> {
        let pool = &self.database.pool;
        let (stored, _) = self.cluster.read(|_, it| Protection::versions(it)).value;
        if progress.last.is_none() {
            if Instant::now() < progress.due || self.takeover().awaits_use() {
                return Ok(());
            }
            progress.due = Instant::now() + BACKFILL_INTERVAL;
            // Like a heartbeat, an idle node's check is not a request whose failure is reported.
            let check = timeout(RETRY_DELAY, protections::is_complete(pool, stored));
            if !matches!(check.await, Ok(Ok(false))) {
                return Ok(());
            }
        }
        let now = (self.cluster.log_time(), WallTime(wall_ms()));
        let page = self.cluster.read(|machine, records| {
            let mut page =
                machine.protections_after(records, progress.last.as_ref(), RESTORED_MAX, now);
            progress.last = page.last().cloned();
            page.retain(|it| {
                !it.players().into_iter().any(|it| ErasuresView::new(records).contains(it))
            });
            // They include every change so far, and later changes get higher versions.
            let (_, version) = Protection::versions(records);
            let players: BTreeSet<_> = page.iter().flat_map(Protection::players).collect();
            let link =
                |player| Some(LinkPlayer { player, external_id: external_id(records, player)? });
            let linked: Vec<_> = players.into_iter().filter_map(link).collect();
            (page.into_iter().map(|it| (version, it)).collect::<Vec<_>>(), linked)
        });
        let (page, linked) = page.value;
        if progress.last.is_none() {
            return self.database.query(|_| protections::mark_complete(pool, stored)).await;
        }
        // This brings back the rows of lost players, which their links need.
        self.database.query(|_| protections::write(pool, &self.cluster, &page, None)).await?;
        if !linked.is_empty() {
            self.database.query(|_| links::put(pool, &linked)).await?;
        }
        Ok(())
    }

    async fn archive_results(&self) -> Result<(), StoreError> {
        let results = self.write_results().await?;
        if results > self.cluster.read(|_, it| ResultsView::new(it).first_unstored()).value {
            self.cluster.propose(MarkArchived { results, protections: 0 }, None).await?;
        }
        Ok(())
    }

    /// Writes the results that precede a rating or a report. Those do not wait for a missing privilege.
    pub(crate) async fn write_results_first(&self) -> Result<(), StoreError> {
        match Box::pin(self.write_results()).await {
            Ok(_) | Err(StoreError::Failed) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes all results that this node has applied, and returns the number of the next.
    async fn write_results(&self) -> Result<u64, StoreError> {
        if !restore::is_reconciled(&self.cluster) {
            return Err(StoreError::NoDatabase);
        }
        let unstored = self.cluster.read(|_, records| {
            let view = ResultsView::new(records);
            view.first_unstored()..view.numbers().end
        });
        let mut next = self.next_result.lock().await;
        *next = unstored.value.start.max(*next);
        if *next < unstored.value.end {
            *next = self.first_missing(*next).await?;
        }
        while *next < unstored.value.end {
            let until = unstored.value.end.min(*next + RESTORED_MAX as u64);
            let batch = self.cluster.read(|_, records| {
                (*next..until).filter_map(|at| ResultsView::new(records).at(at)).collect::<Vec<_>>()
            });
            let write = |_| results::write(&self.database.pool, batch.value.clone());
            self.database.query(write).await?;
            *next = until;
        }
        Ok(*next)
    }

    /// Goes back from a result's number until the database has the one before. A failover may have lost the latest rows.
    pub(super) async fn first_missing(&self, mut next: u64) -> Result<u64, StoreError> {
        let kept_from = WallTime(wall_ms().saturating_sub(RESULT_MS));
        loop {
            let last = self.cluster.read(|_, it| ResultsView::new(it).at(next.checked_sub(1)?));
            let Some(last) = last.value.filter(|it| it.ended > kept_from) else { return Ok(next) };
            let id = ReportId::for_room(last.room);
            if !self.database.query(|_| results::lacks(&self.database.pool, id)).await? {
                return Ok(next);
            }
            next = next.saturating_sub(RESTORED_MAX as u64);
        }
    }

    async fn sweep_archive(&self) -> Result<u64, StoreError> {
        let before = WallTime(wall_ms().saturating_sub(RESULT_MS));
        let sweep = |_| async {
            let mut tx = self.database.pool.begin().await?;
            let rows = results::sweep(&mut tx, before).await? + protections::sweep(&mut tx).await?;
            tx.commit().await.map(|()| rows)
        };
        self.database.query(sweep).await
    }
}
