//! Decides which stored pack is evicted. See [`crate::packs`] for the
//! storage format.

use std::collections::BTreeSet;

use super::uploads;
use super::{PackRow, PacksView, PacksWriter};
use crate::battles::input::PackRef;
use crate::clock::LogTime;
use crate::levels::{ASSETS_LEVEL, DEFERRED_REPORTS_LEVEL, PACKS_LEVEL, SHARED_ASSETS_LEVEL};
use crate::limits::{
    GAMES_MAX, PACK_BYTES_MAX, PACK_BYTES_WIDE_MAX, PACKS_PLAYED_MAX, PACKS_RETAINED_MAX,
    PACKS_STORED_MAX,
};
use crate::records::Records;
use crate::rejection::Rejection;
use crate::reports::ReportsView;
use crate::state::{ApplyContext, Machine};

/// Most pending reports, and their size, that one eviction reads.
const PENDING_READ_MAX: usize = 2_000;

const PENDING_READ_BYTES_MAX: u64 = 32 * 1024 * 1024;

impl Machine {
    /// Returns whether this pack's availability is determined by the records rather than by the nodes' announcements.
    pub(crate) fn stores_pack(&self, pack: &PackRef) -> bool {
        self.level >= PACKS_LEVEL && pack.is_scripted()
    }

    /// Returns the maximum size of a stored pack.
    pub fn pack_bytes_max(&self) -> usize {
        if self.level >= ASSETS_LEVEL { PACK_BYTES_WIDE_MAX } else { PACK_BYTES_MAX }
    }

    /// Returns whether the report of a battle with this pack can be deferred, which retains the pack.
    pub fn can_defer_report(&self, records: &dyn Records, pack: &PackRef) -> bool {
        let view = PacksView::new(records);
        let retained = || view.rows().iter().filter(|row| view.is_retained(row)).count();
        self.level >= DEFERRED_REPORTS_LEVEL
            && !self.uses_external_database()
            && view.row(pack).is_some_and(|row| {
                row.is_complete() && (view.is_retained(&row) || retained() < PACKS_RETAINED_MAX)
            })
    }

    /// Makes room for one more pack by evicting an incomplete pack, or else the oldest unused one.
    pub(crate) fn evict_pack_if_full(&self, ctx: &mut ApplyContext<'_>) -> Result<(), Rejection> {
        let view = PacksView::new(ctx.records);
        let mut rows = view.rows();
        if rows.iter().filter(|row| view.has_correspondence(row)).count() >= PACKS_PLAYED_MAX {
            return Err(Rejection::PacksFull);
        }
        if self.has_named_games() {
            let of_games = self.packs_of_games();
            // One deployment may upload a pack for every game before it activates them.
            let activated = rows.iter().rposition(|row| of_games.contains(&row.pack));
            let awaiting = activated.map_or(0, |at| at + 1);
            rows.truncate(awaiting.max(rows.len().saturating_sub(GAMES_MAX)));
            rows.retain(|row| !of_games.contains(&row.pack));
        }
        rows.retain(|row| !view.is_retained(row) && !view.has_correspondence(row));
        if rows.len() < PACKS_STORED_MAX {
            return Ok(());
        }
        // Packs whose reports have been deleted can exceed the limit. Evicting two at a time gets back below it.
        let count = if rows.len() > PACKS_STORED_MAX { 2 } else { 1 };
        let evictable = self.evictable_packs(ctx.records, rows);
        evictable.iter().take(count).for_each(|row| PacksWriter(ctx.records).remove(row));
        if evictable.is_empty() { Err(Rejection::PacksFull) } else { Ok(()) }
    }

    /// Returns the active and the previous pack of each game that is not retired.
    pub fn packs_of_games(&self) -> BTreeSet<PackRef> {
        let offered = self.games().filter(|game| !game.is_retired);
        offered.flat_map(|game| [Some(game.pack), game.previous]).flatten().collect()
    }

    /// Returns those of these packs that nothing needs, in the order in which they are evicted.
    pub(crate) fn evictable_packs(
        &self,
        records: &dyn Records,
        rows: Vec<PackRow>,
    ) -> Vec<PackRow> {
        let view = PacksView::new(records);
        let of_games = self.packs_of_games();
        let is_kept = |row: &PackRow| {
            of_games.contains(&row.pack) || view.is_retained(row) || view.has_correspondence(row)
        };
        let (complete, mut evictable): (Vec<_>, Vec<_>) =
            rows.into_iter().filter(|row| !is_kept(row)).partition(PackRow::is_complete);
        if let Some(mut in_use) = self.packs_of_pending_reports(records) {
            in_use.extend(self.rooms.iter().map(|(_, room)| room.setup.pack.clone()));
            evictable.extend(complete.into_iter().filter(|row| !in_use.contains(&row.pack)));
        }
        evictable
    }

    /// Returns the packs with which pending reports will be replayed, or `None` if those are too many to read.
    pub(crate) fn packs_of_pending_reports(
        &self,
        records: &dyn Records,
    ) -> Option<BTreeSet<PackRef>> {
        let reports = ReportsView::new(records);
        let (count, bytes) = reports.pending_count();
        if bytes == 0 {
            return Some(BTreeSet::new());
        }
        let is_readable = count <= PENDING_READ_MAX as u64 && bytes <= PENDING_READ_BYTES_MAX;
        (is_readable && self.level >= SHARED_ASSETS_LEVEL).then(|| {
            let pending = reports.pending(PENDING_READ_MAX);
            let battles = pending.iter().filter_map(|report| reports.pending_battle(report));
            battles.map(|(setup, _)| setup.pack).collect()
        })
    }

    /// Returns the log time at which the next unfinished upload expires.
    pub(crate) fn next_upload_expiry(&self, records: &dyn Records) -> Option<LogTime> {
        (self.level >= SHARED_ASSETS_LEVEL).then(|| uploads::next_expiry(records)).flatten()
    }
}
