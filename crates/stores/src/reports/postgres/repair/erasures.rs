//! Erases players again whose tombstone the database lacks. The mark is the length of the cluster's list of erasures.

use std::collections::BTreeSet;

use serverv2_machine::{ErasedId, ErasuresView, PlayerId};
use tracing::warn;

use super::is_rejected;
use crate::accounts::StoreError;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::{SCAN_TIMEOUT, SET_SCAN_TIMEOUT};
use crate::accounts::postgres::{erase, marks};
use crate::reports::postgres::PostgresReports;

const MARK: &str = "checked erasures";
/// Number of hashes in one read of the records, and in one statement.
const PAGE: usize = 1_000;
/// Number of lost erasures at which a search stops. The next one finds the rest.
const LOST_MAX: usize = 100_000;

impl PostgresReports {
    /// Returns whether there is more to do.
    pub(super) async fn repair_erasures(&self, cluster: &str) -> Result<bool, StoreError> {
        let check = |_| Box::pin(self.has_all_erasures(cluster));
        if self.cluster.read(|_, records| ErasuresView::new(records).count()).value == 0
            || self.database.query_with_timeout(SCAN_TIMEOUT, check).await?
        {
            return Ok(false);
        }
        let lost = self.lost_erasures().await?;
        let has_more = lost.len() >= LOST_MAX;
        self.erase_again(lost).await.map(|()| has_more)
    }

    /// Compares the lengths of the two lists. The cluster's includes the database's (`crates/service/src/erasure/list.rs`).
    async fn has_all_erasures(&self, cluster: &str) -> Result<bool, QueryError> {
        let mut tx = self.database.pool.begin().await?;
        let mark = marks::read::<u64>(&mut tx, cluster, MARK).await?;
        let list = self.cluster.read(|_, records| {
            let view = ErasuresView::new(records);
            (mark != Some(view.count())).then(|| (view.count(), under_way(view)))
        });
        let Some((count, under_way)) = list.value else {
            tx.end_read_only();
            return Ok(true);
        };
        tx.run(SET_SCAN_TIMEOUT, &[]).await?;
        let stored = erase::count_tombstones(&mut tx, &under_way).await?;
        let has_all = stored + under_way.len() as u64 == count;
        if has_all && under_way.is_empty() {
            marks::commit(tx, cluster, MARK, &count).await?;
        } else {
            tx.end_read_only();
        }
        Ok(has_all)
    }

    async fn lost_erasures(&self) -> Result<BTreeSet<ErasedId>, StoreError> {
        let (mut lost, mut after) = (BTreeSet::new(), None);
        while lost.len() < LOST_MAX {
            let page = self.cluster.read(|_, it| ErasuresView::new(it).list(after, PAGE)).value;
            let Some(last) = page.last() else { break };
            after = Some(*last);
            let find = |_| erase::without_tombstone(&self.database.pool, &page);
            lost.extend(self.database.query(find).await?);
        }
        for hash in self.cluster.read(|_, records| under_way(ErasuresView::new(records))).value {
            lost.remove(&hash);
        }
        Ok(lost)
    }

    /// The cluster has only hashes, so this reads the id of every player.
    async fn erase_again(&self, mut lost: BTreeSet<ErasedId>) -> Result<(), StoreError> {
        let (pool, mut after) = (&self.database.pool, String::new());
        let (mut players, mut has_failed) = (0_u64, false);
        while !lost.is_empty() {
            let mut page = self.player_ids(&after).await?;
            for id in &page {
                if let Ok(player) = id.parse::<PlayerId>()
                    && lost.remove(&ErasedId::from(player))
                    && !player.is_erased()
                {
                    let erase = |_| Box::pin(erase::player(pool, player));
                    let erased = self.database.query_with_timeout(erase::TIMEOUT, erase).await;
                    players += u64::from(erased.is_ok());
                    has_failed |= is_rejected(erased)?;
                }
            }
            let Some(last) = page.pop() else { break };
            after = last;
        }
        if players > 0 {
            warn!(players, "the database had lost erasures; erased those players again");
        }
        for hashes in Vec::from_iter(lost).chunks(PAGE) {
            self.database.query(|_| erase::add_tombstones(pool, hashes)).await?;
        }
        if has_failed { Err(StoreError::Failed) } else { Ok(()) }
    }
}

/// Returns the erasures that have yet to reach the database for the first time.
fn under_way(view: ErasuresView<'_>) -> Vec<ErasedId> {
    let pending = view.pending(None, usize::MAX).into_iter();
    pending.filter(|(_, it)| it.deleted.is_none()).map(|(player, _)| player.into()).collect()
}
