//! Decides when a stored pack can be used for new battles, and which pack is evicted. See [`crate::packs`] for the
//! storage format.

use std::collections::BTreeSet;

use super::{ApplyContext, Machine};
use crate::applied::Rejection;
use crate::input::PackRef;
use crate::levels::PACKS_LEVEL;
use crate::limits::PACKS_STORED_MAX;
use crate::packs::{PackRow, PacksView, PacksWriter};
use crate::records::Records;
use crate::reports::ReportsView;

impl Machine {
    /// Returns whether this pack's availability is determined by the records rather than by the nodes' announcements.
    pub(crate) fn stores_pack(&self, pack: &PackRef) -> bool {
        self.level >= PACKS_LEVEL && pack.is_scripted()
    }

    /// Returns the pack for new battles, if one is available.
    pub fn playable_pack(&self, records: &dyn Records) -> Option<&PackRef> {
        let active = self.nodes.active_pack.as_ref();
        active.filter(|pack| !self.stores_pack(pack) || PacksView::new(records).is_complete(pack))
    }

    /// Makes room for one more pack by evicting an incomplete pack, or else the oldest unused one. No complete pack is
    /// evicted while reports are pending, because they need a replay and their packs are not tracked here.
    pub(crate) fn evict_pack_if_full(&self, ctx: &mut ApplyContext<'_>) -> Result<(), Rejection> {
        let rows = PacksView::new(ctx.records).rows();
        if rows.len() < PACKS_STORED_MAX {
            return Ok(());
        }
        let inactive = |row: &&PackRow| self.nodes.active_pack.as_ref() != Some(&row.pack);
        let unfinished = rows.iter().filter(inactive).find(|row| !row.is_complete());
        let unused = || {
            let (_, to_render) = ReportsView::new(ctx.records).pending_count();
            let in_use: BTreeSet<_> = self.rooms.iter().map(|(_, room)| &room.setup.pack).collect();
            let unused = rows.iter().filter(inactive).find(|row| !in_use.contains(&row.pack));
            unused.filter(|_| to_render == 0)
        };
        let evicted = unfinished.or_else(unused).ok_or(Rejection::PacksFull)?;
        PacksWriter(ctx.records).remove(evicted);
        Ok(())
    }
}
