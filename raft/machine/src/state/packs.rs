//! Decides when a stored pack can be used for new battles, and which pack is evicted. See [`crate::packs`] for the
//! storage format.

use std::collections::BTreeSet;

use super::{Machine, Turn};
use crate::applied::Rejection;
use crate::input::PackRef;
use crate::levels::PACKS_LEVEL;
use crate::limits::PACKS_STORED_MAX;
use crate::packs::{PackRow, PacksView, PacksWriter};
use crate::records::Records;
use crate::reports::ReportsView;

impl Machine {
    /// Returns whether this pack's availability is determined by the records rather than by the nodes' announcements.
    pub(crate) fn keeps_pack(&self, pack: &PackRef) -> bool {
        self.level >= PACKS_LEVEL && pack.is_stored()
    }

    /// Returns the pack for new battles, if one is available.
    pub(crate) fn playable_pack(&self, records: &dyn Records) -> Option<&PackRef> {
        let active = self.nodes.active_pack.as_ref();
        active.filter(|pack| !self.keeps_pack(pack) || PacksView::of(records).is_whole(pack))
    }

    /// Makes room for one more pack by evicting an incomplete pack, or else the oldest unused one. No complete pack is
    /// evicted while reports are pending, because they need a replay and their packs are not tracked here.
    pub(crate) fn make_place_for_pack(&self, turn: &mut Turn<'_>) -> Result<(), Rejection> {
        let rows = PacksView::of(turn.records).rows();
        if rows.len() < PACKS_STORED_MAX {
            return Ok(());
        }
        let idle = |row: &&PackRow| self.nodes.active_pack.as_ref() != Some(&row.pack);
        let unfinished = rows.iter().filter(idle).find(|row| !row.is_whole());
        let unused = || {
            let (_, to_render) = ReportsView::of(turn.records).pending_count();
            let played: BTreeSet<_> = self.rooms.iter().map(|(_, room)| &room.setup.pack).collect();
            let unused = rows.iter().filter(idle).find(|row| !played.contains(&row.pack));
            unused.filter(|_| to_render == 0)
        };
        let goes = unfinished.or_else(unused).ok_or(Rejection::PacksFull)?;
        PacksWriter(turn.records).remove(goes);
        Ok(())
    }
}
