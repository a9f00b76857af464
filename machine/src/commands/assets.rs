//! The commands that upload a pack with assets: [`StartUpload`], then [`StoreAssets`] for the chunks that the cluster
//! lacks, then [`StoreRules`] for each part of the rules. Storage is in [`crate::assets`] and [`crate::uploads`].

use std::fmt;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::packs::StorePack;
use crate::applied::Done;
use crate::assets::{AssetList, AssetsView, AssetsWriter};
use crate::codec::Blob;
use crate::input::{Digest, PackRef};
use crate::levels::SHARED_ASSETS_LEVEL;
use crate::limits::{PACK_ENGINE_LEN_MAX, STORED_ASSETS_BYTES_MAX};
use crate::packs::{PacksView, PacksWriter};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::uploads;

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
