//! Storage of the assets of packs in the records: each file once, by its hash, in chunks of one record.
//!
//! A *list* maps the names of a pack's assets to their hashes, and packs with the same assets share one. Both levels
//! count their references: a list is deleted with the last pack or upload that uses it, and an asset with the last list
//! that names it. Storing a list reserves the space for its new assets, whose chunks then arrive in any order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::battles::input::Digest;
use crate::codec;
use crate::limits::{ASSET_FILES_MAX, ASSETS_BYTES_MAX, RECORD_BYTES_MAX};
use crate::records::{self, Counter, KeyKind, Order, Records, Value, counter_key, read_number};

/// Size of each chunk of an asset, except the last.
pub const ASSET_CHUNK_BYTES: usize = RECORD_BYTES_MAX;

/// Format version of an asset's row, and of a list's entry.
const FORMAT: u8 = 1;

/// Size that each entry of a list counts for in the total.
const ENTRY_BYTES: u64 = 128;

/// The contents of an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Asset {
    /// The SHA-256 hash of its bytes.
    pub hash: Digest,
    /// Its size in bytes.
    pub bytes: u32,
}

impl Asset {
    /// Returns the number of its chunks.
    pub fn chunks(self) -> u16 {
        u16::try_from((self.bytes as usize).div_ceil(ASSET_CHUNK_BYTES)).unwrap_or(u16::MAX)
    }

    /// Returns the size of a chunk, which is 0 after the last one.
    pub fn chunk_bytes(self, chunk: u16) -> usize {
        let start = usize::from(chunk) * ASSET_CHUNK_BYTES;
        (self.bytes as usize).saturating_sub(start).min(ASSET_CHUNK_BYTES)
    }
}

/// The assets of a pack, by the hash of their name. Hashed names make the longest list fit in one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetList(BTreeMap<[u8; 16], Asset>);

impl<'a> FromIterator<(&'a str, Asset)> for AssetList {
    fn from_iter<I: IntoIterator<Item = (&'a str, Asset)>>(named: I) -> Self {
        Self(named.into_iter().map(|(name, asset)| (name_hash(name), asset)).collect())
    }
}

impl AssetList {
    /// Returns the hash under which the list is stored.
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(codec::encode(FORMAT, self)).into())
    }

    /// Returns the size of each distinct asset, or `None` if the list exceeds a limit or contradicts itself.
    fn sizes(&self) -> Option<BTreeMap<Digest, u32>> {
        let sizes: BTreeMap<_, _> = self.0.values().map(|it| (it.hash, it.bytes)).collect();
        let bytes: u64 = self.0.values().map(|it| u64::from(it.bytes)).sum();
        let is_valid = (1..=ASSET_FILES_MAX).contains(&self.0.len())
            && bytes <= ASSETS_BYTES_MAX
            && self.0.values().all(|it| sizes.get(&it.hash) == Some(&it.bytes));
        is_valid.then_some(sizes)
    }
}

/// Metadata of an asset. Fields never change once released.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct AssetRow {
    bytes: u32,
    /// Number of list entries that name it.
    references: u32,
    /// Number of chunks that are not stored yet.
    missing: u16,
}

/// Read-only view of the stored assets.
#[derive(Clone, Copy)]
pub struct AssetsView<'a>(&'a dyn Records);

impl<'a> AssetsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns whether the list with this digest is stored.
    pub fn has_list(self, list: Digest) -> bool {
        self.0.get(&list_key(list)).is_some()
    }

    /// Looks up a name in a list.
    pub fn find(self, list: Digest, name: &str) -> Option<Asset> {
        self.0.get(&entry_key(list, &name_hash(name))).map(|value| self.decode(&value))
    }

    /// Returns a chunk of an asset.
    pub fn chunk(self, hash: Digest, chunk: u16) -> Option<Value> {
        self.0.get(&chunk_key(hash, chunk))
    }

    /// Returns the numbers of the chunks that are not stored.
    pub fn missing_chunks(self, asset: Asset) -> Vec<u16> {
        let chunks = 0..asset.chunks();
        match self.row(asset.hash).map(|row| row.missing) {
            Some(0) => Vec::new(),
            Some(missing) if missing < asset.chunks() => {
                chunks.filter(|chunk| self.chunk(asset.hash, *chunk).is_none()).collect()
            }
            _ => chunks.collect(),
        }
    }

    /// Returns the size of all assets and lists, including the space that uploads have reserved.
    pub fn total_bytes(self) -> u64 {
        self.0.get(&counter_key(Counter::AssetBytes)).map_or(0, |value| read_number(&value))
    }

    /// Returns by how much a new list would raise the total, or `None` if the list is invalid.
    pub(crate) fn cost(self, list: &AssetList) -> Option<u64> {
        let mut cost = ENTRY_BYTES * list.0.len() as u64;
        for (hash, bytes) in list.sizes()? {
            match self.row(hash) {
                Some(row) if row.bytes != bytes => return None,
                Some(_) => {}
                None => cost += u64::from(bytes),
            }
        }
        Some(cost)
    }

    /// Returns whether a list names an asset with a chunk of this number and size.
    pub(crate) fn expects(self, hash: Digest, chunk: u16, bytes: usize) -> bool {
        let expected = |row: AssetRow| Asset { hash, bytes: row.bytes }.chunk_bytes(chunk);
        bytes > 0 && self.row(hash).map(expected) == Some(bytes)
    }

    /// Returns whether all assets of a list are stored in full.
    pub(crate) fn is_complete(self, list: Digest) -> bool {
        let is_whole = |asset: Asset| self.row(asset.hash).is_some_and(|row| row.missing == 0);
        self.entries(list).into_iter().all(|(_, asset)| is_whole(asset))
    }

    fn entries(self, list: Digest) -> Vec<(Vec<u8>, Asset)> {
        let (from, to) = KeyKind::ASSET_ENTRY.span(&[&list.0]);
        let found = self.0.range(&from, &to, Order::Ascending);
        found.map(|(key, value)| (key, self.decode(&value))).collect()
    }

    fn row(self, hash: Digest) -> Option<AssetRow> {
        self.0.get(&row_key(hash)).map(|value| self.decode(&value))
    }

    fn decode<T: serde::de::DeserializeOwned>(self, value: &[u8]) -> T {
        codec::decode_record(FORMAT, value).unwrap_or_else(|error| self.0.unreadable(&error))
    }
}

