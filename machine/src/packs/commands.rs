//! Commands that upload a scripted pack into the records. [`ChangeGames`](crate::ChangeGames) then selects it for new
//! battles.
//!
//! A pack without assets takes a [`StorePack`] for each part. One with assets takes [`StartUpload`], then [`StoreAssets`]
//! for the chunks that the cluster lacks, then [`StoreRules`] for each part of the rules.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::assets::{AssetList, AssetsView, AssetsWriter};
use super::uploads;
use super::{PacksView, PacksWriter};
use crate::applied::Done;
use crate::battles::input::{Digest, PackRef};
use crate::codec::Blob;
use crate::commands::CommandHandler;
use crate::levels::{PACKS_LEVEL, SHARED_ASSETS_LEVEL};
use crate::limits::{
    PACK_ENGINE_LEN_MAX, PACK_PART_BYTES_MAX, PACK_RESTART_MS, STORED_ASSETS_BYTES_MAX,
};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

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
    pub(crate) fn store(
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

/// Starts or resumes the upload of a pack with assets, and reserves the space for those that are new. Does nothing if
/// the pack is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartUpload {
    /// The pack, for which [`is_scripted`](PackRef::is_scripted) must be true.
    pub pack: PackRef,
    /// Its assets.
    pub assets: UploadedAssets,
}

/// The assets of a pack that is being uploaded. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadedAssets {
    /// The digest of a list that is stored.
    Stored(Digest),
    /// A list that may be new.
    Listed(AssetList),
}

impl UploadedAssets {
    fn digest(&self) -> Digest {
        match self {
            Self::Stored(digest) => *digest,
            Self::Listed(list) => list.digest(),
        }
    }
}

impl CommandHandler for StartUpload {
    const POSITION: u32 = 70;
    const KIND: u8 = 83;
    const LEVEL: u32 = SHARED_ASSETS_LEVEL;
    const IS_LARGE: bool = true;

    fn apply(&self, _: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if !self.pack.is_scripted() || self.pack.engine.len() > PACK_ENGINE_LEN_MAX {
            return Err(Rejection::InputInvalid);
        }
        if PacksView::new(ctx.records).is_complete(&self.pack) {
            return Ok(Done);
        }
        let (digest, view) = (self.assets.digest(), AssetsView::new(ctx.records));
        if uploads::list_of(ctx.records, &self.pack) == Some(digest) {
            uploads::renew(ctx.records, &self.pack, ctx.now);
            return Ok(Done);
        }
        if !view.has_list(digest) {
            let UploadedAssets::Listed(list) = &self.assets else {
                return Err(Rejection::InputInvalid);
            };
            let cost = view.cost(list).ok_or(Rejection::InputInvalid)?;
            if view.total_bytes().saturating_add(cost) > STORED_ASSETS_BYTES_MAX {
                return Err(Rejection::PacksFull);
            }
            AssetsWriter(ctx.records).add_list(digest, list);
        }
        uploads::start(ctx.records, &self.pack, digest, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for StartUpload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start-upload {} assets={}", self.pack, self.assets.digest())
    }
}

/// Stores chunks of the assets that a list names, in any order. A chunk that is stored already stays as it is. The
/// proposer vouches that the bytes match the hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreAssets {
    /// The pack whose upload continues.
    pub pack: PackRef,
    /// The chunks.
    pub chunks: Vec<AssetChunk>,
}

/// A chunk of an asset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetChunk {
    /// The hash of the whole asset.
    pub hash: Digest,
    /// The chunk's index, starting at 0.
    pub number: u16,
    /// Its contents, of exactly [`Asset::chunk_bytes`](crate::Asset::chunk_bytes).
    pub bytes: Blob,
}

impl CommandHandler for StoreAssets {
    const POSITION: u32 = 71;
    const KIND: u8 = 84;
    const LEVEL: u32 = SHARED_ASSETS_LEVEL;
    const IS_LARGE: bool = true;

    fn apply(&self, _: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let view = AssetsView::new(ctx.records);
        let is_expected = |it: &AssetChunk| view.expects(it.hash, it.number, it.bytes.0.len());
        if uploads::list_of(ctx.records, &self.pack).is_none()
            || !self.chunks.iter().all(is_expected)
        {
            return Err(Rejection::InputInvalid);
        }
        for AssetChunk { hash, number, bytes } in &self.chunks {
            AssetsWriter(ctx.records).add_chunk(*hash, *number, bytes.0.clone());
        }
        uploads::renew(ctx.records, &self.pack, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for StoreAssets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "store-assets {} chunks={}", self.pack, self.chunks.len())
    }
}

/// Like [`StorePack`], for the rules of a pack that [`StartUpload`] has announced. The last part is rejected until all
/// assets are stored, so a complete pack has all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreRules(pub StorePack);

impl CommandHandler for StoreRules {
    const POSITION: u32 = 72;
    const KIND: u8 = 85;
    const LEVEL: u32 = SHARED_ASSETS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let StorePack { pack, part, parts, .. } = &self.0;
        let list = uploads::list_of(ctx.records, pack).ok_or(Rejection::InputInvalid)?;
        let is_last = part.saturating_add(1) == *parts;
        if is_last && !AssetsView::new(ctx.records).is_complete(list) {
            return Err(Rejection::InputInvalid);
        }
        self.0.store(machine, ctx)?;
        if is_last {
            uploads::finish(ctx.records, pack);
        } else {
            uploads::renew(ctx.records, pack, ctx.now);
        }
        Ok(Done)
    }
}

impl fmt::Display for StoreRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StorePack { pack, part, parts, bytes } = &self.0;
        write!(f, "store-rules {pack} part={part} of {parts} bytes={}", bytes.0.len())
    }
}

/// Evicts one pack that nothing needs, to make room for new assets. Rejected if there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvictPack;

impl CommandHandler for EvictPack {
    const POSITION: u32 = 73;
    const KIND: u8 = 86;
    const LEVEL: u32 = SHARED_ASSETS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let rows = PacksView::new(ctx.records).rows();
        let evictable = machine.evictable_packs(ctx.records, rows);
        PacksWriter(ctx.records).remove(evictable.first().ok_or(Rejection::PacksFull)?);
        Ok(Done)
    }
}

impl fmt::Display for EvictPack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("evict-pack")
    }
}
