//! The command that uploads a scripted pack into the records. Storage is in [`crate::packs`].
//! [`ActivatePack`](crate::ActivatePack) selects the pack for new battles.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::Done;
use crate::codec::Blob;
use crate::input::PackRef;
use crate::levels::PACKS_LEVEL;
use crate::limits::{PACK_ENGINE_LEN_MAX, PACK_PART_BYTES_MAX, PACK_RESTART_MS};
use crate::packs::{PacksView, PacksWriter};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::uploads;

/// Stores one part of a scripted pack. Parts must be sent in order. Success means that the part is stored with exactly
/// these bytes, regardless of who uploaded it. A caller that succeeds for every part therefore knows what the cluster
/// has stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorePack {
    /// The pack, for which [`is_scripted`](PackRef::is_scripted) must be true.
    pub pack: PackRef,
    /// The part's index, starting at 0.
    pub part: u16,
    /// The number of parts: at most enough for the largest pack in full-size parts.
    pub parts: u16,
    /// The part's contents: from 1 to [`PACK_PART_BYTES_MAX`] bytes.
    pub bytes: Blob,
}

impl CommandHandler for StorePack {
    const POSITION: u32 = 36;
    const KIND: u8 = 37;
    const LEVEL: u32 = PACKS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        // These parts could complete the pack without its assets.
        if uploads::list_of(ctx.records, &self.pack).is_some() {
            return Err(Rejection::InputInvalid);
        }
        self.store(machine, ctx)
    }
}

impl StorePack {
    pub(super) fn store(
        &self,
        machine: &Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Done, Rejection> {
        let bytes = &*self.bytes.0;
        let bytes_max = machine.pack_bytes_max();
        let is_valid = self.pack.is_scripted()
            && self.pack.engine.len() <= PACK_ENGINE_LEN_MAX
            && (1..=bytes_max.div_ceil(PACK_PART_BYTES_MAX)).contains(&self.parts.into())
            && (1..=PACK_PART_BYTES_MAX).contains(&bytes.len());
        if !is_valid {
            return Err(Rejection::InputInvalid);
        }
        let view = PacksView::new(ctx.records);
        let mut row = view.row(&self.pack);
        if let Some(existing) = &row {
            let has_same_part_count = existing.parts == self.parts;
            if has_same_part_count
                && self.part < existing.stored
                && view.has_part(existing, self.part, bytes)
            {
                return Ok(Done);
            }
            // Another build may encode the same pack differently. It may restart the upload once this one has stalled.
            let is_stalled =
                !existing.is_complete() && ctx.now.ms_since(existing.at) >= PACK_RESTART_MS;
            if self.part == 0 && is_stalled {
                PacksWriter(ctx.records).remove(existing);
                row = None;
            } else if !has_same_part_count || self.part != existing.stored || existing.is_complete()
            {
                return Err(Rejection::InputInvalid);
            }
        }
        let row = match row {
            Some(row) => row,
            None if self.part == 0 => {
                machine.evict_pack_if_full(ctx)?;
                PacksWriter(ctx.records).new_row(&self.pack, self.parts)
            }
            None => return Err(Rejection::InputInvalid),
        };
        if row.bytes as usize + bytes.len() > bytes_max {
            return Err(Rejection::InputInvalid);
        }
        PacksWriter(ctx.records).add(row, bytes, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for StorePack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pack, part, parts, bytes } = self;
        write!(f, "store-pack {pack} part={part} of {parts} bytes={}", bytes.0.len())
    }
}