/// Writes assets.
pub(crate) struct AssetsWriter<'a>(pub(crate) &'a mut dyn Records);

impl AssetsWriter<'_> {
    /// Stores a valid list that is not stored yet. The caller must then [`retain`](Self::retain) it.
    pub(crate) fn add_list(&mut self, digest: Digest, list: &AssetList) {
        for (name, asset) in &list.0 {
            let mut row = AssetsView(self.0).row(asset.hash).unwrap_or_else(|| {
                records::count(self.0, Counter::AssetBytes, asset.bytes.into());
                AssetRow { bytes: asset.bytes, references: 0, missing: asset.chunks() }
            });
            row.references = row.references.saturating_add(1);
            self.put_row(asset.hash, row);
            self.0.set(entry_key(digest, name), Some(codec::encode(FORMAT, asset).into()));
            records::count(self.0, Counter::AssetBytes, ENTRY_BYTES.cast_signed());
        }
    }

    /// Adds a reference to a list.
    pub(crate) fn retain(&mut self, list: Digest) {
        records::adjust(self.0, list_key(list), 1);
    }

    /// Removes a reference to a list. The last one deletes the list, and the assets that no other list names.
    pub(crate) fn release(&mut self, list: Digest) {
        records::adjust(self.0, list_key(list), -1);
        if AssetsView(self.0).has_list(list) {
            return;
        }
        for (key, asset) in AssetsView(self.0).entries(list) {
            self.0.set(key, None);
            records::count(self.0, Counter::AssetBytes, -ENTRY_BYTES.cast_signed());
            let Some(row) = AssetsView(self.0).row(asset.hash) else { continue };
            if row.references > 1 {
                self.put_row(asset.hash, AssetRow { references: row.references - 1, ..row });
                continue;
            }
            (0..asset.chunks()).for_each(|chunk| self.0.set(chunk_key(asset.hash, chunk), None));
            self.0.set(row_key(asset.hash), None);
            records::count(self.0, Counter::AssetBytes, -i64::from(asset.bytes));
        }
    }

    /// Stores an [expected](AssetsView::expects) chunk, unless it is stored already.
    pub(crate) fn add_chunk(&mut self, hash: Digest, chunk: u16, bytes: Value) {
        let view = AssetsView(self.0);
        let Some(row) = view.row(hash).filter(|row| row.missing > 0) else { return };
        if view.chunk(hash, chunk).is_none() {
            self.0.set(chunk_key(hash, chunk), Some(bytes));
            self.put_row(hash, AssetRow { missing: row.missing - 1, ..row });
        }
    }

    fn put_row(&mut self, hash: Digest, row: AssetRow) {
        self.0.set(row_key(hash), Some(codec::encode(FORMAT, &row).into()));
    }
}

fn name_hash(name: &str) -> [u8; 16] {
    let hash = Sha256::digest(name);
    std::array::from_fn(|at| hash[at])
}

fn row_key(hash: Digest) -> Vec<u8> {
    KeyKind::ASSET.key(&[&hash.0])
}

fn chunk_key(hash: Digest, chunk: u16) -> Vec<u8> {
    KeyKind::ASSET_CHUNK.key(&[&hash.0, &chunk.to_be_bytes()])
}

fn list_key(list: Digest) -> Vec<u8> {
    KeyKind::ASSET_LIST.key(&[&list.0])
}

fn entry_key(list: Digest, name: &[u8; 16]) -> Vec<u8> {
    KeyKind::ASSET_ENTRY.key(&[&list.0, name])
}
