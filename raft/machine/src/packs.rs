//! Storage of scripted rule packs in the records ([`PackRef::is_stored`]).
//!
//! A pack is uploaded in parts, one [`StorePack`](crate::StorePack) each, and becomes usable once the last part is
//! stored. It is therefore on a majority of nodes before any battle refers to it, and a node that lacks it can load it
//! from here. The bytes are opaque to the state machine.
//!
//! Each pack has a row with a number, which is part of the keys of its chunks. Numbers increase, so the oldest pack has
//! the smallest. Eviction is implemented in `state/packs.rs`.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clock::LogTime;
use crate::codec;
use crate::input::PackRef;
use crate::limits::{PACK_PART_BYTES_MAX, RECORD_BYTES_MAX};
use crate::records::{Kind, Order, Records};

/// Format version of a pack's row.
const ROW_FORMAT: u8 = 1;

/// Maximum number of chunks per part. The next part's keys start after them.
const PIECES_PER_PART: usize = PACK_PART_BYTES_MAX.div_ceil(RECORD_BYTES_MAX);

/// Metadata of a pack, complete or not. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PackRow {
    number: u64,
    pub(crate) pack: PackRef,
    /// Total number of parts.
    pub(crate) parts: u16,
    /// Number of parts stored so far.
    pub(crate) stored: u16,
    /// Total size of the stored parts.
    pub(crate) bytes: u32,
    /// Log time at which the latest part was stored.
    pub(crate) at: LogTime,
}

impl PackRow {
    pub(crate) fn is_whole(&self) -> bool {
        self.stored == self.parts
    }
}

/// Read-only view of the stored packs.
#[derive(Clone, Copy)]
pub struct PacksView<'a>(&'a dyn Records);

/// Summary of a stored pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPack {
    /// The pack's reference.
    pub pack: PackRef,
    /// Number of bytes stored so far.
    pub bytes: u32,
    /// Whether all parts are stored.
    pub whole: bool,
}

impl<'a> PacksView<'a> {
    /// Creates a view of these records.
    pub fn of(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the bytes of a complete pack, as uploaded.
    pub fn bytes(self, pack: &PackRef) -> Option<Vec<u8>> {
        let row = self.row(pack).filter(PackRow::is_whole)?;
        let (from, to) = Kind::PACK_PIECE.span(&[&row.number.to_be_bytes()]);
        let mut bytes = Vec::with_capacity(row.bytes as usize);
        self.0.range(&from, &to, Order::Up).for_each(|(_, piece)| bytes.extend_from_slice(&piece));
        Some(bytes)
    }

    /// Returns whether all parts of a pack are stored.
    pub fn is_whole(self, pack: &PackRef) -> bool {
        self.row(pack).is_some_and(|row| row.is_whole())
    }

    /// Returns all packs, oldest first.
    pub fn list(self) -> Vec<StoredPack> {
        let stored = |row: PackRow| {
            let whole = row.is_whole();
            StoredPack { pack: row.pack, bytes: row.bytes, whole }
        };
        self.rows().into_iter().map(stored).collect()
    }

    pub(crate) fn row(self, pack: &PackRef) -> Option<PackRow> {
        self.0.get(&row_key(pack)).map(|value| self.decoded(&value))
    }

    /// Returns all rows, oldest first.
    pub(crate) fn rows(self) -> Vec<PackRow> {
        let (from, to) = Kind::PACK.span(&[]);
        let found = self.0.range(&from, &to, Order::Up);
        let mut rows: Vec<PackRow> = found.map(|(_, value)| self.decoded(&value)).collect();
        rows.sort_by_key(|row| row.number);
        rows
    }

    /// Returns whether this part of a pack is stored with exactly these bytes.
    pub(crate) fn has_part(self, row: &PackRow, part: u16, bytes: &[u8]) -> bool {
        let pieces = bytes.chunks(RECORD_BYTES_MAX).map(Some).chain([None]);
        let mut pieces = (0..PIECES_PER_PART).zip(pieces);
        pieces.all(|(at, piece)| self.0.get(&piece_key(row, part, at)).as_deref() == piece)
    }

    fn decoded(self, value: &[u8]) -> PackRow {
        codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| self.0.unreadable(&error))
    }
}

/// Writes packs.
pub(crate) struct PacksWriter<'a>(pub(crate) &'a mut dyn Records);

impl PacksWriter<'_> {
    /// Creates the row for a new pack. The caller must have checked that the pack is not stored.
    pub(crate) fn begin(&mut self, pack: &PackRef, parts: u16) -> PackRow {
        let newest = PacksView::of(self.0).rows().pop();
        let number = newest.map_or(0, |row| row.number.saturating_add(1));
        let pack = pack.clone();
        PackRow { number, pack, parts, stored: 0, bytes: 0, at: LogTime::default() }
    }

    /// Adds the next part.
    pub(crate) fn add(&mut self, mut row: PackRow, bytes: &[u8], now: LogTime) {
        for (at, piece) in bytes.chunks(RECORD_BYTES_MAX).enumerate() {
            self.0.set(piece_key(&row, row.stored, at), Some(piece.into()));
        }
        row.stored = row.stored.saturating_add(1);
        row.bytes = row.bytes.saturating_add(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
        row.at = now;
        self.0.set(row_key(&row.pack), Some(codec::encode(ROW_FORMAT, &row).into()));
    }

    pub(crate) fn remove(&mut self, row: &PackRow) {
        let (from, to) = Kind::PACK_PIECE.span(&[&row.number.to_be_bytes()]);
        let pieces: Vec<_> = self.0.range(&from, &to, Order::Up).map(|(key, _)| key).collect();
        pieces.into_iter().for_each(|key| self.0.set(key, None));
        self.0.set(row_key(&row.pack), None);
    }
}

/// Hashes the reference, because all keys of a kind have the same length and the engine name does not. The same data
/// with a different engine is a different pack.
fn row_key(pack: &PackRef) -> Vec<u8> {
    let hash = Sha256::new().chain_update(pack.digest.0).chain_update(pack.engine.as_bytes());
    Kind::PACK.key(&[&hash.finalize()])
}

fn piece_key(row: &PackRow, part: u16, at: usize) -> Vec<u8> {
    let piece = u16::try_from(usize::from(part) * PIECES_PER_PART + at).unwrap_or(u16::MAX);
    Kind::PACK_PIECE.key(&[&row.number.to_be_bytes(), &piece.to_be_bytes()])
}
