//! The command that uploads a scripted pack into the records. Storage is in [`crate::packs`].
//! [`ActivatePack`](crate::ActivatePack) selects the pack for new battles.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Rule;
use super::reports::Blob;
use crate::applied::{Done, Rejection};
use crate::input::PackRef;
use crate::levels::PACKS_LEVEL;
use crate::limits::{
    PACK_BYTES_MAX, PACK_ENGINE_LEN_MAX, PACK_PART_BYTES_MAX, PACK_PARTS_MAX, PACK_RESTART_MS,
};
use crate::packs::{PacksView, PacksWriter};
use crate::state::{Machine, Turn};

/// Stores one part of a scripted pack. Parts must be sent in order. Success means that the part is stored with exactly
/// these bytes, regardless of who uploaded it. A caller that succeeds for every part therefore knows what the cluster
/// has stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorePack {
    /// The pack, for which [`is_stored`](PackRef::is_stored) must be true.
    pub pack: PackRef,
    /// The part's index, starting at 0.
    pub part: u16,
    /// The number of parts, at most [`PACK_PARTS_MAX`].
    pub parts: u16,
    /// The part's contents: from 1 to [`PACK_PART_BYTES_MAX`] bytes.
    pub bytes: Blob,
}

impl Rule for StorePack {
    const POSITION: u32 = 36;
    const KIND: u8 = 37;
    const LEVEL: u32 = PACKS_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let bytes = &*self.bytes.0;
        let is_one = self.pack.is_stored()
            && self.pack.engine.len() <= PACK_ENGINE_LEN_MAX
            && (1..=PACK_PARTS_MAX).contains(&self.parts)
            && (1..=PACK_PART_BYTES_MAX).contains(&bytes.len());
        if !is_one {
            return Err(Rejection::InputInvalid);
        }
        let view = PacksView::of(turn.records);
        let mut row = view.row(&self.pack);
        if let Some(there) = &row {
            let same = there.parts == self.parts;
            if same && self.part < there.stored && view.has_part(there, self.part, bytes) {
                return Ok(Done);
            }
            // Another build may encode the same pack differently. It may restart the upload once this one has stalled.
            let waits = !there.is_whole() && turn.now.ms_since(there.at) >= PACK_RESTART_MS;
            if self.part == 0 && waits {
                PacksWriter(turn.records).remove(there);
                row = None;
            } else if !same || self.part != there.stored || there.is_whole() {
                return Err(Rejection::InputInvalid);
            }
        }
        let row = match row {
            Some(row) => row,
            None if self.part == 0 => {
                machine.make_place_for_pack(turn)?;
                PacksWriter(turn.records).begin(&self.pack, self.parts)
            }
            None => return Err(Rejection::InputInvalid),
        };
        if row.bytes as usize + bytes.len() > PACK_BYTES_MAX {
            return Err(Rejection::InputInvalid);
        }
        PacksWriter(turn.records).add(row, bytes, turn.now);
        Ok(Done)
    }
}

impl fmt::Display for StorePack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pack, part, parts, bytes } = self;
        write!(f, "store-pack {pack} part={part} of {parts} bytes={}", bytes.0.len())
    }
}
